//go:build !portable

package httpd

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"time"

	"github.com/valyala/fasthttp"
	"golang.org/x/sys/unix"
)

// Pipe is the read end of a pipe that contains Left bytes of a response. A connection without TLS sends them with
// splice(2), without copying them. Other connections read them.
type Pipe struct{ FD, Left int }

func (p *Pipe) Read(b []byte) (int, error) {
	if p.Left == 0 {
		return 0, io.EOF
	}
	for {
		n, err := unix.Read(p.FD, b[:min(len(b), p.Left)])
		switch {
		case errors.Is(err, unix.EINTR):
			continue
		case err != nil:
			return 0, err
		case n == 0:
			return 0, io.ErrUnexpectedEOF
		}
		p.Left -= n
		return n, nil
	}
}

// TakesPipes reports whether the request's connection can send a Pipe without copying.
func TakesPipes(ctx *fasthttp.RequestCtx) bool {
	c, ok := ctx.Conn().(*conn)
	if !ok || !c.l.plain {
		return false
	}
	_, ok = c.Conn.(syscall.Conn)
	return ok
}

// ReadFrom sends the content of r: a Pipe with splice(2), anything else with Write.
func (c *conn) ReadFrom(r io.Reader) (int64, error) {
	limited, ok := r.(*io.LimitedReader)
	if !ok {
		// The wrapper hides ReadFrom, which io.Copy would otherwise call again.
		return io.Copy(struct{ io.Writer }{c}, r)
	}
	p, ok := limited.R.(*Pipe)
	if !ok {
		return io.Copy(struct{ io.Writer }{c}, r)
	}
	n, err := c.splice(p.FD, int(min(limited.N, int64(p.Left))))
	p.Left -= n
	limited.N -= int64(n)
	return int64(n), err
}

// splice moves n bytes from the pipe to the socket. As with Write, the client must accept some bytes within WriteIdle.
func (c *conn) splice(fd, n int) (int, error) {
	// Waiting for the client neither counts as a server stall nor holds the account's concurrency slot.
	defer c.busy.startIf(c.busy.stop())
	c.call.Pause()
	defer c.call.Resume()
	raw, err := c.Conn.(syscall.Conn).SyscallConn()
	if err != nil {
		return 0, err
	}
	if err := c.armWrite(); err != nil {
		return 0, err
	}
	sent := 0
	for sent < n {
		before := sent
		var serr error
		err := raw.Write(func(socket uintptr) bool {
			for sent < n {
				// The call never blocks, so use a raw syscall. Otherwise the Go scheduler might hand this P to another
				// thread.
				k, _, errno := unix.RawSyscall6(unix.SYS_SPLICE, uintptr(fd), 0, socket, 0, uintptr(n-sent),
					unix.SPLICE_F_NONBLOCK)
				switch {
				case errno == unix.EINTR:
				case errno == unix.EAGAIN:
					return false
				case errno != 0:
					serr = os.NewSyscallError("splice", errno)
					return true
				case k == 0:
					serr = io.ErrUnexpectedEOF
					return true
				default:
					sent += int(k)
				}
			}
			return true
		})
		switch {
		case serr != nil:
			return sent, serr
		case err == nil:
		case sent == before || !errors.Is(err, os.ErrDeadlineExceeded):
			return sent, err
		default:
			// The write timed out after some progress, so force a new deadline and continue.
			c.writeArmed = time.Time{}
			if err := c.armWrite(); err != nil {
				return sent, err
			}
		}
	}
	return sent, nil
}

// hasHungUp reports whether the peer of a socket has closed its sending half, even if some of its data has not been
// read.
func hasHungUp(c net.Conn) (hungUp bool) {
	socket, ok := c.(syscall.Conn)
	if !ok {
		return false
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return true
	}
	err = raw.Control(func(fd uintptr) {
		n, _ := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}, 0) // an error means no event
		hungUp = n > 0
	})
	return hungUp || err != nil
}
