package httpd

import (
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// shortestTrip returns the shortest round trip time that the kernel has measured on a connection, or 0 if it is unknown.
func shortestTrip(c *net.TCPConn) time.Duration {
	raw, err := c.SyscallConn()
	if err != nil {
		return 0
	}
	var info *unix.TCPInfo
	err = raw.Control(func(fd uintptr) { info, _ = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO) })
	if err != nil || info == nil || info.Min_rtt == ^uint32(0) { // not measured yet
		return 0
	}
	return time.Duration(info.Min_rtt) * time.Microsecond
}

// preferReno selects the congestion control Reno for a listener on loopback. There is no congestion there, but BBR would
// start a timer for each packet. A connection that began with BBR keeps those timers, so after Accept it is too late. If it
// fails, the system's choice stays.
func preferReno(ln net.Listener) {
	tcp, ok := ln.(*net.TCPListener)
	if !ok || !tcp.Addr().(*net.TCPAddr).IP.IsLoopback() {
		return
	}
	if raw, err := tcp.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { _ = unix.SetsockoptString(int(fd), unix.IPPROTO_TCP, unix.TCP_CONGESTION, "reno") })
	}
}
