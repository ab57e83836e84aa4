package pebbledb

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// Guard is the file system that Pebble uses. Pebble panics if it cannot write its log, and calls Fatalf if it cannot
// write its manifest. Both would exit the process, even if only the disk is full. The guard prevents that:
//
//   - If the device is full, a write to the log or the manifest waits and is retried. This is safe, because the result
//     of a refused write is known.
//   - After any other error of the log or the manifest, or a call of Fatalf, the guard fails permanently. From then on
//     it does not create, change, rename or remove files, so the next start finds the files as they were at that
//     moment. Writes to the log seem to succeed, so that Pebble does not panic. The database calls Err after every
//     sync, so it never reports such a commit as successful.
//   - After an error of a table, Pebble repeats the flush or compaction. The guard delays that a little.
//
// It also verifies and writes the blob files; see blobfile.go.
type Guard struct {
	vfs.FS
	dir     string
	log     *slog.Logger
	cause   atomic.Pointer[error]
	failed  chan struct{} // closed after cause was set
	waiting atomic.Int32  // number of writers that wait for space for the log or the manifest
	stop    chan struct{} // closed by Release
	once    sync.Once

	rewrites    rewrites
	report      func(*DamageError)    // gets the damage of blob files
	blobFailure atomic.Pointer[error] // the last error that a blobWriter has hidden
}

const (
	spacePause = 100 * time.Millisecond // between two attempts to write to a full device
	retryPause = 250 * time.Millisecond // before an error of a table is returned to Pebble
)

// NewGuard returns a guard for the database in dir.
func NewGuard(inner vfs.FS, dir string, log *slog.Logger) *Guard {
	dir = inner.PathDir(inner.PathJoin(dir, "x")) // in the form that Pebble uses
	return &Guard{
		FS: inner, dir: dir, log: log, failed: make(chan struct{}), stop: make(chan struct{}),
		report: func(*DamageError) {},
	}
}

// Err returns the error after which the guard has failed; nil if it has not.
func (g *Guard) Err() error {
	if p := g.cause.Load(); p != nil {
		return *p
	}
	return nil
}

// Failed returns a channel that is closed when the guard has failed.
func (g *Guard) Failed() <-chan struct{} { return g.failed }

// WaitsForSpace reports whether a write of the log or the manifest is waiting because the device is full.
func (g *Guard) WaitsForSpace() bool { return g.waiting.Load() > 0 }

// Fail makes the guard fail, and returns err. Only the first error is kept as the cause.
func (g *Guard) Fail(op, name string, err error) error {
	cause := fmt.Errorf("%s %s: %w", op, name, err)
	if g.cause.CompareAndSwap(nil, &cause) {
		g.log.Error("store failed, no further commits are accepted", "op", op, "file", name, "err", err)
		close(g.failed)
	}
	return err
}

// Release unblocks all waiters. It is called when the database is closed.
func (g *Guard) Release() { g.once.Do(func() { close(g.stop) }) }

// pause sleeps for d. It returns false if the guard was released before that.
func (g *Guard) pause(d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-g.stop:
		return false
	}
}

// untilSpace calls try until the device is no longer full or the guard was released.
func (g *Guard) untilSpace(name string, try func() error) error {
	err := try()
	if !errors.Is(err, syscall.ENOSPC) {
		return err
	}
	g.waiting.Add(1)
	defer g.waiting.Add(-1)
	g.log.Error("device is full; the metadata store is waiting for space", "file", name)
	for errors.Is(err, syscall.ENOSPC) && g.Err() == nil && g.pause(spacePause) {
		err = try()
	}
	if err == nil {
		g.log.Info("device has space again", "file", name)
	}
	return err
}

// fileKind determines how an I/O error on a file is handled.
type fileKind uint8

const (
	otherFile    fileKind = iota // a table, blob file or temporary file: Pebble handles the error
	logFile                      // Pebble would panic
	manifestFile                 // Pebble would call Fatalf
)

func kindOf(base string) fileKind {
	switch {
	case strings.HasSuffix(base, ".log"):
		return logFile
	case strings.HasPrefix(base, "MANIFEST-"), strings.HasPrefix(base, "marker."):
		return manifestFile
	}
	return otherFile
}

// kind returns the kind of a file. Files in other directories, such as those of a checkpoint, are always otherFile.
func (g *Guard) kind(name string) fileKind {
	if g.PathDir(name) != g.dir {
		return otherFile
	}
	return kindOf(g.PathBase(name))
}

