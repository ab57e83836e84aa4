package blobpool

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobref"
)

// Reader reads a blob. If a replica is damaged, it continues with the next one. It must not be used by several
// goroutines at once.
type Reader struct {
	p      *Pool
	ref    blobref.Ref
	cur    DeviceReader
	d      *device
	sink   sink
	closed bool

	// The devices that were tried without success.
	tried   []blobref.DeviceID
	missing []blobref.DeviceID // those of tried that do not have the blob
	corrupt error              // error of a damaged replica; nil if there was none
	down    error              // error of a device that could not be read; nil if there was none
}

// Open opens a blob. The opened replica may turn out to be damaged later. So reads may return all errors that Open can
// return.
func (p *Pool) Open(ctx context.Context, ref blobref.Ref) (*Reader, error) {
	if err := ref.Layout.Validate(); err != nil {
		return nil, fmt.Errorf("blobpool: open %s: %w", ref.ID, err)
	}
	r := &Reader{p: p, ref: ref}
	if err := r.next(ctx); err != nil {
		return nil, err
	}
	return r, nil
}

// next opens the best replica that was not tried yet.
func (r *Reader) next(ctx context.Context) error {
	for first := true; ; first = false {
		moves := r.p.moves.Load()
		v := r.p.view.Load()
		if r.search(ctx, v) {
			return nil
		}
		if err := ctx.Err(); err != nil {
			return fmt.Errorf("blobpool: open %s: %w", r.ref.ID, err)
		}
		// Moves by other nodes are not counted, so a shared pool always searches twice.
		if moves == r.p.moves.Load() && v == r.p.view.Load() && !(first && v.shared) {
			return r.nowhere(v)
		}
		// Replicas were moved in the meantime, so the blob may now be on devices that did not have it before.
		r.tried = slices.DeleteFunc(r.tried, func(id blobref.DeviceID) bool { return slices.Contains(r.missing, id) })
		r.missing = nil
	}
}

// search tries all devices: healthy primaries first, local before remote, and broken devices last.
func (r *Reader) search(ctx context.Context, v *view) bool {
	for _, local := range [...]bool{true, false} {
		for _, id := range v.ring.Devices(r.ref.Partition) {
			if d := v.device(id); d != nil && (d.remote == nil) == local && d.health() <= Full && r.try(ctx, d) {
				return true
			}
		}
	}
	for worst := Healthy; worst <= Broken; worst++ {
		for id := range v.ring.Handoffs(r.ref.Partition) {
			if d := v.device(id); d != nil && d.health() == worst && r.try(ctx, d) {
				return true
			}
		}
		for _, d := range v.devices {
			if d != nil && d.health() == worst && r.try(ctx, d) {
				return true
			}
		}
	}
	return false
}

// nowhere returns the error if no device has a good replica.
func (r *Reader) nowhere(v *view) error {
	for _, rd := range v.ring.All() {
		if v.device(rd.ID) == nil {
			r.down = fmt.Errorf("device %d is not attached", rd.ID)
		}
	}
	switch {
	case r.corrupt != nil:
		return fmt.Errorf("%w: %s: %w", ErrCorrupt, r.ref.ID, r.corrupt)
	case r.down != nil:
		return fmt.Errorf("%w: %s: %w", ErrUnavailable, r.ref.ID, r.down)
	}
	return fmt.Errorf("%w: %s", ErrNotFound, r.ref.ID)
}

// try opens the replica on d, unless it was tried before.
func (r *Reader) try(ctx context.Context, d *device) bool {
	if slices.Contains(r.tried, d.id) || !d.acquire() {
		return false
	}
	br, err := d.dev.Open(ctx, r.ref)
	if err != nil {
		d.release()
		r.fault(d, err)
		return false
	}
	r.cur, r.d = br, d
	if len(r.missing) > 0 {
		r.reportMissing()
	}
	return true
}

// fault records why the replica on d cannot be used.
func (r *Reader) fault(d *device, err error) {
	r.tried = append(r.tried, d.id)
	r.p.note(d, err)
	var ce *blob.CorruptError
	switch {
	case errors.Is(err, blob.ErrNotFound):
		r.missing = append(r.missing, d.id)
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
	case errors.As(err, &ce):
		r.corrupt = err
		r.p.report(Damage{r.ref, d.id, err})
	default:
		r.down = fmt.Errorf("device %d: %w", d.id, err)
		r.p.report(Damage{r.ref, d.id, err})
	}
}

// reportMissing reports the primaries that do not have the blob. It is called when the blob is known to exist.
func (r *Reader) reportMissing() {
	rg := r.p.view.Load().ring
	for _, id := range r.missing {
		if rg.IsPrimary(r.ref.Partition, id) {
			r.p.report(Damage{r.ref, id, blob.ErrNotFound})
		}
	}
	r.missing = nil
}

// Ref returns the reference to the blob.
func (r *Reader) Ref() blobref.Ref { return r.ref }

// Size returns the size of the body.
func (r *Reader) Size() int64 { return r.ref.Size }

// Device returns the device from which the next bytes are read.
func (r *Reader) Device() blobref.DeviceID { return r.d.id }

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

// WriteRange writes n bytes of the body to w, beginning at off, and returns how many were written. If a replica is
// missing or damaged, or its device has an I/O error, it continues with the next one. An error of w is returned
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
		if err == nil || err == io.EOF || off < 0 {
			return n, err
		}
		r.drop(err)
	}
}

// drop closes the current replica after an error.
func (r *Reader) drop(err error) {
	r.cur.Close()
	r.d.release()
	r.fault(r.d, err)
	r.cur = nil
}

// Close closes the reader.
func (r *Reader) Close() error {
	if r.closed {
		return nil
	}
	r.closed = true
	if r.cur == nil {
		return nil
	}
	err := r.cur.Close()
	r.d.release()
	r.cur = nil
	return err
}
