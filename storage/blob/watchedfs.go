package blob

import (
	"errors"
	"io"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// watchedFS reports all calls of a device and of its index to the device's watchdogs.
type watchedFS struct {
	vfs.FS
	d *Device
}

// watchedFile is a file of a watchedFS.
type watchedFile struct {
	vfs.File
	d *Device
}

func (f watchedFS) Unwrap() vfs.FS { return f.FS }

var errReplaced = errors.New("blob: the directory of the device was replaced")

// replaced reports whether the device was abandoned while its disk hung, and its path now leads elsewhere. Work that
// continues then must change nothing by name, because the files of a new disk have the same names.
func (f watchedFS) replaced() bool {
	if !f.d.abandoned.Load() || f.d.home == nil {
		return false
	}
	now, err := os.Stat(f.d.opts.Dir)
	return err != nil || !os.SameFile(now, f.d.home)
}

func (f watchedFS) wrap(file vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return watchedFile{file, f.d}, nil
}

// Write is used by the index, which does not survive a refused write.
func (f watchedFile) Write(p []byte) (int, error) {
	defer f.d.writes.begin().end()
	n, err := f.File.Write(p)
	if err != nil && f.d.freesBallast(err) {
		more, err := f.File.Write(p[n:])
		return n + more, err
	}
	return n, err
}

func (f watchedFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	defer f.d.writes.begin().end()
	if f.replaced() {
		return nil, errReplaced
	}
	return f.wrap(f.FS.Create(name, c))
}

func (f watchedFS) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	defer f.d.reads.begin().end()
	return f.wrap(f.FS.Open(name, o...))
}

func (f watchedFS) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	defer f.d.writes.begin().end()
	if f.replaced() {
		return nil, errReplaced
	}
	return f.wrap(f.FS.OpenReadWrite(name, c, o...))
}

func (f watchedFS) OpenDir(name string) (vfs.File, error) {
	defer f.d.reads.begin().end()
	return f.wrap(f.FS.OpenDir(name))
}

func (f watchedFS) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	defer f.d.writes.begin().end()
	if f.replaced() {
		return nil, errReplaced
	}
	return f.wrap(f.FS.ReuseForWrite(from, to, c))
}

func (f watchedFS) Link(from, to string) error {
	defer f.d.writes.begin().end()
	if f.replaced() {
		return errReplaced
	}
	return f.FS.Link(from, to)
}

func (f watchedFS) Rename(from, to string) error {
	defer f.d.writes.begin().end()
	if f.replaced() {
		return errReplaced
	}
	return f.FS.Rename(from, to)
}

func (f watchedFS) Remove(name string) error {
	defer f.d.writes.begin().end()
	if f.replaced() {
		return errReplaced
	}
	return f.FS.Remove(name)
}

func (f watchedFS) RemoveAll(name string) error {
	defer f.d.writes.begin().end()
	if f.replaced() {
		return errReplaced
	}
	return f.FS.RemoveAll(name)
}

func (f watchedFS) MkdirAll(dir string, mode os.FileMode) error {
	defer f.d.writes.begin().end()
	if f.replaced() {
		return errReplaced
	}
	return f.FS.MkdirAll(dir, mode)
}

func (f watchedFS) Lock(name string) (io.Closer, error) {
	defer f.d.writes.begin().end()
	if f.replaced() {
		return nil, errReplaced
	}
	return lockFile(f.FS, name)
}

func (f watchedFS) List(dir string) ([]string, error) {
	defer f.d.reads.begin().end()
	return f.FS.List(dir)
}

func (f watchedFS) Stat(name string) (vfs.FileInfo, error) {
	defer f.d.reads.begin().end()
	return f.FS.Stat(name)
}

func (f watchedFS) GetDiskUsage(path string) (vfs.DiskUsage, error) {
	defer f.d.reads.begin().end()
	return f.FS.GetDiskUsage(path)
}

func (f watchedFile) Read(p []byte) (int, error) {
	defer f.d.reads.begin().end()
	return f.File.Read(p)
}

func (f watchedFile) ReadAt(p []byte, off int64) (int, error) {
	defer f.d.reads.begin().end()
	return f.File.ReadAt(p, off)
}

func (f watchedFile) WriteAt(p []byte, off int64) (int, error) {
	defer f.d.writes.begin().end()
	return f.File.WriteAt(p, off)
}

func (f watchedFile) Preallocate(off, n int64) error {
	defer f.d.writes.begin().end()
	return f.File.Preallocate(off, n)
}

func (f watchedFile) Prefetch(off, n int64) error {
	defer f.d.reads.begin().end()
	return f.File.Prefetch(off, n)
}

func (f watchedFile) Sync() error {
	defer f.d.writes.begin().end()
	return f.File.Sync()
}

func (f watchedFile) SyncData() error {
	defer f.d.writes.begin().end()
	return f.File.SyncData()
}

func (f watchedFile) SyncTo(n int64) (bool, error) {
	defer f.d.writes.begin().end()
	return f.File.SyncTo(n)
}

func (f watchedFile) Close() error {
	defer f.d.writes.begin().end()
	return f.File.Close()
}
