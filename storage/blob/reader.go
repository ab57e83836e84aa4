package blob

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"

	"github.com/cockroachdb/errors/oserror"

	"github.com/aureole-cloud/aureole/storage/blobref"
)

// Reader reads a blob. It is safe for concurrent use, and still works after the blob was deleted or moved.
type Reader struct {
	d      *Device
	h      *handle
	ref    blobref.Ref
	place  place
	seed   uint32
	closed atomic.Bool
}

// Open opens a blob. If there is none with the ID and size of ref, the error is ErrNotFound. The caller must close the
// reader.
func (d *Device) Open(ctx context.Context, ref blobref.Ref) (*Reader, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	// If the disk hangs, await returns ErrHung, and the second function closes a reader that arrives late.
	r, err := await(d, reading, func() (*Reader, error) { return d.find(ref) }, func(r *Reader) {
		if r != nil {
			_ = r.Close()
		}
	})
	if err != nil {
		return nil, err
	}
	if r.place.size != ref.Size {
		_ = r.Close()
		return nil, fmt.Errorf("%w: %s has %d bytes, not %d", ErrNotFound, ref.ID, r.place.size, ref.Size)
	}
	return r, nil
}

// find opens the blob with a partition and an ID.
func (d *Device) find(ref blobref.Ref) (*Reader, error) {
	if err := d.enter(); err != nil {
		return nil, err
	}
	defer d.leave()
	var last place
	for {
		reclaims := d.reclaims.Load()
		p, err := indexOf(d).get(nameOf(ref))
		if err != nil {
			if errors.Is(err, ErrNotFound) {
				return nil, fmt.Errorf("%w: %s", err, ref.ID)
			}
			return nil, err
		}
		ref.Size = p.size
		h, err := d.handles.acquire(p.segment)
		if err == nil {
			r := &Reader{d: d, h: h, ref: ref, place: p, seed: blockSeed(nameOf(ref))}
			h.pin(p, 1)
			if reclaims == d.reclaims.Load() {
				return r, nil
			}
			_ = r.Close() // retry: Reclaim may have seen the blob's deletion but missed this reader's pin
			continue
		}
		if !oserror.IsNotExist(err) {
			return nil, fmt.Errorf("blob: open segment %d: %w", p.segment, err)
		}
		if p.same(last) {
			return nil, d.damage(ref, 0, fmt.Sprintf("segment file %d is gone", p.segment), nil)
		}
		last = p // a compaction may have moved the blob, so look it up again
	}
}

// damage returns a CorruptError and counts it.
func (d *Device) damage(ref blobref.Ref, off int64, reason string, err error) *CorruptError {
	d.corrupt.Add(1)
	return &CorruptError{Ref: ref, Device: d.opts.Device, Offset: off, Reason: reason, Err: err}
}

// Info describes the blob. Its Owner is nil.
func (r *Reader) Info() Info { return r.place.info(nameOf(r.ref)) }

// Size returns the size of the blob.
func (r *Reader) Size() int64 { return r.place.size }

// Close closes the reader. It may be called several times.
func (r *Reader) Close() error {
	if r.closed.CompareAndSwap(false, true) {
		r.h.pin(r.place, -1)
		r.d.handles.put(r.h)
	}
	return nil
}

// ReadAt implements io.ReaderAt. It returns only verified data.
func (r *Reader) ReadAt(p []byte, off int64) (int, error) {
	if off < 0 {
		return 0, fmt.Errorf("blob: read at %d", off)
	}
	if off >= r.place.size {
		return 0, io.EOF
	}
	want := min(int64(len(p)), r.place.size-off)
	n := 0
	err := r.each(off, want, func(blocks [][]byte) error {
		for _, b := range blocks {
			n += copy(p[n:], b)
		}
		return nil
	})
	if err == nil && n < len(p) {
		err = io.EOF
	}
	return n, err
}

