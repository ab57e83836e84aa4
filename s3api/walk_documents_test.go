package s3api_test

import (
	"cmp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/s3api"
	"github.com/aureole-cloud/aureole/s3api/s3xml"
)

// Bounds of the elements that have none of their own, as docs/reference/permissions.md has them.
const (
	maxText = 8 << 10
	maxList = 1000
)

func enclose(name, content string) string { return "<" + name + ">" + content + "</" + name + ">" }

// smallest returns the smallest form of an element that a decoder accepts.
func smallest(e s3xml.Element) string {
	samples := map[s3xml.Type]string{s3xml.Filled: "x", s3xml.Integer: "1", s3xml.Long: "1", s3xml.Boolean: "true"}
	content := samples[e.Type]
	if e.Enum != nil {
		content = e.Enum[0]
	}
	for _, child := range e.Children {
		if child.Must {
			content += smallest(child)
		}
	}
	return enclose(e.Name, content)
}

// beyondBounds returns forms of an element that each exceed one of its bounds, by their descriptions.
func beyondBounds(e s3xml.Element) map[string]string {
	forms := map[string]string{}
	if e.Many {
		forms["too many"] = strings.Repeat(smallest(e), cmp.Or(e.MaxCount, maxList)+1)
	}
	if e.Children == nil {
		half := strings.Repeat("1", cmp.Or(e.MaxText, maxText)/2)
		forms["a long text, divided by a comment, in"] = enclose(e.Name, half+"<!---->1"+half)
	} else {
		forms["a long attribute of"] = "<" + e.Name + ` type="` + strings.Repeat("x", maxText+1) + `"/>`
	}
	large := map[s3xml.Type]string{s3xml.Integer: "2147483648", s3xml.Long: "9223372036854775808"}
	if number, ok := large[e.Type]; ok {
		forms["a large number in"] = enclose(e.Name, number)
	}
	return forms
}

// The server tells which type of document an operation decodes, so a new operation or element is covered at once.
func TestEveryElementOfEveryDocumentHasABound(t *testing.T) {
	var decoded atomic.Pointer[s3xml.Element]
	var watching bool
	checked := 0
	walk(t, func(t *testing.T, w *walker, row s3api.Row) {
		if !watching {
			watching = true
			w.server.OnDocument(func(root s3xml.Element) { decoded.Store(&root) })
		}
		if row.Method != "PUT" && row.Method != "POST" || !row.Signed {
			return
		}
		c := w.prepare(row, "") // the user has no rights, so nothing changes
		if strings.HasSuffix(row.Name, "Acl") {
			c.header = nil // a document takes the place of the header
		}
		decoded.Store(nil)
		c.body = "<Probe/>"
		a, root := w.try(c), decoded.Load()
		if root == nil {
			if strings.HasPrefix(documents[row.Name], "<") || strings.HasSuffix(a.code(), "XML") {
				t.Errorf("the operation has a document, but decodes it without bounds: %d %s", a.status, a.body)
			}
			return
		}
		var visit func(e s3xml.Element, before, after string)
		visit = func(e s3xml.Element, before, after string) {
			checked++
			var forms map[string]string
			if checked%testutil.Size(8, 1) == 0 { // the long tier has all elements
				forms = beyondBounds(e)
			}
			for what, form := range forms {
				c.body = before + form + after
				if a := w.try(c); a.status != 400 || element(a.body, "ArgumentName") != e.Name ||
					!strings.HasPrefix(a.code(), "Malformed") {
					t.Errorf("with %s %s<%s>: got %d %.300s, want 400 for that element", what, before, e.Name, a.status,
						a.body)
				}
			}
			for _, child := range e.Children {
				visit(child, before+"<"+e.Name+">", "</"+e.Name+">"+after)
			}
		}
		visit(*root, "", "")
	})
	if checked < 300 {
		t.Errorf("checked %d elements, want at least 300", checked)
	}
}

func TestDocumentsHaveAmazonsLimits(t *testing.T) {
	type limit struct {
		old, padded string // in the operation's document; * stands for the padding
		most        int    // bytes of padding, or of the document if the code is tooLong
		code        string
	}
	const tooLong = "MaxMessageLengthExceeded"
	limits := map[string][]limit{
		"PutBucketCors":        {{"<CORSRule>", "*<CORSRule>", 64 << 10, tooLong}},
		"PutBucketWebsite":     {{"<IndexDocument>", "*<IndexDocument>", 128 << 10, tooLong}},
		"PutBucketReplication": {{">p<", ">*<", 1024, "InvalidRequest"}},
		"PutBucketMetricsConfiguration": {
			{">a<", ">*<", 128, "InvalidTag"}, {">b<", ">*<", 256, "InvalidTag"},
			{oneTag, "<And><Prefix/><Tag><Key>*</Key><Value/></Tag></And>", 128, "InvalidTag"},
		},
	}
	walk(t, func(t *testing.T, w *walker, row s3api.Row) {
		for _, l := range limits[row.Name] {
			w.grant("walker", allowAll)
			c := w.prepare(row, "")
			body, pad := c.body, "x"
			if l.code == tooLong {
				pad, l.most = " ", l.most-len(body)
			}
			for n, want := range map[int]string{l.most: "", l.most + 1: l.code} {
				c.body = strings.Replace(body, l.old, strings.Replace(l.padded, "*", strings.Repeat(pad, n), 1), 1)
				if a := w.try(c); a.code() != want {
					t.Errorf("with %d bytes in %s: got %d %.300s, want %q", n, l.padded, a.status, a.body, want)
				}
			}
		}
	})
}
