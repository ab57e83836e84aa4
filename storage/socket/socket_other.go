//go:build !linux

package socket

import (
	"io"
	"net"
)

// New returns c.
func New(c net.Conn) io.ReadWriter { return c }

// WriteMore writes p to w.
func WriteMore(w io.Writer, p []byte) (int, error) { return w.Write(p) }
