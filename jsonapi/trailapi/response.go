package trailapi

import (
	"bytes"
	"encoding/json"
	"html"
	"slices"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/audit"
)

// response returns the members of a response in XML or JSON, as clean does; nil if there are none. The result may use the
// memory of t until that is reset.
func (c *cleaner) response(t *translator, output []byte) any {
	if len(output) > maxDocument {
		return map[string]any{"omitted": true}
	}
	if !bytes.HasPrefix(output, []byte("<")) {
		if all := parameters(string(output)); len(all) > 0 {
			return c.clean("", all)
		}
		return nil
	}
	t.cleaner, t.rest, t.out = c, output, slices.Grow(t.out, len(output))
	if bytes.HasPrefix(t.rest, []byte("<?")) {
		t.tag()
	}
	empty := t.open()
	if bytes.HasSuffix(t.peek(), []byte("Result")) {
		empty = t.open()
	}
	if next := string(t.peek()); empty || next == "" || next == "ResponseMetadata" {
		return nil
	}
	t.content(t.member(nil))
	return audit.Compact(t.out)
}

// The most that a translator keeps for the next response.
const (
	maxKeptBytes   = 256 << 10
	maxKeptMembers = 2048
)

// translator turns XML into JSON in one pass. It knows only what package queryxml writes: elements with either text or
// children. With encoding/xml, recording a RunInstances took several times as long as carrying it out. The zero value is
// ready for use.
type translator struct {
	*cleaner
	rest    []byte
	out     []byte
	members map[string]*member
	seen    []*member // in this response
}

// member is what a translator has found out about a name.
type member struct {
	name   string
	secret bool
	key    []byte // in JSON, with the colon

	// The items of a list are much alike, so the last element with this name often predicts the next.
	xml   []byte  // from its start tag to its end tag
	json  []byte  // its translation
	item  bool    // it was in the list of this name, so it has another tag
	after *member // the member that followed it
}

// reset forgets a response.
func (t *translator) reset() {
	for _, m := range t.seen {
		m.xml, m.json = nil, nil
	}
	t.cleaner, t.rest, t.out, t.seen = nil, nil, t.out[:0], t.seen[:0]
	if cap(t.out) > maxKeptBytes || len(t.members) > maxKeptMembers {
		*t = translator{}
	}
}

func (t *translator) member(name []byte) *member {
	m := t.members[string(name)]
	if m == nil {
		m = &member{name: string(name)}
		m.secret, m.key = secret(m.name), append(appendString(nil, queryerr.Name(m.name)), ':')
		if t.members == nil {
			t.members = map[string]*member{}
		}
		t.members[m.name] = m
	}
	return m
}

// successor is member for a name that follows another member, which may be nil.
func (t *translator) successor(before *member, name []byte) *member {
	if before == nil {
		return t.member(name)
	}
	if before.after == nil || before.after.name != string(name) {
		before.after = t.member(name)
	}
	return before.after
}

// peek returns the name of the next element; nothing if an end tag comes first.
func (t *translator) peek() []byte {
	tag := t.rest[bytes.IndexByte(t.rest, '<')+1:]
	for i, c := range tag {
		if c == '>' || c == '/' || c == ' ' {
			return tag[:i]
		}
	}
	return nil
}

// open reads the next start tag, and reports whether it is an end tag too.
func (t *translator) open() (empty bool) { return bytes.HasSuffix(t.tag(), []byte("/")) }

// tag reads up to the end of the next tag. Text has no ">" of its own.
func (t *translator) tag() (read []byte) {
	read, t.rest, _ = bytes.Cut(t.rest, []byte(">"))
	return read
}

// element translates the next element, which is the value of a member or in its list.
func (t *translator) element(m *member, item bool) {
	if m.xml == nil {
		t.seen = append(t.seen, m)
	} else if rest, same := bytes.CutPrefix(t.rest, m.xml); same {
		t.rest, t.out = rest, append(t.out, m.json...)
		return
	}
	from, at := t.rest, len(t.out)
	switch empty := t.open(); {
	case m.secret:
		for depth := 1; !empty && depth > 0 && len(t.rest) > 0; {
			if tag := t.tag(); bytes.Contains(tag, []byte("</")) {
				depth--
			} else if !bytes.HasSuffix(tag, []byte("/")) {
				depth++
			}
		}
		t.out = appendString(t.out, hidden)
	case empty:
		t.out = appendString(t.out, "")
	default:
		t.content(m)
	}
	m.xml, m.json, m.item = from[:len(from)-len(t.rest)], t.out[at:], item
}

// content translates the rest of an element.
func (t *translator) content(m *member) {
	switch string(t.peek()) {
	case "":
		escaped, _, _ := bytes.Cut(t.rest, []byte("<"))
		text := html.UnescapeString(string(escaped))
		if presigned(text) {
			text = hidden
		} else {
			t.addResource(m.name, text)
		}
		t.out = appendString(t.out, text)
	case "member":
		t.children("[", "]", m)
	case "item": // EC2's lists
		t.children(`{"items":[`, "]}", t.member([]byte("items")))
	default:
		t.children("{", "}", nil)
	}
	t.tag()
}

// children translates the elements of a list, or the members of a structure if list is nil.
func (t *translator) children(begin, end string, list *member) {
	t.out = append(t.out, begin...)
	var before *member
	for name := t.peek(); len(name) > 0; name = t.peek() {
		m := list
		if before != nil {
			t.out = append(t.out, ',')
		}
		if list == nil {
			m = t.successor(before, name)
			t.out = append(t.out, m.key...)
		}
		t.element(m, list != nil)
		if before = m; list == nil {
			before = t.repeat(m)
		}
	}
	t.out = append(t.out, end...)
}

// repeat translates the members after m as long as they are the same as the last time, and returns the last one.
func (t *translator) repeat(m *member) *member {
	for ; m.after != nil && m.after.xml != nil && !m.after.item && bytes.HasPrefix(t.rest, m.after.xml); m = m.after {
		t.rest = t.rest[len(m.after.xml):]
		t.out = append(append(append(t.out, ','), m.after.key...), m.after.json...)
	}
	return m
}

func appendString(b []byte, s string) []byte {
	for i := range len(s) {
		if c := s[i]; c < ' ' || c > '~' || c == '"' || c == '\\' {
			quoted, _ := json.Marshal(s) // cannot fail
			return append(b, quoted...)
		}
	}
	return append(append(append(b, '"'), s...), '"')
}
