package blob

import (
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"github.com/aureole-cloud/aureole/storage/pebbledb"
)

// index maps blobs to their regions (byte ranges in segment files). It can be rebuilt from the segments, so only
// deletions and changes that must precede a file's removal are synced at once. This is safe because recovery rescans
// each segment from its watermark, the offset before which every region is either indexed or dead. Blob entries,
// segment records and watermarks change in one atomic batch, so a watermark is never ahead of the entries.
//
// Lock order: index.mu before growing.mu.
type index struct {
	db    *pebble.DB
	cache *pebbledb.Cache
	mark  *pebbledb.MarkedFS
	mu    sync.Mutex // serializes changes of entries and segment records

	fatal     func(op string, err error) error // makes the device fail; returns its ErrFailed
	broken    atomic.Bool                      // a write to Pebble has failed; there must be no further ones
	stuck     atomic.Bool                      // Pebble has panicked and may hold locks, so it cannot be closed
	unsynced  atomic.Int64                     // bytes of regions that were added since the last sync
	deletions atomic.Int64                     // deletions that may not be durable yet

	outdated bool // the index had version 1 when it was opened

	blobs atomic.Int64
	live  atomic.Int64

	loading sync.Mutex // held by loadDigests; locked before mu
	digests Digests    // nil until loadDigests; the entries are guarded by mu
}

// indexOf returns the index of a device, or nil if it has not been opened. No field or method of Device may mention the
// type index: every package that can reach a Pebble type that way compiles Pebble's generic code again, which takes
// more than a second each time.
func indexOf(d *Device) *index {
	x, _ := d.opaqueIndex.(*index)
	return x
}

// syncEvery is the number of bytes of regions after which the index is synced. It limits how much must be scanned at
// the start after a power failure.
const syncEvery = 256 << 20

// apply applies b. Pebble panics if it cannot write its log. apply recovers from that, but refuses all further writes.
func (x *index) apply(b *pebble.Batch, sync bool) (err error) {
	if x.broken.Load() {
		return x.fatal("index", errors.New("an earlier write failed"))
	}
	defer func() {
		if r := recover(); r != nil {
			x.stuck.Store(true)
			err = fmt.Errorf("engine panicked: %v", r)
		}
		if err == nil && x.broken.Load() {
			err = errors.New("engine failed")
		}
		if err != nil {
			x.broken.Store(true)
			err = x.fatal("write index", err)
		}
	}()
	if sync {
		return x.db.ApplyNoSyncWait(b, pebble.Sync)
	}
	return x.db.Apply(b, pebble.NoSync)
}

// wait waits for the sync of a batch that was applied with sync, and closes the batch.
func (x *index) wait(b *pebble.Batch) error {
	err := b.SyncWait()
	if err != nil || x.broken.Load() {
		x.broken.Store(true)
		return x.fatal("sync index", errors.Join(err))
	}
	return b.Close()
}

// sync makes everything applied so far durable.
func (x *index) sync() error {
	if x.broken.Load() {
		return x.fatal("index", errors.New("an earlier write failed"))
	}
	b := x.db.NewBatch()
	// An empty log record forces a WAL sync without changing any key.
	if err := b.LogData(nil, nil); err != nil {
		return fmt.Errorf("blob: index: %w", err)
	}
	if err := x.apply(b, true); err != nil {
		return err
	}
	return x.wait(b)
}

// get returns the location of a blob. If the index does not have it, the error is ErrNotFound.
func (x *index) get(n name) (place, error) {
	return x.read((*pebble.DB).Get, n)
}

// getNew is get for a blob that probably does not exist.
func (x *index) getNew(n name) (place, error) {
	return x.read(x.cache.GetFiltered, n)
}

func (x *index) read(get func(*pebble.DB, []byte) ([]byte, io.Closer, error), n name) (place, error) {
	v, closer, err := get(x.db, n.key())
	if errors.Is(err, pebble.ErrNotFound) {
		return place{}, ErrNotFound
	}
	if err != nil {
		return place{}, x.readError(err)
	}
	p, err := decodePlace(v)
	_ = closer.Close()
	if err != nil {
		return place{}, x.readError(err)
	}
	return p, nil
}

// readError returns the error for a failed read of the index. If the index is damaged, it must be rebuilt, so the
// device fails.
func (x *index) readError(err error) error {
	if pebble.IsCorruptionError(err) || errors.Is(err, errFormat) {
		return x.fatal("read index", err)
	}
	return fmt.Errorf("blob: read index: %w", err)
}

