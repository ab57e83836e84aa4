package blob

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"syscall"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/storage/pebbledb"
)

// indexFS is the file system for the index. It does not lock the index, because the lock of the device protects the
// index's directory, too. A Pebble that cannot be closed would keep its lock.
type indexFS struct{ vfs.FS }

func (f indexFS) Lock(string) (io.Closer, error) { return nopCloser{}, nil }
func (f indexFS) Unwrap() vfs.FS                 { return f.FS }

type nopCloser struct{}

func (nopCloser) Close() error { return nil }

// engineLog receives the Pebble messages. After a fatal one it marks the index as broken instead of exiting the
// process.
type engineLog struct {
	log *slog.Logger
	x   *index
}

func (l engineLog) Infof(format string, args ...any) {
	l.log.Debug("index", "msg", fmt.Sprintf(format, args...))
}

func (l engineLog) Errorf(format string, args ...any) {
	l.log.Warn("index", "msg", fmt.Sprintf(format, args...))
}

func (l engineLog) Fatalf(format string, args ...any) {
	l.x.broken.Store(true)
	_ = l.x.fatal("index engine", fmt.Errorf(format, args...))
}

// openIndex opens the index in dir. Pebble is configured for small entries and for lookups of blobs that mostly exist.
func openIndex(o Options, dir string, fatal func(string, error) error) (*index, error) {
	return openEngine(o, dir, false, fatal)
}

func openEngine(o Options, dir string, readOnly bool, fatal func(string, error) error) (x *index, err error) {
	po := &pebble.Options{
		ReadOnly:                    readOnly,
		FormatMajorVersion:          pebble.FormatWALSyncChunks,
		MemTableSize:                4 << 20,
		MemTableStopWritesThreshold: 4,
		L0CompactionThreshold:       4,
		MaxOpenFiles:                2 * o.OpenFiles,
		WALBytesPerSync:             512 << 10,
		BytesPerSync:                512 << 10,
	}
	cache := pebbledb.NewCache(po, o.IndexCache, o.MaxIndexCache)
	x = &index{fatal: fatal, cache: cache}
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("%w: engine panicked: %v", errDamagedIndex, r)
		}
		if err != nil {
			cache.Unref()
			x = nil
		}
	}()
	if err := o.FS.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("blob: open index: %w", err)
	}
	if x.mark, err = pebbledb.OpenMarked(o.FS, dir, pebbledb.MarkOptions{Copy: true, Logger: o.Logger}); errors.Is(err,
		pebbledb.ErrDamaged) {
		return nil, fmt.Errorf("%w: %w", errDamagedIndex, err)
	} else if err != nil {
		return nil, fmt.Errorf("blob: open index: %w", err)
	}
	mark := x.mark // the returns below set x to nil
	defer func() {
		if err != nil {
			_ = mark.Close()
		}
	}()
	po.FS, po.Logger = indexFS{x.mark}, engineLog{o.Logger, x}
	po.EventListener = &pebble.EventListener{
		DataCorruption:  func(i pebble.DataCorruptionInfo) { _ = fatal("index is damaged", i.Details) },
		BackgroundError: func(err error) { o.Logger.Warn("index: background work failed", "err", err) },
	}
	for i := range po.Levels {
		po.Levels[i].FilterPolicy = bloom.FilterPolicy(10)
	}
	compactions := pebbledb.NewScheduler()
	po.Experimental.CompactionScheduler = compactions
	if x.db, err = pebble.Open(dir, po); err == nil {
		if err = x.mark.Opened(); err != nil {
			return nil, errors.Join(fmt.Errorf("blob: open index: %w", err), x.db.Close())
		}
		if !readOnly {
			compactions.Start(x.db, cache)
		}
		return x, nil
	}
	// The index can be rebuilt, so missing or unreadable files and all of Pebble's own errors count as damage. Other
	// errors from the operating system, such as a lack of descriptors, say nothing about the index.
	var errno syscall.Errno
	if errors.As(err, &errno) && errno != syscall.ENOENT && errno != syscall.EIO || errors.Is(err, os.ErrPermission) {
		return nil, fmt.Errorf("blob: open index: %w", err)
	}
	return nil, fmt.Errorf("%w: %w", errDamagedIndex, err)
}

var errDamagedIndex = errors.New("blob: index is damaged")

// close closes Pebble, unless it may hold its locks and would block.
func (x *index) close() (err error) {
	if x.stuck.Load() {
		return nil
	}
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("close index: engine panicked: %v", r)
		}
	}()
	err = errors.Join(x.db.Close(), x.mark.Close())
	x.cache.Unref()
	return err
}
