package blob

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"
)

// keepFor returns the bytes of the file system that a write of a kind must leave free. A compaction may use most of the
// reserve, because it frees more than it takes.
func (d *Device) keepFor(k kind) int64 {
	reserve := max(d.opts.Reserve, 0)
	if k == kindCopy {
		return reserve / 8
	}
	return reserve
}

// allocate allocates disk space up to end, in larger steps while those fit. The caller must hold lane.mu.
func (d *Device) allocate(g *growing, end, keep int64) error {
	if end <= g.alloc {
		return nil
	}
	step := d.opts.Preallocate
	to := min((end+step-1)/step*step, max(d.opts.SegmentSize, end))
	// If a whole step would cut into the reserve, allocate only what is needed.
	if d.checkSpace(to-g.alloc, d.keepFor(kindBlob)) != nil {
		to = end
		if err := d.checkSpace(to-g.alloc, keep); err != nil {
			d.refused.Store(to - g.alloc)
			return err
		}
	}
	err := g.file.Preallocate(g.alloc, to-g.alloc)
	for errors.Is(err, unix.EINTR) {
		err = g.file.Preallocate(g.alloc, to-g.alloc)
	}
	if err != nil && !errors.Is(err, errors.ErrUnsupported) {
		return d.writeError("preallocate", err)
	}
	g.alloc = to
	return nil
}

// checkSpace returns ErrNoSpace if n more bytes would leave fewer than keep bytes free.
func (d *Device) checkSpace(n, keep int64) error {
	u, err := d.fs.GetDiskUsage(d.opts.Dir)
	switch {
	case errors.Is(err, vfs.ErrUnsupported):
	case err != nil:
		return fmt.Errorf("blob: disk usage: %w", err)
	case int64(u.AvailBytes)-n < keep:
		return fmt.Errorf("%w: %d bytes free, %d reserved", ErrNoSpace, u.AvailBytes, keep)
	}
	return nil
}

func isNoSpace(err error) bool {
	return errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT)
}

// measured holds the last result of measure.
type measured struct {
	sync.Mutex
	last    Usage
	running context.Context // done when the running measurement has ended or is late; nil if there is none
}

// Usage returns statistics for monitoring and blob placement. If the disk does not respond at once, the space values
// come from an earlier call.
func (d *Device) Usage() Usage {
	u := d.measureInTime()
	u.Failed, u.Syncs, u.Corrupt = d.Err(), d.syncs.Load(), d.corrupt.Load()
	u.Verified = d.Progress(Scrub).Completed
	u.Live, u.Blobs = indexOf(d).live.Load(), indexOf(d).blobs.Load()
	return u
}

// measureInTime runs measure in the background and waits up to 500 ms for it. After that it returns the previous
// result, so that a hung disk does not block the caller.
func (d *Device) measureInTime() Usage {
	if d.opts.Timeout == 0 {
		return d.measure()
	}
	m := &d.measured
	m.Lock()
	defer m.Unlock()
	if m.running == nil {
		ctx, cancel := context.WithTimeout(context.Background(), 500*time.Millisecond)
		m.running = ctx
		go func() {
			defer cancel()
			u := d.measure()
			m.Lock()
			defer m.Unlock()
			m.last, m.running = u, nil
		}()
	}
	done := m.running.Done()
	m.Unlock()
	<-done
	m.Lock()
	return m.last
}

// measure returns the metrics about space, which need the disk and the lock of the index.
func (d *Device) measure() (u Usage) {
	for _, s := range d.segments() {
		u.Segments++
		if s.missing {
			u.Missing++
			continue
		}
		taken, dead := indexOf(d).space(s)
		u.Disk += taken
		u.Dead += dead
	}
	if fs, err := d.fs.GetDiskUsage(d.opts.Dir); err == nil {
		u.Free = max(0, int64(fs.AvailBytes)-d.keepFor(kindBlob))
		u.Total = int64(fs.TotalBytes)
		// refused is the size of the last allocation that failed. The device counts as full until that much is free.
		refused := d.refused.Load()
		if u.Full = u.Total > 0 && u.Free < max(refused, d.opts.Preallocate); !u.Full {
			d.refused.CompareAndSwap(refused, 0)
		}
	}
	return u
}
