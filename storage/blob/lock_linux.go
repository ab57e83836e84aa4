//go:build !portable

package blob

import (
	"errors"
	"io"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"
)

// lockFile takes a file lock that conflicts with fsys.Lock. It avoids fsys.Lock itself because Pebble also reserves the
// file name within the process, so a hung disk would keep its replacement at the same path from being opened.
func lockFile(fsys vfs.FS, name string) (io.Closer, error) {
	// A simulated file system has no kernel locks.
	if vfs.Root(fsys) != vfs.Default {
		return fsys.Lock(name)
	}
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	l := fileLock{f}
	if err := l.set(unix.F_WRLCK); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return l, nil
}

type fileLock struct{ file *os.File }

func (l fileLock) set(kind int16) error {
	return unix.FcntlFlock(l.file.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: kind})
}

// Close unlocks first, because a child process shares the lock between its fork and its exec.
func (l fileLock) Close() error { return errors.Join(l.set(unix.F_UNLCK), l.file.Close()) }
