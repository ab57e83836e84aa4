package blob

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"syscall"
	"time"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/storage/blobref"
)

// restore opens the index, or rebuilds it from the segments, and recovers the regions that are not in the index yet.
func (d *Device) restore(ctx context.Context) error {
	rebuild, err := d.openIndex()
	if err != nil {
		return err
	}
	err = d.recoverSegments(ctx, rebuild)
	if isIndexDamage(err) && !rebuild {
		d.log.Warn("blob index is damaged, rebuilding it", "err", err)
		if err := indexOf(d).close(); err != nil {
			d.log.Warn("closing the damaged index failed", "err", err)
		}
		for _, s := range d.segs.m {
			if s.grow != nil {
				_ = s.grow.file.Close()
			}
		}
		clear(d.segs.m)
		if err := d.setIndexAside(); err != nil {
			return err
		}
		if rebuild, err = d.openIndex(); err == nil {
			err = d.recoverSegments(ctx, rebuild)
		}
	}
	return err
}

func isIndexDamage(err error) bool {
	return errors.Is(err, errDamagedIndex) || errors.Is(err, errFormat) || pebble.IsCorruptionError(err)
}

// openIndex opens the index and reports whether it must be rebuilt from the segments.
func (d *Device) openIndex() (rebuild bool, err error) {
	if _, err := d.fs.Stat(d.damageMark()); err == nil {
		d.log.Warn("blob index was found damaged, rebuilding it")
		if err := d.setIndexAside(); err != nil {
			return false, err
		}
		if err := d.fs.Remove(d.damageMark()); err != nil {
			return false, fmt.Errorf("remove damage mark: %w", err)
		}
	}
	for attempt := 0; ; attempt++ {
		// Clear any failure that the damaged index has caused.
		d.failure.Store(nil)
		d.opaqueIndex, err = openIndex(d.opts, d.indexDir(), d.indexFailed)
		if errors.Is(err, errDamagedIndex) && attempt == 0 {
			d.log.Warn("blob index is damaged, rebuilding it", "err", err)
			if err := d.setIndexAside(); err != nil {
				return false, err
			}
			continue
		}
		if err != nil {
			return false, err
		}
		// The keyMeta entry exists only once the index is complete.
		version, closer, err := indexOf(d).db.Get([]byte{keyMeta})
		switch {
		case err == nil:
			indexOf(d).outdated = !slices.Equal(version, []byte{indexVersion})
			return false, closer.Close()
		case errors.Is(err, pebble.ErrNotFound):
			// The index is new, or an earlier rebuild was interrupted. The entries of an interrupted rebuild are right,
			// but segments may have been removed since.
			if err := indexOf(d).db.DeleteRange([]byte{0}, []byte{0xff}, pebble.NoSync); err != nil {
				return false, fmt.Errorf("clear index: %w", err)
			}
			return true, nil
		case attempt == 0 && pebble.IsCorruptionError(err):
			_ = indexOf(d).close()
			if err := d.setIndexAside(); err != nil {
				return false, err
			}
		default:
			return false, fmt.Errorf("read index: %w", err)
		}
	}
}

func (d *Device) damageMark() string { return d.indexDir() + ".rebuild" }

// indexFailed is called after errors of the index. It creates a file that makes the next start rebuild a damaged index.
// This file is not synced: without it the next start finds the damage again.
func (d *Device) indexFailed(op string, err error) error {
	if isIndexDamage(err) && d.failure.Load() == nil {
		if f, err := d.fs.Create(d.damageMark(), vfs.WriteCategoryUnspecified); err == nil {
			_ = f.Close()
		}
	}
	return d.fail(op, err)
}

// setIndexAside renames a damaged index. It replaces one that was renamed earlier.
func (d *Device) setIndexAside() error {
	aside := d.indexDir() + ".damaged"
	if err := d.fs.RemoveAll(aside); err != nil {
		return fmt.Errorf("remove old damaged index: %w", err)
	}
	if err := d.fs.Rename(d.indexDir(), aside); err != nil && !oserror.IsNotExist(err) {
		return fmt.Errorf("set index aside: %w", err)
	}
	return syncDir(d.fs, d.opts.Dir)
}

