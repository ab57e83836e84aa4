//go:build !portable

package blob

import (
	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"
)

// startWriteback asks the kernel to begin writing a range to disk, so that the final sync is short. Errors are ignored.
// It must not use the flags that wait, because they would also clear a write error of the file, and the next sync would
// succeed although pages were lost. For that reason it does not use vfs.File.SyncTo.
func startWriteback(f vfs.File, off, n int64) {
	if fd := f.Fd(); fd != vfs.InvalidFd {
		_ = unix.SyncFileRange(int(fd), off, n, unix.SYNC_FILE_RANGE_WRITE)
	}
}

// dropCache asks the kernel to remove a range from the page cache. Pages that are not on disk yet stay. Errors are
// ignored.
func dropCache(f vfs.File, off, n int64) {
	if fd := f.Fd(); fd != vfs.InvalidFd && n > 0 {
		_ = unix.Fadvise(int(fd), off, n, unix.FADV_DONTNEED)
	}
}

// trim frees the preallocated space after size, which must be the current size of the file.
func trim(f vfs.File, size int64) {
	if fd := f.Fd(); fd != vfs.InvalidFd {
		_ = unix.Ftruncate(int(fd), size)
	}
}
