package template

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

// The supported transforms.
const (
	LanguageExtensions = "AWS::LanguageExtensions"
	Include            = "AWS::Include"
)

const maxIncludes = 100

// Transforms returns the names of the transforms that the template uses, and a problem for each unsupported one.
func (t *Template) Transforms() (names []string, problems []Problem) {
	walk(t.Root, nil, func(v any, path []string) {
		// Look only at Fn::Transform, at any depth, and at the top-level Transform section.
		if len(path) == 0 || path[len(path)-1] != "Fn::Transform" && (len(path) > 1 || path[0] != "Transform") {
			return
		}
		for _, transform := range List(v) {
			name := transformName(transform)
			names = append(names, name)
			if name != LanguageExtensions && name != Include &&
				len(problems) <= maxProblems {
				problems = append(problems, Problem{slices.Clone(path),
					"the transform " + errs.Clip(name) + " is not supported: SAM and macros need Lambda"})
			}
		}
	})
	slices.Sort(names)
	return slices.Compact(names), problems
}

func transformName(transform any) string {
	if name, ok := transform.(string); ok {
		return name
	}
	return Text(Member(transform, "Name"))
}

// Expand returns the template with its AWS::Include snippets inlined and its Fn::ForEach loops unrolled. read fetches
// the object at an S3 URL. The other functions of AWS::LanguageExtensions need no transform here.
func (s *Scope) Expand(read func(url string) (string, error)) (*Template, error) {
	root := maps.Clone(s.Root)
	delete(root, "Transform")
	if s.Root["Transform"] != nil {
		// Treat the Transform section like an Fn::Transform at the root.
		root["Fn::Transform"] = append(slices.Clone(List(s.Root["Transform"])), List(root["Fn::Transform"])...)
	}
	e := expander{scope: NewScope(s.Template, s.Values), read: read, left: maxExpanded}
	e.scope.Mask, e.scope.Secret = true, s.Secret // the result is shown by GetTemplate
	v, err := e.expand(root, nil, 0)
	if err != nil {
		return nil, err
	}
	expanded, _ := v.(Object)
	if len(Text(expanded)) > MaxBytes || !Equal(expanded["Parameters"], root["Parameters"]) {
		return nil, formatError("Transforms may not change Parameters, or produce more than %d bytes.", MaxBytes)
	}
	return &Template{Root: expanded, syntax: s.syntax, dialect: s.dialect}, nil
}

type expander struct {
	scope    *Scope
	read     func(string) (string, error)
	left     allowance
	includes int
}

var (
	loopVariable    = regexp.MustCompile(`[$&]\{[A-Za-z0-9]+\}`)
	notAlphanumeric = regexp.MustCompile(`[^A-Za-z0-9]`)
	// startsSyntax matches text that could begin a variable or a dynamic reference. Loop items become template text,
	// and may come from a parameter that holds untrusted data from Parameter Store or a parent stack.
	startsSyntax = regexp.MustCompile(`[${](\{|$)`)
)

// bind substitutes Fn::ForEach loop variables for ${NAME} and &{NAME} in text.
func (e *expander) bind(text string, variables map[string]string) (string, error) {
	e.left -= allowance(len(text))
	references := countReferences(text)
	bound := loopVariable.ReplaceAllStringFunc(text, func(use string) string {
		value, ok := variables[use[2:len(use)-1]]
		e.left -= allowance(len(value))
		if !ok || e.left < 0 { // the next spend fails
			return use
		}
		if use[0] == '&' {
			value = notAlphanumeric.ReplaceAllString(value, "")
		}
		references += countReferences(value)
		return value
	})
	if countReferences(bound) > references {
		return "", errAssembledReference()
	}
	return bound, nil
}

