//go:build !linux || portable

package httpd

import (
	"io"
	"net"

	"github.com/valyala/fasthttp"
)

// Pipe exists only on Linux; here it is never used.
type Pipe struct{ FD, Left int }

func (*Pipe) Read([]byte) (int, error) { return 0, io.EOF }

// TakesPipes returns false on this system.
func TakesPipes(*fasthttp.RequestCtx) bool { return false }

func hasHungUp(net.Conn) bool { return false }
