package blob

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"time"

	"github.com/aureole-cloud/aureole/storage/blobref"
)

// writebackStep is the number of bytes of a large blob after which the kernel is asked to write them to disk. The pages
// of earlier steps are dropped from the page cache once they are on disk. So an upload reuses its own pages, and does
// not evict the pages that clients read.
const writebackStep = 2 << 20

// writeAlignment lets the kernel keep each write of a large blob in one page cache folio instead of a dozen.
const writeAlignment = 256 << 10

// Writer writes a blob. It must not be used by several goroutines at once.
//
// A small blob is buffered in memory and written at once by Commit. So aborting it costs nothing, and a slow client
// blocks no other writer. A large blob reserves its region (its byte range in a segment file) up front, and is written
// through a buffer.
type Writer struct {
	d      *Device
	head   header
	class  class
	move   *entry // set by a compaction; has the location of the original
	region int64  // length of the region

	buf *buffer
	n   int // bytes of the region in buf.p

	seed   uint32
	blocks int64  // number of complete blocks
	body   int64  // bytes of the blob data written so far
	fill   int    // bytes of the current block
	crc    uint32 // checksum of the current block
	sum    uint32 // checksum of the checksums of all complete blocks

	// Only for a large blob:
	seg     *segment
	off     int64
	flushed int64 // bytes of the region that were written to the file; whole pages
	started int64 // bytes of these that the kernel was asked to write to disk

	err  error // the first error; returned by all further calls
	done bool  // the caller may no longer use the other fields
	hung error // the ErrHung error, if a hung disk ended the write
}

// Create returns a writer for a blob of ref.Size bytes. The caller must call Commit or Abort. The error may be
// ErrExists, ErrBusy, ErrNoSpace, ErrTooLarge, ErrHung or ErrFailed.
func (d *Device) Create(ctx context.Context, ref blobref.Ref, owner blobref.BackRef) (*Writer, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	owner = cloneOwner(owner) // create may outlast the call
	// If the disk hangs, await returns ErrHung, and the second function releases a writer that arrives late.
	return await(d, changing, func() (*Writer, error) { return d.create(ref, owner) }, func(w *Writer) {
		if w != nil {
			w.release()
		}
	})
}

func (d *Device) create(ref blobref.Ref, owner blobref.BackRef) (*Writer, error) {
	if err := d.enter(); err != nil {
		return nil, err
	}
	defer d.leave()
	if err := d.failed(); err != nil {
		return nil, err
	}
	if ref.Size < 0 || len(owner) > blobref.MaxOwnerLen {
		return nil, fmt.Errorf("%w: size %d, owner of %d bytes", ErrSize, ref.Size, len(owner))
	}
	// The device recently ran out of space. Check now, or a small blob would fail only in Commit.
	if d.refused.Load() > 0 && ref.Size <= d.opts.SmallLimit {
		if err := d.checkSpace(ref.Size+pageSize, d.keepFor(kindBlob)); err != nil {
			return nil, err
		}
	}
	if !d.claim(nameOf(ref)) {
		return nil, fmt.Errorf("%w: %s", ErrBusy, ref.ID)
	}
	_, err := indexOf(d).getNew(nameOf(ref))
	if err == nil {
		err = fmt.Errorf("%w: %s", ErrExists, ref.ID)
	}
	if !errors.Is(err, ErrNotFound) {
		d.unclaim(nameOf(ref))
		return nil, err
	}
	w, err := d.newWriter(header{
		kind: kindBlob, id: ref.ID, partition: ref.Partition, fragment: ref.Fragment, size: ref.Size,
		created: time.Now().UnixNano(), owner: owner,
	})
	if err != nil {
		d.unclaim(nameOf(ref))
		return nil, err
	}
	return w, nil
}

// claim marks a blob as being written. It returns false if another writer is writing it.
func (d *Device) claim(n name) bool {
	d.writing.Lock()
	defer d.writing.Unlock()
	if _, ok := d.writing.names[n]; ok {
		return false
	}
	d.writing.names[n] = struct{}{}
	return true
}

