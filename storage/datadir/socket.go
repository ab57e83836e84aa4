package datadir

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"
)

// adminSocket is the UNIX socket of the admin API in the data directory. Only root and the user of the server can
// connect to it or replace it, so neither side needs further authentication.
const adminSocket = "admin.sock"

// maxSocketPath is the maximum length of a UNIX socket's path. sun_path has 108 bytes on Linux and 104 on other
// systems, including the final zero.
const maxSocketPath = 103

// ListenAdmin listens on the socket of the admin API. It replaces a socket that a killed server has left, which is safe
// because the directory is locked.
func (d *Dir) ListenAdmin(ctx context.Context) (net.Listener, error) {
	name := filepath.Join(d.path, adminSocket)
	if err := os.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	// The file gets the mode that the socket has before bind. So other users cannot connect at any time.
	lc := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) { _ = unix.Fchmod(int(fd), 0o600) })
	}}
	var l net.Listener
	err := withSocketPath(d.path, func(path string) (err error) {
		l, err = lc.Listen(ctx, "unix", path)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	l.(*net.UnixListener).SetUnlinkOnClose(false) // the path in the address may be temporary, see withSocketPath
	s := &socketListener{Listener: l, name: name}
	if err := os.Chmod(name, 0o600); err != nil { // on some systems Fchmod has no effect
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// socketListener removes the socket file when it is closed.
type socketListener struct {
	net.Listener
	name string
}

func (s *socketListener) Close() error {
	err := s.Listener.Close()
	if err == nil {
		err = os.Remove(s.name)
	}
	return err
}

// DialAdmin connects to the admin API of the server on the data directory path. It returns ErrNoServer if no server
// runs there.
func DialAdmin(ctx context.Context, path string) (net.Conn, error) {
	var c net.Conn
	err := withSocketPath(path, func(name string) (err error) {
		c, err = new(net.Dialer).DialContext(ctx, "unix", name)
		return err
	})
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ECONNREFUSED): // the server was stopped or killed
		if _, missing := os.Stat(filepath.Join(path, "aureole.json")); errors.Is(missing, fs.ErrNotExist) {
			return nil, fmt.Errorf("%s is no data directory of a server that was started; "+
				"name it by --data or AUREOLE_DATA", path)
		}
		return nil, fmt.Errorf("%w on %s; its guests, if any, still run; start it by: aureole serve --data %s",
			ErrNoServer, path, path)
	case err != nil:
		return nil, fmt.Errorf("admin API of %s: %w", path, err)
	}
	return c, nil
}

// withSocketPath calls f with a path of the admin socket that is short enough for an address. If the directory's path
// is too long, it uses the descriptor of the open directory in /proc.
func withSocketPath(dataDir string, f func(path string) error) error {
	path := filepath.Join(dataDir, adminSocket)
	if len(path) <= maxSocketPath {
		return f(path)
	}
	dir, err := os.Open(dataDir)
	if err != nil {
		return err
	}
	return errors.Join(f(fmt.Sprintf("/proc/self/fd/%d/%s", dir.Fd(), adminSocket)), dir.Close())
}
