package blob

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/errors/oserror"

	"github.com/aureole-cloud/aureole/storage/blobref"
)

// CompactOptions limits a compaction.
type CompactOptions struct {
	// MinDead is the minimum fraction of dead bytes in a segment that is compacted; 0 is 0.5. Holes do not count.
	MinDead float64
	// MaxSegments is the maximum number of segments to compact; 0 means no limit.
	MaxSegments int
	// Limit is called before n bytes are read, and may block to limit the rate; nil means no limit.
	Limit func(ctx context.Context, n int) error
}

// CompactStats is the result of a compaction.
type CompactStats struct {
	Segments  int           // segments removed
	Moved     int           // blobs copied
	Copied    int64         // bytes of blobs copied
	Reclaimed int64         // bytes of the segment files that were removed
	Corrupt   []blobref.Ref // live blobs that could not be copied; their segments are kept
}

// Limits for the number and size of the copied blobs that share a sync.
const (
	moveBatchBlobs = 32
	moveBatchBytes = 32 << 20
)

// Compact copies the live regions (stored blobs) of mostly dead segments to an active segment and removes the old
// files. A copy replaces the original only after it is durable, and only if the blob was not deleted in the meantime. A
// file is removed only after the index without it is durable. Only one compaction runs at a time.
func (d *Device) Compact(ctx context.Context, o CompactOptions) (CompactStats, error) {
	// await runs the function, but returns ErrHung if the disk stops responding.
	return await(d, changing, func() (CompactStats, error) { return d.compact(ctx, o) }, nil)
}

func (d *Device) compact(ctx context.Context, o CompactOptions) (CompactStats, error) {
	d.compactMu.Lock()
	defer d.compactMu.Unlock()
	if o.MinDead <= 0 {
		o.MinDead = 0.5
	}
	var st CompactStats
	d.retireDead(o.MinDead)
	for i, s := range d.candidates(o.MinDead) {
		if o.MaxSegments > 0 && i >= o.MaxSegments {
			break
		}
		if err := d.compactSegment(ctx, s, o, &st); err != nil {
			return st, fmt.Errorf("blob: compact segment %d: %w", s.number, err)
		}
	}
	return st, nil
}

// retireDead retires active segments that are mostly dead and large enough, so that they can be compacted.
func (d *Device) retireDead(minDead float64) {
	if d.enter() != nil {
		return
	}
	defer d.leave()
	// A lane holds the active segment for one size class of blobs.
	for i := range d.lanes {
		l := &d.lanes[i]
		l.mu.Lock()
		if s := l.active; s != nil && d.failed() == nil {
			_, writing := s.grow.size()
			end, dead := indexOf(d).space(s)
			if writing == 0 && dead >= min(d.opts.SegmentSize/16, 16<<20) && float64(dead) >= minDead*float64(end) {
				d.retire(l)
			}
		}
		l.mu.Unlock()
	}
}

// candidates returns the segments to compact, those with the most dead bytes first.
func (d *Device) candidates(minDead float64) []*segment {
	type candidate struct {
		s    *segment
		dead float64
	}
	var all []candidate
	for _, s := range d.segments() {
		if dead, sparse := indexOf(d).compactable(s); dead >= minDead || sparse {
			all = append(all, candidate{s, dead})
		}
	}
	slices.SortFunc(all, func(a, b candidate) int {
		return cmp.Or(-cmp.Compare(a.dead, b.dead), cmp.Compare(a.s.number, b.s.number))
	})
	out := make([]*segment, len(all))
	for i, c := range all {
		out[i] = c.s
	}
	return out
}

// compactable returns the fraction of dead bytes in a segment, or 0 if the segment may not be compacted. sparse
// indicates that nearly all of the segment is holes or dead. Such segments are merged, so that their number stays
// bounded.
func (x *index) compactable(s *segment) (dead float64, sparse bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	switch {
	case s.rec.live == 0 && s.missing:
		return 1, true
	case s.missing || s.rec.state == stateOpen:
		return 0, false
	// An earlier compaction failed to copy the remaining blobs, and none has been deleted since.
	case s.rec.live > 0 && s.stuck == s.rec.live:
		return 0, false
	}
	return 1 - float64(s.rec.live)/float64(max(s.rec.end-s.rec.holes-pageSize, 1)), s.rec.holes > 7*s.rec.live
}

// worthCompacting reports whether compacting a segment would free space: its live bytes fit elsewhere, and no snapshot
// has a hard link to its file.
func (d *Device) worthCompacting(s *segment, live int64) bool {
	if h, err := d.handles.acquire(s.number); err == nil {
		defer d.handles.put(h)
		if links(h.file) > 1 {
			return false
		}
	}
	// keep is the space that must stay free. Without hole punching only compaction frees space, so it may use part of
	// the reserve.
	keep := d.keepFor(kindBlob)
	if d.noHoles.Load() {
		keep = d.keepFor(kindCopy)
	}
	return d.checkSpace(live, keep) == nil
}

// compactSegment copies the live blobs of a segment and removes it.
func (d *Device) compactSegment(ctx context.Context, s *segment, o CompactOptions, st *CompactStats) error {
	if live := indexOf(d).liveIn(s); live > 0 {
		if !d.worthCompacting(s, live) {
			return nil
		}
		if err := d.moveLive(ctx, s, o, st); err != nil {
			return err
		}
	}
	if live := indexOf(d).liveIn(s); live > 0 {
		// The remaining blobs could not be copied. Until their number changes, another attempt is useless.
		return d.reportStuck(ctx, s, live, st)
	}
	if err := d.enter(); err != nil {
		return err
	}
	defer d.leave()
	if err := d.failed(); err != nil {
		return err
	}
	end, _ := indexOf(d).space(s)
	if err := d.dropSegment(s); err != nil {
		return err
	}
	st.Segments++
	if !s.missing {
		st.Reclaimed += end
	}
	return nil
}

