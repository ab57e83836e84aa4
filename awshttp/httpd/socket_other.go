//go:build !linux

package httpd

import (
	"io"
	"net"
)

func newSocket(c net.Conn) io.ReadWriter { return c }
