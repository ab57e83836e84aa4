package provider

import (
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/services/stack"
	"github.com/aureole-cloud/aureole/core/services/stack/template"
)

// A replacement deletes a resource with its data, and may replace everything that refers to the resource. So only a
// property that AWS's schema lists as create-only or conditionally create-only can cause one, and only if its meaning
// changes. Any other change is made in place, or fails.

// conditions maps property paths to functions that report whether a change needs a replacement; nil means never. A
// function gets canonical properties that differ at its path. If it allows a change in place, it must allow the reverse
// too: otherwise the rollback would replace the resource.
type conditions map[string]func(before, after object) bool

// inPlace returns conditions under which the given paths never require replacement.
func inPlace(paths string) conditions {
	c := conditions{}
	for _, path := range words(paths) {
		c[path] = nil
	}
	return c
}

// bindReplacement precomputes the property paths that can cause a replacement, and the default values used to compare
// them.
func (kind *resource) bindReplacement() {
	for _, path := range slices.Concat(kind.schema["create-only"], kind.schema["conditional"]) {
		condition, decided := kind.replaceIf[path]
		always := !decided && slices.Contains(kind.schema["create-only"], path)
		if kind.supported[path] && (always || condition != nil) {
			kind.replacing = append(kind.replacing, path)
		}
	}
	kind.defaultValues = map[string]string{}
	for _, word := range slices.Concat(kind.schema["defaults"], words(kind.defaults)) {
		path, value, _ := strings.Cut(word, "=")
		kind.defaultValues[path] = value
	}
}

func (kind *resource) needsReplacement(property string, before, after *stack.Spec) bool {
	return slices.ContainsFunc(kind.replacing, func(path string) bool {
		if propertyOf(path) != property {
			return false
		}
		if after.Properties[property] == template.Unknown {
			return true
		}
		old, want := kind.canonical(before.Properties), kind.canonical(after.Properties)
		// bindReplacement left the "never" paths out of kind.replacing, so nil here means no entry: any change replaces
		// the resource.
		condition := kind.replaceIf[path]
		return !template.Equal(get(old, path), get(want, path)) && (condition == nil || condition(old, want))
	})
}

// canonical returns a copy of properties, normalized by the type's schema and supported paths in c, so that equivalent
// values compare equal. It omits defaults, empty values, and unsupported fields that have no effect.
func (c *coverage) canonical(properties object) object {
	return copyOf(c.canonicalValue("", properties))
}

// unorderedLists are the create-only lists whose order has no meaning.
const unorderedLists = "BlockDeviceMappings GroupSet NetworkInterfaces SecurityGroups Tags"

func (c *coverage) canonicalValue(path string, v any) any {
	switch v := v.(type) {
	case nil, template.Opaque:
		return v
	case object:
		if c.schema.members(path) == nil { // a document, or NoDevice
			return v
		}
		members := object{}
		for name, member := range v {
			if at := join(path, name); c.supported[at] {
				members[name] = c.canonicalValue(at, member)
			}
		}
		if len(compact(members)) == 0 {
			return nil
		}
		return members
	case []any:
		var items []any
		for _, item := range v {
			items = append(items, list(c.canonicalValue(path, item))...)
		}
		if len(items) <= 1 { // a single value may stand for a list
			return first(items)
		}
		if among(after(path, "."), unorderedLists) {
			slices.SortFunc(items, func(a, b any) int { return strings.Compare(text(a), text(b)) })
		}
		return items
	}
	s := text(v)
	if slices.Contains(c.schema["booleans"], path) {
		s = canonicalBoolean(s)
	}
	if s == "" || s == c.defaultValues[path] {
		return nil
	}
	return s
}

// checkUpdate fails an invalid update before its first call.
func (j *job) checkUpdate() {
	if j.Previous == nil {
		return
	}
	j.checkFixed()
	j.checkBooleans()
	if j.kind.updating != nil && !j.RollingBack {
		j.kind.updating(j)
	}
}

// checkFixed rejects an update of properties that support neither an in-place change nor replacement. The rollback of
// such an update is allowed.
func (j *job) checkFixed() {
	fixed := func(p object) string {
		values := object{}
		for _, name := range j.kind.fixed {
			values[name] = p[name]
		}
		return hash(values)
	}
	for _, name := range j.kind.fixed {
		same := template.Equal(j.kind.canonicalValue(name, j.old[name]), j.kind.canonicalValue(name, j.given[name]))
		// Allow the change while the whole stack rolls back, which may happen before this update was tried. Also allow
		// a return to the original values, whose hash the rejected update saves below.
		if !same && !j.Stack.Undoing() && j.Memo[memoFixed] != fixed(j.given) {
			j.Memo[memoFixed] = fixed(j.old)
			j.fail("The property %s of %s cannot be changed. Restore its value, or give the resource a new logical ID "+
				"to replace it.", name, j.Type)
		}
	}
}