// putRecord adds the record of s to b. The caller must hold mu.
func (x *index) putRecord(b *pebble.Batch, s *segment) error {
	var v [segmentRecordLen + 8]byte
	return b.Set(segmentKey(s.number), s.rec.append(v[:0]), nil)
}

// addSegment adds the record of a new segment.
func (x *index) addSegment(s *segment) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	b := x.db.NewBatch()
	defer b.Close()
	if err := x.putRecord(b, s); err != nil {
		return fmt.Errorf("blob: index: %w", err)
	}
	return x.apply(b, false)
}

// seal records that s is complete and stores its final size.
func (x *index) seal(s *segment, size int64) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	b := x.db.NewBatch()
	defer b.Close()
	s.rec.state, s.rec.watermark, s.rec.end = stateSealed, size, size
	if err := x.clearTombs(b, s); err != nil {
		return fmt.Errorf("blob: index: %w", err)
	}
	if err := x.putRecord(b, s); err != nil {
		return fmt.Errorf("blob: index: %w", err)
	}
	return x.apply(b, false)
}

// clearTombs removes the tombstones before the watermark, which recovery no longer needs. The caller must hold mu.
func (x *index) clearTombs(b *pebble.Batch, s *segment) error {
	kept := s.tombs[:0]
	for _, off := range s.tombs {
		if off >= s.rec.watermark {
			kept = append(kept, off)
			continue
		}
		if err := b.Delete(pageKey(keyTombstone, s.number, off), nil); err != nil {
			return err
		}
	}
	s.tombs = kept
	return nil
}

// liveIn returns the number of live bytes in s.
func (x *index) liveIn(s *segment) int64 {
	x.mu.Lock()
	defer x.mu.Unlock()
	return s.rec.live
}

// setStuck records how many live bytes of s could not be moved.
func (x *index) setStuck(s *segment, live int64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	s.stuck = live
}

// markDropped records that the file of s is about to be removed. The sync also makes all earlier changes durable,
// including the entries of the copies of its blobs.
func (x *index) markDropped(s *segment) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if s.rec.live > 0 {
		return fmt.Errorf("blob: index: segment %d has live blobs", s.number)
	}
	b := x.db.NewBatch()
	s.rec.state = stateDropped
	if err := x.putRecord(b, s); err != nil {
		return fmt.Errorf("blob: index: %w", err)
	}
	return x.applySync(b)
}

// forget removes the record of a segment whose file was removed, and everything that belongs to it.
func (x *index) forget(s *segment) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	b := x.db.NewBatch()
	defer b.Close()
	err := b.Delete(segmentKey(s.number), nil)
	for _, prefix := range []byte{keyHole, keyQuarantined, keyTombstone} {
		if err == nil {
			err = b.DeleteRange(pageKey(prefix, s.number, 0), segmentUpper(prefix, s.number), nil)
		}
	}
	if err != nil {
		return fmt.Errorf("blob: index: %w", err)
	}
	return x.apply(b, false)
}

// commit adds synced regions of s in one batch. If a blob exists already, or a moved one is no longer at its old
// location, its entry gets an error, and its region is dead.
func (x *index) commit(s *segment, entries []*entry) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	offs := make([]int64, 0, len(entries))
	added := make(map[name]struct{}, len(entries)) // get does not see what is in the batch
	for _, e := range entries {
		offs = append(offs, e.place.off)
		old, err := x.getNew(e.name)
		_, twice := added[e.name]
		switch {
		case err != nil && !errors.Is(err, ErrNotFound):
			return err
		case e.move && (err != nil || twice || !old.same(e.from)):
			e.err = ErrNotFound
		case !e.move && (err == nil || twice):
			e.err = ErrExists
		default:
			e.err = nil
			added[e.name] = struct{}{}
		}
	}
	b := x.db.NewBatch()
	defer b.Close()
	n, err := x.fillCommit(b, s, entries, offs)
	if err != nil {
		return fmt.Errorf("blob: index: %w", err)
	}
	if x.unsynced.Add(n) < syncEvery {
		return x.apply(b, false)
	}
	x.unsynced.Store(0)
	return x.applySync(b)
}

