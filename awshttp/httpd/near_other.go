//go:build !linux

package httpd

import (
	"net"
	"time"
)

// minRoundTrip returns 0, because the round trip time is unknown on this system. The system then decides on the size of
// send buffers.
func minRoundTrip(*net.TCPConn) time.Duration { return 0 }