// recoverSegments compares the segment files with their records, and scans the segments from their watermarks, the
// offsets up to which the index is known to be complete.
func (d *Device) recoverSegments(ctx context.Context, rebuild bool) error {
	start := time.Now()
	if indexOf(d).outdated {
		d.log.Info("blob index is being upgraded")
		if err := indexOf(d).upgrade(ctx); err != nil {
			return err
		}
	}
	if err := errors.Join(d.loadRecords(), d.loadProgress()); err != nil {
		// This error makes restore rebuild the index.
		return fmt.Errorf("%w: %w", errDamagedIndex, err)
	}
	names, err := d.fs.List(d.segmentDir())
	if err != nil {
		return fmt.Errorf("list segments: %w", err)
	}
	present := make(map[uint32]bool, len(names))
	for _, name := range names {
		n, ok := parseSegmentName(name)
		if !ok {
			d.log.Warn("unknown file among the segments", "name", name)
			continue
		}
		present[n] = true
		d.segs.next = max(d.segs.next, n+1)
	}
	if err := d.finishDrops(present); err != nil {
		return err
	}
	readAll := true
	for n := range present {
		if d.segs.m[n] == nil {
			if err := d.adopt(n); errors.Is(err, errUnreadable) {
				d.log.Error("skipping a segment", "segment", n, "err", err)
				readAll = false
			} else if err != nil {
				return err
			}
		}
	}
	numbers := slices.Sorted(maps.Keys(d.segs.m))
	for _, n := range numbers {
		s := d.segs.m[n]
		d.segs.next = max(d.segs.next, n+1)
		s.missing = !present[n]
		indexOf(d).live.Add(s.rec.live)
		indexOf(d).blobs.Add(s.rec.blobs)
		if s.missing {
			d.log.Error("segment file is gone", "segment", n, "blobs", s.rec.blobs)
		}
	}
	for _, n := range numbers {
		s := d.segs.m[n]
		if s.missing || s.rec.state != stateOpen {
			continue
		}
		if err := d.recoverSegment(ctx, s, rebuild); err != nil {
			if ctx.Err() != nil || errors.Is(err, ErrFailed) || isIndexDamage(err) {
				return err
			}
			// Keep the other segments available if one cannot be read.
			d.log.Error("segment cannot be read to its end", "segment", n, "err", err)
			readAll = false
		}
	}
	d.pickActive(numbers)
	// After a read error the next start rebuilds again. An ordinary scan of the unread part would treat blobs copied by
	// compaction as dead, although their originals are gone.
	if rebuild && readAll {
		b := indexOf(d).db.NewBatch()
		if err := b.Set([]byte{keyMeta}, []byte{indexVersion}, nil); err != nil {
			return fmt.Errorf("complete index: %w", err)
		}
		if err := indexOf(d).applySync(b); err != nil {
			return err
		}
		d.log.Info("blob index rebuilt from segments", "segments", len(numbers), "blobs", indexOf(d).blobs.Load(),
			"took", time.Since(start))
	}
	return nil
}

// loadRecords reads the segment records and tombstones.
func (d *Device) loadRecords() error {
	it, err := indexOf(d).db.NewIter(&pebble.IterOptions{
		LowerBound: []byte{keySegment}, UpperBound: []byte{keyTombstone + 1},
	})
	if err != nil {
		return err
	}
	defer it.Close()
	for ok := it.First(); ok; ok = it.Next() {
		k := it.Key()
		if k[0] == keyTombstone {
			n, off, err := decodePageKey(keyTombstone, k)
			if err != nil {
				return err
			}
			if s := d.segs.m[n]; s != nil {
				s.tombs = append(s.tombs, off)
			}
			continue
		}
		v, err := it.ValueAndErr()
		if err != nil {
			return err
		}
		rec, err := decodeSegmentRecord(v)
		if err != nil {
			return err
		}
		if len(k) != 5 {
			return fmt.Errorf("%w: segment key of %d bytes", errFormat, len(k))
		}
		n := uint32(k[1])<<24 | uint32(k[2])<<16 | uint32(k[3])<<8 | uint32(k[4])
		d.segs.m[n] = &segment{number: n, rec: rec}
	}
	return it.Error()
}

// finishDrops removes segments whose removal was interrupted.
func (d *Device) finishDrops(present map[uint32]bool) error {
	for n, s := range d.segs.m {
		if s.rec.state != stateDropped {
			continue
		}
		if err := d.removeSegment(s); err != nil {
			return err
		}
		delete(present, n)
	}
	return nil
}

var errUnreadable = errors.New("the file cannot be read")

