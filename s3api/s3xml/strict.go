package s3xml

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"strings"
)

// shape describes the content that an element may have. It follows from the Go type that the element is decoded into.
// Unknown elements are refused, and so are repeated ones unless the field is a slice. Amazon checks documents against a
// schema, and ignoring an element could mean to ignore what the client asks for.
type shape struct {
	children []child
	number   bool
	any      bool
}

// Unread is the type of an element whose content is ignored. Only its presence matters.
type Unread struct{}

type child struct {
	name string
	many bool
	of   *shape
}

// shapeOf returns the shape for a type. It follows those rules of encoding/xml that the types of this package use.
func shapeOf(t reflect.Type) *shape {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t == reflect.TypeFor[Unread]() {
		return &shape{any: true}
	}
	s := &shape{}
	switch t.Kind() {
	case reflect.Int, reflect.Int32, reflect.Int64:
		s.number = true
	case reflect.Struct:
		for i := range t.NumField() {
			f := t.Field(i)
			path, option, _ := strings.Cut(f.Tag.Get("xml"), ",")
			if option == "attr" || path == "" {
				continue
			}
			at := s
			names := strings.Split(path, ">")
			for _, name := range names[:len(names)-1] {
				at = at.add(name, false, &shape{})
			}
			ft, many := f.Type, f.Type.Kind() == reflect.Slice
			if many {
				ft = ft.Elem()
			}
			at.add(names[len(names)-1], many, shapeOf(ft))
		}
	}
	return s
}

// add adds a child and returns its shape. If there is a child with that name, it returns the existing shape.
func (s *shape) add(name string, many bool, of *shape) *shape {
	for i := range s.children {
		if s.children[i].name == name {
			return s.children[i].of
		}
	}
	s.children = append(s.children, child{name, many, of})
	return of
}

// inside is an element whose end tag was not read yet.
type inside struct {
	*shape
	name string
	seen uint64 // bit set of the children that were read, by index
	text bool
}

// begin checks whether an element may begin here.
func (g *tokenFilter) begin(name string) error {
	if g.shape == nil {
		return nil
	}
	of := g.shape
	if len(g.open) > 0 && g.open[len(g.open)-1].any {
		of = g.open[len(g.open)-1].shape
	} else if len(g.open) > 0 {
		at := &g.open[len(g.open)-1]
		i := 0
		for i < len(at.children) && at.children[i].name != name {
			i++
		}
		if i == len(at.children) {
			return fmt.Errorf("element %q in %q", clip(name), at.name)
		}
		if at.seen&(1<<i) != 0 && !at.children[i].many {
			return fmt.Errorf("another %q in %q", name, at.name)
		}
		at.seen |= 1 << i
		of = at.children[i].of
	}
	g.open = append(g.open, inside{shape: of, name: name})
	return nil
}

// within checks whether the current element may contain text.
func (g *tokenFilter) within(text []byte) error {
	if len(g.open) == 0 || len(bytes.TrimSpace(text)) == 0 {
		return nil
	}
	at := &g.open[len(g.open)-1]
	at.text = true
	if at.children != nil {
		return fmt.Errorf("text in %q", at.name)
	}
	return nil
}

// end checks the current element at its end tag.
func (g *tokenFilter) end() error {
	if len(g.open) == 0 {
		return nil
	}
	at := g.open[len(g.open)-1]
	g.open = g.open[:len(g.open)-1]
	if at.number && !at.text {
		return errors.New("no number in " + at.name)
	}
	return nil
}
