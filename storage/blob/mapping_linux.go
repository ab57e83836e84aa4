//go:build !portable

package blob

import (
	"runtime/debug"
	"unsafe"

	"golang.org/x/sys/unix"
)

// hugePage is the largest mapping that the kernel creates at once on CPUs with 4 KiB pages.
const hugePage = 2 << 20

// mapping is a memory-mapped file range that is read once, from front to back.
type mapping struct {
	data     []byte // the range
	pages    []byte // data, extended back to a hugePage boundary
	released int64  // no page before this is resident
}

// mapRange maps n bytes of a file at off. The caller must call close.
func mapRange(fd int, off, n int64) (*mapping, error) {
	before := off % hugePage
	pages, err := unix.Mmap(fd, off-before, int(before+n), unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return nil, err
	}
	return &mapping{data: pages[before:], pages: pages}, nil
}

func (m *mapping) close() { _ = unix.Munmap(m.pages) }

// cached reports whether data[at] is in the page cache.
func (m *mapping) cached(at int64) bool {
	page := uintptr(unsafe.Pointer(&m.data[at])) &^ uintptr(unix.Getpagesize()-1)
	var state byte
	_, _, errno := unix.Syscall(unix.SYS_MINCORE, page, 1, uintptr(unsafe.Pointer(&state)))
	return errno == 0 && state&1 != 0
}

// load prefaults data[start:end]. A page fault that waited for the disk would block its thread, and delay the garbage
// collector and so all requests. Errors are ignored; kernels before 5.14 cannot do it.
func (m *mapping) load(start, end int64) {
	before := int64(len(m.pages) - len(m.data))
	_ = unix.Madvise(m.pages[(before+start)&^int64(unix.Getpagesize()-1):before+end], unix.MADV_POPULATE_READ)
}

// release removes data[:end] from the resident memory of the process. It stays in the page cache. Unless all is set, up
// to hugePage bytes remain, so that they need not be mapped again for the data after them.
func (m *mapping) release(end int64, all bool) {
	end += int64(len(m.pages) - len(m.data))
	from, to := m.released, end&^(hugePage-1)
	m.released = to
	if all {
		to = min(to+hugePage, int64(len(m.pages)))
	}
	if from < to {
		_ = unix.Madvise(m.pages[from:to], unix.MADV_DONTNEED)
	}
}

// guard calls read, which accesses the mapping, and recovers from memory faults. It returns false if a page is beyond
// the end of the file or cannot be read from disk.
func (m *mapping) guard(read func() bool) (ok bool) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		r := recover()
		if _, fault := r.(interface{ Addr() uintptr }); r != nil && !fault {
			panic(r)
		}
	}()
	return read()
}