// fillCommit adds the changes of commit to the batch, and returns the number of bytes added. The caller must hold mu.
func (x *index) fillCommit(b *pebble.Batch, s *segment, entries []*entry, offs []int64) (n int64, err error) {
	touched := map[*segment]struct{}{s: {}}
	for _, e := range entries {
		if e.err != nil {
			continue
		}
		if err := putRegion(b, region{e.name, e.place}); err != nil {
			return 0, err
		}
		n += e.place.region()
		x.account(s, e.place.region(), 1)
		if e.move {
			if err := b.Delete(e.from.key(), nil); err != nil {
				return 0, err
			}
			x.account(e.source, -e.from.region(), -1)
			if e.source != nil {
				touched[e.source] = struct{}{}
			}
		} else if x.digests != nil {
			x.digests.Add(e.ref(e.place.size), 1)
		}
	}
	s.rec.watermark, s.rec.end = s.grow.complete(offs...)
	if err := x.clearTombs(b, s); err != nil {
		return 0, err
	}
	for t := range touched {
		if err := x.putRecord(b, t); err != nil {
			return 0, err
		}
	}
	return n, nil
}

// applySync applies b and waits for its sync while mu is held. It is only for rare batches.
func (x *index) applySync(b *pebble.Batch) error {
	if err := x.apply(b, true); err != nil {
		return err
	}
	if err := b.SyncWait(); err != nil || x.broken.Load() {
		x.broken.Store(true)
		return x.fatal("sync index", errors.Join(err))
	}
	return nil
}

// space returns the bytes that a segment takes on the disk, and how many of them are dead.
func (x *index) space(s *segment) (taken, dead int64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	end, writing := s.rec.end, int64(0)
	if s.rec.state == stateOpen && s.grow != nil {
		end, writing = s.grow.size() // regions in flight are neither live nor dead
	}
	taken = end - s.rec.holes
	return taken, max(taken-writing-s.rec.live-pageSize, 0)
}

// account changes the live bytes and blobs of s, and the totals. s may be nil if the segment was removed. The caller
// must hold mu.
func (x *index) account(s *segment, bytes, blobs int64) {
	x.live.Add(bytes)
	x.blobs.Add(blobs)
	if s != nil {
		s.rec.live += bytes
		s.rec.blobs += blobs
	}
}

// removal is a blob to be removed from the index.
type removal struct {
	name
	quarantine bool
}

// remove removes blobs from the index and returns how many it had. The removal is durable when it returns.
func (x *index) remove(segs func(uint32) *segment, rs []removal) (int, error) {
	b := x.db.NewBatch()
	n, err := func() (int, error) {
		x.mu.Lock()
		defer x.mu.Unlock()
		n, err := x.fillRemoval(b, segs, rs)
		if err != nil || n == 0 {
			return n, err
		}
		x.deletions.Add(1)
		if err := x.apply(b, true); err != nil {
			x.deletions.Add(-1)
			return 0, err
		}
		return n, nil
	}()
	if err != nil {
		return 0, err // Pebble may still use b, so do not close it
	}
	if n == 0 {
		err := b.Close()
		// A blob that was not found may have been deleted by a call whose sync has not ended yet. Wait for it, because
		// remove promises that the deletion is durable.
		if err == nil && x.deletions.Load() > 0 {
			err = x.sync()
		}
		return 0, err
	}
	err = x.wait(b)
	x.deletions.Add(-1)
	return n, err
}

// fillRemoval adds the changes of remove to the batch. The caller must hold mu.
func (x *index) fillRemoval(b *pebble.Batch, segs func(uint32) *segment, rs []removal) (int, error) {
	found := make(map[name]place, len(rs))
	order := make([]removal, 0, len(rs))
	for _, r := range rs {
		p, err := x.get(r.name)
		if errors.Is(err, ErrNotFound) {
			continue
		}
		if err != nil {
			return 0, err
		}
		if _, twice := found[r.name]; !twice {
			found[r.name] = p
			order = append(order, r)
		}
	}
	touched := make(map[*segment]struct{})
	for _, r := range order {
		p := found[r.name]
		if err := errors.Join(b.Delete(r.key(), nil), b.Delete(p.key(), nil)); err != nil {
			return 0, err
		}
		if r.quarantine {
			q := region{r.name, p}
			if err := b.Set(pageKey(keyQuarantined, p.segment, p.off), q.append(nil), nil); err != nil {
				return 0, err
			}
		}
		// Digests are maintained only after their first use.
		if x.digests != nil {
			x.digests.Add(r.ref(p.size), -1)
		}
		s := segs(p.segment)
		x.account(s, -p.region(), -1)
		if s == nil {
			continue
		}
		touched[s] = struct{}{}
		// Recovery rescans this part of the segment, and would resurrect the blob without a tombstone.
		if p.off >= s.rec.watermark {
			s.tombs = append(s.tombs, p.off)
			if err := b.Set(pageKey(keyTombstone, p.segment, p.off), nil, nil); err != nil {
				return 0, err
			}
		}
	}
	for s := range touched {
		if err := x.putRecord(b, s); err != nil {
			return 0, err
		}
	}
	return len(order), nil
}
