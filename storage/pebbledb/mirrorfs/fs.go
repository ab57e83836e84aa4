package mirrorfs

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// FS implements vfs.FS. Names outside the first directory are passed to the underlying file system unchanged.
type FS struct {
	vfs.FS
	dirs  []string
	log   *slog.Logger
	state atomic.Pointer[results] // nil for the replicas that are in use

	mu    sync.Mutex
	epoch uint64
}

// results has an error or nil for each replica.
type results [Replicas]error

func (r *results) good() (n int) {
	for _, err := range r {
		if err == nil {
			n++
		}
	}
	return n
}

// check does not wrap the causes, so that the caller does not mistake the error for a full disk and write again.
func (r *results) check() error {
	if r.good() < quorum {
		return fmt.Errorf("%w: %s", ErrNoQuorum, fmt.Sprint(r[:]))
	}
	return nil
}

func (m *FS) inside(name string) bool { return strings.HasPrefix(name+"/", m.dirs[0]+"/") }

// in returns the name of a file in a replica.
func (m *FS) in(i int, name string) string {
	if !m.inside(name) {
		return name
	}
	return m.dirs[i] + name[len(m.dirs[0]):]
}

// all makes a change in every replica. If all replicas fail, as they do for a missing file, the error is returned to
// the caller.
func (m *FS) all(parallel bool, change func(i int) error) error {
	before := m.state.Load()
	if err := before.check(); err != nil {
		return err
	}
	after, last := *before, 0
	var running sync.WaitGroup
	for i := range m.dirs {
		if before[i] != nil {
			continue
		}
		if last = i; parallel {
			running.Go(func() { after[i] = change(i) })
		} else {
			after[i] = change(i)
		}
	}
	running.Wait()
	if n := after.good(); n == 0 || n == before.good() {
		return after[last]
	}
	return m.leaveOut(&after)
}

func (m *FS) change(name string, f func(i int) error) error {
	if !m.inside(name) {
		_, err := first(m, func(i int) (struct{}, error) { return struct{}{}, f(i) })
		return err
	}
	return m.all(false, f)
}

// first returns the result of the first replica that has no error.
func first[T any](m *FS, read func(i int) (T, error)) (v T, err error) {
	err = ErrNoQuorum
	for i, failure := range m.state.Load() {
		if failure == nil && err != nil && err != io.EOF {
			v, err = read(i)
		}
	}
	return v, err
}

func (m *FS) open(name string, open func(i int) (vfs.File, error)) (vfs.File, error) {
	if !m.inside(name) {
		return open(0)
	}
	f := &file{m: m}
	err := m.all(false, func(i int) error {
		c, err := open(i)
		if err == nil {
			f.replicas[i] = c
		}
		return err
	})
	if err != nil {
		_ = f.Close()
		return nil, err
	}
	return f, nil
}

// Open implements vfs.FS. An error excludes no replica, because the file may be in the process of being removed.
func (m *FS) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	if !m.inside(name) {
		return m.FS.Open(name, o...)
	}
	f, opened, failure := &file{m: m}, false, ErrNoQuorum
	for i, out := range m.state.Load() {
		if out != nil {
			continue
		}
		if c, err := m.FS.Open(m.in(i, name), o...); err == nil {
			f.replicas[i], opened = c, true
		} else {
			failure = err
		}
	}
	if !opened {
		return nil, failure
	}
	return f, nil
}

// Create implements vfs.FS.
func (m *FS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return m.open(name, func(i int) (vfs.File, error) { return m.FS.Create(m.in(i, name), c) })
}

// OpenReadWrite implements vfs.FS.
func (m *FS) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	return m.open(name, func(i int) (vfs.File, error) { return m.FS.OpenReadWrite(m.in(i, name), c, o...) })
}

// OpenDir implements vfs.FS.
func (m *FS) OpenDir(name string) (vfs.File, error) {
	return m.open(name, func(i int) (vfs.File, error) { return m.FS.OpenDir(m.in(i, name)) })
}

// ReuseForWrite implements vfs.FS.
func (m *FS) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return m.open(to, func(i int) (vfs.File, error) { return m.FS.ReuseForWrite(m.in(i, from), m.in(i, to), c) })
}

// Link implements vfs.FS.
func (m *FS) Link(from, to string) error {
	if m.inside(to) && !m.inside(from) { // a link would reach only the replica on the same disk
		return vfs.Copy(m, from, to)
	}
	return m.change(to, func(i int) error { return m.FS.Link(m.in(i, from), m.in(i, to)) })
}

// Rename implements vfs.FS, for names that are both inside or both outside.
func (m *FS) Rename(from, to string) error {
	return m.change(to, func(i int) error { return m.FS.Rename(m.in(i, from), m.in(i, to)) })
}

// Remove implements vfs.FS.
func (m *FS) Remove(name string) error {
	return m.change(name, func(i int) error { return m.FS.Remove(m.in(i, name)) })
}

