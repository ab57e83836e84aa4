package blob

import (
	"errors"
	"fmt"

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
		return fmt.Errorf("%w: %d bytes free, %d kept back", ErrNoSpace, u.AvailBytes, keep)
	}
	return nil
}

func isNoSpace(err error) bool {
	return errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT)
}

// Usage returns figures for metrics and for the placement of blobs.
func (d *Device) Usage() Usage {
	u := Usage{Failed: d.failed(), Syncs: d.syncs.Load(), Corrupt: d.corrupt.Load()}
	for _, s := range d.segments() {
		u.Segments++
		if s.missing {
			u.Missing++
			continue
		}
		taken, dead := d.index.space(s)
		u.Disk += taken
		u.Dead += dead
	}
	u.Live, u.Blobs = d.index.live.Load(), d.index.blobs.Load()
	if fs, err := d.fs.GetDiskUsage(d.opts.Dir); err == nil {
		u.Free = max(0, int64(fs.AvailBytes)-d.keepFor(kindBlob))
		u.Total = int64(fs.TotalBytes)
		refused := d.refused.Load()
		if u.Full = u.Total > 0 && u.Free < max(refused, d.opts.Preallocate); !u.Full {
			d.refused.CompareAndSwap(refused, 0)
		}
	}
	return u
}
