package trailapi

import (
	"bytes"
	"encoding/json"
	"html"
	"strings"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/audit"
)

// response returns the members of a response in XML or JSON, as clean does; nil if there are none.
func (c *cleaner) response(output []byte) any {
	if len(output) > maxDocument {
		return map[string]any{"omitted": true}
	}
	if !bytes.HasPrefix(output, []byte("<")) {
		if all := parameters(string(output)); len(all) > 0 {
			return c.clean("", all)
		}
		return nil
	}
	t := translator{cleaner: c, rest: string(output), out: make([]byte, 0, len(output)*2/3), members: map[string]*member{}}
	if strings.HasPrefix(t.rest, "<?") {
		t.tag()
	}
	empty := t.open()
	if strings.HasSuffix(t.peek(), "Result") {
		empty = t.open()
	}
	if empty || t.peek() == "" || t.peek() == "ResponseMetadata" {
		return nil
	}
	t.content(t.member(""))
	return audit.Compact(t.out)
}

// translator turns XML into JSON in one pass. It knows only what package queryxml writes: elements with either text or
// children. With encoding/xml, recording a RunInstances took several times as long as carrying it out.
type translator struct {
	*cleaner
	rest    string
	out     []byte
	members map[string]*member
}

// member is what a translator has found out about a name.
type member struct {
	name   string
	secret bool
	key    []byte // in JSON, with the colon

	// The items of a list are much alike, so the last element with this name often predicts the next.
	xml   string  // from its start tag to its end tag
	json  []byte  // its translation
	after *member // the member that followed it
}

func (t *translator) member(name string) *member {
	m := t.members[name]
	if m == nil {
		m = &member{name: name, secret: secret(name), key: append(appendString(nil, queryerr.Name(name)), ':')}
		t.members[name] = m
	}
	return m
}

// successor is member for a name that follows another member, which may be nil.
func (t *translator) successor(before *member, name string) *member {
	if before == nil {
		return t.member(name)
	}
	if before.after == nil || before.after.name != name {
		before.after = t.member(name)
	}
	return before.after
}

// peek returns the name of the next element; "" if an end tag comes first.
func (t *translator) peek() string {
	tag := t.rest[strings.IndexByte(t.rest, '<')+1:]
	for i := range len(tag) {
		if c := tag[i]; c == '>' || c == '/' || c == ' ' {
			return tag[:i]
		}
	}
	return ""
}

// open reads the next start tag, and reports whether it is an end tag too.
func (t *translator) open() (empty bool) { return strings.HasSuffix(t.tag(), "/") }

// tag reads up to the end of the next tag. Text has no ">" of its own.
func (t *translator) tag() string {
	end := strings.IndexByte(t.rest, '>')
	if end < 0 {
		t.rest = ""
		return ""
	}
	read := t.rest[:end]
	t.rest = t.rest[end+1:]
	return read
}

// repeat translates the next element if it equals the last one of a member, and reports whether it does.
func (t *translator) repeat(m *member) bool {
	if m.xml == "" || !strings.HasPrefix(t.rest, m.xml) {
		return false
	}
	t.rest, t.out = t.rest[len(m.xml):], append(t.out, m.json...)
	return true
}

// element translates the next element, which is the value of a member or in its list.
func (t *translator) element(m *member) {
	if t.repeat(m) {
		return
	}
	from, at := t.rest, len(t.out)
	defer func() { m.xml, m.json = from[:len(from)-len(t.rest)], t.out[at:] }()
	switch empty := t.open(); {
	case m.secret:
		for depth := 1; !empty && depth > 0 && t.rest != ""; {
			if tag := t.tag(); strings.Contains(tag, "</") {
				depth--
			} else if !strings.HasSuffix(tag, "/") {
				depth++
			}
		}
		t.out = appendString(t.out, hidden)
	case empty:
		t.out = appendString(t.out, "")
	default:
		t.content(m)
	}
}

// content translates the rest of an element.
func (t *translator) content(m *member) {
	switch t.peek() {
	case "":
		text, _, _ := strings.Cut(t.rest, "<")
		if text = html.UnescapeString(text); presigned(text) {
			text = hidden
		} else {
			t.addResource(m.name, text)
		}
		t.out = appendString(t.out, text)
	case "member":
		t.children("[", "]", m)
	case "item": // EC2's lists
		t.children(`{"items":[`, "]}", t.member("items"))
	default:
		t.children("{", "}", nil)
	}
	t.tag()
}

// children translates the elements of a list, or the members of a structure if list is nil.
func (t *translator) children(begin, end string, list *member) {
	t.out = append(t.out, begin...)
	var before *member
	for name := t.peek(); name != ""; name = t.peek() {
		m := list
		if before != nil {
			t.out = append(t.out, ',')
		}
		if list == nil {
			m = t.successor(before, name)
			t.out = append(t.out, m.key...)
		}
		t.element(m)
		before = m
	}
	t.out = append(t.out, end...)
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