// make calls a function that opens a file for writing, and handles its errors.
func (g *Guard) make(op, name string, call func() (vfs.File, error)) (vfs.File, error) {
	kind := g.kind(name)
	if err := g.Err(); err != nil {
		return g.openFailed(kind, err)
	}
	var f vfs.File
	try := func() (err error) { f, err = call(); return err }
	var err error
	if kind == otherFile {
		err = try()
	} else if err = g.untilSpace(name, try); err != nil {
		g.Fail(op, name, err)
	}
	if err != nil {
		return g.openFailed(kind, err)
	}
	if op == "create" && Immutable(name) {
		f = newTableFile(f)
	} else if op != "open" && kind == logFile {
		f = newGrowingLog(f)
	}
	return &guardFile{File: f, g: g, kind: kind, name: g.PathBase(name)}, nil
}

// openFailed returns the result to give Pebble if a file could not be opened.
func (g *Guard) openFailed(kind fileKind, err error) (vfs.File, error) {
	if kind == logFile {
		// Pebble would panic on an error here, so give it a log that discards writes.
		return nullFile{}, nil
	}
	g.pause(retryPause)
	return nil, err
}

func (g *Guard) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if c == rewriteCategory {
		return g.createForRewrite(name)
	}
	f, err := g.make("create", name, func() (vfs.File, error) { return g.FS.Create(name, c) })
	switch {
	case err != nil || !Immutable(name) || g.PathDir(name) != g.dir:
		return f, err
	case strings.HasSuffix(name, blobSuffix):
		return &blobWriter{File: f, g: g}, nil
	}
	return &tableWriter{File: f, g: g, before: g.blobFailure.Load()}, nil
}

func (g *Guard) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	if strings.HasSuffix(name, blobSuffix) {
		return openBlobFile(g.FS, name, g.report, o...)
	}
	return g.FS.Open(name, o...)
}

func (g *Guard) ReuseForWrite(oldname, newname string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return g.make("reuse", newname, func() (vfs.File, error) { return g.FS.ReuseForWrite(oldname, newname, c) })
}

func (g *Guard) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	return g.make("open", name, func() (vfs.File, error) { return g.FS.OpenReadWrite(name, c, o...) })
}

func (g *Guard) OpenDir(name string) (vfs.File, error) {
	f, err := g.FS.OpenDir(name)
	if err != nil {
		return nil, err
	}
	kind := otherFile
	if g.PathDir(g.PathJoin(name, "x")) == g.dir {
		kind = logFile // its sync makes a new log durable, and Pebble panics after an error
	}
	return &guardFile{File: f, g: g, kind: kind, name: g.PathBase(name)}, nil
}

// Remove does nothing after a failure, because a manifest that was not synced may still need the file.
func (g *Guard) Remove(name string) error {
	if g.Err() != nil {
		return nil
	}
	return g.FS.Remove(name)
}

func (g *Guard) RemoveAll(name string) error {
	if g.Err() != nil {
		return nil
	}
	return g.FS.RemoveAll(name)
}

func (g *Guard) Rename(oldname, newname string) error {
	if err := g.Err(); err != nil {
		return err
	}
	return g.FS.Rename(oldname, newname)
}

func (g *Guard) Link(oldname, newname string) error {
	if err := g.Err(); err != nil {
		return err
	}
	return g.FS.Link(oldname, newname)
}

func (g *Guard) Unwrap() vfs.FS { return g.FS }

// Logger returns the logger that Pebble must use together with the guard.
func (g *Guard) Logger() pebble.Logger { return guardLogger{g} }

// guardLogger passes the Pebble messages to slog.
type guardLogger struct{ guard *Guard }

func (l guardLogger) Infof(format string, args ...any) {
	if l.guard.log.Enabled(context.Background(), slog.LevelDebug) {
		l.guard.log.Debug("pebble", "msg", fmt.Sprintf(format, args...))
	}
}

func (l guardLogger) Errorf(format string, args ...any) {
	l.guard.log.Error("pebble", "msg", fmt.Sprintf(format, args...))
}

// Fatalf is called when Pebble cannot continue. It makes the database fail, and does not exit the process. Pebble then
// returns an error to its caller.
func (l guardLogger) Fatalf(format string, args ...any) {
	_ = l.guard.Fail("pebble", "store", fmt.Errorf(format, args...))
}
