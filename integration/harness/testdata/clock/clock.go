// Package clock lets a test shift the clocks of a server, which time namespaces cannot do for a running process. It
// replaces the function by which Go's runtime reads them. The harness links it into a binary of its own, on
// linux/amd64.
package clock

import (
	"os"
	"syscall"
	"unsafe"
)

//go:linkname gettime runtime.vdsoClockgettimeSym
var gettime uintptr

var (
	original uintptr
	offsets  *[2]int64 // seconds that are added to the wall clock and to the monotonic one
)

// shifted, written in assembly, calls the original clock function and adds the offset.
func shifted()
func addressOfShifted() uintptr

// Follow maps the named file and applies the offsets in it to every later clock reading.
func Follow(name string) error {
	f, err := os.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	shared, err := syscall.Mmap(int(f.Fd()), 0, 16, syscall.PROT_READ, syscall.MAP_SHARED)
	if err != nil {
		return err
	}
	offsets, original = (*[2]int64)(unsafe.Pointer(&shared[0])), gettime
	gettime = addressOfShifted()
	return nil
}
