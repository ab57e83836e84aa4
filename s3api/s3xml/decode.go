package s3xml

import (
	"bytes"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"strings"
)

// Limits of a document.
const (
	maxDepth    = 16
	maxElements = 70_000 // 10,000 parts with six elements each
	// maxEquals limits the number of '=' characters between two '<' characters, and so the attributes per tag, which
	// encoding/xml reads all at once.
	maxEquals = 32 << 10

	// Default limits for elements that declare none. These are above Amazon's limits of keys, tags and the like, so
	// that the caller can return Amazon's error for those.
	maxText = 8 << 10 // bytes
	maxList = 1000
)

// ErrMalformed is wrapped by all errors of Decode.
var ErrMalformed = errors.New("s3xml: malformed document")

// limitAttributes enforces maxEquals.
func limitAttributes(data []byte) error {
	for part := range bytes.SplitSeq(data, []byte("<")) {
		if len(part) > maxEquals && bytes.Count(part, []byte("=")) > maxEquals {
			return fmt.Errorf("%w: too many attributes", ErrMalformed)
		}
	}
	return nil
}

// Decode decodes a document into v by the rules of encoding/xml. root is the name of its root element. Namespaces are
// ignored, because clients use different ones. Unlike encoding/xml, Decode returns an error for elements that v has no
// field for, and for anything but whitespace and comments after the root element.
func Decode(data []byte, root string, v any) error {
	if err := limitAttributes(data); err != nil {
		return err
	}
	d := xml.NewTokenDecoder(&tokenFilter{d: newDecoder(data), root: new(Describe(root, v))})
	if err := d.Decode(v); err != nil {
		return fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	for {
		switch t, err := d.Token(); {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return fmt.Errorf("%w: %w", ErrMalformed, err)
		default:
			if text, ok := t.(xml.CharData); ok && len(bytes.TrimSpace(text)) == 0 {
				continue
			}
			if _, ok := t.(xml.Comment); ok {
				continue
			}
			return fmt.Errorf("%w: content after the root element", ErrMalformed)
		}
	}
}

func newDecoder(data []byte) *xml.Decoder {
	d := xml.NewDecoder(bytes.NewReader(data))
	d.Strict = true
	d.CharsetReader = func(charset string, in io.Reader) (io.Reader, error) {
		if strings.EqualFold(charset, "utf-8") || strings.EqualFold(charset, "us-ascii") {
			return in, nil
		}
		return nil, fmt.Errorf("charset %q", charset)
	}
	return d
}

// tokenFilter is an xml.TokenReader that returns an error for tokens that requests must not have.
type tokenFilter struct {
	d          *xml.Decoder
	root       *Element
	seen       bool
	depth      int
	elements   int
	attributes int
	open       []inside
	counts     []int  // how often each child of each open element has occurred
	text       []byte // text of the current element, if it has no children
}

// Token returns the next token of the document, without its namespaces.
func (g *tokenFilter) Token() (xml.Token, error) {
	t, err := g.d.Token()
	if err != nil {
		return t, err
	}
	switch e := t.(type) {
	case xml.Directive:
		return nil, errors.New("document type declaration")
	case xml.ProcInst:
		// Allow only the XML declaration, before the root element.
		if e.Target != "xml" || g.seen {
			return nil, errors.New("processing instruction")
		}
	case xml.CharData:
		if err := g.within(e); err != nil {
			return nil, err
		}
	case xml.StartElement:
		// Amazon also takes the name of the type, which some SDKs have sent (aws/aws-sdk-js#3778).
		synonym := g.root.Name == "CompleteMultipartUpload" && e.Name.Local == "CompletedMultipartUpload"
		if !g.seen && e.Name.Local != g.root.Name && !synonym {
			return nil, fmt.Errorf("root element %q, want %q", clip(e.Name.Local), g.root.Name)
		}
		g.seen = true
		g.depth++
		g.elements++
		g.attributes += len(e.Attr)
		if g.depth > maxDepth || g.elements > maxElements || g.attributes > maxElements {
			return nil, errors.New("too many elements or attributes")
		}
		// begin, within and end check the element against its schema.
		if err := g.begin(e); err != nil {
			return nil, err
		}
		e.Name.Space = ""
		if e.Attr = typeAttributes(e); len(e.Attr) > 1 {
			return nil, errors.New("more than one type attribute")
		}
		return e, nil
	case xml.EndElement:
		g.depth--
		if err := g.end(); err != nil {
			return nil, err
		}
		e.Name.Space = ""
		return e, nil
	}
	return t, nil
}

// typeAttributes returns the attributes that are named type, in any namespace, such as xsi:type of a Grantee.
func typeAttributes(e xml.StartElement) (attrs []xml.Attr) {
	for _, a := range e.Attr {
		if a.Name.Local == "type" {
			attrs = append(attrs, xml.Attr{Name: xml.Name{Local: "type"}, Value: a.Value})
		}
	}
	return attrs
}

func clip(s string) string {
	if len(s) > 64 {
		return s[:64]
	}
	return s
}
