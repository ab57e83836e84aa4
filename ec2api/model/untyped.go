package model

import (
	"slices"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/awshttp/query"
)

// UntypedAction describes a read-only action that is not implemented and has no Go types. It holds the parameters of
// the request, which are checked like those of other actions, and the names of the lists in the response.
type UntypedAction struct {
	Lists  []string // names of the elements
	fields []field
}

// field describes a parameter.
type field struct {
	name             string
	required         bool
	kind             string // type in the model, or "filters"
	minimum, maximum int
	values           []string // values of an enumeration
	fields           []field  // fields of a structure
	item             *field   // element type of a list
}

// LookupUntyped returns the description of an action. It returns false if the action is not in the model, or if it has
// Go types.
func LookupUntyped(action string) (*UntypedAction, bool) {
	text := queryText(action)
	if text == "" {
		return nil, false
	}
	p := descriptionParser(text)
	q := &UntypedAction{fields: p.fields()}
	q.Lists = strings.Fields(strings.TrimPrefix(string(p), ">"))
	return q, true
}

// Names returns the names of the parameters.
func (q *UntypedAction) Names() []string {
	names := make([]string, len(q.fields))
	for i := range q.fields {
		names[i] = q.fields[i].name
	}
	return names
}

// descriptionParser parses the description of an action, such as "!VpcId:string MaxResults:integer(5,100)
// Filter:filters>vpcSet". "!" marks a required parameter, and the response's lists follow ">".
type descriptionParser string

// until returns and removes the text before the first of the given characters.
func (p *descriptionParser) until(ends string) string {
	s := string(*p)
	i := strings.IndexAny(s, ends)
	if i < 0 {
		i = len(s)
	}
	*p = descriptionParser(s[i:])
	return s[:i]
}

func (p *descriptionParser) skip() { *p = (*p)[1:] }

func (p *descriptionParser) fields() (out []field) {
	for *p != "" && (*p)[0] != '}' && (*p)[0] != '>' {
		name := p.until(":")
		p.skip()
		f := p.kind()
		f.name, f.required = strings.CutPrefix(strings.TrimSpace(name), "!")
		out = append(out, f)
	}
	return out
}

// kind parses a type: [element], {fields}, (a|b) for an enumeration, or a scalar with an optional (min,max).
func (p *descriptionParser) kind() (f field) {
	switch (*p)[0] {
	case '[':
		p.skip()
		f = field{kind: "list", item: new(p.kind())}
		p.skip()
	case '{':
		p.skip()
		f = field{kind: "structure", fields: p.fields()}
		p.skip()
	case '(':
		p.skip()
		f = field{kind: "enum", values: strings.Split(p.until(")"), "|")}
		p.skip()
	default:
		f = field{kind: p.until(" ]}>("), minimum: -1 << 31, maximum: 1<<31 - 1}
		if *p != "" && (*p)[0] == '(' {
			p.skip()
			minimum, maximum, _ := strings.Cut(p.until(")"), ",")
			f.minimum, _ = strconv.Atoi(minimum)
			f.maximum, _ = strconv.Atoi(maximum)
			p.skip()
		}
	}
	return f
}

// DecodeQuery checks the parameters of a form and returns the common ones.
func (q *UntypedAction) DecodeQuery(d *query.Decoder, n *query.Node) Common {
	var c Common
	for i := range q.fields {
		f := &q.fields[i]
		switch f.name {
		case "DryRun":
			c.DryRun = d.Bool(n, f.name)
		case "MaxResults":
			c.MaxResults = d.IntIn(n, f.name, f.minimum, f.maximum)
		case "NextToken":
			c.NextToken = d.String(n, f.name)
		case "Filter", "Filters":
			c.Filters = query.Objects[Filter](d, n, f.name)
		default:
			f.decode(d, n)
		}
	}
	return c
}

func (f *field) decode(d *query.Decoder, n *query.Node) {
	given := false
	is := func(v string) bool { return slices.Contains(f.values, v) }
	switch f.kind {
	case "string":
		given = d.String(n, f.name) != nil
	case "enum":
		given = d.Enum(n, f.name, is) != nil
	case "boolean":
		given = d.Bool(n, f.name) != nil
	case "integer":
		given = d.IntIn(n, f.name, f.minimum, f.maximum) != nil
	case "long":
		given = d.Long(n, f.name) != nil
	case "double":
		given = d.Float(n, f.name) != nil
	case "timestamp":
		given = d.Time(n, f.name) != nil
	case "blob":
		given = d.Blob(n, f.name) != nil
	case "filters":
		given = query.Objects[Filter](d, n, f.name) != nil
	case "structure":
		if child := d.Struct(n, f.name); child != nil {
			given = true
			f.decodeFields(d, child)
		}
	case "list":
		given = f.decodeList(d, n)
	}
	if f.required {
		d.Required(n, f.name, given)
	}
}

func (f *field) decodeFields(d *query.Decoder, n *query.Node) {
	for i := range f.fields {
		f.fields[i].decode(d, n)
	}
}

func (f *field) decodeList(d *query.Decoder, n *query.Node) (given bool) {
	switch f.item.kind {
	case "structure":
		for _, child := range d.List(n, f.name) {
			given = true
			f.item.decodeFields(d, child)
		}
	case "enum":
		return len(d.Enums(n, f.name, func(v string) bool { return slices.Contains(f.item.values, v) })) > 0
	case "integer", "long":
		return len(d.Ints(n, f.name, f.item.minimum, f.item.maximum)) > 0
	default:
		return len(d.Strings(n, f.name)) > 0
	}
	return given
}
