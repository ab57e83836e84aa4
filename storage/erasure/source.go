package erasure

import (
	"cmp"
	"context"
	"io"
	"iter"

	"github.com/aureole-cloud/aureole/storage/blobref"
)

// maxStreams limits the streams of a Codec. A stream holds about 1 MiB of buffers until the client has taken the data,
// and there may be thousands of slow clients. Further decoders read one cell at a time.
const maxStreams = 128

// Source is a place from which a fragment can be read.
type Source struct {
	Ref blobref.Ref // identifies the fragment
	// Read writes n verified bytes of the fragment to w, from offset off on. w returns context.Canceled when the rest
	// is not needed. The sources of a blob are read concurrently.
	Read func(ctx context.Context, w io.Writer, off, n int64) error
}

// source reads a Source one cell (a block of up to CellSize bytes) at a time.
type source struct {
	Source
	failedAt int64 // offset of the last cell that could not be read; -1 if there is none
	err      error // error of the last call of Read

	// The stream: a call of Read for many cells, which is suspended in a Write while the decoder uses the data.
	next     func() ([]byte, bool)
	stop     func()
	pos, end int64
	rest     []byte
}

// yielder is a writer that passes its data to a function, which returns false if it needs no more.
type yielder func([]byte) bool

func (y yielder) Write(p []byte) (int, error) {
	if !y(p) {
		return 0, context.Canceled
	}
	return len(p), nil
}

// WriteVector lets a source pass several cells without joining them.
func (y yielder) WriteVector(parts [][]byte) (n int, _ error) {
	for _, p := range parts {
		if !y(p) {
			return n, context.Canceled
		}
		n += len(p)
	}
	return n, nil
}

func (s *source) streamsAt(off int64) bool { return s.next != nil && s.pos == off && off < s.end }

// cell returns the cell at offset off, or nil after an error. The result is valid until the next call, and may be in
// the empty slice that buffer returns. end is the offset up to which further cells are likely to be read.
func (s *source) cell(ctx context.Context, c *Codec, off, end int64, buffer func() []byte) (cell []byte) {
	n := int(min(CellSize, s.Ref.Size-off))
	if !s.streamsAt(off) {
		s.close(c)
		if end > off+CellSize && c.streams.Load() < maxStreams {
			c.streams.Add(1)
			s.pos, s.end = off, end
			s.next, s.stop = iter.Pull(func(yield func([]byte) bool) {
				s.err = s.Read(ctx, yielder(yield), off, end-off)
			})
		}
	}
	if s.next != nil {
		cell = s.take(n, buffer)
	} else {
		cell = buffer()
		s.err = s.Read(ctx, yielder(func(p []byte) bool { cell = append(cell, p...); return true }), off, int64(n))
	}
	if len(cell) != n {
		s.close(c)
		s.failedAt, s.err = off, cmp.Or(s.err, io.ErrUnexpectedEOF)
		return nil
	}
	return cell
}

// take returns the next n bytes of the stream, or fewer at its end. It copies only what spans several writes.
func (s *source) take(n int, buffer func() []byte) (cell []byte) {
	for more := true; more; s.rest, more = s.next() {
		part := s.rest[:min(n-len(cell), len(s.rest))]
		s.rest, s.pos = s.rest[len(part):], s.pos+int64(len(part))
		if len(part) == n {
			return part
		}
		if cell == nil && len(part) > 0 {
			cell = buffer()
		}
		if cell = append(cell, part...); len(cell) == n {
			break
		}
	}
	return cell
}

// close ends the stream, if there is one.
func (s *source) close(c *Codec) {
	if s.next == nil {
		return
	}
	if s.pos == s.end {
		s.next() // lets Read succeed, so that its connection can be used again
	}
	s.stop()
	s.next, s.rest = nil, nil
	c.streams.Add(-1)
}
