package datadir

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/storage/pebbledb/mirrorfs"
	"github.com/aureole-cloud/aureole/storage/platform"
)

// adminSocket is the UNIX socket of the admin API in the data directory. Only root and the user of the server can
// connect to it or replace it, so neither side needs further authentication.
const adminSocket = "admin.sock"

// maxSocketPath is the maximum length of a UNIX socket's path. sun_path has 108 bytes on Linux and 104 on other
// systems, including the final zero.
const maxSocketPath = 103

// ListenAdmin listens on the sockets of the admin API, in all directories that work now or later.
func (d *Dir) ListenAdmin(context.Context) (net.Listener, error) {
	l := &adminListener{dir: d, conns: make(chan net.Conn), closed: make(chan struct{})}
	d.mu.Lock()
	d.admin = l
	d.announce()
	d.mu.Unlock()
	if errs := onEach(d.working(), 1, d.listenIn); !slices.Contains(errs, nil) {
		return nil, errors.Join(errs[0], l.Close())
	}
	return l, nil
}

// adminListener accepts the connections of several sockets.
type adminListener struct {
	dir     *Dir
	conns   chan net.Conn
	closed  chan struct{}
	sockets sync.Map // holds net.Listener
}

// serve passes the connections of a socket to handle, until the socket or l is closed. The caller must hold Dir.mu.
func (l *adminListener) serve(socket net.Listener, handle func(net.Conn)) {
	l.sockets.Store(socket, nil)
	go func() {
		defer l.sockets.Delete(socket)
		for {
			if c, err := socket.Accept(); err == nil {
				handle(c)
			} else if errors.Is(err, net.ErrClosed) {
				return
			} else {
				time.Sleep(100 * time.Millisecond) // until there is a free descriptor
			}
		}
	}()
}

func (l *adminListener) Addr() net.Addr { return &net.UnixAddr{Net: "unix", Name: adminSocket} }

func (l *adminListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *adminListener) Close() error {
	l.dir.mu.Lock()
	if l.dir.admin == l {
		l.dir.admin = nil
		close(l.closed)
	}
	l.dir.mu.Unlock()
	var sockets []net.Listener
	for s := range l.sockets.Range {
		sockets = append(sockets, s.(net.Listener))
	}
	// Close the sockets concurrently, with a timeout, since a disk may hang.
	mirrorfs.Race(len(sockets), 0, func(i int) error { return sockets[i].Close() })
	return nil
}

// listenIn adds the socket of a directory to the listener of the admin API, if there is one.
func (d *Dir) listenIn(k *disk) error {
	socket, err := listenAt(k.path)
	if err != nil {
		return err
	}
	d.mu.Lock()
	l := d.admin
	if l != nil {
		l.serve(socket, func(c net.Conn) {
			select {
			case l.conns <- c:
			case <-l.closed:
				_ = c.Close()
			}
		})
	}
	d.mu.Unlock()
	if l == nil {
		return socket.Close()
	}
	k.hold(socket)
	return nil
}

// listenAt listens on the admin socket in dir. It replaces a socket that a killed server has left, which is safe
// because the directory is locked.
func listenAt(dir string) (net.Listener, error) {
	name := filepath.Join(dir, adminSocket)
	if err := os.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	// The file gets the mode that the socket has before bind. So other users cannot connect at any time.
	lc := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) { _ = unix.Fchmod(int(fd), 0o600) })
	}}
	var l net.Listener
	err := withSocketPath(dir, func(path string) (err error) {
		l, err = lc.Listen(context.Background(), "unix", path)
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
			return nil, fmt.Errorf("%s is not the data directory of a server that was started; specify it with "+
				"--data or AUREOLE_DATA; if its disk is lost, specify another", path)
		}
		return nil, fmt.Errorf("%w on %s; its guests, if any, still run; start it with: aureole serve --data %s",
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
	if !platform.Linux {
		return fmt.Errorf("a socket path may have at most %d bytes; choose a shorter TMPDIR", maxSocketPath)
	}
	dir, err := os.Open(dataDir)
	if err != nil {
		return err
	}
	return errors.Join(f(fmt.Sprintf("/proc/self/fd/%d/%s", dir.Fd(), adminSocket)), dir.Close())
}
