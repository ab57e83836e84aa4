package httpd

import (
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// minRoundTrip returns the shortest round trip time that the kernel has measured on a connection, or 0 if it is
// unknown.
func minRoundTrip(c *net.TCPConn) time.Duration {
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
