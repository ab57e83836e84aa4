package main

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
)

// decoders generates the code that decodes structures from a form.
func (g *generator) decoders() string {
	var b strings.Builder
	for _, name := range g.structs {
		if !g.in[name] {
			continue
		}
		s := g.Shapes[name]
		fmt.Fprintf(&b, "// DecodeQuery reads the structure from a form.\nfunc (v *%s) DecodeQuery(d *query.Decoder, "+
			"n *query.Node) {\n", name)
		for i := range s.Members {
			g.decodeMember(&b, name, &s.Members[i])
		}
		b.WriteString("}\n\n")
	}
	for _, name := range sortedKeys(g.constraints) {
		fmt.Fprintf(&b, "var %s = &query.Constraint{%s}\n", name, g.constraints[name])
	}
	return withImports(b.String(), "math", "github.com/aureole-cloud/aureole/awshttp/query")
}

// longInSNS lists the SNS shapes that may exceed the default size limit. Their handlers check the size.
var longInSNS = []string{"message", "attributeValue", "String", "Binary"}

// constraint returns the name of the variable that holds the constraints of a shape.
func (g *generator) constraint(name string) string {
	s := *g.Shapes[name]
	switch name {
	case "accessKeyIdType": // the operator may import ids that AWS would reject
		s.Min, s.Pattern = new(3.0), `[\w.-]+`
	case "TemplateBody": // the model has no maximum
		s.Max = new(51200.0)
	case "ResourceIdentifierProperties": // a map, whose entries the handler counts
		s.Min = nil
	case "PolicyIncrement": // the model has no minimum for these
		s.Min = new(float64(math.MinInt32))
	case "DefaultInstanceWarmup":
		s.Min = new(-1.0)
	case "accountAliasType": // Go's regexp has no lookahead
		s.Pattern = `[a-z0-9](-?[a-z0-9])+`
	}
	if g.Metadata.EndpointPrefix == "sns" && slices.Contains(longInSNS, name) {
		s.Max = new(float64(4 << 20))
	}
	s.Pattern = strings.ReplaceAll(s.Pattern, `\uD800\uDC00-\uDBFF\uDFFF`, `\x{10000}-\x{10FFFF}`) // from UTF-16
	most := fmt.Sprint(math.MaxInt32)
	switch {
	case s.Max != nil:
		most = fmt.Sprintf("%.0f", *s.Max)
	case s.Type == "list":
		most = "query.MaxList"
	case s.Type == "blob", s.Type == "string" && strings.HasSuffix(name, "DocumentType"):
		most = "query.MaxBlob"
	case s.Type == "string":
		most = "query.MaxText"
	}
	text := fmt.Sprintf("Type: %q, Min: %.0f, Max: %s, Sensitive: %t", s.Type, *cmp.Or(s.Min, new(0.0)), most,
		s.Sensitive)
	switch {
	case s.Pattern != "":
		text += fmt.Sprintf(", Pattern: query.NewPattern(%#q)", s.Pattern)
	case s.Enum != nil:
		text += fmt.Sprintf(", Enum: %#v", s.Enum)
	case s.Member != nil:
		text += ", Member: " + g.constraint(s.Member.Shape)
	}
	g.constraints["valid"+upper(name)] = text
	return "valid" + upper(name)
}

// missingAs holds the names that EC2 gives to missing parameters, where they differ from the names in requests.
var missingAs = map[string]string{
	"CreateTagsRequest.Resources": "resourceIdSet", "CreateTagsRequest.Tags": "tagSet",
	"DeleteTagsRequest.Resources": "resourceIdSet",
}