// dropSegment removes a segment without live blobs.
func (d *Device) dropSegment(s *segment) error {
	d.reclaimMu.Lock()
	defer d.reclaimMu.Unlock()
	d.removals.RLock()
	defer d.removals.RUnlock()
	if err := indexOf(d).markDropped(s); err != nil {
		return err
	}
	return d.removeSegment(s)
}

// moveLive copies the live blobs of s. A blob whose checksums do not match stays where it is.
func (d *Device) moveLive(ctx context.Context, s *segment, o CompactOptions, st *CompactStats) error {
	m := mover{d: d, s: s, o: o, st: st}
	defer m.abort()
	if err := d.eachLive(ctx, s, func(r region) error { return m.region(ctx, r) }); err != nil {
		return err
	}
	return m.commit(ctx)
}

// mover copies the live regions of a segment in batches.
type mover struct {
	d       *Device
	s       *segment
	o       CompactOptions
	st      *CompactStats
	writers []*Writer
	bytes   int64
}

// region copies one live blob into the current batch, and commits the batch once it is full. It skips deleted and
// corrupt blobs.
func (m *mover) region(ctx context.Context, live region) error {
	d, p := m.d, live.place
	r, err := d.find(live.ref(p.size))
	if errors.Is(err, ErrNotFound) || errors.As(err, new(*CorruptError)) {
		return nil // deleted in the meantime, or reportStuck reports the blob
	}
	if err != nil {
		return err
	}
	defer r.Close()
	head, fl := r.header()
	if r.place != p || fl != nil {
		return nil // the blob has moved, or is corrupt and reportStuck reports it
	}
	if m.o.Limit != nil {
		if err := m.o.Limit(ctx, int(p.region())); err != nil {
			return err
		}
	}
	if err := d.enter(); err != nil {
		return err
	}
	defer d.leave()
	if err := d.failed(); err != nil {
		return err
	}
	head.kind = kindCopy
	w, err := d.newWriter(head)
	if err != nil {
		return err
	}
	// The copy is committed only if the index still has the blob at p.
	w.move = &entry{move: true, from: p, source: m.s}
	if _, err := r.WriteRange(ctx, w, 0, p.size); err != nil {
		w.Abort()
		var ce *CorruptError
		if errors.As(err, &ce) {
			return nil // reportStuck reports the blob
		}
		return err
	}
	m.writers = append(m.writers, w)
	m.bytes += p.size
	if len(m.writers) >= moveBatchBlobs || m.bytes >= moveBatchBytes {
		return m.flush(ctx)
	}
	return nil
}

// commit commits the last batch.
func (m *mover) commit(ctx context.Context) error {
	if err := m.d.enter(); err != nil {
		return err
	}
	defer m.d.leave()
	return m.flush(ctx)
}

// flush commits the batch. All of its regions in one segment share a sync. The caller must have called Device.enter.
func (m *mover) flush(ctx context.Context) error {
	defer m.abort()
	rounds := make(map[*segment][]*entry)
	for _, w := range m.writers {
		e, err := w.finish(ctx)
		if err != nil {
			return err
		}
		rounds[w.seg] = append(rounds[w.seg], e)
	}
	var first error
	for s, es := range rounds {
		for _, e := range es[:len(es)-1] {
			e.wake = nil // waiting for the last entry is enough
		}
		m.d.commit(s, es...)
		for _, e := range es {
			switch {
			case e.err == nil:
				m.st.Moved++
				m.st.Copied += e.place.size
			case errors.Is(e.err, ErrNotFound): // deleted in the meantime
			case first == nil:
				first = e.err
			}
		}
	}
	for _, w := range m.writers {
		w.seg = nil // no longer in flight
	}
	return first
}

// abort releases the writers, and aborts those that are not committed.
func (m *mover) abort() {
	for _, w := range m.writers {
		w.Abort()
	}
	m.writers, m.bytes = m.writers[:0], 0
}

// reportStuck reports the live blobs of a segment that could not be copied.
func (d *Device) reportStuck(ctx context.Context, s *segment, live int64, st *CompactStats) error {
	var refs []blobref.Ref
	if err := d.eachLive(ctx, s, func(r region) error {
		refs = append(refs, r.ref(r.place.size))
		return nil
	}); err != nil {
		return err
	}
	d.corrupt.Add(uint64(len(refs)))
	st.Corrupt = append(st.Corrupt, refs...)
	indexOf(d).setStuck(s, live)
	d.log.Warn("segment holds damaged blobs and was not removed",
		"segment", s.number, "blobs", len(refs), "bytes", live)
	return nil
}

// removeSegment removes a dropped segment. It removes the file before the record, because the record makes the next
// start try again after a crash.
func (d *Device) removeSegment(s *segment) error {
	if err := d.fs.Remove(d.segmentPath(s.number)); err != nil && !oserror.IsNotExist(err) {
		return fmt.Errorf("remove segment %d: %w", s.number, err)
	}
	d.handles.remove(s.number)
	if err := d.syncDir(); err != nil {
		return err
	}
	if err := indexOf(d).forget(s); err != nil {
		return err
	}
	d.segs.Lock()
	delete(d.segs.m, s.number)
	d.segs.Unlock()
	return nil
}