func (e *expander) expand(v any, variables map[string]string, depth int) (any, error) {
	if name, argument := callOf(v); name == "Ref" {
		variable, _ := Scalar(argument)
		if _, ok := variables[variable]; ok {
			v = "${" + variable + "}"
		}
	}
	if text, ok := v.(string); ok {
		bound, err := e.bind(text, variables)
		if err != nil {
			return nil, err
		}
		v = bound
	} else if text, ok := Scalar(v); ok {
		e.left -= allowance(len(text))
	}
	if err := e.left.spend(4, depth); err != nil {
		return nil, err
	}
	o, isObject := v.(Object)
	if !isObject {
		return mapChildren(v, func(item any) (any, error) { return e.expand(item, variables, depth+1) })
	}
	out := Object{}
	for _, name := range Names(o) {
		parts, err := e.expandMember(name, o[name], variables, depth+1)
		if err != nil {
			return nil, err
		}
		for _, part := range parts {
			members, ok := part.(Object)
			// A lone snippet that is not an object replaces the whole enclosing object.
			if !ok && len(o) == 1 && len(parts) == 1 {
				return part, nil
			}
			want := len(out) + len(members)
			maps.Copy(out, members)
			if !ok || len(out) != want {
				return nil, formatError("%s must produce an object whose keys are unique.", errs.Clip(name))
			}
		}
	}
	return out, nil
}

// expandMember expands one field of an object into the objects to merge in its place: one per Fn::ForEach iteration or
// included snippet, or else just the field itself.
func (e *expander) expandMember(name string, v any, variables map[string]string, depth int) (parts []any, _ error) {
	if strings.HasPrefix(name, "Fn::ForEach::") {
		e.left -= allowance(len(name) + Size(v))
		return e.loop(List(v), variables, depth)
	}
	key, err := e.bind(name, variables)
	if err != nil {
		return nil, err
	}
	v, err = e.expand(v, variables, depth)
	if err != nil || name != "Fn::Transform" {
		return []any{Object{key: v}}, err
	}
	for _, transform := range List(v) {
		if transformName(transform) == LanguageExtensions {
			continue
		}
		snippet, err := e.include(transform, depth)
		if err != nil {
			return nil, err
		}
		if snippet, err = e.expand(snippet, variables, depth); err != nil {
			return nil, err
		}
		parts = append(parts, snippet)
	}
	return parts, nil
}

func (e *expander) include(transform any, depth int) (any, error) {
	if e.includes++; e.includes > maxIncludes || transformName(transform) != Include {
		return nil, formatError("A template may include at most %d snippets, which may use no other transform.",
			maxIncludes)
	}
	location, err := e.scope.Evaluate("Transform", Member(transform, "Parameters", "Location"))
	if err != nil {
		return nil, err
	}
	body, err := e.read(Text(location))
	if err != nil {
		return nil, err
	}
	syntax, err := parseSyntax(body)
	if err != nil {
		return nil, err
	}
	e.scope.dialect.apply(syntax)
	e.left -= allowance(len(body) / 2)
	return e.left.decode(syntax, depth)
}

func (e *expander) loop(args []any, outer map[string]string, depth int) (parts []any, _ error) {
	invalid := formatError("Fn::ForEach requires an identifier, a list of strings without NoEcho, and an object.")
	if len(args) != 3 || !alphanumeric.MatchString(Text(args[0])) {
		return nil, invalid
	}
	collection, err := e.expand(args[1], outer, depth)
	if err != nil {
		return nil, err
	}
	suspect := "" // a parameter that may supply template syntax
	e.scope.Used = func(name, _ string) {
		if strings.ContainsAny(Text(e.scope.Values[name]), "${") {
			suspect = name
		}
	}
	if collection, err = e.scope.Evaluate("Transform", collection); err != nil {
		return nil, err
	}
	items, ok := collection.([]any)
	if !ok || len(leadingScalars(items)) != len(items) {
		return nil, invalid
	}
	if suspect != "" && slices.ContainsFunc(leadingScalars(items), startsSyntax.MatchString) {
		return nil, Invalid("Template error: Fn::ForEach cannot use parameter %s, because its value could start a "+
			"variable or a dynamic reference.", suspect)
	}
	variables := map[string]string{}
	maps.Copy(variables, outer)
	for _, item := range items {
		variables[Text(args[0])] = Text(item)
		part, err := e.expand(args[2], variables, depth)
		if err != nil {
			return nil, err
		}
		parts = append(parts, part)
	}
	return parts, nil
}
