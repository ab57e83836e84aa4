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
	last   string // the last text that was looked at for a resource
}

func (t *translator) member(name string) *member {
	m := t.members[name]
	if m == nil {
		m = &member{name: name, secret: secret(name), key: append(appendString(nil, queryerr.Name(name)), ':')}
		t.members[name] = m
	}
	return m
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

// element translates the next element, which is the value of a member or in its list.
func (t *translator) element(m *member) {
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
		} else if text != m.last {
			t.addResource(m.name, text)
		}
		t.out, m.last = appendString(t.out, text), text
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
	for name, first := t.peek(), true; name != ""; name, first = t.peek(), false {
		if !first {
			t.out = append(t.out, ',')
		}
		m := list
		if list == nil {
			m = t.member(name)
			t.out = append(t.out, m.key...)
		}
		t.element(m)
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
