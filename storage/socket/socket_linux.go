package socket

import (
	"io"
	"net"
	"os"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// The sizes of the largest buffers for a raw system call, which cannot be preempted. A page of a listing fits in a write.
const (
	maxRawRead  = 32 << 10
	maxRawWrite = 512 << 10
)

// socket reads and writes small buffers of a TCP connection by raw system calls, which is safe because they never block.
// Those of package net tell the scheduler. On a server that is not saturated, this wakes the runtime's monitor thread for
// each request.
type socket struct {
	*net.TCPConn
	raw     syscall.RawConn
	in, out transfer
	flags   uintptr // of the current write
}

// transfer is the state of a read or write. It is reused, so that a call allocates nothing.
type transfer struct {
	p     []byte
	n     int
	errno syscall.Errno
	try   func(fd uintptr) bool
}

// New returns what reads and writes c at the lowest cost. It allows one reader and one writer at a time.
func New(c net.Conn) io.ReadWriter {
	tcp, ok := c.(*net.TCPConn)
	if !ok {
		return c
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return c
	}
	s := &socket{TCPConn: tcp, raw: raw}
	s.in.try = func(fd uintptr) bool { return s.in.call(unix.SYS_RECVFROM, fd, 0) }
	s.out.try = func(fd uintptr) bool { return s.out.call(unix.SYS_SENDTO, fd, unix.MSG_NOSIGNAL|s.flags) }
	return s
}

// call makes the system call. It returns false if the socket is not ready.
func (t *transfer) call(trap, fd, flags uintptr) bool {
	if race { // tell the race detector what package syscall does: a write happens before the read that sees it
		_, _ = syscall.Write(-1, nil)
		defer syscall.Read(int(fd), nil)
	}
	for {
		n, _, errno := unix.RawSyscall6(trap, fd, uintptr(unsafe.Pointer(&t.p[0])), uintptr(len(t.p)), flags, 0, 0)
		if errno != unix.EINTR {
			t.n, t.errno = int(n), errno
			return errno != unix.EAGAIN
		}
	}
}

// result returns the result of a transfer, with the errors of package net. err is that of the wait for the socket.
func (t *transfer) result(op string, err error) (int, error) {
	t.p = nil
	switch {
	case err != nil:
		return 0, err
	case t.errno != 0:
		return 0, &net.OpError{Op: op, Net: "tcp", Err: os.NewSyscallError(op, t.errno)}
	case t.n == 0:
		return 0, io.EOF
	}
	return t.n, nil
}

func (s *socket) Read(p []byte) (int, error) {
	if len(p) == 0 || len(p) > maxRawRead {
		return s.TCPConn.Read(p)
	}
	s.in.p = p
	return s.in.result("read", s.raw.Read(s.in.try))
}

func (s *socket) Write(p []byte) (int, error) { return s.write(p, 0) }

// WriteMore is like Write, but lets the kernel keep p to send it together with the next write, which must follow soon. w must
// come from New.
func WriteMore(w io.Writer, p []byte) (int, error) {
	if s, ok := w.(*socket); ok {
		return s.write(p, unix.MSG_MORE)
	}
	return w.Write(p)
}

func (s *socket) write(p []byte, flags uintptr) (int, error) {
	if len(p) == 0 || len(p) > maxRawWrite {
		return s.TCPConn.Write(p)
	}
	s.flags = flags
	for written := 0; ; {
		s.out.p = p[written:]
		n, err := s.out.result("write", s.raw.Write(s.out.try))
		if written += n; err != nil || written == len(p) {
			return written, err
		}
	}
}
