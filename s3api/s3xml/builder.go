package s3xml

import (
	"strconv"
	"time"
)

// Doc builds a document. Its methods append to it, and Bytes closes the root element.
type Doc struct {
	b    []byte
	root string

	day  int64                    // the cached date, as days since 1970
	date [len("2006-01-02T")]byte // date of the last time that was written; zero if there is none
}

// New returns a document with a root element in the namespace of S3. size is the expected length.
func New(root string, size int) *Doc { return NewIn(Namespace, root, size) }

// NewIn is like New, but with another namespace.
func NewIn(namespace, root string, size int) *Doc {
	d := &Doc{b: make([]byte, 0, max(size, 256)), root: root}
	d.b = append(d.b, Header...)
	return d.begin(namespace)
}

// NewBuffer is like New, but writes the document to the memory of buf.
func NewBuffer(buf []byte, root string) *Doc {
	d := &Doc{b: append(buf[:0], Header...), root: root}
	return d.begin(Namespace)
}

// Bare returns a document with a root element without a namespace.
func Bare(root string, size int) *Doc {
	d := &Doc{b: make([]byte, 0, max(size, 256)), root: root}
	d.b = append(d.b, Header...)
	d.Open(root)
	return d
}

func (d *Doc) begin(namespace string) *Doc {
	d.b = append(d.b, '<')
	d.b = append(d.b, d.root...)
	d.b = append(d.b, ` xmlns="`...)
	d.b = append(d.b, namespace...)
	d.b = append(d.b, `">`...)
	return d
}

// Open writes the start tag of an element.
func (d *Doc) Open(name string) {
	d.b = append(d.b, '<')
	d.b = append(d.b, name...)
	d.b = append(d.b, '>')
}

// OpenGrantee writes the start tag of a Grantee with a type, such as "CanonicalUser".
func (d *Doc) OpenGrantee(kind string) {
	d.b = append(d.b, `<Grantee xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type="`...)
	d.b = append(d.b, kind...)
	d.b = append(d.b, `">`...)
}

// Close writes the end tag of an element.
func (d *Doc) Close(name string) {
	d.b = append(d.b, '<', '/')
	d.b = append(d.b, name...)
	d.b = append(d.b, '>')
}

// Text writes an element with a text, even if that is empty.
func (d *Doc) Text(name, value string) { d.b = AppendElement(d.b, name, value) }

// Optional writes an element with a text, unless that is empty.
func (d *Doc) Optional(name, value string) {
	if value != "" {
		d.Text(name, value)
	}
}

// ETag writes an ETag element. It adds the quotes.
func (d *Doc) ETag(etag string) {
	d.b = append(d.b, "<ETag>&quot;"...)
	d.b = AppendText(d.b, etag)
	d.b = append(d.b, "&quot;</ETag>"...)
}

// Int writes an element with a number.
func (d *Doc) Int(name string, n int64) { d.b = AppendInt(d.b, name, n) }

// Bool writes an element with true or false.
func (d *Doc) Bool(name string, v bool) { d.b = AppendBool(d.b, name, v) }

// Time writes an element with a time in TimeFormat.
func (d *Doc) Time(name string, t time.Time) { d.b = AppendTime(d.b, name, t) }

// Name writes an element with a key or prefix. It percent-encodes the value if urlEncoded is set.
func (d *Doc) Name(name, value string, urlEncoded bool) {
	if !urlEncoded {
		d.Text(name, value)
		return
	}
	d.Open(name)
	d.b = AppendURLText(d.b, value)
	d.Close(name)
}

// Owner writes the element of an owner or initiator.
func (d *Doc) Owner(name, id, displayName string) {
	d.Open(name)
	d.Text("ID", id)
	d.Optional("DisplayName", displayName)
	d.Close(name)
}

// Lit writes XML without escaping it.
func (d *Doc) Lit(xml string) { d.b = append(d.b, xml...) }

// NameText is Name without the tags.
func (d *Doc) NameText(value string, urlEncoded bool) {
	if urlEncoded {
		d.b = AppendURLText(d.b, value)
	} else {
		d.b = AppendText(d.b, value)
	}
}

// TimeText is Time without the tags. It keeps the formatted date, because consecutive entries of a listing often have
// the same one, and converting it takes the most time.
func (d *Doc) TimeText(t time.Time) {
	const dayLen = 24 * 60 * 60 * 1000
	ms := t.UnixMilli()
	day := ms / dayLen
	if ms < 0 || day != d.day || d.date[0] == 0 {
		start := len(d.b)
		d.b = appendTime(d.b, t)
		// Cache only dates from 1970 on that have a four-digit year.
		if len(d.b)-start == len(TimeFormat) && ms >= 0 {
			d.day = day
			copy(d.date[:], d.b[start:])
		}
		return
	}
	left := int(ms % dayLen)
	d.b = appendClock(append(d.b, d.date[:]...), left/3_600_000, left/60_000%60, left/1000%60)
}

// ModifiedText is TimeText for the time of a version. An imported version keeps the milliseconds that its source server
// listed, because sync tools compare them.
func (d *Doc) ModifiedText(t time.Time, imported bool) {
	d.TimeText(t)
	if imported {
		ms := t.Nanosecond() / 1e6
		d.b = append(d.b[:len(d.b)-len("000Z")], digit(ms/100), digit(ms/10), digit(ms), 'Z')
	}
}

// IntText is Int without the tags.
func (d *Doc) IntText(n int64) { d.b = strconv.AppendInt(d.b, n, 10) }

// Bytes writes the end tag of the root element and returns the document.
func (d *Doc) Bytes() []byte {
	d.Close(d.root)
	return d.b
}
