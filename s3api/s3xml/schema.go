package s3xml

import (
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
)

// Element describes an element of a document. Every text, number and list in it has a bound.
type Element struct {
	Name     string
	Must     bool // the element is required
	Many     bool // the element may be repeated
	MaxCount int  // maximum occurrences if Many is set; 0 is 1,000
	MaxText  int  // in bytes; 0 is 8,192
	Type     Type
	Enum     []string // allowed values of a Text; nil allows all
	Children []Element
}

// Type is the type of the content of an element without children.
type Type uint8

// The types.
const (
	Text    Type = iota // any text
	Filled              // any text that is not empty
	Integer             // a decimal number of 32 bits
	Long                // a decimal number of 64 bits
	Boolean             // true or false
	Ignored             // any text and elements; only for Decode
)

// index returns the position of the child with a name, or -1.
func (e *Element) index(name string) int {
	for i := range e.Children {
		if e.Children[i].Name == name {
			return i
		}
	}
	return -1
}

// Node is an element of a document that was checked.
type Node struct {
	Name     string
	Value    string // content of an element without children
	Children []*Node
}

// Parse parses a document and checks it against the description of its root element. The children of each node are in
// the order of the description.
func Parse(data []byte, root Element) (*Node, error) {
	if err := limitAttributes(data); err != nil {
		return nil, err
	}
	g := &tokenFilter{d: newDecoder(data), root: &root}
	for {
		t, err := g.Token()
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrMalformed, err)
		}
		if _, ok := t.(xml.StartElement); ok {
			break
		}
	}
	n, err := root.parse(g)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	for {
		switch t, err := g.d.Token(); {
		case errors.Is(err, io.EOF):
			return n, nil
		case err != nil:
			return nil, fmt.Errorf("%w: %w", ErrMalformed, err)
		default:
			if text, ok := t.(xml.CharData); ok && strings.TrimSpace(string(text)) == "" {
				continue
			}
			if _, ok := t.(xml.Comment); ok {
				continue
			}
			return nil, fmt.Errorf("%w: content after the root element", ErrMalformed)
		}
	}
}

// parse parses the content of an element up to its end tag.
func (e *Element) parse(g *tokenFilter) (*Node, error) {
	n := &Node{Name: e.Name}
	var text strings.Builder
	for {
		t, err := g.Token()
		if err != nil {
			return nil, err
		}
		switch t := t.(type) {
		case xml.CharData:
			text.Write(t)
		case xml.StartElement:
			c, err := e.Children[e.index(t.Name.Local)].parse(g) // g refuses unknown elements
			if err != nil {
				return nil, err
			}
			n.Children = append(n.Children, c)
		case xml.EndElement:
			return n, e.check(n, text.String())
		}
	}
}

// check is called at the end of an element. It checks its text and its children, and sorts them.
func (e *Element) check(n *Node, text string) error {
	if e.Children != nil {
		slices.SortStableFunc(n.Children, func(a, b *Node) int { return e.index(a.Name) - e.index(b.Name) })
		for i := range e.Children {
			if c := &e.Children[i]; c.Must && n.Child(c.Name) == nil {
				return fmt.Errorf("no %q in %q", c.Name, e.Name)
			}
		}
		return nil
	}
	n.Value = text
	switch e.Type {
	case Filled:
		if text == "" {
			return fmt.Errorf("empty %q", e.Name)
		}
	case Integer, Long:
		n.Value = strings.TrimSpace(text)
	case Boolean:
		n.Value = strings.TrimSpace(text)
		if n.Value != "true" && n.Value != "false" {
			return fmt.Errorf("truth in %q", e.Name)
		}
	}
	if e.Enum != nil && !slices.Contains(e.Enum, n.Value) {
		return fmt.Errorf("value of %q", e.Name)
	}
	return nil
}

// All returns the children of n with a name.
func (n *Node) All(name string) []*Node {
	if n == nil {
		return nil
	}
	var out []*Node
	for _, c := range n.Children {
		if c.Name == name {
			out = append(out, c)
		}
	}
	return out
}

// Child returns the first child for each name of a path, beginning at n; nil if there is none.
func (n *Node) Child(path ...string) *Node {
	for _, name := range path {
		all := n.All(name)
		if len(all) == 0 {
			return nil
		}
		n = all[0]
	}
	return n
}

// Text returns the content of the element at a path; "" if there is none.
func (n *Node) Text(path ...string) string {
	if c := n.Child(path...); c != nil {
		return c.Value
	}
	return ""
}

// Int returns the number in the element at a path. Parse has checked that it is one.
func (n *Node) Int(path ...string) int {
	v, _ := strconv.Atoi(n.Text(path...))
	return v
}

// AppendTo writes the children of n to d.
func (n *Node) AppendTo(d *Doc) {
	for _, c := range n.Children {
		if c.Children == nil {
			d.Text(c.Name, c.Value)
			continue
		}
		d.Open(c.Name)
		c.AppendTo(d)
		d.Close(c.Name)
	}
}

// Fragment returns the children of n as XML.
func (n *Node) Fragment() []byte {
	d := &Doc{}
	n.AppendTo(d)
	return d.b
}

// Raw writes XML that Fragment returned.
func (d *Doc) Raw(fragment []byte) { d.b = append(d.b, fragment...) }

// Set adds a child with a value before the others. It replaces existing children of that name.
func (n *Node) Set(name, value string) {
	kept := []*Node{{Name: name, Value: value}}
	for _, c := range n.Children {
		if c.Name != name {
			kept = append(kept, c)
		}
	}
	n.Children = kept
}