func (d *Device) unclaim(n name) {
	d.writing.Lock()
	delete(d.writing.names, n)
	d.writing.Unlock()
}

// writers returns the number of blobs that are being written.
func (d *Device) writers() int {
	d.writing.Lock()
	defer d.writing.Unlock()
	return len(d.writing.names)
}

// newWriter returns a writer whose buffer holds the encoded header. For a large blob it also reserves the region. It
// does not retain h.owner.
func (d *Device) newWriter(h header) (*Writer, error) {
	w := &Writer{d: d, head: h, region: h.region(), seed: blockSeed(h.name())}
	if w.region+pageSize > d.opts.SegmentSize {
		return nil, fmt.Errorf("%w: %d bytes, a segment takes %d", ErrTooLarge, h.size, d.opts.SegmentSize)
	}
	w.crc = blockStart(w.seed, 0)
	size := min(w.region, fourBlocks)
	if h.size > d.opts.SmallLimit {
		w.class = large
		if d.writers() > maxWriters {
			size = oneBlock
		}
	}
	w.buf = d.bufs.get(size)
	w.head.encode(w.buf.p)
	w.n = int(h.len())
	if w.class == small {
		return w, nil
	}
	var err error
	w.seg, w.off, err = d.reserve(&d.lanes[large], w.region, d.keepFor(h.kind), func(s *segment, off int64) error {
		// The header holds the segment's nonce, which is known only now.
		w.head.nonce = s.rec.nonce
		w.head.encode(w.buf.p)
		if _, err := s.grow.file.WriteAt(w.buf.p[:w.n], off); err != nil {
			return d.writeError("write header", err)
		}
		return nil
	})
	if err != nil {
		d.bufs.put(w.buf)
		return nil, err
	}
	return w, nil
}

// Write appends to the blob. The error is ErrSize if the blob would be larger than announced.
func (w *Writer) Write(p []byte) (int, error) {
	if w.done {
		return 0, cmp.Or(w.hung, ErrClosed)
	}
	if w.err != nil {
		return 0, w.err
	}
	if int64(len(p)) > w.head.size-w.body {
		w.err = fmt.Errorf("%w: more than %d bytes", ErrSize, w.head.size)
		return 0, w.err
	}
	total := 0
	for len(p) > 0 {
		// Leave space for a checksum, so that it is never split.
		k := min(len(p), blockSize-w.fill, len(w.buf.p)-w.n-crcSize)
		if k <= 0 {
			err := w.d.run(changing, func() error { return w.flush(true) }, w.release)
			if errors.Is(err, ErrHung) {
				w.done, w.hung = true, err
			}
			w.err = err
			if err != nil {
				return total, err
			}
			continue
		}
		copy(w.buf.p[w.n:], p[:k])
		w.crc = crc32.Update(w.crc, castagnoli, p[:k])
		w.n += k
		w.fill += k
		w.body += int64(k)
		total += k
		p = p[k:]
		if w.fill == blockSize || w.body == w.head.size {
			w.endBlock()
		}
	}
	return total, nil
}

// endBlock appends the checksum of the current block.
func (w *Writer) endBlock() {
	sum := w.buf.p[w.n : w.n+crcSize]
	binary.LittleEndian.PutUint32(sum, w.crc)
	w.sum = crc32.Update(w.sum, castagnoli, sum)
	w.n += crcSize
	w.blocks++
	w.fill = 0
	w.crc = blockStart(w.seed, w.blocks)
}

// flush writes the full pages in the buffer to the region of a large blob. It keeps the rest in the buffer, so no page
// is written twice. If more will follow, it ends at a multiple of writeAlignment where it can.
func (w *Writer) flush(more bool) error {
	m := w.n &^ (pageSize - 1)
	if over := int((w.off + w.flushed + int64(m)) % writeAlignment); more && over < m {
		m -= over
	}
	if _, err := w.seg.grow.file.WriteAt(w.buf.p[:m], w.off+w.flushed); err != nil {
		return w.d.writeError("write blob", err)
	}
	w.flushed += int64(m)
	w.n = copy(w.buf.p, w.buf.p[m:w.n])
	if w.flushed-w.started >= writebackStep {
		defer w.d.writes.begin().end()
		startWriteback(w.seg.grow.file, w.off+w.started, w.flushed-w.started)
		dropCache(w.seg.grow.file, w.off, w.started)
		w.started = w.flushed
	}
	return nil
}

