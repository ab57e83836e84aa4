package blobpool

import (
	"context"
	"fmt"
	"io"
	"sync"

	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobref"
)

// Reader reads a blob. If a replica or a fragment is damaged, it continues with another. It must not be used by several
// goroutines at once.
type Reader struct {
	p      *Pool
	ref    blobref.Ref
	off, n int64 // the range that the caller has announced
	cur    DeviceReader
	d      *device // device of cur; nil if cur decodes fragments
	sink   sink
	closed bool

	faults  sync.Mutex         // guards the following fields while a decoder reads its fragments concurrently
	tried   Locations          // replicas that have failed, and fragments that were given to a decoder
	missing []blobref.DeviceID // devices that do not have a replica
	corrupt error              // error of a damaged replica or fragment; nil if there was none
	down    error              // error of a device that could not be read; nil if there was none
}

// Open opens a blob, and fails unless it finds a replica or enough fragments. These may turn out to be damaged later.
// So reads may return all errors that Open can return.
func (p *Pool) Open(ctx context.Context, ref blobref.Ref) (*Reader, error) {
	return p.OpenRange(ctx, ref, 0, 0)
}

// OpenRange is like Open for a caller that will read n bytes from offset off on, in order. Unless n is 0, it assumes
// that fragments are on their assigned devices, so a missing blob may be reported only by the first read.
func (p *Pool) OpenRange(ctx context.Context, ref blobref.Ref, off, n int64) (*Reader, error) {
	r := &Reader{p: p, ref: ref, off: off, n: n}
	p.clientBytes.Add(n)
	if v := p.view.Load(); n > 0 && !CodeOf(v.ring, ref).IsZero() {
		// A full device can still be read.
		healthy := func(l Location) bool { return v.device(l.Device).health() <= Full }
		if fragments := v.byCost(Placement(v.ring, ref)).Filter(healthy); fragments.Readable() {
			r.decode(v, fragments)
			return r, nil
		}
	}
	if err := r.next(ctx); err != nil {
		return nil, err
	}
	return r, nil
}

// Size returns the size of the blob.
func (r *Reader) Size() int64 { return r.ref.Size }

// sink remembers the error of a writer, to distinguish it from an error of the device.
type sink struct {
	w   io.Writer
	err error
}

func (s *sink) Write(b []byte) (int, error) {
	n, err := s.w.Write(b)
	if err != nil {
		s.err = err
	}
	return n, err
}

// TakesPipes reports whether the writer accepts pipes.
func (s *sink) TakesPipes() bool {
	w, ok := s.w.(blob.PipeWriter)
	return ok && w.TakesPipes()
}

// WritePipe passes a pipe to the writer.
func (s *sink) WritePipe(fd, n int) (int, error) {
	n, err := s.w.(blob.PipeWriter).WritePipe(fd, n)
	if err != nil {
		s.err = err
	}
	return n, err
}

// WriteRange writes n bytes of the blob to w, beginning at off, and returns how many were written. If a replica is
// missing or damaged, or its device has an I/O error, it continues with the next one. An error from w is returned
// unchanged.
func (r *Reader) WriteRange(ctx context.Context, w io.Writer, off, n int64) (int64, error) {
	if r.closed {
		return 0, ErrClosed
	}
	if off < 0 || n < 0 || off+n > r.ref.Size {
		return 0, fmt.Errorf("%w: range %d+%d of %d", ErrSize, off, n, r.ref.Size)
	}
	r.sink = sink{w: w}
	var done int64
	for {
		if r.cur == nil {
			if err := r.next(ctx); err != nil {
				return done, err
			}
		}
		k, err := r.cur.WriteRange(ctx, &r.sink, off+done, n-done)
		done += k
		switch {
		case err == nil:
			return done, nil
		case r.sink.err != nil:
			return done, r.sink.err
		case ctx.Err() != nil:
			return done, ctx.Err()
		}
		r.drop(err)
	}
}

// ReadAt reads like an io.ReaderAt and returns only verified data, but must not be called concurrently.
func (r *Reader) ReadAt(b []byte, off int64) (int, error) {
	if r.closed {
		return 0, ErrClosed
	}
	for {
		if r.cur == nil {
			if err := r.next(context.Background()); err != nil {
				return 0, err
			}
		}
		n, err := r.cur.ReadAt(b, off)
		// A negative offset is the caller's error, not the replica's.
		if err == nil || err == io.EOF || off < 0 {
			return n, err
		}
		r.drop(err)
	}
}

// drop closes the current replica or decoder after an error.
func (r *Reader) drop(err error) {
	if r.d != nil {
		r.fault(r.d, r.ref, err)
	}
	_ = r.closeCurrent() // nothing was written, so the error does not matter
}

func (r *Reader) closeCurrent() (err error) {
	if r.cur != nil {
		err = r.cur.Close()
	}
	if r.d != nil {
		r.d.release()
	}
	r.cur, r.d = nil, nil
	return err
}

// Close closes the reader. It may be called several times.
func (r *Reader) Close() error {
	r.closed = true
	return r.closeCurrent()
}
