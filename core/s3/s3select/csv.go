package s3select

import (
	"bufio"
	"errors"
	"io"
	"strconv"
	"strings"
)

// CSVInput describes the format of a CSV object. The zero value of a field means its default.
type CSVInput struct {
	Header           string // NONE, USE or IGNORE
	RecordDelimiter  string // one or two characters; default: a line feed
	FieldDelimiter   string // default: a comma
	Quote            string // default: a double quote
	Escape           string // escapes a quote inside a quoted field; default: the quote itself
	Comment          string // prefix of lines to skip; default: none
	QuotedDelimiters bool   // a record delimiter between quotes is part of the field
}

// csvRecord is a CSV record. Its fields are addressed by position, as in _1, or by the names in the header.
type csvRecord struct {
	fields []string
	names  []string // column names from the header; nil when it is not used
}

func (r *csvRecord) get(name string, exact bool) value {
	for i, n := range r.names {
		if n == name || !exact && strings.EqualFold(n, name) {
			return r.at(i)
		}
	}
	if place, ok := strings.CutPrefix(name, "_"); ok {
		if n, err := strconv.Atoi(place); err == nil && n > 0 {
			return r.at(n - 1)
		}
	}
	return missing{}
}

func (r *csvRecord) at(i int) value {
	if i < len(r.fields) {
		return r.fields[i]
	}
	return missing{}
}

// name returns the name of field i in JSON output.
func (r *csvRecord) name(i int) string {
	if i < len(r.names) {
		return r.names[i]
	}
	return "_" + strconv.Itoa(i+1)
}

// csvReader reads records sequentially.
type csvReader struct {
	r        *bufio.Reader
	record   string
	field    string
	quote    int // -1 for none
	escape   int
	comment  int
	quotedRS bool

	offset int64 // offset of the next byte
	fields []string
	buf    []byte
	ends   []int // end offsets of the fields in buf
}

func newCSVReader(src io.Reader, c *CSVInput) (*csvReader, error) {
	r := &csvReader{
		r: bufio.NewReaderSize(src, 64<<10), record: "\n", field: ",", quote: '"', escape: '"', comment: -1,
		quotedRS: c.QuotedDelimiters,
	}
	if c.RecordDelimiter != "" {
		r.record = c.RecordDelimiter
	}
	if c.FieldDelimiter != "" {
		r.field = c.FieldDelimiter
	}
	if len(r.record) > 2 || len(r.field) > 2 || r.record == r.field {
		return nil, fail("InvalidRequestParameter", "Delimiters must be two different strings of one or two characters")
	}
	for _, one := range [...]struct {
		v  string
		to *int
	}{{c.Quote, &r.quote}, {c.Escape, &r.escape}, {c.Comment, &r.comment}} {
		switch len(one.v) {
		case 0:
		case 1:
			*one.to = int(one.v[0])
		default:
			return nil, fail("InvalidRequestParameter", "Quotes, escapes and comments must be one character")
		}
	}
	if c.Escape == "" {
		r.escape = r.quote
	}
	return r, nil
}

// skipRecord skips the rest of a record.
func (c *csvReader) skipRecord() error {
	last, start := byte(0), c.offset
	for {
		if c.offset-start > MaxRecord {
			return fail(codeRecordSize, "A record is longer than %d bytes", MaxRecord)
		}
		b, err := c.r.ReadByte()
		if err != nil {
			return err
		}
		c.offset++
		if b == c.record[len(c.record)-1] && (len(c.record) == 1 || last == c.record[0]) {
			return nil
		}
		last = b
	}
}

// errSkipped means that the reader has skipped many comments and empty lines without finding a record.
var errSkipped = errors.New("s3select: no record yet")

// header returns the first record.
func (c *csvReader) header() ([]string, error) {
	for {
		if fields, _, err := c.read(); !errors.Is(err, errSkipped) {
			return fields, err
		}
	}
}

// read returns the next record, which is valid until the next read, and its start offset. After errSkipped, the caller
// calls read again.
func (c *csvReader) read() ([]string, int64, error) {
	for begin := c.offset; ; {
		start := c.offset
		if start-begin > MaxRecord {
			return nil, start, errSkipped
		}
		if c.comment >= 0 {
			if b, err := c.r.Peek(1); err == nil && int(b[0]) == c.comment {
				if err := c.skipRecord(); err != nil {
					return nil, start, err
				}
				continue
			}
		}
		if err := c.scan(); err != nil {
			return nil, start, err
		}
		if len(c.ends) == 1 && c.ends[0] == 0 {
			continue // an empty line
		}
		all := string(c.buf)
		c.fields = c.fields[:0]
		from := 0
		for _, end := range c.ends {
			c.fields = append(c.fields, all[from:end])
			from = end
		}
		return c.fields, start, nil
	}
}

// scan reads one record. It stores the unquoted field contents in c.buf, and their end offsets in c.ends.
func (c *csvReader) scan() error {
	c.buf, c.ends = c.buf[:0], c.ends[:0]
	// begin is the current field's offset in c.buf, began means that a byte was read, and inside means within quotes.
	begin, began, inside, wasQuoted := 0, false, false, false
	size := 0
	for {
		b, err := c.r.ReadByte()
		if err == io.EOF {
			if !began {
				return io.EOF
			}
			if inside {
				return fail(codeCSV, "The last record ends inside a quoted field")
			}
			c.ends = append(c.ends, len(c.buf))
			return nil
		} else if err != nil {
			return err
		}
		c.offset++
		began = true
		if size++; size > MaxRecord {
			return fail(codeRecordSize, "A record is longer than %d bytes", MaxRecord)
		}
		switch {
		case inside && int(b) == c.escape && c.escape != c.quote:
			if b, err = c.r.ReadByte(); err == nil {
				c.offset++
				c.buf = append(c.buf, b)
			}
			continue
		case inside && int(b) == c.quote:
			// A doubled quote stands for one literal quote.
			if next, err := c.r.Peek(1); err == nil && next[0] == b && c.escape == c.quote {
				c.r.ReadByte()
				c.offset++
				c.buf = append(c.buf, b)
				continue
			}
			inside = false
			continue
		case !inside && int(b) == c.quote && len(c.buf) == begin && !wasQuoted:
			inside, wasQuoted = true, true
			continue
		}
		if (!inside || !c.quotedRS) && c.is(b, c.record) {
			// Accept CRLF line endings.
			if c.record == "\n" && !wasQuoted && len(c.buf) > begin && c.buf[len(c.buf)-1] == '\r' {
				c.buf = c.buf[:len(c.buf)-1]
			}
			c.ends = append(c.ends, len(c.buf))
			return nil
		}
		switch {
		case !inside && c.is(b, c.field):
			c.ends = append(c.ends, len(c.buf))
			if len(c.ends) > maxColumns {
				return fail(codeColumns, "A record has more than %d columns", maxColumns)
			}
			begin, wasQuoted = len(c.buf), false
		case wasQuoted && !inside && b == '\r' && c.record == "\n":
			// after the closing quote, before the end of the line
		default:
			c.buf = append(c.buf, b)
		}
	}
}

// is reports whether b begins a delimiter, and consumes the rest of the delimiter.
func (c *csvReader) is(b byte, delimiter string) bool {
	if b != delimiter[0] {
		return false
	}
	if len(delimiter) == 1 {
		return true
	}
	next, err := c.r.Peek(1)
	if err != nil || next[0] != delimiter[1] {
		return false
	}
	c.r.ReadByte()
	c.offset++
	return true
}
