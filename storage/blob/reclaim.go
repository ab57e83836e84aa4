package blob

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// extent is the range [off, end) of a segment file.
type extent struct{ off, end int64 }

func (p place) extent() extent { return extent{p.off, p.off + p.region()} }

// errInUse means that a socket may still have to send bytes of a dead region.
var errInUse = errors.New("blob: the pages of the region are in use")

// Reclaim returns the space of dead regions to the file system by punching holes into the segments, and returns the
// number of bytes. It copies nothing, so it works on a full disk. Regions that a reader or a snapshot still uses, or
// that follow an in-flight write, are left for a later call. On a file system without holes it does nothing.
func (d *Device) Reclaim(ctx context.Context) (int64, error) {
	// await runs the function, but returns ErrHung if the disk stops responding.
	return await(d, changing, func() (int64, error) { return d.reclaim(ctx) }, nil)
}

func (d *Device) reclaim(ctx context.Context) (freed int64, failed error) {
	for _, s := range d.segments() {
		if err := cmp.Or(ctx.Err(), d.failed()); err != nil || d.noHoles.Load() {
			return freed, err
		}
		if _, dead := indexOf(d).space(s); dead == 0 || s.missing {
			continue
		}
		n, err := d.reclaimSegment(s)
		freed += n
		if errors.Is(err, errors.ErrUnsupported) {
			d.noHoles.Store(true)
			d.log.Warn("the file system cannot punch holes, so only compaction frees space", "dir", d.opts.Dir)
		} else if err != nil && !oserror.IsNotExist(err) { // the auditor finds a missing file
			failed = fmt.Errorf("blob: reclaim segment %d: %w", s.number, err)
		}
	}
	return freed, failed
}

func (d *Device) reclaimSegment(s *segment) (freed int64, err error) {
	if err := d.enter(); err != nil {
		return 0, err
	}
	defer d.leave()
	d.reclaimMu.Lock()
	defer d.reclaimMu.Unlock()
	d.removals.RLock() // block new snapshots
	defer d.removals.RUnlock()
	h, err := d.handles.acquire(s.number)
	if err != nil {
		return 0, err
	}
	defer d.handles.put(h)
	if h.file.Fd() == vfs.InvalidFd {
		return 0, errors.ErrUnsupported
	}
	if links(h.file) != 1 {
		return 0, nil // a snapshot shares the file
	}
	taken, watermark, err := indexOf(d).extents(s)
	if err != nil {
		return 0, err
	}
	// A reader that looked up its blob earlier but has not pinned it yet sees this change, and retries.
	d.reclaims.Add(1)
	dead := gaps(append(taken, h.pinned()...), watermark)
	if len(dead) == 0 {
		return 0, nil
	}
	// Sync the index before punching, so that a power failure cannot restore a blob entry or a watermark that points
	// into a hole.
	if err := indexOf(d).sync(); err != nil {
		return 0, err
	}
	holes, failed := d.punch(s, dead)
	freed, err = indexOf(d).addHoles(s, holes)
	return freed, cmp.Or(err, failed)
}

// gaps returns the parts of a segment before end that are not taken.
func gaps(taken []extent, end int64) (free []extent) {
	slices.SortFunc(taken, func(a, b extent) int { return cmp.Compare(a.off, b.off) })
	// The first page is the segment header.
	at := int64(pageSize)
	for _, e := range append(taken, extent{end, end}) {
		if to := min(e.off, end); at < to {
			free = append(free, extent{at, to})
		}
		at = max(at, e.end)
	}
	return free
}

// punch punches holes for dead extents, and returns the extents whose holes are durable.
func (d *Device) punch(s *segment, dead []extent) (holes []extent, failed error) {
	f, err := d.fs.OpenReadWrite(d.segmentPath(s.number), vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	for _, e := range dead {
		// The header of the first region stays, because it has the only trustworthy copy of the segment's nonce.
		call := d.writes.begin()
		err := punchHole(f, extent{max(e.off, 2*pageSize), e.end})
		call.end()
		if err == nil {
			holes = append(holes, e)
		} else if !errors.Is(err, errInUse) {
			failed = err
		}
	}
	if err := f.Sync(); err != nil { // file systems with a journal reuse the space only now
		return nil, d.fail("sync segment", err)
	}
	return holes, failed
}

// extents returns the committed regions and the holes of a segment at one moment. All else before the watermark is
// dead.
func (x *index) extents(s *segment) (taken []extent, watermark int64, err error) {
	x.mu.Lock()
	if s.rec.state == stateOpen && s.grow != nil { // advance the watermark past aborted writes
		b := x.db.NewBatch()
		defer b.Close()
		s.rec.watermark, s.rec.end = s.grow.complete()
		err = cmp.Or(x.clearTombs(b, s), x.putRecord(b, s), x.apply(b, false))
	}
	rec, view := s.rec, x.db.NewSnapshot()
	x.mu.Unlock()
	defer view.Close()
	scan := func(prefix byte, fn func(key, value []byte) error) error {
		return x.scan(view, pageKey(prefix, s.number, 0), segmentUpper(prefix, s.number), fn)
	}
	var live int64
	err = cmp.Or(err, scan(keyRegion, func(_, value []byte) error {
		r, err := decodeRegion(value)
		taken, live = append(taken, r.place.extent()), live+r.place.region()
		return err
	}), scan(keyHole, func(key, value []byte) error {
		_, off, err := decodePageKey(keyHole, key)
		length, _ := binary.Uvarint(value)
		taken = append(taken, extent{off, off + int64(length)})
		return err
	}))
	if err == nil && live != rec.live { // the absence of an entry is the only evidence that a region is dead
		err = x.readError(fmt.Errorf("%w: segment %d has regions of %d bytes, not %d", errFormat, s.number, live,
			rec.live))
	}
	return taken, rec.watermark, err
}

// addHoles records holes, and returns the sum of their lengths.
func (x *index) addHoles(s *segment, holes []extent) (sum int64, err error) {
	b := x.db.NewBatch()
	defer b.Close()
	for _, e := range holes {
		sum += e.end - e.off
		// Also forget the quarantined replicas in the hole, whose data is gone.
		err = cmp.Or(err, b.Set(pageKey(keyHole, s.number, e.off), binary.AppendUvarint(nil, uint64(e.end-e.off)), nil),
			x.scan(x.db, pageKey(keyQuarantined, s.number, e.off), pageKey(keyQuarantined, s.number, e.end),
				func(key, _ []byte) error { return b.Delete(key, nil) }))
	}
	if err != nil || sum == 0 {
		return 0, err
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	s.rec.holes += sum
	return sum, cmp.Or(x.putRecord(b, s), x.apply(b, false))
}
