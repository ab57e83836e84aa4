//go:build !portable

package blob

import (
	"errors"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"
)

// links returns the hard link count of a file; 0 if that is unknown.
func links(f vfs.File) int {
	var st unix.Stat_t
	if f.Fd() == vfs.InvalidFd || unix.Fstat(int(f.Fd()), &st) != nil {
		return 0
	}
	return int(st.Nlink)
}

// punchHole frees the space of a range that nobody reads or writes any more. The error may be errInUse or
// errors.ErrUnsupported.
func punchHole(f vfs.File, e extent) error {
	fd := int(f.Fd())
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil || e.off == e.end {
		return err
	}
	// A socket refers to the pages that were spliced to it until its client has taken them, which can be long after the
	// reader was closed. The kernel leaves such pages as they are if their whole folio is in the hole. A folio at an
	// edge of the hole is zeroed in place, and the client would get the zeros.
	if e.end-e.off >= minSpliced && !hasSmallFolios(fd, &st) && !(evict(fd, e.off) && evict(fd, e.end-1)) {
		return errInUse
	}
	if e.end > st.Size { // extend the file first: ext4 does not free blocks past EOF, such as an aborted write's
		if _, err := f.WriteAt([]byte{0}, e.end-1); err != nil {
			return err
		}
	}
	for {
		err := unix.Fallocate(fd, unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, e.off, e.end-e.off)
		if !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}

// hasSmallFolios reports whether a file is on a tmpfs without huge pages. The pages of a tmpfs cannot be evicted.
func hasSmallFolios(fd int, st *unix.Stat_t) bool {
	var fs unix.Statfs_t
	return st.Blksize <= pageSize && unix.Fstatfs(fd, &fs) == nil && fs.Type == unix.TMPFS_MAGIC
}

// evict removes the folio at an offset from the page cache, and reports whether the folio is gone. The kernel keeps a
// folio that a pipe or a socket refers to.
func evict(fd int, off int64) bool {
	m, err := mapRange(fd, off, 1)
	if err != nil {
		return errors.Is(err, unix.ENODEV) // a file that cannot be mapped is never spliced
	}
	defer m.close()
	if m.cached(0) {
		_ = unix.Fadvise(fd, off&^(hugePage-1), hugePage, unix.FADV_DONTNEED) // the result is checked below
	}
	return !m.cached(0)
}