// adopt adds a record for a segment file that the index does not have.
func (d *Device) adopt(n uint32) error {
	f, err := d.openSegment(n)
	if err != nil {
		return fmt.Errorf("%w: %w", errUnreadable, err)
	}
	defer f.Close()
	st, err := f.Stat()
	if err != nil {
		return fmt.Errorf("%w: %w", errUnreadable, err)
	}
	page := make([]byte, 2*pageSize)
	got, readErr := f.ReadAt(page, 0)
	h, err := decodeSegmentHeader(page[:got])
	switch {
	case err == nil && (h.device != d.opts.Device || h.number != n):
		d.log.Error("segment file is not this device's, ignored", "segment", n, "of device", uint16(h.device), "as",
			h.number)
		return nil
	case errors.Is(err, ErrNewerFormat):
		return fmt.Errorf("segment %d: %w", n, err)
	case err != nil && st.Size() <= pageSize:
		// A region is written only after the segment header is durable. So this segment is empty, and its creation was
		// interrupted by a crash.
		if err := d.fs.Remove(d.segmentPath(n)); err != nil {
			return fmt.Errorf("remove unfinished segment %d: %w", n, err)
		}
		return nil
	case err != nil:
		// The segment header is damaged. Take the nonce from the header of the first region. Its position is fixed, so
		// clients cannot have written it.
		first, ferr := decodeHeader(page[min(pageSize, got):got])
		if ferr != nil && readErr != nil && !errors.Is(readErr, io.EOF) {
			return fmt.Errorf("%w: %w", errUnreadable, readErr)
		} else if ferr != nil {
			d.log.Error("segment has lost its header, ignored", "segment", n, "err", err)
			return nil
		}
		h.nonce = first.nonce
	}
	d.segs.m[n] = &segment{
		number: n, rec: segmentRecord{class: h.class, nonce: h.nonce, watermark: pageSize, end: pageSize},
	}
	return nil
}

// recoverSegment scans an open segment from its watermark to the end, and prepares it for more regions.
func (d *Device) recoverSegment(ctx context.Context, s *segment, rebuild bool) (err error) {
	f, err := d.fs.OpenReadWrite(d.segmentPath(s.number), vfs.WriteCategoryUnspecified)
	if err != nil {
		return fmt.Errorf("open: %w", err)
	}
	defer func() {
		// On success s.grow, the segment's write state, owns the file.
		if s.grow == nil {
			_ = f.Close()
		}
	}()
	// The data that is read below may only be in the page cache. It must be durable before it is added to the index.
	if err := f.SyncData(); err != nil {
		return d.fail("sync segment", err)
	}
	buf := d.bufs.get(fourBlocks)
	defer d.bufs.put(buf)
	t := &tail{
		d: d, s: s, file: f, rebuild: rebuild, buf: buf.p, pending: make(map[name]place),
		touched: map[*segment]struct{}{s: {}},
	}
	sc := scanner{file: f, nonce: s.rec.nonce, buf: make([]byte, 64*pageSize)}
	if err := sc.each(ctx, s.rec.watermark, t.region); err != nil {
		return errors.Join(err, t.flush()) // add what was found, but keep the watermark
	}
	if err := t.finishScan(sc.end); err != nil {
		return err
	}
	if sc.skipped > 0 && t.found > 0 {
		d.log.Warn("segment has regions without a header", "segment", s.number, "skipped", sc.skipped)
	}
	if t.found+t.dead > 0 && !rebuild {
		d.log.Info("segment recovered", "segment", s.number, "blobs", t.found, "dead", t.dead, "end", sc.end)
	}
	s.grow = newGrowing(f, sc.end)
	return nil
}

// pickActive makes the newest open segment of each class the active one, and seals the others.
func (d *Device) pickActive(numbers []uint32) {
	for _, n := range slices.Backward(numbers) {
		s := d.segs.m[n]
		if s == nil || s.grow == nil {
			continue
		}
		if l := &d.lanes[s.rec.class]; l.active == nil {
			l.active = s
			continue
		}
		s.grow.retired = true
		d.sealIfDone(s)
	}
}

// tail recovers the regions after the watermark of a segment.
type tail struct {
	d       *Device
	s       *segment
	file    vfs.File
	rebuild bool // the index is being rebuilt, so it does not know which blobs were committed
	buf     []byte

	pending     map[name]place
	replaced    []place               // locations that entries of pending replace
	touched     map[*segment]struct{} // segments whose records changed
	found, dead int
	zeroed      bool
}

