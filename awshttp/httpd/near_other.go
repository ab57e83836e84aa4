//go:build !linux

package httpd

import (
	"net"
	"time"
)

// shortestTrip returns 0, because the round trip time is unknown on this system. The system then decides on the size of
// send buffers.
func shortestTrip(*net.TCPConn) time.Duration { return 0 }
