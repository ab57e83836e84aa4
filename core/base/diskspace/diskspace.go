// Package diskspace keeps tenant workloads from using a file system's reserved space, which the metadata store and the
// storage devices need to keep accepting writes.
//
// There are three margins above the reserve. Each kind of writer stops at a [Level] of its own, so the heaviest writers
// stop first, and leave space for the others. A margin is 1% of the file system, at least 64 MiB and at most 1 GiB.
//
// Programs such as qemu-img cannot be asked before each write. [Disk.Guard] measures the free space while they run and
// stops them, so they overshoot their level by what they write between two measurements. The margins absorb that.
//
// The package does not know what is written, or for whom.
package diskspace

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"sync"
	"syscall"
	"time"
)

// Reserve is the free space, in bytes, below which devices refuse new objects (blob.DefaultReserve).
const Reserve = 256 << 20

// Level is the number of margins above the reserve that a writer must leave free.
type Level int64

// The levels, from the last writers that stop to the first.
const (
	// Last stops the audit log, together with the devices.
	Last Level = iota
	// Floor stops every guest and volume mirror whose disk usage grows.
	Floor
	// Bulk stops bulk writes for tenants: scratch files, cached images, new volumes, saved memory.
	Bulk
	// Shared stops the guests of the accounts that use the most space, and refuses volumes that are written in full.
	Shared
)

// ErrFull means that a write would take a file system below a level. It wraps syscall.ENOSPC.
var ErrFull = fmt.Errorf("the remaining free space is reserved: %w", syscall.ENOSPC)

// Disk is the file system that holds a directory.
type Disk struct {
	Dir string
	// Measure returns the free space and the size in bytes. If it is nil, the kernel is asked.
	Measure func() (free, size int64, err error)
}

// Space is one measurement of a Disk, in bytes.
type Space struct{ Free, Size int64 }

// Space measures the disk.
func (d Disk) Space() (s Space, err error) {
	if d.Measure != nil {
		s.Free, s.Size, err = d.Measure()
		return s, err
	}
	var st syscall.Statfs_t
	if err := syscall.Statfs(d.Dir, &st); err != nil {
		return s, fmt.Errorf("free space of %s: %w", d.Dir, err)
	}
	return Space{Free: int64(st.Bavail) * int64(st.Bsize), Size: int64(st.Blocks) * int64(st.Bsize)}, nil
}

// Above returns how many bytes may still be written at a level. It is negative below the level.
func (s Space) Above(l Level) int64 {
	margin := min(max(s.Size/100, 64<<20), 1<<30)
	return s.Free - Reserve - int64(l)*margin
}

// maxWriteRate is the highest write rate that polling keeps up with, in bytes per millisecond: about 4 GB/s.
const maxWriteRate = 4 << 20

// NextCheck returns the time after which the disk has to be measured again, so that no writer is far below a level.
func (s Space) NextCheck(l Level) time.Duration {
	return time.Duration(min(max(s.Above(l)/maxWriteRate, 5), 2000)) * time.Millisecond
}

// Check returns ErrFull unless n more bytes may be written at a level.
func (d Disk) Check(l Level, n int64) error {
	s, err := d.Space()
	if err == nil && s.Above(l) < n {
		return ErrFull
	}
	return err
}

// Guard runs write if the disk is above a level, and cancels its context when the disk falls below. It returns ErrFull
// in both cases, unless write has succeeded nevertheless.
func (d Disk) Guard(ctx context.Context, l Level, write func(context.Context) error) error {
	if err := d.Check(l, 0); err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel(nil)
	watching.Go(func() {
		for {
			s, err := d.Space()
			if err == nil && s.Above(l) < 0 {
				cancel(ErrFull)
			}
			select {
			case <-ctx.Done():
				return
			case <-time.After(s.NextCheck(l)):
			}
		}
	})
	err := write(ctx)
	if err != nil && errors.Is(context.Cause(ctx), ErrFull) {
		return ErrFull
	}
	return err
}

// Copy is like io.Copy to a file of the disk, but returns ErrFull before the disk falls below a level.
func (d Disk) Copy(l Level, to io.Writer, from io.Reader) error {
	const step = 4 << 20
	for {
		if err := d.Check(l, step); err != nil {
			return err
		}
		if n, err := io.Copy(to, io.LimitReader(from, step)); err != nil || n < step {
			return err
		}
	}
}

// Allocated returns the bytes that a file takes on its disk, which are fewer than its size if it has holes.
func Allocated(info fs.FileInfo) int64 {
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		return st.Blocks * 512
	}
	return info.Size()
}
