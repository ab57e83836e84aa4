package main

import (
	"errors"
	"io"
	"net"

	"golang.org/x/sys/unix"
)

// discard removes n bytes from the connection without copying them (MSG_TRUNC, see tcp(7)). So the client uses as
// little of this machine as if it ran on another one. A normal read would load every byte through the CPU caches that
// the client shares with the server. Nothing is written to window; its length is the maximum number of bytes for one
// call.
func discard(conn net.Conn, n int64, window []byte) error {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		_, err := io.CopyN(io.Discard, conn, n)
		return err
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return err
	}
	for n > 0 {
		var got int
		var rerr error
		err := raw.Read(func(fd uintptr) bool {
			got, _, rerr = unix.Recvfrom(int(fd), window[:min(n, int64(len(window)))], unix.MSG_TRUNC)
			return !errors.Is(rerr, unix.EAGAIN)
		})
		switch {
		case err != nil:
			return err
		case rerr != nil:
			return rerr
		case got == 0:
			return io.ErrUnexpectedEOF
		}
		n -= int64(got)
	}
	return nil
}
