//go:build !linux || portable

package platform

import (
	"errors"
	"net"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// Linux is false: the binary runs only ephemeral servers and clients.
const Linux = false

// Substitutes for the Linux constants. An unsupported option is -1, which the kernel rejects.
const (
	ClockBoottime  = unix.CLOCK_MONOTONIC // on macOS this clock continues during sleep
	TCPUserTimeout = -1
	SetLease       = -1
	OpenDirect     = 0
	SignalPower    = unix.SIGUSR2
)

// LatePortOptions returns no options.
func LatePortOptions() [][2]int { return nil }

// DropCache does nothing.
func DropCache(*os.File) {}

// SyncData makes a file durable. On macOS, Go uses F_FULLFSYNC.
func SyncData(f *os.File) error { return f.Sync() }

// PunchHole returns errors.ErrUnsupported.
func PunchHole(*os.File, int64, int64) error { return errors.ErrUnsupported }

// Birth always reports that the file's creation time is unknown.
func Birth(string) (_ time.Time, known bool) { return time.Time{}, false }

// Memory returns 0, for an unknown size.
func Memory() int64 { return 0 }

// PeerUser returns errors.ErrUnsupported.
func PeerUser(*net.UnixConn) (uint32, error) { return 0, errors.ErrUnsupported }

// YieldToOthers requests the lowest CPU priority.
func YieldToOthers() { _ = unix.Setpriority(unix.PRIO_PROCESS, 0, 19) }