// Commit makes the blob durable and visible. The error is ErrSize if bytes are missing, and may be ErrNoSpace for a
// small blob, which gets its region only now. After all data was written, Commit ignores ctx, so the caller always
// learns the result. The exceptions are ErrFailed and ErrHung: then the blob may turn out to exist later.
func (w *Writer) Commit(ctx context.Context) error {
	if w.done {
		return cmp.Or(w.hung, ErrClosed)
	}
	w.done = true
	return w.d.run(changing, func() error { return w.commit(ctx) }, w.release)
}

func (w *Writer) commit(ctx context.Context) error {
	defer w.release()
	if err := w.d.enter(); err != nil {
		return err
	}
	defer w.d.leave()
	e, err := w.finish(ctx)
	if err != nil {
		return err
	}
	w.d.commit(w.seg, e)
	w.seg = nil // no longer in flight
	if e.err != nil {
		return fmt.Errorf("blob: commit %s: %w", w.head.id, e.err)
	}
	return nil
}

// finish writes the rest of the region and returns its entry for the index.
func (w *Writer) finish(ctx context.Context) (*entry, error) {
	if w.err != nil {
		return nil, w.err
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if w.body != w.head.size {
		return nil, fmt.Errorf("%w: %d bytes of %d", ErrSize, w.body, w.head.size)
	}
	if err := w.d.failed(); err != nil {
		return nil, err
	}
	if w.class == large {
		if len(w.buf.p)-w.n < trailerSize+pageSize {
			if err := w.flush(false); err != nil {
				return nil, err
			}
		}
		w.endRegion()
		if err := w.flush(false); err != nil {
			return nil, err
		}
	} else {
		var err error
		keep := w.d.keepFor(w.head.kind)
		w.seg, w.off, err = w.d.reserve(&w.d.lanes[small], w.region, keep, func(s *segment, off int64) error {
			w.head.nonce = s.rec.nonce
			// Use the copy of the back reference that newWriter encoded into the buffer.
			w.head.owner = blobref.BackRef(w.buf.p[headerSize:w.head.len()])
			w.head.encode(w.buf.p)
			w.endRegion()
			if _, err := s.grow.file.WriteAt(w.buf.p[:w.n], off); err != nil {
				return w.d.writeError("write blob", err)
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	e := w.move
	if e == nil {
		e = &entry{}
	}
	e.name, e.wake = w.head.name(), w.buf.wake
	e.place = place{
		segment: w.seg.number, off: w.off, size: w.head.size, ownerLen: len(w.head.owner), created: w.head.created,
	}
	return e, nil
}

// endRegion appends the trailer, and zeros up to the next page.
func (w *Writer) endRegion() {
	trailer{nonce: w.head.nonce, id: w.head.id, size: w.head.size, sum: w.sum}.encode(w.buf.p[w.n:])
	w.n += trailerSize
	end := int(pageUp(int64(w.n)))
	clear(w.buf.p[w.n:end])
	w.n = end
}

// Abort aborts the write. It may be called at any time and several times. After Commit it does nothing.
func (w *Writer) Abort() {
	if w.done {
		return
	}
	w.done = true
	_ = w.d.run(changing, func() error { w.release(); return nil }, w.release) // released in any case
}

// release frees the region, unless it is committed, and the buffer. It may be called several times.
func (w *Writer) release() {
	if w.buf == nil {
		return
	}
	if w.seg != nil {
		w.seg.grow.complete(w.off)
		w.d.sealIfDone(w.seg)
		w.seg = nil
	}
	w.d.bufs.put(w.buf)
	w.buf = nil
	// A compaction's copy never claimed the name.
	if w.move == nil {
		w.d.unclaim(w.head.name())
	}
}
