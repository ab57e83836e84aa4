package chunked

import (
	"bytes"
	"fmt"
	"io"
	"strconv"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

// framed decodes an aws-chunked body:
//
//	body    = *chunk last [trailers] CRLF
//	chunk   = hex-size [";chunk-signature=" hex] CRLF data CRLF
//	last    = "0" [";chunk-signature=" hex] CRLF
//	trailer = name ":" value ( CRLF | LF )
//
// Chunks may have any size that Options.MinChunk allows. The buffer is for chunk headers and trailers. Data that was
// read into it is copied to the caller, and all other data is read directly into the caller's memory.
type framed struct {
	src       io.Reader
	out       *Reader // receives the trailers
	chain     *chain  // nil if chunks are not signed
	trailing  bool    // the encoding allows trailers
	announced []string

	total int64 // decoded bytes that remain, according to the header of the request
	chunk int64 // bytes that remain of the current chunk
	open  bool  // the current chunk's final CRLF was not read yet
	count int   // number of chunks so far
	least int64 // minimum size of every chunk but the last
	size  int64 // size of the current chunk, or of the last one that was read

	buf  []byte // memory for the window
	r, w int    // the window: buf[r:w] was read from the source, but not used yet
}

func newFramed(src io.Reader, out *Reader, announced []string, c *chain, trailing bool, least int64) *framed {
	return &framed{
		src: src, out: out, chain: c, trailing: trailing, announced: announced, total: out.size, least: least,
		buf: make([]byte, bufferSize),
	}
}

func (f *framed) Read(p []byte) (int, error) {
	n := 0
	for {
		switch {
		case f.chunk > 0:
			if n == len(p) || n > 0 && f.r == f.w {
				return n, nil // return what is available instead of waiting for more
			}
			m, err := f.data(p[n:])
			n += m
			if err != nil {
				return n, err
			}
		// The buffer is empty, so return the data instead of blocking on the next chunk header.
		case n > 0 && f.r == f.w:
			return n, nil
		case f.open:
			if err := f.endChunk(); err != nil {
				return n, err
			}
		default:
			last, err := f.beginChunk()
			if err != nil {
				return n, err
			}
			if last {
				return n, f.finish()
			}
		}
	}
}

// data reads data of the current chunk into p.
func (f *framed) data(p []byte) (n int, err error) {
	if int64(len(p)) > f.chunk {
		p = p[:f.chunk]
	}
	switch {
	case f.r < f.w:
		n = copy(p, f.buf[f.r:f.w])
		f.r += n
	case len(p) >= len(f.buf):
		n, err = readSome(f.src, p)
	default:
		// For a small read, fill the buffer, which also serves the next ones.
		if err = f.fill(); err == nil {
			n = copy(p, f.buf[f.r:f.w])
			f.r += n
		}
	}
	f.chunk -= int64(n)
	f.total -= int64(n)
	if f.chain != nil {
		f.chain.data.Write(p[:n])
	}
	if err == io.EOF && n > 0 {
		err = nil // the next read returns it
	}
	if err != nil {
		return n, ended(err)
	}
	return n, nil
}

// fill reads more data into the window. The window must be smaller than the buffer.
func (f *framed) fill() error {
	if f.r > 0 {
		f.w = copy(f.buf, f.buf[f.r:f.w])
		f.r = 0
	}
	n, err := readSome(f.src, f.buf[f.w:])
	f.w += n
	if n > 0 {
		return nil
	}
	return err
}

// line returns the next line without its CRLF. The result is valid until the next call of fill.
func (f *framed) line() ([]byte, error) {
	from := 0
	for {
		if i := bytes.IndexByte(f.buf[f.r+from:f.w], '\n'); i >= 0 {
			l := f.buf[f.r : f.r+from+i]
			f.r += from + i + 1
			if len(l) == 0 || l[len(l)-1] != '\r' {
				return nil, badChunk(f.count, "a chunk's line does not end in CRLF")
			}
			return l[:len(l)-1], nil
		}
		from = f.w - f.r
		if from >= maxChunkLine {
			return nil, badChunk(f.count, "a chunk's line is too long")
		}
		if err := f.fill(); err != nil {
			return nil, ended(err)
		}
	}
}

// beginChunk reads the header of a chunk.
func (f *framed) beginChunk() (last bool, err error) {
	l, err := f.line()
	if err != nil {
		return false, err
	}
	f.count++
	digits, extension, _ := bytes.Cut(l, []byte{';'})
	size, err := parseSize(digits)
	if err != nil {
		return false, badChunk(f.count, "its size is not a hexadecimal number: "+err.Error())
	}
	if size > f.total {
		return false, incomplete(fmt.Errorf("chunk %d has %d bytes, but only %d were expected", f.count, size, f.total))
	}
	if f.chain != nil {
		if !f.chain.begin(extension) {
			return false, badChunk(f.count, "it has no signature of the right length")
		}
	}
	if size == 0 {
		return true, nil
	}
	if f.count > 1 && f.size < f.least { // the previous chunk was not the last one
		e := errs.New(errs.Invalid, InvalidChunkSize,
			"Only the last chunk is allowed to have a size less than %d bytes", f.least)
		e.Detail = map[string]string{"Chunk": strconv.Itoa(f.count), "BadChunkSize": strconv.FormatInt(f.size, 10)}
		return false, e
	}
	f.chunk, f.size, f.open = size, size, true
	return false, nil
}

// endChunk reads the CRLF after the data of a chunk and verifies the chunk's signature.
func (f *framed) endChunk() error {
	for f.w-f.r < 2 {
		if err := f.fill(); err != nil {
			return ended(err)
		}
	}
	if f.buf[f.r] != '\r' || f.buf[f.r+1] != '\n' {
		return badChunk(f.count, "a chunk's data is not followed by CRLF")
	}
	f.r += 2
	f.open = false
	if f.chain != nil {
		return f.chain.end()
	}
	return nil
}

// finish verifies the signature of the last chunk and reads the trailers.
func (f *framed) finish() error {
	if f.chain != nil {
		if err := f.chain.end(); err != nil {
			return err
		}
	}
	if f.total != 0 {
		return incomplete(fmt.Errorf("%d bytes are missing", f.total))
	}
	rest, err := f.rest()
	if err != nil {
		return err
	}
	if !f.trailing {
		if len(bytes.Trim(rest, "\r\n")) != 0 {
			return badChunk(f.count, "data follows the last chunk")
		}
		return io.EOF
	}
	f.out.trailers, err = parseTrailers(rest, f.announced, f.chain)
	if err != nil {
		return err
	}
	return io.EOF
}

// rest reads the source to its end. It returns an error if that is too long.
func (f *framed) rest() ([]byte, error) {
	all := append([]byte(nil), f.buf[f.r:f.w]...)
	for {
		f.r, f.w = 0, 0
		err := f.fill()
		if err == io.EOF {
			return all, nil
		}
		if err != nil {
			return nil, ended(err)
		}
		all = append(all, f.buf[f.r:f.w]...)
		if len(all) > maxTrailer {
			return nil, malformedTrailer("longer than %d bytes", maxTrailer)
		}
	}
}

// parseSize parses the hexadecimal size of a chunk. It accepts only digits, without a sign or a prefix.
func parseSize(digits []byte) (int64, error) {
	// 15 hex digits cannot overflow an int64.
	if len(digits) == 0 || len(digits) > 15 {
		return 0, fmt.Errorf("%d digits", len(digits))
	}
	var n int64
	for _, c := range digits {
		switch {
		case c >= '0' && c <= '9':
			c -= '0'
		case c >= 'a' && c <= 'f':
			c -= 'a' - 10
		case c >= 'A' && c <= 'F':
			c -= 'A' - 10
		default:
			return 0, fmt.Errorf("digit %q", c)
		}
		n = n<<4 | int64(c)
	}
	return n, nil
}

// badChunk returns the error for an invalid chunk.
func badChunk(count int, why string) error {
	return &errs.E{Op: "chunked.Read", Kind: errs.Invalid, Reason: IncompleteBody,
		Msg: "The request body terminated unexpectedly", Err: fmt.Errorf("chunk %d: %s", count, why)}
}
