package volumemirror

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
)

// Files are the files of a directory whose names begin with Prefix, except incomplete ones.
type Files struct {
	Dir, Prefix string
	Bitmap      string // path of the write-intent bitmap; empty for [Copy] and its receiver
	Disk        Disk   `json:"-"` // nil means the operating system
}

// incomplete is the suffix of files that the owner of the directory removes after a crash.
const incomplete = ".new"

// Limits of one copy.
const (
	maxFiles    = 1024
	maxFileSize = 1 << 47
	maxNameLen  = 100
)

// ErrTruncated means that a file has lost data that was written to it.
var ErrTruncated = errors.New("volumemirror: a file is truncated or missing")

var errFlush = errors.New("volumemirror: flush")

func (f Files) has(name string) bool {
	return strings.HasPrefix(name, f.Prefix) && !strings.Contains(name, "/") && !strings.HasSuffix(name, incomplete) &&
		len(name) <= maxNameLen
}

// replica is one of the two copies. Its owner makes one change at a time. Reads and syncs may run beside a change.
type replica struct {
	Files
	bitmap
	flushes    flushCount
	recent     regions // the part of dirty that was written since the last checkpoint began
	bitmapFile File    // nil before the first checkpoint, when everything counts as dirty
	bitmapEnd  int64

	mu   sync.Mutex
	open map[string]*openFile // nil once the replica is closed
}

type openFile struct {
	File
	name     string
	size     atomic.Int64 // the file is at least this long, unless it is corrupt
	unsynced atomic.Bool
}

func newReplica(f Files) *replica {
	if f.Disk == nil {
		f.Disk = osDisk{}
	}
	return &replica{Files: f, bitmap: bitmap{dirty: regions{}}, recent: regions{}, open: map[string]*openFile{}}
}

func (r *replica) path(name string) (string, error) {
	if !r.has(name) {
		return "", fmt.Errorf("volumemirror: %.64q is not a file of %s", name, r.Prefix)
	}
	return filepath.Join(r.Dir, name), nil
}

// file returns an open file. flag is 0 or os.O_CREATE.
func (r *replica) file(name string, flag int) (*openFile, error) {
	r.mu.Lock()
	f := r.open[name]
	r.mu.Unlock()
	if f != nil {
		return f, nil
	}
	path, err := r.path(name)
	if err != nil {
		return nil, err
	}
	f = &openFile{name: name}
	if f.File, err = r.Disk.Open(path, os.O_RDWR|flag); err != nil {
		return nil, err
	}
	size, err := f.Size()
	f.size.Store(size)
	f.unsynced.Store(true) // an earlier process may have written to it
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.open == nil:
		err = ErrClosed
	case len(r.open) >= maxFiles:
		err = fmt.Errorf("volumemirror: %s has too many files", r.Prefix)
	case err == nil && r.open[name] == nil:
		r.open[name] = f
		return f, nil
	}
	_ = f.Close()
	return r.open[name], err
}

func (r *replica) openFiles() map[string]*openFile {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.open)
}

// list opens all files, and returns their sizes.
func (r *replica) list() (sizes, error) {
	names, err := r.Disk.List(r.Dir)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		if !r.has(name) {
			continue
		}
		if _, err := r.file(name, 0); err != nil {
			return nil, err
		}
	}
	return r.check()
}

// check returns the sizes of the open files, unless somebody else has shortened or replaced one.
func (r *replica) check() (all sizes, err error) {
	all = sizes{}
	for name, f := range r.openFiles() {
		if all[name], err = f.check(); err != nil {
			return nil, err
		}
	}
	return all, r.checkBitmap()
}

func (f *openFile) check() (int64, error) {
	want := f.size.Load()
	size, err := f.Size()
	if err == nil && size < want {
		err = truncatedError(f.name, size, want)
	}
	return size, err
}

func truncatedError(name string, size, want int64) error {
	return fmt.Errorf("%w: %s has %d of %d bytes", ErrTruncated, name, size, want)
}

// read fills p, with zeros beyond the n bytes that the file has there.
func (f *openFile) read(p []byte, offset int64) (n int, err error) {
	if n, err = f.ReadAt(p, offset); errors.Is(err, io.EOF) {
		clear(p[n:])
		_, err = f.check()
	}
	return n, err
}

func (f *openFile) write(p []byte, offset int64) (int, error) {
	if _, err := f.check(); err != nil { // a write behind the end would hide a truncation
		return 0, err
	}
	n, err := f.WriteAt(p, offset)
	if n > 0 {
		f.size.Store(max(f.size.Load(), offset+int64(n)))
	}
	f.unsynced.Store(true)
	return n, err
}

func (f *openFile) zero(offset, length int64) error {
	defer f.unsynced.Store(true)
	return f.PunchHole(offset, length)
}

// sync makes all completed changes durable. Calls must not overlap each other, put or remove.
func (r *replica) sync() error {
	for name, f := range r.openFiles() {
		if !f.unsynced.Swap(false) {
			continue
		}
		if err := f.SyncData(); err != nil {
			// Linux keeps the pages that it could not write, and marks them clean. No comparison must read them.
			f.DropCache()
			return fmt.Errorf("%w %s: %w", errFlush, name, err)
		}
	}
	return nil
}

// resize sets the size of a file, and durably creates the file if it is missing.
func (r *replica) resize(name string, size int64) error {
	f, err := r.file(name, os.O_CREATE)
	if err != nil {
		return err
	}
	f.size.Store(size)
	f.unsynced.Store(true)
	return errors.Join(f.Truncate(size), r.Disk.SyncDir(r.Dir))
}

func (r *replica) put(name string, data []byte) error {
	path, err := r.path(name)
	if err != nil {
		return err
	}
	r.forget(name)
	f, err := r.replace(path, data)
	if err != nil {
		return err
	}
	_, err = r.file(name, 0)
	return errors.Join(err, f.Close())
}

// replace writes a whole file atomically and durably, and returns it open.
func (r *replica) replace(path string, data []byte) (File, error) {
	part := path + ".put" + incomplete
	f, err := r.Disk.Open(part, os.O_RDWR|os.O_CREATE|os.O_TRUNC)
	if err != nil {
		return nil, err
	}
	if _, err = f.WriteAt(data, 0); err == nil {
		err = f.SyncData()
	}
	if err == nil {
		err = r.Disk.Rename(part, path)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close(), r.Disk.Remove(part))
	}
	if err := r.Disk.SyncDir(filepath.Dir(path)); err != nil {
		return nil, errors.Join(errFlush, err, f.Close())
	}
	return f, nil
}

func (r *replica) remove(name string) error {
	path, err := r.path(name)
	if err != nil {
		return err
	}
	err = r.Disk.Remove(path)
	r.forget(name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return r.Disk.SyncDir(r.Dir)
}

func (r *replica) forget(name string) {
	r.mu.Lock()
	f := r.open[name]
	delete(r.open, name)
	r.mu.Unlock()
	if f != nil {
		_ = f.Close() // only a sync promises anything
	}
}

func (r *replica) close() {
	r.mu.Lock()
	open := r.open
	r.open = nil
	r.mu.Unlock()
	for _, f := range open {
		_ = f.Close()
	}
	r.useBitmapFile(nil, 0)
}
