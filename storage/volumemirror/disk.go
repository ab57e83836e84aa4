package volumemirror

import (
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/storage/platform"
)

// Disk is the file system of one copy. Tests replace it to inject faults.
type Disk interface {
	// Open opens a file, with the flags of [os.OpenFile].
	Open(path string, flag int) (File, error)
	List(dir string) ([]string, error)
	Rename(from, to string) error
	Remove(path string) error
	SyncDir(dir string) error
}

// File is an open file of a [Disk]. It is safe for concurrent use.
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	Truncate(size int64) error
	PunchHole(offset, length int64) error
	// SyncData makes the content and the size durable.
	SyncData() error
	// Size returns the size in bytes, or ErrTruncated if the file was removed.
	Size() (int64, error)
	// NextData returns the first offset from the given one that is not in a hole, or math.MaxInt64.
	NextData(offset int64) (int64, error)
	// DropCache makes later reads of durable data go to the disk.
	DropCache()
}

type osDisk struct{}

func (osDisk) Open(path string, flag int) (File, error) {
	f, err := os.OpenFile(path, flag, 0o600)
	return osFile{f}, err
}

func (osDisk) List(dir string) ([]string, error) {
	f, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return f.Readdirnames(0)
}

func (osDisk) Rename(from, to string) error { return os.Rename(from, to) }
func (osDisk) Remove(path string) error     { return os.Remove(path) }

func (osDisk) SyncDir(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

type osFile struct{ *os.File }

func (f osFile) PunchHole(offset, length int64) error {
	return platform.PunchHole(f.File, offset, length)
}
func (f osFile) SyncData() error { return platform.SyncData(f.File) }
func (f osFile) DropCache()      { platform.DropCache(f.File) }

// WriteAt reports how much a failed write has changed, which os.File.WriteAt does not when the disk fills up midway.
func (f osFile) WriteAt(p []byte, offset int64) (written int, _ error) {
	for written < len(p) {
		n, err := unix.Pwrite(int(f.Fd()), p[written:], offset+int64(written))
		if err != nil && !errors.Is(err, unix.EINTR) {
			return written, &os.PathError{Op: "write", Path: f.Name(), Err: err}
		}
		written += max(n, 0)
	}
	return written, nil
}

func (f osFile) Size() (int64, error) {
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	if info.Sys().(*syscall.Stat_t).Nlink == 0 {
		return 0, fmt.Errorf("%w: %s was removed", ErrTruncated, f.Name())
	}
	return info.Size(), nil
}

func (f osFile) NextData(offset int64) (int64, error) {
	next, err := f.Seek(offset, unix.SEEK_DATA)
	if errors.Is(err, unix.ENXIO) {
		return math.MaxInt64, nil
	}
	return next, err
}
