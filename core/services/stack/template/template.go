package template

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

// AWS's limits.
const (
	MaxResources = 500
	MaxOutputs   = 200 // also limits parameters and mappings
)

// Template is a parsed template. Its values must not be changed.
type Template struct {
	Root    Object
	syntax  *yaml.Node
	dialect Dialect
}

// Parse reads JSON or YAML. It checks the parameters; [Template.Check] checks the rest, after any transforms.
func Parse(body string, dialect Dialect) (*Template, error) {
	syntax, err := parseSyntax(body)
	if err != nil {
		return nil, err
	}
	dialect.apply(syntax)
	v, err := new(allowance(maxExpanded)).decode(syntax, 0)
	if err != nil {
		return nil, err
	}
	root, ok := v.(Object)
	if !ok {
		return nil, formatError("unsupported structure.")
	}
	t := &Template{Root: root, syntax: syntax, dialect: dialect}
	return t, t.checkSection("Parameters", "Parameter", MaxOutputs, t.checkParameter)
}

// Section returns a section such as "Resources", or nil.
func (t *Template) Section(name string) Object {
	section, _ := t.Root[name].(Object)
	return section
}

// Resource returns the declaration of a resource, or nil.
func (t *Template) Resource(name string) Object {
	resource, _ := t.Section("Resources")[name].(Object)
	return resource
}

// TypeOf returns the type of a resource.
func (t *Template) TypeOf(name string) string { return Text(t.Resource(name)["Type"]) }

var alphanumeric = regexp.MustCompile(`^[A-Za-z0-9]{1,255}$`)

// Check returns an error if the structure of the template is invalid, whatever the values of its parameters are.
func (t *Template) Check() error {
	if name := unknownMember(t.Root, "AWSTemplateFormatVersion", "Description", "Metadata", "Parameters", "Rules",
		"Mappings", "Conditions", "Transform", "Resources", "Outputs"); name != "" {
		return Invalid("Invalid template property or properties [%s]", name)
	}
	if v := t.Root["AWSTemplateFormatVersion"]; v != nil && Text(v) != "2010-09-09" {
		return formatError("%s is not a supported value for AWSTemplateFormatVersion.", errs.Clip(Text(v)))
	}
	if text, ok := Scalar(t.Root["Description"]); !ok && t.Root["Description"] != nil || len(text) > 1024 {
		return formatError("Every Description member must be a string of at most 1024 bytes.")
	}
	if len(t.Section("Resources")) == 0 {
		return formatError("At least one Resources member must be defined.")
	}
	return cmp.Or(
		t.checkSection("Resources", "Resource", MaxResources, t.checkResource),
		checkNoNull(t.Section("Resources"), "Resources"),
		checkNoNull(t.Section("Outputs"), "Outputs"),
		t.checkSection("Outputs", "Output", MaxOutputs, checkOutput),
		t.checkMappings(),
	)
}

func (t *Template) checkSection(section, noun string, most int, check func(string, Object) error) error {
	members, ok := t.Root[section].(Object)
	if !ok && t.Root[section] != nil {
		return formatError("The %s member must be an object.", section)
	}
	if len(members) > most {
		return formatError("Number of %s, %d, is greater than maximum allowed, %d", strings.ToLower(section),
			len(members), most)
	}
	for _, name := range Names(members) {
		member, ok := members[name].(Object)
		if !ok {
			return formatError("Any %s member must be an object.", section)
		}
		if !alphanumeric.MatchString(name) {
			return formatError("%s name %s is non alphanumeric.", noun, errs.Clip(name))
		}
		if err := check(name, member); err != nil {
			return err
		}
	}
	return nil
}

// unknownMember returns the printable name of a field that is not among known, or "".
func unknownMember(o Object, known ...string) string {
	for _, name := range Names(o) {
		if !slices.Contains(known, name) {
			return errs.Clip(name)
		}
	}
	return ""
}

