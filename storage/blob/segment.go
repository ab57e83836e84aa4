package blob

import (
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// segment is a segment file. A device has one in memory for each of its files, so it is small. State that only open
// segments need is in grow.
type segment struct {
	number uint32

	// The record of the segment in the index, guarded by index.mu. rec.end of an open segment is updated only when the
	// record is written; growing.end is the current one.
	rec segmentRecord
	// Offsets of deleted regions after the watermark (the offset from which recovery rescans), guarded by index.mu.
	// Each has a tombstone in the index.
	tombs []int64
	// Live bytes that the last compaction could not copy, guarded by index.mu. Another attempt is useless while
	// rec.live has the same value.
	stuck int64

	missing bool // the file did not exist when the device was opened; never changes
	grow    *growing
}

// growing is the state of a segment to which regions can be added. It is kept until the device is closed or the segment
// is sealed.
type growing struct {
	file  vfs.File
	group group

	mu       sync.Mutex
	end      int64           // end of the last region; changed only while lane.mu is also held
	alloc    int64           // end of the allocated space; guarded by lane.mu
	inflight map[int64]int64 // lengths of the regions that are being written, by offset
	retired  bool            // there will be no more regions; seal the segment when inflight is empty
	sealed   bool            // a goroutine is sealing the segment, or has done so
}

func newGrowing(f vfs.File, end int64) *growing {
	return &growing{file: f, end: end, alloc: end, inflight: make(map[int64]int64)}
}

// begin records that a region is being written. The caller must hold lane.mu, and must have written at least the header
// of the region.
func (g *growing) begin(off, n int64) {
	g.mu.Lock()
	g.end = off + n
	g.inflight[off] = n
	g.mu.Unlock()
}

// complete removes regions from inflight, and returns the new watermark and the end.
func (g *growing) complete(offs ...int64) (watermark, end int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, off := range offs {
		delete(g.inflight, off)
	}
	watermark = g.end
	for off := range g.inflight {
		watermark = min(watermark, off)
	}
	return watermark, g.end
}

// size returns the end, and the bytes of the regions that are being written.
func (g *growing) size() (end, writing int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, n := range g.inflight {
		writing += n
	}
	return g.end, writing
}

// takeSeal reports whether the caller must seal the segment: it is retired and no region is being written. It returns
// true only once.
func (g *growing) takeSeal() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.retired || g.sealed || len(g.inflight) > 0 {
		return false
	}
	g.sealed = true
	return true
}

// takeClose reports whether the caller must close the file. It returns true only once, and never after takeSeal has.
func (g *growing) takeClose() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	was := g.sealed
	g.sealed = true
	return !was
}

// lane allocates regions in the active segment of one size class, small or large.
type lane struct {
	class  class
	mu     sync.Mutex
	active *segment
}

// reserve assigns a region of n bytes, which must be whole pages. It calls write with the segment and the offset before
// it assigns the next region. write must write at least the header. If it returns an error, the region is not assigned.
// keep is the number of bytes of the file system that must stay free.
func (d *Device) reserve(l *lane, n, keep int64, write func(s *segment, off int64) error) (*segment, int64, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.active != nil && l.active.grow.end+n > d.opts.SegmentSize {
		d.retire(l)
	}
	if l.active == nil {
		s, err := d.newSegment(l.class, keep)
		if err != nil {
			return nil, 0, err
		}
		l.active = s
	}
	s := l.active
	off := s.grow.end
	if err := d.allocate(s.grow, off+n, keep); err != nil {
		return nil, 0, err
	}
	if err := write(s, off); err != nil {
		return nil, 0, err
	}
	s.grow.begin(off, n)
	return s, off, nil
}

// retire removes the active segment from the lane. It seals the segment, or leaves this to the last writer if regions
// are still being written. The caller must hold l.mu.
func (d *Device) retire(l *lane) {
	s := l.active
	l.active = nil
	s.grow.mu.Lock()
	s.grow.retired = true
	s.grow.mu.Unlock()
	d.sealIfDone(s)
}

// newSegment creates a segment file. The file, its header and its directory entry are durable when it returns.
func (d *Device) newSegment(c class, keep int64) (*segment, error) {
	d.segs.Lock()
	n := d.segs.next
	d.segs.next++
	d.segs.Unlock()

	s := &segment{number: n, rec: segmentRecord{class: c, nonce: d.nonce(), watermark: pageSize, end: pageSize}}
	name := d.segmentPath(n)
	f, err := d.fs.OpenReadWrite(name, vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, d.writeError("create segment", err)
	}
	s.grow = newGrowing(f, 0)
	err = func() error {
		if err := d.allocate(s.grow, pageSize, keep); err != nil {
			return err
		}
		page := make([]byte, pageSize)
		segmentHeader{
			class: c, device: d.opts.Device, number: n, nonce: s.rec.nonce, created: time.Now().UnixNano(),
		}.encode(page)
		if _, err := f.WriteAt(page, 0); err != nil {
			return d.writeError("write segment header", err)
		}
		if err := f.SyncData(); err != nil {
			return d.fail("sync segment header", err)
		}
		if err := d.syncDir(); err != nil {
			return err
		}
		s.grow.end = pageSize
		return indexOf(d).addSegment(s)
	}()
	if err != nil {
		_ = f.Close()
		_ = d.fs.Remove(name) // the file is empty; if this fails, the next start removes it
		return nil, err
	}
	d.segs.Lock()
	d.segs.m[n] = s
	d.segs.Unlock()
	return s, nil
}

// sealIfDone seals a retired segment if no region is being written. It frees unused space and records that the segment
// is complete. A failure is harmless: the next start scans the segment again.
func (d *Device) sealIfDone(s *segment) {
	if !s.grow.takeSeal() {
		return
	}
	end, _ := s.grow.size()
	err := d.failed()
	if err == nil {
		// trim bypasses d.fs, so register the call with the hung-disk watchdog by hand.
		call := d.writes.begin()
		trim(s.grow.file, end)
		call.end()
		err = indexOf(d).seal(s, end)
	}
	if err != nil {
		d.log.Warn("segment not sealed", "segment", s.number, "err", err)
	}
	if err := s.grow.file.Close(); err != nil {
		d.log.Warn("closing a segment failed", "segment", s.number, "err", err)
	}
}
