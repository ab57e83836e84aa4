//go:build linux && !portable

package platform

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

// Linux reports whether the binary can persist data and run guests. Otherwise it runs only ephemeral servers.
const Linux = true

// Constants of Linux.
const (
	ClockBoottime  = unix.CLOCK_BOOTTIME
	TCPUserTimeout = unix.TCP_USER_TIMEOUT
	SetLease       = unix.F_SETLEASE
	OpenDirect     = unix.O_DIRECT
	SignalPower    = unix.SIGPWR
)

// LatePortOptions returns the level and the name of the socket options that defer the choice of the source port until
// connect(2).
func LatePortOptions() [][2]int { return [][2]int{{unix.SOL_IP, unix.IP_BIND_ADDRESS_NO_PORT}} }

// DropCache asks the kernel to forget the cached pages of a file.
func DropCache(f *os.File) { _ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED) }

// SyncData makes the content of a file durable.
func SyncData(f *os.File) error { return unix.Fdatasync(int(f.Fd())) }

// PunchHole frees a range of a file, which then reads as zeros.
func PunchHole(f *os.File, offset, length int64) error {
	return unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, offset, length)
}

// Birth returns when a file was created, if its file system records that.
func Birth(name string) (_ time.Time, known bool) {
	var x unix.Statx_t
	err := unix.Statx(unix.AT_FDCWD, name, 0, unix.STATX_BTIME, &x)
	return time.Unix(x.Btime.Sec, int64(x.Btime.Nsec)), err == nil && x.Mask&unix.STATX_BTIME != 0
}

// Memory returns the bytes of the machine's memory, or 0 if they are unknown.
func Memory() int64 {
	var info unix.Sysinfo_t
	_ = unix.Sysinfo(&info) // stays zero after an error
	return int64(info.Totalram) * int64(info.Unit)
}

// PeerUser returns the user id of the process that has made a connection.
func PeerUser(conn *net.UnixConn) (uint32, error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return 0, err
	}
	var peer *unix.Ucred
	var failed error
	err = raw.Control(func(fd uintptr) {
		peer, failed = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
	})
	if err := errors.Join(err, failed); err != nil {
		return 0, fmt.Errorf("user of a connection: %w", err)
	}
	return peer.Uid, nil
}

// YieldToOthers gives this process the lowest priority for CPUs and disks, so that it does not slow down requests to
// the server on the same machine. Errors are ignored, because priorities are only hints.
func YieldToOthers() {
	const (
		lowest  = 19
		process = 1       // IOPRIO_WHO_PROCESS, which applies to a thread
		idle    = 3 << 13 // IOPRIO_CLASS_IDLE
	)
	// Linux has both priorities per thread. New threads inherit them from the thread that creates them.
	threads, _ := os.ReadDir("/proc/self/task")
	for _, t := range threads {
		if id, err := strconv.Atoi(t.Name()); err == nil {
			_ = unix.Setpriority(unix.PRIO_PROCESS, id, lowest)
			_, _, _ = unix.Syscall(unix.SYS_IOPRIO_SET, process, uintptr(id), idle)
		}
	}
}
