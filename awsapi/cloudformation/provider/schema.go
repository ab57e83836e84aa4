package provider

import (
	"cmp"
	_ "embed"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/core/services/stack"
	"github.com/aureole-cloud/aureole/core/services/stack/template"
)

//go:embed schemas.txt
var schemaText string

// schema holds one resource type's lines from schemas.txt, keyed by their first word.
type schema map[string][]string

func readSchemas() map[string]schema {
	all := map[string]schema{}
	// The first block is the file's header.
	for _, block := range strings.Split(schemaText, "\n\n")[1:] {
		name, lines, _ := strings.Cut(block, "\n")
		all[name] = schema{}
		for line := range strings.Lines(lines) {
			fields := strings.Fields(line)
			all[name][fields[0]] = fields[1:]
		}
	}
	return all
}

// members returns the field names at a property path. The empty path yields the top-level properties.
func (s schema) members(path string) []string { return s[cmp.Or(path, "properties")] }

func join(path, name string) string { return strings.TrimPrefix(path+"."+name, ".") }

// propertyOf returns the first part of a path.
func propertyOf(path string) string {
	name, _, _ := strings.Cut(path, ".")
	return name
}

// coverage describes how each property is handled. It is derived from the schema, the calls and the API models.
type coverage struct {
	schema         schema
	supported      map[string]bool     // keyed by property path
	harmless       map[string][]string // values that an unsupported path may have
	createUses     []string            // properties that the create calls use
	updateUses     [][]string          // properties that each resource.update call uses
	replacing      []string            // property paths whose change can force a replacement
	defaultValues  map[string]string   // keyed by path
	fixed          []string            // properties that no update can change
	attributeNames []string
}

// bind computes the resource type's coverage by matching its calls against the schema and the API models.
func (kind *resource) bind(s schema, models map[string]*model) {
	kind.coverage = coverage{schema: s, supported: map[string]bool{}, harmless: map[string][]string{}}
	if slices.Contains(s.members(""), "Tags") {
		kind.tags = "Tags"
	}
	for _, line := range kind.create {
		kind.createUses = append(kind.createUses, kind.bindCall(line, models)...)
	}
	if kind.tagged != "" {
		kind.createUses = append(kind.createUses, "Tags", "TagSpecifications")
	}
	for _, line := range kind.update {
		kind.updateUses = append(kind.updateUses, kind.bindCall(line, models))
	}
	changeable := slices.Concat(kind.updateUses...)
	if kind.properties != nil {
		changeable = except(kind.bindFields(models[kind.service]), words(kind.immutable))
	}
	for _, path := range words(kind.handled + " " + kind.hints) {
		kind.support(path, nil, nil)
		changeable = append(changeable, propertyOf(path))
	}
	kind.attributeNames = slices.Concat(s["read-only"], words(kind.attributes))
	for _, word := range words(kind.refused) {
		path, value, _ := strings.Cut(word, "=")
		kind.supported[path], kind.harmless[path] = false, words(value)
		kind.attributeNames = slices.DeleteFunc(kind.attributeNames, func(name string) bool {
			return strings.HasPrefix(name+".", path+".")
		})
	}
	kind.bindReplacement()
	for _, name := range s.members("") {
		if kind.supported[name] && !slices.Contains(changeable, name) && !slices.Contains(kind.replacing, name) {
			kind.fixed = append(kind.fixed, name)
		}
	}
}

// bindCall marks the paths that reach a call as supported, and returns the properties that the call uses.
func (kind *resource) bindCall(line string, models map[string]*model) (uses []string) {
	c := parseCall(kind.service, line)
	m, items := models[c.service], c.options["added"]+c.options["removed"]
	use := func(path string, t reflect.Type) {
		kind.support(path, m, t)
		uses = append(uses, propertyOf(path))
	}
	for _, member := range c.members {
		t := m.request(c.action)
		if member[0] == "*" {
			for _, name := range kind.schema.members(member[1]) {
				if f, harmless := m.field(t, name); f.Type != nil {
					use(join(member[1], name), f.Type)
				} else if harmless != nil {
					kind.harmless[join(member[1], name)] = harmless
				}
			}
			continue
		}
		for _, path := range pathsIn(member[1], items) {
			use(path, m.typeAt(t, member[0]))
		}
	}
	for _, path := range words(c.options["uses"]) {
		use(path, nil)
	}
	for _, path := range append(pathsIn(c.options["if"]+c.options["unless"], ""), words(items)...) {
		// The empty struct marks the path as supported without any of its subpaths.
		use(path, reflect.TypeFor[struct{}]())
	}
	return uses
}

