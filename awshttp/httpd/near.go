package httpd

import (
	"net"
	"time"
)

// The size of the send buffer for nearby clients.
//
// The kernel can enlarge a send buffer to several megabytes. A connection with a round trip time of many milliseconds
// needs that, but a shorter one does not. There, the data of a large response waits in the buffer, is evicted from the
// processor's caches, and must be read from main memory again. A buffer that is only as large as the connection needs
// costs less on both sides (docs/explanation/performance.md).
//
// With TLS the buffer is not limited: TLS writes records of 16 KiB, and waiting for space every few records costs more
// than the caches save. Spliced bodies do not limit it either, because they are not copied.
//
// nearBuffer bytes per nearTrip are 15 Gbit/s, so the limit slows down no connection. For longer round trips, the
// kernel decides.
const (
	nearTrip   = 200 * time.Microsecond
	nearBuffer = 384 << 10
	fitAfter   = 1 << 20 // bytes of one response that are copied before the buffer is limited
)

// fitBuffer limits the send buffer if the client is nearby. It is called once per connection.
func (c *conn) fitBuffer() {
	c.fitted = true
	tcp, ok := c.Conn.(*net.TCPConn)
	if !ok {
		return
	}
	if trip := minRoundTrip(tcp); trip > 0 && trip <= nearTrip {
		_ = tcp.SetWriteBuffer(nearBuffer) // if it fails, the buffer stays as it is
	}
}
