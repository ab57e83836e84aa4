//go:build linux

package confine

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// firstUser begins a range of 2^24 user ids that neither distributions nor systemd give out.
const firstUser = 0x7a000000

// ToTCP confines the calling process permanently. The process can then use its open descriptors, and TCP in its network
// namespace. It has no capabilities, cannot access any file by path, and cannot start, signal or trace another process.
// A root process switches to a user ID derived from its network namespace, or nobody where there is no such id, as in
// some containers. The process is limited to the given number of descriptors and to memory more bytes, and is the first
// that the kernel kills when memory runs out. After an error, which wraps [ErrUnavailable], the process must end.
func ToTCP(descriptors, memory uint64) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := errors.Join(limitResources(descriptors, memory), becomeUserOfNamespace(),
		unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0), unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0),
		restrictToTCP()); err != nil {
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	return nil
}

func limitResources(descriptors, memory uint64) error {
	var other, dataPages uint64
	sizes, err := os.ReadFile("/proc/self/statm")
	if err == nil {
		// The sixth field is the size of data and stack, in pages.
		_, err = fmt.Sscan(string(sizes), &other, &other, &other, &other, &other, &dataPages)
	}
	limit := func(resource int, n uint64) error {
		if err := unix.Setrlimit(resource, &unix.Rlimit{Cur: n, Max: n}); !errors.Is(err, unix.EPERM) {
			return err
		}
		return nil // the limit is lower already
	}
	return errors.Join(err, limit(unix.RLIMIT_DATA, memory+dataPages*uint64(os.Getpagesize())),
		limit(unix.RLIMIT_NOFILE, descriptors), limit(unix.RLIMIT_CORE, 0), limit(unix.RLIMIT_NPROC, 4096),
		os.WriteFile("/proc/self/oom_score_adj", []byte("1000"), 0))
}

func becomeUserOfNamespace() error {
	if os.Getuid() == 0 || os.Geteuid() == 0 {
		var ns unix.Stat_t
		if err := errors.Join(unix.Stat("/proc/self/ns/net", &ns), syscall.Setgroups(nil),
			syscall.Setresgid(Nobody, Nobody, Nobody)); err != nil {
			return fmt.Errorf("leave the groups of root: %w", err)
		}
		id := firstUser + int(ns.Ino&0xffffff)
		err := syscall.Setresuid(id, id, id)
		// EINVAL means that the user namespace does not map this ID.
		if errors.Is(err, unix.EINVAL) {
			err = syscall.Setresuid(Nobody, Nobody, Nobody)
		}
		if err != nil {
			return fmt.Errorf("change the user: %w", err)
		}
	}
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var have, none [2]unix.CapUserData
	if err := unix.Capget(&header, &have[0]); err != nil || have[0].Permitted|have[1].Permitted == 0 {
		return err
	}
	if _, _, errno := syscall.AllThreadsSyscall(unix.SYS_CAPSET, uintptr(unsafe.Pointer(&header)),
		uintptr(unsafe.Pointer(&none)), 0); errno != 0 {
		return fmt.Errorf("drop capabilities: %w", errno)
	}
	return nil
}