// WriteRange writes n bytes of the blob to w, beginning at off, or fewer if the blob ends before. It writes only
// verified data. It returns how many bytes were written, so that the caller can continue with another replica. If the
// replica is damaged, the error is a *CorruptError; an error from w is returned unchanged.
func (r *Reader) WriteRange(ctx context.Context, w io.Writer, off, n int64) (int64, error) {
	if off < 0 || n < 0 || off > r.place.size {
		return 0, fmt.Errorf("blob: range %d+%d of %d bytes", off, n, r.place.size)
	}
	n = min(n, r.place.size-off)
	if pw, ok := w.(PipeWriter); ok && n >= minSpliced && pw.TakesPipes() {
		sent, err := r.splice(ctx, pw, off, n)
		// errNoSplice means that the rest must be copied instead.
		if !errors.Is(err, errNoSplice) {
			return sent, err
		}
		copied, err := r.copyRange(ctx, w, off+sent, n-sent)
		return sent + copied, err
	}
	return r.copyRange(ctx, w, off, n)
}

// copyRange implements WriteRange with calls of Write.
func (r *Reader) copyRange(ctx context.Context, w io.Writer, off, n int64) (int64, error) {
	done := ctx.Done()
	var sent int64
	err := r.each(off, n, func(blocks [][]byte) error {
		select {
		case <-done:
			return ctx.Err()
		default:
		}
		k, err := writeBlocks(w, blocks)
		sent += int64(k)
		return err
	})
	return sent, err
}

// VectorWriter is a writer that takes several slices at once, like writev(2). That saves a copy, because checksums lie
// between the blocks of a blob.
type VectorWriter interface {
	// WriteVector is like a Write of the joined slices.
	WriteVector(parts [][]byte) (int, error)
}

// writeBlocks writes blocks that follow each other in one buffer, which it may change.
func writeBlocks(w io.Writer, blocks [][]byte) (int, error) {
	if v, ok := w.(VectorWriter); ok {
		return v.WriteVector(blocks)
	}
	joined := blocks[0] // one write of all blocks is faster than one for each
	for _, b := range blocks[1:] {
		// This moves the blocks together in place, over the checksums between them.
		joined = append(joined, b...)
	}
	n, err := w.Write(joined)
	if err == nil && n < len(joined) {
		err = io.ErrShortWrite
	}
	return n, err
}

// each calls fn with the verified data of a range, several blocks at a time. fn must not keep the data.
func (r *Reader) each(off, n int64, fn func(blocks [][]byte) error) error {
	if r.closed.Load() {
		return ErrClosed
	}
	if n <= 0 {
		return nil
	}
	size := r.place.size
	last := (off + n - 1) / blockSize
	block := off / blockSize
	buf := r.d.bufs.getRun(min(last-block+1, maxRun) * stride)
	release := func(int) { r.d.bufs.put(buf) }
	var rerr error
	defer func() {
		// A hung read still uses the buffer. await calls release when that read returns.
		if !errors.Is(rerr, ErrHung) {
			release(0)
		}
	}()
	bufferBlocks := int64(len(buf.p) / stride)
	for block <= last {
		count := min(bufferBlocks, last-block+1)
		length := min(count*stride, blocksLen(size)-block*stride)
		got, from := 0, r.place.body()+block*stride
		got, rerr = await(r.d, reading, func() (int, error) { return r.h.file.ReadAt(buf.p[:length], from) }, release)
		if errors.Is(rerr, ErrHung) {
			return rerr
		}
		run, blocks := buf.p[:got], buf.blocks[:0]
		// After a short read, keep only whole blocks.
		if int64(got) < length {
			run = run[:got/stride*stride]
		}
		good := intact(run, r.seed, block)
		for i := range good {
			start := (block + i) * blockSize
			blocks = append(blocks, run[i*stride:][max(off-start, 0):min(off+n-start, blockSize)])
		}
		if good > 0 {
			if err := fn(blocks); err != nil {
				return err
			}
		}
		at := (block + good) * blockSize
		if good*stride < int64(len(run)) {
			return r.d.damage(r.ref, at, "block does not verify", nil)
		} else if good < count {
			return r.d.damage(r.ref, at, shortReason(rerr), rerr)
		}
		block += count
	}
	return nil
}

const (
	stride = blockSize + crcSize // distance of blocks in a region
	// number of blocks that are read at once; they fit into the cache of a CPU core until they are sent
	maxRun = 8
)
