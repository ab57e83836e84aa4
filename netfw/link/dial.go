package link

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"

	"github.com/mdlayher/socket"
	"golang.org/x/sys/unix"
)

// TapSocket is a TCP socket that sends and receives only on one tap, and is not connected yet.
type TapSocket struct{ conn *socket.Conn }

// NewTapSocket opens a socket with an IPv4 address of the router, on the tap with a link index. The caller must call
// Connect.
func (n *Namespace) NewTapSocket(index int, from netip.Addr) (*TapSocket, error) {
	var conn *socket.Conn
	err := n.Do(func() (err error) {
		conn, err = socket.Socket(unix.AF_INET, unix.SOCK_STREAM, 0, "tcp", nil)
		return err
	})
	if err == nil {
		err = errors.Join(conn.SetsockoptInt(unix.SOL_SOCKET, unix.SO_BINDTOIFINDEX, index),
			conn.Bind(&unix.SockaddrInet4{Addr: from.As4()}))
		if err == nil {
			return &TapSocket{conn}, nil
		}
		err = errors.Join(err, conn.Close())
	}
	return nil, fmt.Errorf("TCP socket in %s: %w", n.Name, err)
}

// Connect connects to an IPv4 address. The TapSocket cannot be used again.
func (s *TapSocket) Connect(ctx context.Context, to netip.AddrPort) (net.Conn, error) {
	defer s.conn.Close()
	if _, err := s.conn.Connect(ctx, &unix.SockaddrInet4{Addr: to.Addr().As4(), Port: int(to.Port())}); err != nil {
		return nil, err
	}
	raw, err := s.conn.SyscallConn()
	if err != nil {
		return nil, err
	}
	// net.FileConn needs an os.File, which must own its descriptor.
	var copied int
	var copyErr error
	err = raw.Control(func(fd uintptr) { copied, copyErr = unix.FcntlInt(fd, unix.F_DUPFD_CLOEXEC, 0) })
	if err = errors.Join(err, copyErr); err != nil {
		return nil, err
	}
	file := os.NewFile(uintptr(copied), "tcp")
	defer file.Close()
	return net.FileConn(file)
}