// region decides whether a scanned region is a live blob or dead space, and queues live blobs for the index.
func (t *tail) region(off int64, h *header) error {
	p := place{segment: t.s.number, off: off, size: h.size, ownerLen: len(h.owner), created: h.created}
	key := h.name()
	old, err := t.lookup(key)
	if err != nil && !errors.Is(err, ErrNotFound) {
		return err
	}
	known := err == nil
	if known && old.same(p) {
		return nil
	}
	// A tombstone means that the blob was committed and then deleted.
	if slices.Contains(t.s.tombs, off) {
		t.dead++
		return nil
	}
	// The index gets the entry of a compaction's copy before the original is removed. So a copy without an entry is not
	// needed: the original still exists, or the blob was deleted during the compaction. It is used only if the file of
	// the original is missing. While the index is rebuilt, the later copy always wins, because it may have replaced a
	// damaged one.
	if !t.rebuild && (known || h.kind == kindCopy) {
		if os := t.d.segment(old.segment); !known || os != nil && !os.missing {
			t.dead++
			return nil
		}
	}
	// After a power failure, a region after the watermark may have a trailer although blocks are missing, so verify all
	// blocks. While the index is rebuilt, the trailer is enough. Most regions were committed long ago, and a damaged
	// block must then be reported when it is read; the blob must not disappear.
	fl, err := check(t.file, off, h, t.buf, !t.rebuild, nil)
	if err != nil {
		return err
	}
	// A read error does not show that the blob is incomplete, and the space of a dead region is reclaimed.
	if fl != nil && (known || !errors.Is(fl.err, syscall.EIO)) {
		t.dead++
		return t.eraseTrailer(off, h)
	}
	t.found++
	if known {
		t.replaced = append(t.replaced, old)
		os := t.d.segment(old.segment)
		indexOf(t.d).account(os, -old.region(), -1)
		if os != nil {
			t.touched[os] = struct{}{}
		}
	}
	indexOf(t.d).account(t.s, p.region(), 1)
	t.pending[key] = p
	if len(t.pending) >= 1000 {
		return t.flush()
	}
	return nil
}

func (t *tail) lookup(k name) (place, error) {
	if p, ok := t.pending[k]; ok {
		return p, nil
	}
	return indexOf(t.d).get(k)
}

// eraseTrailer overwrites the trailer of a region whose blocks were lost in a power failure. Otherwise it would become
// a blob if the index were rebuilt, because the trailer is enough then.
func (t *tail) eraseTrailer(off int64, h *header) error {
	if fl, err := check(t.file, off, h, t.buf, false, nil); err != nil || fl != nil {
		return err // there is no valid trailer
	}
	var zero [trailerSize]byte
	if _, err := t.file.WriteAt(zero[:], off+h.len()+blocksLen(h.size)); err != nil {
		return t.d.writeError("bury region", err)
	}
	t.zeroed = true
	return nil
}

// flush adds the blobs that were found to the index, and updates the segment records. It does not change the watermark.
func (t *tail) flush() error {
	x := indexOf(t.d)
	x.mu.Lock()
	defer x.mu.Unlock()
	b := x.db.NewBatch()
	defer b.Close()
	for _, p := range t.replaced {
		if err := b.Delete(p.key(), nil); err != nil {
			return fmt.Errorf("blob: index: %w", err)
		}
	}
	t.replaced = nil
	for k, p := range t.pending {
		if err := putRegion(b, region{k, p}); err != nil {
			return fmt.Errorf("blob: index: %w", err)
		}
	}
	clear(t.pending)
	if err := x.clearTombs(b, t.s); err != nil {
		return fmt.Errorf("blob: index: %w", err)
	}
	for s := range t.touched {
		if err := x.putRecord(b, s); err != nil {
			return fmt.Errorf("blob: index: %w", err)
		}
	}
	return x.apply(b, false)
}

// finishScan ends the scan and moves the watermark to end.
func (t *tail) finishScan(end int64) error {
	if t.zeroed {
		if err := t.file.SyncData(); err != nil {
			return t.d.fail("sync segment", err)
		}
	}
	moved := end != t.s.rec.watermark
	t.s.rec.watermark, t.s.rec.end = end, end
	if !moved && !t.rebuild && len(t.pending) == 0 && len(t.s.tombs) == 0 {
		return nil
	}
	return t.flush()
}

// cloneOwner copies a back reference. Those that are returned to callers must not refer to reused buffers.
func cloneOwner(o []byte) blobref.BackRef {
	if len(o) == 0 {
		return nil
	}
	return slices.Clone(blobref.BackRef(o))
}
