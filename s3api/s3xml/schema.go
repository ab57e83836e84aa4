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

// Element describes an element of a document that is stored as the client sent it, after it was checked.
type Element struct {
	Name     string
	Must     bool // the element is required
	Many     bool // the element may be repeated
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
	Integer             // a decimal number
	Boolean             // true or false
)

// Node is an element of a document that was checked.
type Node struct {
	Name     string
	Value    string // content of an element without children
	Children []*Node
}

// Parse parses a document and checks it against the description of its root element. The children of each node are in
// the order of the description.
func Parse(data []byte, root Element) (*Node, error) {
	g := &tokenFilter{d: newDecoder(data), root: root.Name, text: maxText}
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
			return nil, fmt.Errorf("%w: content behind the root element", ErrMalformed)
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
			if text.Len() > maxText {
				return nil, errors.New("text too long")
			}
		case xml.StartElement:
			i := slices.IndexFunc(e.Children, func(c Element) bool { return c.Name == t.Name.Local })
			if i < 0 {
				return nil, fmt.Errorf("element %q in %q", clip(t.Name.Local), e.Name)
			}
			c, err := e.Children[i].parse(g)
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
		if strings.TrimSpace(text) != "" {
			return fmt.Errorf("text in %q", e.Name)
		}
		order := func(name string) int {
			return slices.IndexFunc(e.Children, func(c Element) bool { return c.Name == name })
		}
		slices.SortStableFunc(n.Children, func(a, b *Node) int { return order(a.Name) - order(b.Name) })
		for i := range e.Children {
			c := &e.Children[i]
			switch count := len(n.All(c.Name)); {
			case count == 0 && c.Must, count > 1 && !c.Many:
				return fmt.Errorf("%d of %q in %q", count, c.Name, e.Name)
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
	case Integer:
		n.Value = strings.TrimSpace(text)
		if _, err := strconv.ParseInt(n.Value, 10, 32); err != nil {
			return fmt.Errorf("number in %q", e.Name)
		}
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