func (g *generator) decodeMember(b *strings.Builder, name string, m *member) {
	field, q := "v."+upper(m.name), m.queryName()
	if defaults, ok := g.unsupported[name+"."+m.name]; ok {
		fmt.Fprintf(b, "d.Unsupported(n, %q", q)
		for _, v := range defaults {
			fmt.Fprintf(b, ", %q", v)
		}
		b.WriteString(")\n")
		return
	}
	t := g.Shapes[m.Shape]
	if supported, ok := g.only[name+"."+m.name]; ok {
		fmt.Fprintf(b, "d.UnsupportedValues(n, %q", q)
		for _, v := range t.Enum {
			if !slices.Contains(supported, v) {
				fmt.Fprintf(b, ", %q", v)
			}
		}
		b.WriteString(")\n")
	}
	if !g.isEC2() { // other services report all broken constraints together, and with different wording
		fmt.Fprintf(b, "d.Check(n, %q, %t, %s)\n", q, g.Shapes[name].requires(m.name), g.constraint(m.Shape))
		// Check covers the constraints, so drop them from the shape used below.
		t = &shape{Type: t.Type, Member: t.Member, Value: t.Value}
	}
	switch t.Type {
	case "structure":
		fmt.Fprintf(b, "%s = query.Object[%s](d, n, %q)\n", field, m.Shape, q)
	case "map":
		if g.Shapes[t.Value.Shape].Type == "structure" {
			fmt.Fprintf(b, "%s = query.ObjectMap[%s](d, n, %q)\n", field, t.Value.Shape, q)
		} else {
			fmt.Fprintf(b, "%s = d.Map(n, %q)\n", field, q)
		}
	case "list":
		e := g.Shapes[t.Member.Shape]
		switch {
		case e.Type == "structure":
			fmt.Fprintf(b, "%s = query.Objects[%s](d, n, %q)\n", field, t.Member.Shape, q)
		case e.Type == "integer":
			fmt.Fprintf(b, "%s = d.Ints(n, %q, -1<<31, 1<<31-1)\n", field, q)
		case e.Type == "long":
			fmt.Fprintf(b, "%s = d.Longs(n, %q)\n", field, q)
		case len(e.Enum) > 0 && !openEnums[t.Member.Shape] && g.isEC2():
			fmt.Fprintf(b, "%s = d.Enums(n, %q, is%s)\n", field, q, t.Member.Shape)
		default:
			fmt.Fprintf(b, "%s = d.Strings(n, %q)\n", field, q)
		}
		if t.Max != nil {
			fmt.Fprintf(b, "d.AtMost(n, %q, len(%s), %d)\n", q, field, int(*t.Max))
		}
	case "string":
		switch {
		case anyCase[m.Shape]:
			fmt.Fprintf(b, "%s = d.Enum(n.Lower(%q), %q, is%s)\n", field, q, q, m.Shape)
		case len(t.Enum) > 0 && !openEnums[m.Shape]:
			fmt.Fprintf(b, "%s = d.Enum(n, %q, is%s)\n", field, q, m.Shape)
		case t.Max != nil && t.Min != nil && !checkedByHandler[name+"."+m.name]:
			fmt.Fprintf(b, "%s = d.Sized(n, %q, %d, %d)\n", field, q, int(*t.Min), int(*t.Max))
		case g.isEC2() && (longStrings[m.name] || longStrings[name+"."+m.name]):
			fmt.Fprintf(b, "%s = d.Sized(n, %q, 0, query.MaxBlob)\n", field, q)
		default:
			fmt.Fprintf(b, "%s = d.String(n, %q)\n", field, q)
		}
	case "integer":
		if t.Min == nil && t.Max == nil {
			fmt.Fprintf(b, "%s = d.Int(n, %q)\n", field, q)
			break
		}
		least, most := "math.MinInt32", "math.MaxInt32"
		if t.Min != nil {
			least = fmt.Sprint(int(*t.Min))
		}
		if t.Max != nil {
			most = fmt.Sprint(int(*t.Max))
		}
		fmt.Fprintf(b, "%s = d.IntIn(n, %q, %s, %s)\n", field, q, strings.ReplaceAll(least, "math.MinInt32", "-1<<31"),
			strings.ReplaceAll(most, "math.MaxInt32", "1<<31-1"))
	default:
		method := map[string]string{
			"boolean": "Bool", "long": "Long", "double": "Float", "float": "Float", "timestamp": "Time", "blob": "Blob",
		}[t.Type]
		fmt.Fprintf(b, "%s = d.%s(n, %q)\n", field, method, q)
	}
	if g.isEC2() && g.Shapes[name].requires(m.name) && !checkedByHandler[name+"."+m.name] {
		there := field + " != nil"
		if t.Type == "string" {
			there += " && *" + field + ` != ""`
		}
		fmt.Fprintf(b, "d.Required(n, %q, %s)\n", cmp.Or(missingAs[name+"."+m.name], q), there)
	}
}

// encoders generates the code that encodes structures in responses.
func (g *generator) encoders() string {
	var b strings.Builder
	for _, name := range g.structs {
		if !g.out[name] {
			continue
		}
		fmt.Fprintf(&b,
			"// EncodeXML writes the members of the structure.\nfunc (v *%s) EncodeXML(w *queryxml.Writer) {\n", name)
		// The top-level lists of Describe results are written even when empty.
		top := strings.HasPrefix(name, "Describe") && strings.HasSuffix(name, "Result") &&
			!strings.HasSuffix(name, "AttributeResult")
		for _, m := range g.Shapes[name].Members {
			g.encodeMember(&b, &m, top)
		}
		b.WriteString("}\n\n")
	}
	return withImports(b.String(), "github.com/aureole-cloud/aureole/awshttp/queryxml")
}

func (g *generator) encodeMember(b *strings.Builder, m *member, top bool) {
	field, name := "v."+upper(m.name), m.element()
	t := g.Shapes[m.Shape]
	switch t.Type {
	case "structure":
		fmt.Fprintf(b, "if %s != nil {\nw.Open(%q)\n%s.EncodeXML(w)\nw.Close(%q)\n}\n", field, name, field, name)
	case "map":
		fmt.Fprintf(b, "queryxml.Map(w, %q, %s)\n", name, field)
	case "list":
		item := t.Member.LocationName
		if item == "" {
			item = "member"
		}
		if top {
			fmt.Fprintf(b, "if len(%s) == 0 {\nw.Empty(%q)\n} else {\n", field, name)
		}
		switch e := g.Shapes[t.Member.Shape]; e.Type {
		case "structure":
			fmt.Fprintf(b, "queryxml.List(w, %q, %q, %s)\n", name, item, field)
		case "integer":
			fmt.Fprintf(b, "w.Ints(%q, %q, %s)\n", name, item, field)
		case "double":
			fmt.Fprintf(b, "queryxml.Scalars(w, %q, %q, %s, w.Float)\n", name, item, field)
		case "timestamp":
			fmt.Fprintf(b, "queryxml.Scalars(w, %q, %q, %s, w.Time)\n", name, item, field)
		default:
			fmt.Fprintf(b, "w.Strings(%q, %q, %s)\n", name, item, field)
		}
		if top {
			b.WriteString("}\n")
		}
	default:
		method := map[string]string{"string": "Str", "boolean": "Bool", "integer": "Int", "long": "Long",
			"double": "Float", "float": "Float", "timestamp": "Time", "blob": "Blob"}[t.Type]
		fmt.Fprintf(b, "w.%s(%q, %s)\n", method, name, field)
	}
}
