package pebbledb

import (
	"io"
	"io/fs"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// guardFile is a file that Pebble writes to.
type guardFile struct {
	vfs.File
	g    *Guard
	kind fileKind
	name string
}

// Write writes all of p or returns an error.
func (f *guardFile) Write(p []byte) (int, error) {
	if err := f.g.Err(); err != nil {
		return f.report(len(p), err)
	}
	if f.kind == otherFile {
		n, err := f.File.Write(p)
		if err != nil {
			// Pebble retries a failed flush or compaction at once, so slow it down.
			f.g.pause(retryPause)
		}
		return n, err
	}
	done := 0
	err := f.g.untilSpace(f.name, func() error {
		n, err := f.File.Write(p[done:])
		done += n
		return err
	})
	if err != nil {
		return f.report(len(p), f.g.Fail("write", f.name, err))
	}
	return len(p), nil
}

func (f *guardFile) Sync() error     { return f.sync(f.File.Sync) }
func (f *guardFile) SyncData() error { return f.sync(f.File.SyncData) }

// SyncTo only starts to write the data to disk, but an error is as serious as one of Sync.
func (f *guardFile) SyncTo(length int64) (full bool, err error) {
	err = f.sync(func() (err error) { full, err = f.File.SyncTo(length); return err })
	return full, err
}

// sync runs call and handles its error. It never retries: after an error the kernel may have dropped the pages, and the
// next sync would succeed although the data is lost.
func (f *guardFile) sync(call func() error) error {
	if err := f.g.Err(); err != nil {
		_, err = f.report(0, err)
		return err
	}
	err := call()
	if err == nil {
		return nil
	}
	if f.kind == otherFile {
		f.g.pause(retryPause)
		return err
	}
	_, err = f.report(0, f.g.Fail("sync", f.name, err))
	return err
}

func (f *guardFile) Close() error {
	err := f.File.Close()
	if err != nil && f.kind == logFile {
		_, err = f.report(0, f.g.Fail("close", f.name, err))
	}
	return err
}

// report returns the result to give Pebble after an error. For the WAL it reports success, because Pebble would panic
// otherwise; see Guard.
func (f *guardFile) report(n int, err error) (int, error) {
	if f.kind == logFile {
		return n, nil
	}
	return 0, err
}

// nullFile replaces a log that could not be created. It discards all writes.
type nullFile struct{}

func (nullFile) Close() error                            { return nil }
func (nullFile) Read([]byte) (int, error)                { return 0, io.EOF }
func (nullFile) ReadAt([]byte, int64) (int, error)       { return 0, io.EOF }
func (nullFile) Write(p []byte) (int, error)             { return len(p), nil }
func (nullFile) WriteAt(p []byte, _ int64) (int, error)  { return len(p), nil }
func (nullFile) Preallocate(int64, int64) error          { return nil }
func (nullFile) Stat() (vfs.FileInfo, error)             { return nullInfo{}, nil }
func (nullFile) Sync() error                             { return nil }
func (nullFile) SyncTo(int64) (fullSync bool, err error) { return true, nil }
func (nullFile) SyncData() error                         { return nil }
func (nullFile) Prefetch(int64, int64) error             { return nil }
func (nullFile) Fd() uintptr                             { return vfs.InvalidFd }

type nullInfo struct{}

func (nullInfo) Name() string           { return "null.log" }
func (nullInfo) Size() int64            { return 0 }
func (nullInfo) Mode() fs.FileMode      { return 0o600 }
func (nullInfo) ModTime() time.Time     { return time.Time{} }
func (nullInfo) IsDir() bool            { return false }
func (nullInfo) Sys() any               { return nil }
func (nullInfo) DeviceID() vfs.DeviceID { return vfs.DeviceID{} }
