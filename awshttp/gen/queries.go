package main

import (
	"cmp"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
)

// readOnlyAction matches the names of actions that only read.
var readOnlyAction = regexp.MustCompile(`^(Describe|Get|List|Search)`)

// plainValue matches the values of enumerations that the text format for model.LookupUntyped can contain.
var plainValue = regexp.MustCompile(`^[\w.:-]+$`)

// queries generates descriptions of the requests that have no Go types: those of all actions that only read and are not
// implemented. The descriptions have the text format that model.LookupUntyped parses.
func (g *generator) queries() string {
	var b strings.Builder
	b.WriteString("// queryText returns the description of a read-only action that has no Go types.\nfunc " +
		"queryText(action string) string {\nswitch action {\n")
	for _, a := range sortedKeys(g.Operations) {
		op := g.Operations[a]
		if !readOnlyAction.MatchString(a) || slices.Contains(g.built, a) {
			continue
		}
		var lists []string
		if op.Output != nil {
			for _, m := range g.Shapes[op.Output.Shape].Members {
				if g.Shapes[m.Shape].Type == "list" {
					lists = append(lists, m.element())
				}
			}
		}
		// The format is the request's fields, ">", and the names of the response's lists.
		fmt.Fprintf(&b, "case %q:\nreturn %q\n", a, g.fields(op.Input.Shape)+">"+strings.Join(lists, " "))
	}
	b.WriteString("}\nreturn \"\"\n}\n")
	return b.String()
}

func (g *generator) fields(name string) string {
	s := g.Shapes[name]
	out := make([]string, len(s.Members))
	for i := range s.Members {
		m := &s.Members[i]
		out[i] = m.queryName() + ":" + g.typeText(m.Shape)
		if s.requires(m.name) {
			out[i] = "!" + out[i]
		}
	}
	return strings.Join(out, " ")
}

func (g *generator) typeText(name string) string {
	s := g.Shapes[name]
	switch s.Type {
	case "structure":
		return "{" + g.fields(name) + "}"
	case "list":
		if s.Member.Shape == "Filter" {
			return "filters"
		}
		return "[" + g.typeText(s.Member.Shape) + "]"
	case "integer":
		if s.Min != nil || s.Max != nil {
			least, most := cmp.Or(s.Min, new(float64(math.MinInt32))), cmp.Or(s.Max, new(float64(math.MaxInt32)))
			return fmt.Sprintf("integer(%d,%d)", int(*least), int(*most))
		}
	case "string":
		if len(s.Enum) > 0 && len(s.Enum) < 20 && !openEnums[name] &&
			!slices.ContainsFunc(s.Enum, func(v string) bool { return !plainValue.MatchString(v) }) {
			return "(" + strings.Join(s.Enum, "|") + ")"
		}
	case "float":
		return "double"
	}
	return s.Type
}
