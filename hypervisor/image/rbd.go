package image

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"time"

	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/hypervisor/confine"
)

// RBDHeaderSize is the space for the LUKS header of an encrypted RBD image. librbd needs a whole object.
const RBDHeaderSize = 4 << 20

// rbdTimeout limits each request of a Device on RBD, because librbd waits forever for a cluster that is down or full.
const rbdTimeout = 2 * time.Minute

// serveRBD runs qemu-nbd for an RBD image, and closes the listener. The tool needs the network, so it cannot be
// confined. It runs without privileges, and parses no disk format.
func serveRBD(ctx context.Context, d *hypervisor.Disk, listener *net.UnixListener) error {
	socket, err := listener.File()
	if err := errors.Join(err, listener.Close()); err != nil {
		return err
	}
	defer socket.Close()
	// The protocol of socket activation wants the tool's own process ID.
	cmd := exec.CommandContext(ctx, "sh", "-c", `LISTEN_PID=$$ exec qemu-nbd "$@"`, "sh", "--cache=none")
	cmd.Env = []string{"LISTEN_FDS=1", "LC_ALL=C", "PATH=/usr/local/bin:/usr/bin:/bin"}
	cmd.Dir, cmd.ExtraFiles, cmd.SysProcAttr = "/", []*os.File{socket}, confine.Unconfined(confine.Nobody)
	for id, key := range map[string]hypervisor.Key{"cephx,format=base64": d.RBD.Key, "key": d.Key} {
		if key == "" {
			continue
		}
		pipe, err := secretPipe(key)
		if err != nil {
			return err
		}
		defer pipe.Close()
		cmd.ExtraFiles = append(cmd.ExtraFiles, pipe)
		cmd.Args = append(cmd.Args, fmt.Sprintf("--object=secret,id=%s,file=/dev/fd/%d", id, 2+len(cmd.ExtraFiles)))
	}
	if d.ReadOnly {
		cmd.Args = append(cmd.Args, "--read-only")
	}
	cmd.Args = append(cmd.Args, node{"driver": "raw", "file": rbdNode(d)}.name())
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	runtime.LockOSThread() // the kernel kills the tool when the thread that started it ends
	defer runtime.UnlockOSThread()
	if err = cmd.Start(); err == nil {
		socket.Close() // so that the client notices when the tool exits
		err = cmd.Wait()
	}
	if err != nil {
		return fmt.Errorf("qemu-nbd for %s: %w: %.1000s", d.RBD.Source(), err, bytes.TrimSpace(stderr.Bytes()))
	}
	return nil
}

// secretPipe returns a pipe that holds a key, and that a child process of another user can open as /dev/fd/N.
func secretPipe(key hypervisor.Key) (*os.File, error) {
	r, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	_, err = w.WriteString(string(key))
	if err := errors.Join(err, w.Close(), r.Chmod(0o444)); err != nil {
		return nil, errors.Join(err, r.Close())
	}
	return r, nil
}

func rbdNode(d *hypervisor.Disk) node {
	r := d.RBD
	var servers []node
	for _, m := range r.Monitors {
		host, port, _ := net.SplitHostPort(m) // the tool rejects an empty host
		servers = append(servers, node{"host": host, "port": port})
	}
	n := node{"driver": "rbd", "pool": r.Pool, "image": r.Image, "server": servers, "user": r.User,
		"key-secret": "cephx"}
	if r.Snapshot != "" {
		n["snapshot"] = r.Snapshot
	}
	if d.Key != "" {
		n["encrypt"] = node{"format": "luks", "key-secret": "key"}
	}
	return n
}

// RBDHeader returns a new LUKS header, to be written to the start of an RBD image. "rbd encryption format" would make
// every later open spend seconds on deriving a key from a passphrase that is already random.
func RBDHeader(ctx context.Context, key hypervisor.Key) ([]byte, error) {
	dir, err := os.MkdirTemp("", "luks")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	f, err := os.OpenFile(filepath.Join(dir, "header"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	d := &hypervisor.Disk{Path: f.Name(), Key: key}
	if err := create(ctx, d, RBDHeaderSize, "-f", "luks", "-o", "key-secret=key,iter-time=10"); err != nil {
		return nil, err
	}
	header := make([]byte, RBDHeaderSize)
	if _, err := io.ReadFull(f, header); err != nil {
		return nil, err
	}
	const payloadOffset, sectorSize = 104, 512 // from the LUKS1 specification
	binary.BigEndian.PutUint32(header[payloadOffset:], RBDHeaderSize/sectorSize)
	return header, nil
}
