// Package ceph drives a Ceph pool through the commands rbd, rados and ceph, so that the binary needs no cgo.
//
// It guarantees that no call waits forever for a cluster that is down, slow or full, and that no key appears in a
// command line, a file or an error. It needs the package ceph-common of Ceph 16 or later, and reads no ceph.conf. It
// does not know which images are whose.
package ceph

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/hypervisor/confine"
)

// The errors that calls wrap.
var (
	ErrNotFound = errors.New("not found in Ceph")
	ErrDenied   = errors.New("access denied by Ceph")
	ErrTimeout  = errors.New("no response from Ceph")
)

const (
	// timeouts limit the connection and each request, in seconds. By default librados never gives up on a request.
	timeouts = "--client_mount_timeout=10 --rados_mon_op_timeout=20 --rados_osd_op_timeout=30"
	// shortCall limits a command, and longCall a command that visits all objects of an image.
	shortCall, longCall = time.Minute, 24 * time.Hour
	maxOutput           = 64 << 20
)

// Client is a Ceph user's access to a pool.
type Client struct {
	Monitors []string // HOST:PORT
	Pool     string
	User     string // without "client."
	Key      hypervisor.Key
	// AsNobody runs the commands as the user nobody, whose other processes can read the key.
	AsNobody bool
}

// uid returns the user for commands. They never run as root, because they parse image headers that a guest's emulator
// can write.
func (c *Client) uid() uint32 {
	const unallocated = 65533 // neither Debian nor systemd gives it to an account
	if c.AsNobody {
		return confine.Nobody
	}
	return unallocated
}

// command is one run of a program.
type command struct {
	args   []string
	limit  time.Duration
	stdin  io.Reader
	stdout io.Writer
}

func (c *Client) run(ctx context.Context, r command) error {
	limited, cancel := context.WithTimeout(ctx, r.limit)
	defer cancel()
	cmd := exec.CommandContext(limited, r.args[0], r.args[1:]...)
	cmd.Env = []string{"LC_ALL=C", "PATH=/usr/local/bin:/usr/bin:/bin", fmt.Sprintf(
		"CEPH_ARGS=-c /dev/null --keyring=/dev/null --auth_client_required=cephx %s -m %s --id %s --key=%s",
		timeouts, strings.Join(c.Monitors, ","), c.User, string(c.Key))}
	stderr := &tail{limit: 4096}
	cmd.Dir, cmd.SysProcAttr, cmd.WaitDelay = "/", confine.Unconfined(c.uid()), 5*time.Second
	cmd.Stdin, cmd.Stdout, cmd.Stderr = r.stdin, r.stdout, stderr
	runtime.LockOSThread() // the kernel kills the command when the thread that started it ends
	defer runtime.UnlockOSThread()
	err := cmd.Run()
	// rbd and ceph exit with an errno, but rados always with 1.
	code, last := syscall.Errno(cmd.ProcessState.ExitCode()), stderr.lastLine()
	says := func(text string) bool { return strings.Contains(last, text) }
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return ctx.Err()
	case errors.Is(err, exec.ErrNotFound):
		return fmt.Errorf("%w; install the package ceph-common on this node", err)
	// With a wrong key, the command tries again until its connection times out.
	case bytes.Contains(stderr.data, []byte("handle_auth_bad_method")):
		err = ErrDenied
	case limited.Err() != nil, code == syscall.ETIMEDOUT, says("timed out"):
		err = ErrTimeout
	case code == syscall.EACCES, says("(1) Operation not permitted"), says("ermission denied"):
		err = ErrDenied
	case says("(2) No such file") && !says("error opening pool"):
		err = ErrNotFound
	}
	return fmt.Errorf("%s: %w: %.300s", strings.Join(r.args, " "), err, strings.ReplaceAll(last, string(c.Key), "***"))
}

func (c *Client) do(ctx context.Context, args ...string) error {
	return c.run(ctx, command{args: args, limit: shortCall})
}

// query decodes the first JSON value that a command prints.
func (c *Client) query(ctx context.Context, result any, args ...string) error {
	out := &tail{limit: maxOutput}
	if err := c.run(ctx, command{args: append(args, "--format=json"), limit: shortCall, stdout: out}); err != nil {
		return err
	}
	if err := json.NewDecoder(bytes.NewReader(out.data)).Decode(result); err != nil {
		return fmt.Errorf("output of %s: %w", strings.Join(args, " "), err)
	}
	return nil
}

// tail keeps the last bytes that are written to it.
type tail struct {
	limit int
	data  []byte
}

func (t *tail) Write(p []byte) (int, error) {
	t.data = append(t.data, p...)
	t.data = t.data[max(0, len(t.data)-t.limit):]
	return len(p), nil
}

func (t *tail) lastLine() string {
	text := bytes.TrimSpace(t.data)
	return string(text[bytes.LastIndexByte(text, '\n')+1:])
}

func ignoreNotFound(err error) error {
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	return err
}

// Status is the state of a cluster.
type Status struct {
	FSID   string
	Health struct {
		// Checks are the failing health checks, by code, such as OSD_FULL.
		Checks map[string]struct {
			Summary struct{ Message string }
			Muted   bool
		}
	}
}

// Status asks the monitors for the state of the cluster.
func (c *Client) Status(ctx context.Context) (s Status, err error) {
	err = c.query(ctx, &s, "ceph", "status")
	return s, err
}

// Fullness reports whether the pool takes no more writes or is close to that, because of an OSD or of its quota.
func (c *Client) Fullness(ctx context.Context) (full, nearly bool, _ error) {
	var pools []struct {
		Name  string `json:"pool_name"`
		Flags string `json:"flags_names"`
	}
	err := c.query(ctx, &pools, "ceph", "osd", "pool", "ls", "detail")
	for _, p := range pools {
		if p.Name == c.Pool {
			return strings.Contains(","+p.Flags, ",full"), strings.Contains(p.Flags, "full"), err
		}
	}
	return false, false, err
}

// ReadObject returns a RADOS object of at most 4 KiB, or "" if there is none.
func (c *Client) ReadObject(ctx context.Context, name string) (string, error) {
	out := &tail{limit: 4096}
	err := c.run(ctx, command{args: []string{"rados", "-p", c.Pool, "get", name, "-"}, limit: shortCall, stdout: out})
	return string(out.data), ignoreNotFound(err)
}

// WriteObject replaces a small RADOS object.
func (c *Client) WriteObject(ctx context.Context, name, content string) error {
	return c.run(ctx, command{
		args: []string{"rados", "-p", c.Pool, "put", name, "-"}, limit: shortCall, stdin: strings.NewReader(content),
	})
}

// RemoveObject removes a RADOS object if it exists.
func (c *Client) RemoveObject(ctx context.Context, name string) error {
	return ignoreNotFound(c.do(ctx, "rados", "-p", c.Pool, "rm", name))
}
