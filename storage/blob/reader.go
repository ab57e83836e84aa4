package blob

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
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
	r, err := d.find(ref)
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
		p, err := d.index.get(nameOf(ref))
		if err != nil {
			if errors.Is(err, ErrNotFound) {
				return nil, fmt.Errorf("%w: %s", err, ref.ID)
			}
			return nil, err
		}
		ref.Size = p.size
		h, err := d.handles.acquire(p.segment)
		if err == nil {
			return &Reader{d: d, h: h, ref: ref, place: p, seed: blockSeed(nameOf(ref))}, nil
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

// Size returns the size of the body.
func (r *Reader) Size() int64 { return r.place.size }

// Close closes the reader. It may be called several times.
func (r *Reader) Close() error {
	if r.closed.CompareAndSwap(false, true) {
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
	err := r.each(off, want, func(b []byte) error {
		n += copy(p[n:], b)
		return nil
	})
	if err == nil && n < len(p) {
		err = io.EOF
	}
	return n, err
}

// WriteRange writes n bytes of the body to w, beginning at off, or fewer if the body ends before. It writes only
// verified data. It returns how many bytes were written, so that the caller can continue with another replica. If the
// replica is damaged, the error is a *CorruptError; an error of w is returned unchanged.
func (r *Reader) WriteRange(ctx context.Context, w io.Writer, off, n int64) (int64, error) {
	if off < 0 || n < 0 || off > r.place.size {
		return 0, fmt.Errorf("blob: range %d+%d of %d bytes", off, n, r.place.size)
	}
	n = min(n, r.place.size-off)
	if pw, ok := w.(PipeWriter); ok && n >= minSpliced && pw.TakesPipes() {
		sent, err := r.splice(ctx, pw, off, n)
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
	err := r.each(off, n, func(b []byte) error {
		select {
		case <-done:
			return ctx.Err()
		default:
		}
		k, err := w.Write(b)
		sent += int64(k)
		if err == nil && k < len(b) {
			err = io.ErrShortWrite
		}
		return err
	})
	return sent, err
}

// each calls fn with the verified data of a range, several blocks at a time. fn must not keep the data.
func (r *Reader) each(off, n int64, fn func([]byte) error) error {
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
	defer r.d.bufs.put(buf)
	bufferBlocks := int64(len(buf.p) / stride)
	for block <= last {
		count := min(bufferBlocks, last-block+1)
		length := min(count*stride, blocksLen(size)-block*stride)
		got, rerr := r.h.file.ReadAt(buf.p[:length], r.place.body()+block*stride)
		good, bad := r.verify(buf.p[:got], block, count, rerr)
		start := block * blockSize
		from, to := max(off-start, 0), min(off+n-start, int64(len(good)))
		if from < to {
			if err := fn(good[from:to]); err != nil {
				return err
			}
		}
		if bad != nil {
			return bad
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

// verify verifies up to count blocks in p, of which the first has the number block. It removes the checksums between
// them, because one write of all blocks is faster than one for each. It returns the data before the first damage, and
// the damage.
func (r *Reader) verify(p []byte, block, count int64, rerr error) ([]byte, error) {
	end := 0
	for i := range count {
		body, err := r.verifyBlock(p, i, block+i, rerr)
		if err != nil {
			return p[:end], err
		}
		end += copy(p[end:], body)
	}
	return p[:end], nil
}

// verifyBlock returns the data of a block, which is the i-th in p, or an error if it is damaged.
func (r *Reader) verifyBlock(p []byte, i, block int64, rerr error) ([]byte, error) {
	start := block * blockSize
	b := int(min(blockSize, r.place.size-start))
	at := int(i) * stride
	if len(p)-at < b+crcSize {
		return nil, r.d.damage(r.ref, start, shortReason(rerr), rerr)
	}
	body, sum := p[at:at+b], p[at+b:at+b+crcSize]
	if crc32.Update(blockStart(r.seed, block), castagnoli, body) != binary.LittleEndian.Uint32(sum) {
		return nil, r.d.damage(r.ref, start, "block does not verify", nil)
	}
	return body, nil
}
