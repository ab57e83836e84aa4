package datadir

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"github.com/aureole-cloud/aureole/storage/pebbledb/mirrorfs"
	"github.com/aureole-cloud/aureole/storage/platform"
)

// A CLI command may be given only a data directory whose disk has failed, and must still find the server. So a server
// with several directories listens on an abstract Unix socket for each. The socket needs no disk, and replies with the
// path of a working directory. Anybody can listen on such a socket, so both ends accept only their own user and root.

// preferFirst is how long a command waits for one directory of a running server before it tries the next.
const preferFirst = 250 * time.Millisecond

func announcement(path string) *net.UnixAddr {
	return &net.UnixAddr{Net: "unix", Name: fmt.Sprintf("@aureole/%x", sha256.Sum256([]byte(path)))}
}

// trusted reports whether the peer is root or this process's user. If so, it also sets a deadline on c.
func trusted(c *net.UnixConn) bool {
	user, err := platform.PeerUser(c)
	return err == nil && (user == 0 || int(user) == os.Geteuid()) &&
		c.SetDeadline(time.Now().Add(2*mirrorfs.Deadline)) == nil
}

// announce opens the abstract socket of each directory that lacks one. The caller must hold d.mu.
func (d *Dir) announce() {
	for _, k := range d.disks {
		if d.admin == nil || len(d.disks) == 1 {
			return
		}
		// This fails harmlessly if the socket is already open.
		if l, err := net.ListenUnix("unix", announcement(k.path)); err == nil {
			d.admin.serve(l, func(c net.Conn) {
				if trusted(c.(*net.UnixConn)) {
					_ = json.NewEncoder(c).Encode(firstResponding(d.Paths()))
				}
				_ = c.Close()
			})
		}
	}
}

// findRunning returns a directory in which the server of paths responds, or "". It asks the server first, because a
// process that has touched a hanging disk may be unable to exit.
func findRunning(paths []string) (working string) {
	for _, path := range paths {
		if c, err := net.DialUnix("unix", nil, announcement(path)); err == nil {
			ok := trusted(c) && json.NewDecoder(io.LimitReader(c, 1<<16)).Decode(&working) == nil
			_ = c.Close()
			if ok && firstResponding([]string{working}) != "" {
				return working
			}
		}
	}
	if len(paths) == 1 {
		return ""
	}
	return firstResponding(paths)
}

// firstResponding returns the first directory that can be read and has the socket of a running server, or "".
func firstResponding(paths []string) string {
	found := make(chan string, len(paths))
	for i, path := range paths {
		go func() {
			c, err := DialAdmin(context.Background(), path)
			if err == nil {
				_ = c.Close()
				_, err = ReadManifest(path)
			}
			if err != nil {
				found <- ""
				return
			}
			found <- path
		}()
		wait := preferFirst
		if i == len(paths)-1 {
			wait = mirrorfs.Deadline
		}
		select {
		case path := <-found:
			if path != "" {
				return path
			}
		case <-time.After(wait):
		}
	}
	return ""
}