// pathsIn returns the paths of the expressions in s. items is the list property that {item} refers to.
func pathsIn(s, items string) (paths []string) {
	for _, e := range expression.FindAllString(s, -1) {
		path, _, _ := strings.Cut(strings.TrimPrefix(e[1:len(e)-1], "changed."), "|")
		if root := propertyOf(path); among(root, "item items") {
			path = items + path[len(root):]
		}
		paths = append(paths, path)
	}
	return paths
}

// structIn returns the struct type behind any pointers and slices in t, or nil.
func structIn(t reflect.Type) reflect.Type {
	for t != nil && (t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice) {
		t = t.Elem()
	}
	if t == nil || t.Kind() != reflect.Struct {
		return nil
	}
	return t
}

// typeAt returns the type at a path of a request, or nil if the request lacks the path. Maps and strings accept any
// subpath.
func (m *model) typeAt(t reflect.Type, path string) reflect.Type {
	for name := range strings.SplitSeq(path, ".") {
		if structIn(t) != nil {
			f, _ := m.field(structIn(t), name)
			t = f.Type
		}
	}
	return t
}

// support marks a path as supported, along with the subpaths for which t has fields. Any type but a structure accepts
// all subpaths.
func (c *coverage) support(path string, m *model, t reflect.Type) {
	// Mark the path and all its ancestors.
	for i, letter := range path + "." {
		if letter == '.' {
			c.supported[path[:i]] = true
		}
	}
	for _, name := range c.schema[path] {
		if structIn(t) == nil {
			c.support(path+"."+name, nil, nil)
		} else if f, harmless := m.field(structIn(t), name); f.Type != nil {
			c.support(path+"."+name, m, f.Type)
		} else if harmless != nil {
			c.harmless[path+"."+name] = harmless
		}
	}
}

// maxItems limits the total number of list items in a resource, and therefore the API calls in one step.
const maxItems = 2000

// check reports a resource's unknown, unsupported and missing properties.
func (c *coverage) check(_ *template.Template, _ string, spec *stack.Spec) (problems []template.Problem) {
	refuse := func(at []string, message string) {
		problems = append(problems, template.Problem{Path: slices.Clone(at), Message: message})
	}
	count := 0
	var visit func(v any, path string, at []string)
	visit = func(v any, path string, at []string) {
		known := c.schema.members(path)
		members, isObject := v.(object)
		_, isScalar := template.Scalar(document(v))
		items, isList := v.([]any)
		switch count += len(items); {
		case isList && count > maxItems:
			refuse(at, "the lists of a resource may have "+strconv.Itoa(maxItems)+" items")
		// The schema lists no fields here, so any value is accepted.
		case known == nil:
		case isList:
			for i, item := range items {
				visit(item, path, append(at, strconv.Itoa(i)))
			}
		case isScalar && v != "":
			refuse(at, "the value must have members")
		case isObject && (path != "Tags" || len(at) > 2): // tags may also be a map
			for _, name := range template.Names(members) {
				switch path, at := join(path, name), append(at, name); {
				case !slices.Contains(known, name):
					refuse(at, "the type has no such property")
				case c.supported[path]:
					visit(members[name], path, at)
				case !isHarmless(members[name], c.harmless[path]):
					refuse(at, "the property is not supported")
				}
			}
		}
	}
	visit(spec.Properties, "", []string{"Properties"})
	for _, name := range c.schema["required"] {
		if spec.Properties[name] == nil {
			refuse([]string{"Properties", name}, "the property is required")
		}
	}
	return problems
}
