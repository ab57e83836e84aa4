package mirrorfs

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// file implements vfs.File. It reads and writes by position, so that a replica can join at any time, and a write that
// found a disk full can be repeated.
type file struct {
	m      *FS
	name   atomic.Pointer[string] // empty after a file that is open for writing was removed
	open   func(path string) (vfs.File, error)
	offset int64 // offset of Read and Write
}

func (m *FS) newFile(name string, open func(string) (vfs.File, error)) *file {
	f := &file{m: m, open: open}
	f.name.Store(&name)
	return f
}

// handleIn returns the file's handle in replica r, opening it if necessary.
func (f *file) handleIn(r *replica) (vfs.File, error) {
	return handle(r, f, func() (vfs.File, error) {
		if name := *f.name.Load(); name != "" {
			return f.open(f.m.pathIn(r, name))
		}
		return nil, fs.ErrNotExist
	})
}

// all applies change to the file in every live replica; see FS.all. The caller must hold FS.gate.
func (f *file) all(repeatable bool, change func(vfs.File) error) error {
	return f.m.all(repeatable, func(r *replica) error {
		c, err := f.handleIn(r)
		if err == nil {
			return change(c)
		} else if *f.name.Load() == "" { // removed before the replica was attached
			return nil
		}
		return err
	})
}

func (f *file) Write(p []byte) (int, error) {
	n, err := f.WriteAt(p, f.offset)
	f.offset += int64(n)
	return n, err
}

func (f *file) WriteAt(p []byte, off int64) (int, error) {
	f.m.gate.RLock()
	defer f.m.gate.RUnlock()
	if len(f.m.state.Load().live) > 1 {
		p = bytes.Clone(p) // a write that hangs outlives this call
	}
	err := f.all(true, func(c vfs.File) error { _, err := c.WriteAt(p, off); return err })
	f.m.markChanged(*f.name.Load())
	if err != nil {
		return 0, err
	}
	return len(p), nil
}

// flush applies a call that does not change the content, such as a sync, to every replica.
func (f *file) flush(call func(vfs.File) error) error {
	f.m.gate.RLock()
	defer f.m.gate.RUnlock()
	return f.all(false, call)
}

func (f *file) Sync() error     { return f.flush(vfs.File.Sync) }
func (f *file) SyncData() error { return f.flush(vfs.File.SyncData) }

func (f *file) SyncTo(n int64) (bool, error) {
	return false, f.flush(func(c vfs.File) error { _, err := c.SyncTo(n); return err })
}

// Preallocate is only a hint, which not every file system supports.
func (f *file) Preallocate(off, n int64) error {
	return f.flush(func(c vfs.File) error { _ = c.Preallocate(off, n); return nil })
}

// ifSingleReplica calls use if there is one replica, so that a store without a mirror keeps its hints to the kernel.
func (f *file) ifSingleReplica(use func(vfs.File)) {
	if live := f.m.state.Load().live; len(live) == 1 {
		_ = live[0].call(func(r *replica) error {
			c, err := f.handleIn(r)
			if err == nil {
				use(c)
			}
			return err
		})
	}
}

func (f *file) Prefetch(off, n int64) (err error) {
	f.ifSingleReplica(func(c vfs.File) { err = c.Prefetch(off, n) })
	return err
}

func (f *file) Fd() uintptr {
	fd := vfs.InvalidFd
	f.ifSingleReplica(func(c vfs.File) { fd = c.Fd() })
	return fd
}

func (f *file) ReadAt(p []byte, off int64) (int, error) {
	// first reads from one replica, and fails over to the others.
	got, err := first(f.m, func(r *replica, alone bool) ([]byte, error) {
		c, err := f.handleIn(r)
		if err != nil {
			return nil, err
		}
		buffer := p
		// A hung read may outlive this call, so it must not write to p.
		if !alone {
			buffer = make([]byte, len(p))
		}
		n, err := c.ReadAt(buffer, off)
		if errors.Is(err, io.EOF) {
			err = nil
		}
		return buffer[:n], err
	})
	if err == nil && len(got) < len(p) {
		err = io.EOF
	}
	return copy(p, got), err
}

func (f *file) Read(p []byte) (int, error) {
	n, err := f.ReadAt(p, f.offset)
	f.offset += int64(n)
	if n > 0 && err == io.EOF {
		err = nil
	}
	return n, err
}

func (f *file) Stat() (vfs.FileInfo, error) {
	return first(f.m, func(r *replica, _ bool) (vfs.FileInfo, error) {
		c, err := f.handleIn(r)
		if err != nil {
			return nil, err
		}
		return c.Stat()
	})
}

// Close returns no error, because all data that matters was synced before.
func (f *file) Close() error {
	f.m.names.Lock()
	delete(f.m.writers, f)
	f.m.names.Unlock()
	s := f.m.state.Load()
	for i, err := range s.each(func(r *replica) error { r.release(f); return nil }) {
		if err != nil {
			_ = f.m.exclude(map[*replica]error{s.live[i]: err}, true)
		}
	}
	return nil
}
