package pattern

import (
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Message is a text that is parsed at most once for any number of patterns. It is not safe for concurrent use.
type Message struct {
	Text string

	decoded *any
	split   []string
	starts  []int // offsets in Text of the items in split
}

// document returns the JSON object that begins at the first brace, or nil.
func (m *Message) document() any {
	if m.decoded == nil {
		m.decoded = new(any)
		if at := strings.IndexByte(m.Text, '{'); at >= 0 {
			d := json.NewDecoder(strings.NewReader(m.Text[at:]))
			d.UseNumber()
			_ = d.Decode(m.decoded) // other text matches nothing
		}
	}
	return *m.decoded
}

// words returns the space-delimited fields. Quotes and square brackets enclose one field.
func (m *Message) words() []string {
	if m.split != nil {
		return m.split
	}
	m.split = []string{}
	ends := map[byte]byte{'"': '"', '[': ']'}
	for rest := strings.TrimLeft(m.Text, spaces); rest != ""; rest = strings.TrimLeft(rest, spaces) {
		m.starts = append(m.starts, len(m.Text)-len(rest))
		if end, ok := ends[rest[0]]; ok {
			if n := closing(rest[1:], end); n >= 0 {
				m.split, rest = append(m.split, rest[1:n+1]), rest[n+2:]
				continue
			}
			delete(ends, rest[0]) // otherwise each further search would read to the end
		}
		n := strings.IndexAny(rest, spaces)
		if n < 0 {
			n = len(rest)
		}
		m.split, rest = append(m.split, rest[:n]), rest[n:]
	}
	return m.split
}

// gap returns the index of the ellipsis among the columns, or -1.
func (p *Pattern) gap() int { return slices.Index(p.columns, ellipsis) }

// column returns the index and the value of a named field in a message with enough fields. Without an ellipsis, the
// last field has the rest of the message.
func (p *Pattern) column(m *Message, name string) (int, string) {
	i, spare := slices.Index(p.columns, name), len(m.words())-len(p.columns)
	if gap := p.gap(); gap >= 0 && i > gap {
		i += spare
	} else if gap < 0 && i == len(p.columns)-1 && spare > 0 {
		return i, m.Text[m.starts[i]:]
	}
	return i, m.words()[i]
}

// step matches a part of a JSON selector: .name, [1], ['name'], .* or [*].
var step = regexp.MustCompile(`^(?:\.?\['([^']+)'\]|\.?\[(\d+|\*)\]|\.([^\s.=!<>&|(){}\[\],"]+))`)

// selector parses a JSON selector or the name of a field. The returned function extracts the selected values from a
// message.
func (p *parser) selector() func(*Message) []any {
	if !p.isJSON {
		name := p.word(operators + ".")
		p.named = append(p.named, name)
		return func(m *Message) []any {
			_, value := p.column(m, name)
			return []any{value}
		}
	}
	p.expect("$")
	var path []string
	for m := step.FindStringSubmatch(p.rest); m != nil; m = step.FindStringSubmatch(p.rest) {
		// Exactly one of the three groups has matched.
		path, p.rest = append(path, m[1]+m[2]+m[3]), p.rest[len(m[0]):]
		if path[len(path)-1] == "*" {
			p.wildcards++
		}
	}
	if path == nil || p.wildcards > 3 {
		p.fail("a selector, and at most three wildcards")
	}
	return func(m *Message) []any { return collect(nil, m.document(), path) }
}

// collect appends to found the values at path in the JSON value v. A "*" element selects all children.
func collect(found []any, v any, path []string) []any {
	if len(path) == 0 {
		return append(found, v)
	}
	object, _ := v.(map[string]any)
	list, _ := v.([]any)
	if path[0] == "*" {
		for _, child := range slices.AppendSeq(list, maps.Values(object)) {
			found = collect(found, child, path[1:])
		}
	} else if child, ok := object[path[0]]; ok {
		return collect(found, child, path[1:])
	} else if i, err := strconv.Atoi(path[0]); err == nil && i >= 0 && i < len(list) {
		return collect(found, list[i], path[1:])
	}
	return found
}

func scalar(v any) (string, bool) {
	switch v := v.(type) {
	case string:
		return v, true
	case json.Number:
		return string(v), true
	case bool:
		return strconv.FormatBool(v), true
	}
	return "", false
}

// Field returns a function for the value of $.member or $field in a message that matches; a missing value is "". Field
// returns nil if the pattern cannot have that value.
func (p *Pattern) Field(reference string) func(*Message) string {
	q := &parser{Pattern: p, rest: reference}
	if !p.isJSON {
		q.expect("$")
	}
	values := q.selector()
	if q.err != nil || q.more() || q.wildcards > 0 || !p.isJSON && !slices.Contains(p.columns, q.named[0]) {
		return nil
	}
	return func(m *Message) (text string) {
		if found := values(m); len(found) > 0 {
			text, _ = scalar(found[0])
		}
		return text
	}
}

// Fields returns the space-delimited fields of a message that matches, by $name or else by $number.
func (p *Pattern) Fields(m *Message) map[string]string {
	all := map[string]string{}
	if p.gap() >= 0 {
		for i, word := range m.words() {
			all["$"+strconv.Itoa(i+1)] = word
		}
	}
	for _, name := range p.columns {
		if name != ellipsis {
			i, value := p.column(m, name)
			delete(all, "$"+strconv.Itoa(i+1))
			all["$"+name] = value
		}
	}
	return all
}
