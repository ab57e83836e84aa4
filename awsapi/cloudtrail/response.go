package cloudtrail

import (
	"bytes"
	"encoding/json"
	"html"
	"slices"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/services/audit"
)

// response converts an XML or JSON response to its redacted audit form, or returns nil if it has no fields. The result
// is valid only until t is reset.
func (c *cleaner) response(t *translator, output []byte) any {
	if !bytes.HasPrefix(output, []byte("<")) {
		var members map[string]any
		_ = json.Unmarshal(output, &members) // S3 has no output
		if members = c.document(members); members == nil {
			return nil
		}
		return members
	}
	t.cleaner, t.rest, t.out = c, output, slices.Grow(t.out, len(output))
	if bytes.HasPrefix(t.rest, []byte("<?")) {
		t.tag()
	}
	// Skip the root element and, in the Query protocol, the Result element inside it.
	empty := t.open()
	if bytes.HasSuffix(t.peek(), []byte("Result")) {
		empty = t.open()
	}
	if next := string(t.peek()); empty || next == "" || next == "ResponseMetadata" {
		return nil
	}
	t.content(&t.root)
	// Without the response, the record still has the resources that the response names.
	if len(t.out) > maxDocument || c.echoes || c.redact(string(t.out)) != string(t.out) {
		return map[string]any{"omitted": true}
	}
	return audit.Compact(t.out)
}

// Limits on the buffer and the cache that a translator retains between responses.
const (
	maxKeptBytes   = 256 << 10
	maxKeptMembers = 2048
)

// translator turns XML into JSON in one pass. It knows only what package queryxml writes: elements with either text or
// children. With encoding/xml, recording a RunInstances took several times as long as carrying it out. The zero value
// is ready for use.
type translator struct {
	*cleaner
	rest    []byte
	out     []byte
	root    member
	members int       // number of cached members below root
	seen    []*member // members seen in the current response
}

// member caches the translation of an element name at one position in a document.
type member struct {
	name   string
	secret bool
	key    []byte // in JSON, with the colon

	// The items of a list are much alike, so the last element with this name often predicts the next.
	xml   []byte  // from its start tag to its end tag
	json  []byte  // its translation
	first *member // its first child
	after *member // the member that followed it

	children map[string]*member
	item     *member // the member for its items, if it is a list
}

// reset clears the per-response state.
func (t *translator) reset() {
	for _, m := range t.seen {
		m.xml, m.json = nil, nil
	}
	t.cleaner, t.rest, t.out, t.seen = nil, nil, t.out[:0], t.seen[:0]
	if cap(t.out) > maxKeptBytes || t.members > maxKeptMembers {
		*t = translator{}
	}
}

// child returns the member with a name within parent. guess may be nil.
func (t *translator) child(parent, guess *member, name []byte) *member {
	if guess != nil && guess.name == string(name) {
		return guess
	}
	m := parent.children[string(name)]
	if m == nil {
		m = &member{name: string(name)}
		m.secret, m.key = secret(m.name), append(appendString(nil, queryerr.Name(m.name)), ':')
		if parent.children == nil {
			parent.children = map[string]*member{}
		}
		parent.children[m.name] = m
		t.members++
	}
	return m
}

// items returns the member that represents the elements of a list. It is not a child, because their tag is not its
// name.
func (t *translator) items(list *member, name string) *member {
	if list.item == nil || list.item.name != name {
		list.item = &member{name: name}
		t.members++
	}
	return list.item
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

// open reads the next start tag, and reports whether it is self-closing.
func (t *translator) open() (empty bool) { return bytes.HasSuffix(t.tag(), []byte("/")) }

// tag reads up to the end of the next tag. A ">" in text is always escaped.
func (t *translator) tag() (read []byte) {
	read, t.rest, _ = bytes.Cut(t.rest, []byte(">"))
	return read
}

// element translates the next element. If its XML equals m's previous element, the cached JSON is reused.
func (t *translator) element(m *member) {
	if m.xml == nil {
		t.seen = append(t.seen, m)
	} else if rest, same := bytes.CutPrefix(t.rest, m.xml); same {
		t.rest, t.out = rest, append(t.out, m.json...)
		return
	}
	from, at := t.rest, len(t.out)
	switch empty := t.open(); {
	case m.secret:
		// Skip the secret element's whole subtree.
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
	m.xml, m.json = from[:len(from)-len(t.rest)], t.out[at:]
}

// content translates the rest of an element.
func (t *translator) content(m *member) {
	switch string(t.peek()) {
	// No child element follows, so the content is text.
	case "":
		escaped, _, _ := bytes.Cut(t.rest, []byte("<"))
		text := redactURL(html.UnescapeString(string(escaped)))
		t.addResource(m.name, text)
		t.out = appendString(t.out, text)
	case "member":
		t.list("[", "]", t.items(m, m.name))
	case "item": // EC2's lists
		t.list(`{"items":[`, "]}", t.items(m, "items"))
	default:
		t.structure(m)
	}
	t.tag()
}

// list translates the elements of a list.
func (t *translator) list(begin, end string, item *member) {
	t.out = append(t.out, begin...)
	for n := 0; len(t.peek()) > 0; n++ {
		if n > 0 {
			t.out = append(t.out, ',')
		}
		t.element(item)
	}
	t.out = append(t.out, end...)
}

// structure translates the members of parent, which has at least one.
func (t *translator) structure(parent *member) {
	// next points at the predicted member: the one that came at this position last time.
	for next, separator := &parent.first, byte('{'); ; next, separator = &(*next).after, ',' {
		if m := *next; m != nil && m.xml != nil && bytes.HasPrefix(t.rest, m.xml) {
			t.rest, t.out = t.rest[len(m.xml):], append(append(append(t.out, separator), m.key...), m.json...)
			continue
		}
		name := t.peek()
		if len(name) == 0 {
			break
		}
		m := t.child(parent, *next, name)
		t.out = append(append(t.out, separator), m.key...)
		t.element(m)
		*next = m
	}
	t.out = append(t.out, '}')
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
