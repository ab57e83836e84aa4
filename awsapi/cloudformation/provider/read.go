package provider

import (
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/stack"
	"github.com/aureole-cloud/aureole/core/services/stack/template"
)

// describe returns the resource's current description, normally from the first call in resource.read, or nil if the
// resource is gone. The result is cached.
func (j *job) describe() object {
	// describe can run in the middle of another call, to expand {now}, so preserve that call's state.
	defer func(result, items any) { j.result, j.items = result, items }(j.result, j.items)
	j.try("NotFound", func() {
		switch kind := j.kind; {
		case j.described != nil:
		case kind.describe != nil:
			j.described, _ = first(kind.describe(j)).(object)
		case kind.read != nil:
			j.described, _ = first(j.do(kind.read[0])).(object)
		default:
			j.described = object{}
		}
	})
	if j.err != nil || among(j.state(j.described), goneStates) {
		return nil
	}
	return j.described
}

// describeExisting is like describe for a resource that must exist.
func (j *job) describeExisting() object {
	d := j.describe()
	if d == nil && j.err == nil {
		j.err = errs.New(errs.NotFound, "NotFound", "%s",
			strings.TrimSpace(j.ID+" does not exist. "+stateReason(j.described)))
	}
	return d
}

// description returns the resource's full description. It adds the results of the as= calls in more and resource.read,
// and then applies the field mappings in resource.view.
func (j *job) description(more calls) object {
	d := copyOf(j.describeExisting())
	for _, line := range append(more, j.kind.read...) {
		if c := parseCall(j.kind.service, line); c.options["as"] != "" {
			d[c.options["as"]] = j.perform(c)
		}
	}
	// A view has the syntax of a call without an action, hence the leading space.
	for _, member := range parseCall("", " "+j.kind.view).members {
		if name, hidden := strings.CutPrefix(member[0], "-"); hidden {
			delete(d, name)
		} else {
			v := j.expand(member[1], d)
			if strings.Contains(name, ".") {
				set(d, name, v)
			} else {
				d[name] = v
			}
		}
	}
	return d
}

// setAttributes sets the resource's Ref and Fn::GetAtt values from its description, which it returns.
func (j *job) setAttributes(more ...string) object {
	d := j.description(more)
	if j.err != nil {
		return d
	}
	// The attribute named "" holds the Ref.
	set(j.Attributes, "", d["Ref"])
	for _, name := range j.kind.attributeNames {
		if v := get(d, name); v != nil {
			j.Attributes[name] = pruned(v)
		} else if name == "Id" {
			j.Attributes[name] = j.ID
		}
	}
	return d
}

// observed returns the resource's actual properties for drift detection. A property that matches the template after
// conversion by resource.derive is returned as written in the template.
func (j *job) observed() object {
	var details calls
	for _, line := range j.kind.details {
		if j.Properties[parseCall("", line).options["as"]] != nil {
			details = append(details, line)
		}
	}
	d := j.setAttributes(details...)
	if j.kind.observe != nil && j.err == nil {
		j.kind.observe(j, d)
	}
	observed := object{}
	for name, written := range j.Properties {
		actual, ok := d[name]
		if !ok || isEmpty(written) && name != j.kind.tags || among(name, j.kind.hints) {
			continue
		}
		expected := j.given[name]
		if name == j.kind.tags {
			// Tags inherited from the stack are not compared.
			inherited := without(stackTags(&j.Spec), pairs(written), "Key")
			expected, actual = without(expected, inherited, "Key"), without(ownTags(actual), inherited, "Key")
		}
		if j.kind.service == "iam" && strings.HasSuffix(name, "Document") {
			actual = unescape(actual)
		}
		if observed[name] = pruned(document(actual)); stack.Covers(document(expected), observed[name]) {
			observed[name] = written
		}
	}
	return observed
}

// ownTags returns tags as a list, without the reserved ones.
func ownTags(v any) any {
	return mapItems(pairs(v), func(tag object) any {
		rename(tag, "TagKey=Key TagValue=Value")
		if tags.IsReserved(text(tag["Key"])) {
			return nil
		}
		return tag
	})
}

// pruned returns a value without its absent fields.
func pruned(v any) any {
	switch v := v.(type) {
	case object:
		out := object{}
		for _, name := range template.Names(v) {
			if v[name] != nil {
				out[name] = pruned(v[name])
			}
		}
		return out
	case []any:
		out := make([]any, len(v))
		for i, item := range v {
			out[i] = pruned(item)
		}
		return out
	}
	return v
}

// onlyDeclared filters the list d[name] down to the items that the template declares, matched by key. It is for lists
// that also hold defaults or items added by other resources.
func (j *job) onlyDeclared(d object, name, key string) {
	d[name] = without(d[name], without(d[name], j.given[name], key), key)
}
