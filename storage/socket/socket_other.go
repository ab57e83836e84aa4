//go:build !linux

package socket

import (
	"io"
	"net"
)

// New returns c.
func New(c net.Conn) io.ReadWriter { return c }