func (t *Template) checkResource(name string, r Object) error {
	if kind, _ := r["Type"].(string); kind == "" || len(kind) > 256 {
		return formatError("[/Resources/%s] Every Resources object must contain a Type member.", name)
	}
	if member := unknownMember(r, "Type", "Properties", "Condition", "DependsOn", "Metadata", "CreationPolicy",
		"DeletionPolicy", "UpdatePolicy", "UpdateReplacePolicy", "Description", "Version"); member != "" {
		return Invalid("Invalid template resource property '%s'", member)
	}
	if !isShortScalar(r["Condition"]) {
		return formatError("[/Resources/%s] Every Condition member must be the name of a condition.", name)
	}
	if t.Section("Parameters")[name] != nil {
		return Invalid("Template error: all parameters and resources must have unique names: %s", name)
	}
	for _, other := range List(r["DependsOn"]) {
		if t.Resource(Text(other)) == nil {
			return unresolved(Text(other), "Resources")
		}
	}
	return nil
}

// isShortScalar reports whether v is nil or a scalar of at most 255 bytes. It bounds fields that are reread at each use
// of their declaration.
func isShortScalar(v any) bool {
	text, ok := Scalar(v)
	return v == nil || ok && len(text) <= 255
}

func unresolved(name, section string) error {
	const message = "Unresolved resource dependencies [%s] in the %s block of the template"
	if section == "Outputs" {
		return Invalid(message, errs.Clip(name), section)
	}
	return formatError(message, errs.Clip(name), section)
}

func checkOutput(_ string, o Object) error {
	if o["Value"] == nil {
		return formatError("Every Outputs member must contain a Value object")
	}
	if member := unknownMember(o, "Value", "Description", "Condition", "Export"); member != "" {
		return Invalid("Invalid outputs property : [%s]", member)
	}
	return nil
}

func (t *Template) checkMappings() error {
	return t.checkSection("Mappings", "Mappings", MaxOutputs, func(_ string, mapping Object) error {
		for _, key := range Names(mapping) {
			attributes, ok := mapping[key].(Object)
			if !ok {
				return formatError("Every Mappings member %s must be a map", errs.Clip(key))
			}
			for _, v := range attributes {
				if _, nested := v.(Object); nested || v == nil {
					return formatError("Every Mappings attribute must be a String or a List.")
				}
			}
		}
		return nil
	})
}

// walk calls visit for v and all values within v. The path is valid only during the call.
func walk(v any, path []string, visit func(v any, path []string)) {
	visit(v, path)
	switch v := v.(type) {
	case Object:
		for _, name := range Names(v) {
			walk(v[name], append(path, name), visit)
		}
	case []any:
		for i, item := range v {
			walk(item, append(path, strconv.Itoa(i)), visit)
		}
	}
}

func checkNoNull(section Object, name string) (err error) {
	walk(section, []string{name}, func(v any, path []string) {
		// AWS's formatter, rain, has written null for the empty region in many of AWS's samples.
		if v == nil && err == nil && path[len(path)-1] != "Fn::GetAZs" {
			err = Invalid("[/%.256s] 'null' values are not allowed in templates", strings.Join(path, "/"))
		}
	})
	return err
}

// Problem is something in a template that this server does not support.
type Problem struct {
	Path    []string // for [Template.Line]
	Message string
}

// maxProblems is how many problems an error names.
const maxProblems = 200

// UnknownFunctions returns a problem for each unsupported intrinsic function under path.
func (t *Template) UnknownFunctions(path ...string) (problems []Problem) {
	walk(Member(t.Root, path...), path, func(v any, path []string) {
		if name, _ := callOf(v); name != "" && usage[name] == "" && len(problems) <= maxProblems {
			problems = append(problems, Problem{append(slices.Clone(path), name), "the function is not supported"})
		}
	})
	return problems
}

// Refuse returns one error that names all problems with their lines, or nil if there are none.
func (t *Template) Refuse(problems []Problem) error {
	if len(problems) == 0 {
		return nil
	}
	byLine := map[string][]string{}
	for _, p := range problems[:min(len(problems), maxProblems)] {
		line := t.Line(p.Path...)
		// Zero padding makes the keys sort by line number.
		key := fmt.Sprintf("%09d", line)
		byLine[key] = append(byLine[key],
			fmt.Sprintf("line %d: %.256s: %s", line, strings.Join(p.Path, "/"), p.Message))
	}
	var lines []string
	for _, key := range Names(byLine) {
		lines = append(lines, byLine[key]...)
	}
	if len(problems) > maxProblems {
		lines = append(lines, "and more")
	}
	return formatError("This server cannot deploy the template:\n%s", strings.Join(lines, "\n"))
}
