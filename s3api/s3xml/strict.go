package s3xml

import (
	"bytes"
	"cmp"
	"encoding/xml"
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"strings"
)

// Unread is the type of an element whose content is ignored. Only its presence matters.
type Unread struct{}

// Describe returns the description of an element that is decoded into v. It follows those rules of encoding/xml that
// the types of this package use. The tag "max" of a field is the MaxCount of a slice, or else the MaxText.
//
// Unknown elements are refused, and so are repeated ones unless the field is a slice. Amazon checks documents against a
// schema, and ignoring an element could mean to ignore what the client asks for.
func Describe(name string, v any) Element { return describe(name, reflect.TypeOf(v)) }

func describe(name string, t reflect.Type) Element {
	e := Element{Name: name}
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
		e.Many, t = e.Many || t.Kind() == reflect.Slice, t.Elem()
	}
	switch t.Kind() {
	case reflect.Int, reflect.Int32:
		e.Type = Integer
	case reflect.Int64:
		e.Type = Long
	case reflect.Bool:
		e.Type = Boolean
	case reflect.Struct:
		if t == reflect.TypeFor[Unread]() {
			e.Type = Ignored
		}
		for f := range t.Fields() {
			if path, option, _ := strings.Cut(f.Tag.Get("xml"), ","); option != "attr" && path != "" {
				e.Children = append(e.Children, describeField(path, f))
			}
		}
	}
	return e
}

// describeField returns the description of a field. path is the name of its element, or a path such as Tags>Tag.
func describeField(path string, f reflect.StructField) Element {
	if name, rest, nested := strings.Cut(path, ">"); nested {
		return Element{Name: name, Children: []Element{describeField(rest, f)}}
	}
	e := describe(path, f.Type)
	most, _ := strconv.Atoi(cmp.Or(f.Tag.Get("max"), "0"))
	if e.Many {
		e.MaxCount = most
	} else {
		e.MaxText = most
	}
	return e
}

// BoundError is the error for an element whose text is too long, whose number is out of range, or that is repeated too
// often.
type BoundError struct{ Element string }

func (e *BoundError) Error() string { return e.Element + " exceeds its bound" }

// inside is an element whose end tag was not read yet.
type inside struct {
	*Element
	counts int // where the counts of its children begin in tokenFilter.counts
}

// begin checks whether an element may begin here.
func (g *tokenFilter) begin(start xml.StartElement) error {
	e, name := g.root, start.Name.Local
	if len(g.open) > 0 {
		at := g.open[len(g.open)-1]
		// Descendants of an ignored element inherit its description, and so are ignored too.
		e = at.Element
		if at.Type != Ignored {
			i := at.index(name)
			if i < 0 {
				return fmt.Errorf("element %q in %q", clip(name), at.Name)
			}
			e = &at.Children[i]
			g.counts[at.counts+i]++
			switch n := g.counts[at.counts+i]; {
			case n > 1 && !e.Many:
				return fmt.Errorf("another %q in %q", name, at.Name)
			case n > cmp.Or(e.MaxCount, maxList):
				return &BoundError{e.Name}
			}
		}
	}
	for _, a := range start.Attr {
		if len(a.Value) > maxText {
			return &BoundError{e.Name}
		}
	}
	g.open, g.text = append(g.open, inside{e, len(g.counts)}), g.text[:0]
	g.counts = append(g.counts, make([]int, len(e.Children))...)
	return nil
}

// within checks a piece of text of the current element. Comments and CDATA sections divide a text into pieces.
func (g *tokenFilter) within(text []byte) error {
	if len(g.open) == 0 {
		return nil
	}
	switch at := g.open[len(g.open)-1]; {
	case at.Children == nil:
		if len(g.text)+len(text) > cmp.Or(at.MaxText, maxText) {
			return &BoundError{at.Name}
		}
		g.text = append(g.text, text...)
	case len(bytes.TrimSpace(text)) > 0:
		return fmt.Errorf("text in %q", at.Name)
	}
	return nil
}

// end checks the current element at its end tag.
func (g *tokenFilter) end() error {
	at := g.open[len(g.open)-1] // the decoder has matched the tags
	g.open, g.counts = g.open[:len(g.open)-1], g.counts[:at.counts]
	bits := 32
	if at.Type == Long {
		bits = 64
	} else if at.Type != Integer {
		return nil
	}
	switch _, err := strconv.ParseInt(string(bytes.TrimSpace(g.text)), 10, bits); {
	case errors.Is(err, strconv.ErrRange):
		return &BoundError{at.Name}
	case err != nil:
		return errors.New("no number in " + at.Name)
	}
	return nil
}
