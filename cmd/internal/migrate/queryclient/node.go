package queryclient

import (
	"bytes"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
)

// Limits of a response.
const (
	maxBytes = 32 << 20
	maxToken = 512 << 10 // bytes
	maxNodes = 500_000
	maxDepth = 24
)

// ErrMalformed means that a response is not an XML document within the limits.
var ErrMalformed = errors.New("the response is malformed or too large")

// Node is an element of a response. A nil Node is an absent element, and its methods return zero values. A path is a
// list of element names with slashes between them; the empty path is the node itself.
type Node struct {
	name, text string
	children   []*Node
}

// Parse returns the root element of a document. The error is ErrMalformed, or a read error from r.
func Parse(r io.Reader) (*Node, error) {
	text, err := io.ReadAll(io.LimitReader(r, maxBytes))
	if err != nil {
		return nil, err
	}
	window := &io.LimitedReader{R: bytes.NewReader(text)}
	d := xml.NewDecoder(window)
	open := []*Node{{}}
	var content []byte // since the last tag
	for count := 0; count < maxNodes && len(open) <= maxDepth; {
		// Reset the limit for each token, so that no single token can be huge.
		window.N = maxToken
		token, err := d.Token()
		if err != nil {
			return nil, fmt.Errorf("%w: %.100s", ErrMalformed, err.Error())
		}
		n := open[len(open)-1]
		switch t := token.(type) {
		case xml.StartElement:
			child := &Node{name: t.Name.Local}
			n.children, open, content, count = append(n.children, child), append(open, child), content[:0], count+1
		case xml.CharData:
			content = append(content, t...)
		case xml.EndElement:
			if n.children == nil {
				n.text = string(content)
			}
			if open = open[:len(open)-1]; len(open) == 1 {
				return n, nil
			}
		}
	}
	return nil, ErrMalformed
}

// At returns the first element with a path.
func (n *Node) At(path string) *Node {
	if n == nil || path == "" {
		return n
	}
	name, rest, _ := strings.Cut(path, "/")
	for _, child := range n.children {
		if child.name == name {
			return child.At(rest)
		}
	}
	return nil
}

// Text returns the text of the element with a path.
func (n *Node) Text(path string) string {
	if n = n.At(path); n == nil {
		return ""
	}
	return n.text
}

// Is reports whether the element with a path is true.
func (n *Node) Is(path string) bool { return n.Text(path) == "true" }

// Int returns the 32-bit number in the element with a path, or 0.
func (n *Node) Int(path string) int64 {
	v, _ := strconv.ParseInt(n.Text(path), 10, 32) // 0 for other text
	return v
}

// List returns the children of the element with a path.
func (n *Node) List(path string) []*Node {
	if n = n.At(path); n == nil {
		return nil
	}
	return n.children
}

// size returns about how many bytes of memory the element takes.
func (n *Node) size() int {
	sum := 80 + len(n.name) + len(n.text)
	for _, child := range n.children {
		sum += child.size()
	}
	return sum
}