// RemoveAll implements vfs.FS.
func (m *FS) RemoveAll(name string) error {
	return m.change(name, func(i int) error { return m.FS.RemoveAll(m.in(i, name)) })
}

// MkdirAll implements vfs.FS.
func (m *FS) MkdirAll(name string, perm os.FileMode) error {
	return m.change(name, func(i int) error { return m.FS.MkdirAll(m.in(i, name), perm) })
}

// List implements vfs.FS.
func (m *FS) List(name string) ([]string, error) {
	return first(m, func(i int) ([]string, error) { return m.FS.List(m.in(i, name)) })
}

// Stat implements vfs.FS.
func (m *FS) Stat(name string) (vfs.FileInfo, error) {
	return first(m, func(i int) (vfs.FileInfo, error) { return m.FS.Stat(m.in(i, name)) })
}

// GetDiskUsage implements vfs.FS with the fullest disk. The store calls it regularly, so it also notices a replica that
// is gone although its open files still accept writes.
func (m *FS) GetDiskUsage(name string) (least vfs.DiskUsage, err error) {
	err = m.all(false, func(i int) error {
		u, err := m.FS.GetDiskUsage(m.in(i, name))
		if err == nil && (least.TotalBytes == 0 || u.AvailBytes < least.AvailBytes) {
			least = u
		}
		return err
	})
	return least, err
}

// Lock implements vfs.FS.
func (m *FS) Lock(name string) (io.Closer, error) {
	var held locks
	err := m.change(name, func(i int) error {
		l, err := m.FS.Lock(m.in(i, name))
		if err == nil {
			held = append(held, l)
		}
		return err
	})
	if err != nil {
		return nil, errors.Join(err, held.Close())
	}
	return held, nil
}

// Unwrap implements vfs.FS.
func (m *FS) Unwrap() vfs.FS { return m.FS }

type locks []io.Closer

func (l locks) Close() error {
	for _, c := range l {
		_ = c.Close() // its disk may be gone
	}
	return nil
}

// file implements vfs.File.
type file struct {
	m        *FS
	replicas [Replicas]vfs.File
	offset   int64 // of Read
}

func (f *file) all(parallel bool, change func(vfs.File) error) error {
	return f.m.all(parallel, func(i int) error {
		if f.replicas[i] == nil {
			return os.ErrNotExist
		}
		return change(f.replicas[i])
	})
}

// Write can be continued after an error only if all replicas have accepted the same number of bytes.
func (f *file) Write(p []byte) (int, error) {
	least, most := len(p), 0
	err := f.all(false, func(c vfs.File) error {
		n, err := c.Write(bytes.Clone(p)) // a vfs.File of Pebble v2.1.7 may modify what it is given
		least, most = min(least, n), max(most, n)
		return err
	})
	if err != nil && least < most {
		return least, fmt.Errorf("the copies differ after: %s", err.Error())
	}
	return most, err
}

func (f *file) WriteAt(p []byte, off int64) (int, error) {
	if err := f.all(false,
		func(c vfs.File) error { _, err := c.WriteAt(bytes.Clone(p), off); return err }); err != nil {
		return 0, err
	}
	return len(p), nil
}

func (f *file) Sync() error     { return f.all(true, vfs.File.Sync) }
func (f *file) SyncData() error { return f.all(true, vfs.File.SyncData) }

func (f *file) SyncTo(n int64) (bool, error) {
	return false, f.all(false, func(c vfs.File) error { _, err := c.SyncTo(n); return err })
}

// Preallocate is only a hint, which not every file system supports.
func (f *file) Preallocate(off, n int64) error {
	return f.all(false, func(c vfs.File) error { _ = c.Preallocate(off, n); return nil })
}

func (f *file) Prefetch(int64, int64) error { return nil }
func (f *file) Fd() uintptr                 { return vfs.InvalidFd }

func (f *file) ReadAt(p []byte, off int64) (int, error) {
	return first(f.m, func(i int) (int, error) {
		if f.replicas[i] == nil {
			return 0, os.ErrNotExist
		}
		return f.replicas[i].ReadAt(p, off)
	})
}

func (f *file) Read(p []byte) (int, error) {
	n, err := f.ReadAt(p, f.offset)
	if f.offset += int64(n); n > 0 && err == io.EOF {
		err = nil
	}
	return n, err
}

func (f *file) Stat() (vfs.FileInfo, error) {
	return first(f.m, func(i int) (vfs.FileInfo, error) {
		if f.replicas[i] == nil {
			return nil, os.ErrNotExist
		}
		return f.replicas[i].Stat()
	})
}

// Close returns no error, because all data that matters was synced before.
func (f *file) Close() error {
	for _, c := range f.replicas {
		if c != nil {
			_ = c.Close()
		}
	}
	return nil
}
