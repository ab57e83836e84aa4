package confine

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/storage/platform"
)

// ErrUnavailable means that this host cannot confine a program. The error says what the operator can do.
var ErrUnavailable = errors.New("confinement is unavailable")

// listenerFD is the descriptor on which a program expects the listener of socket activation. The other files follow.
const listenerFD = 3

// Command is one run of a confined program. Give it files and sockets with its methods, and then call Run once.
type Command struct {
	// MemoryLimit is the limit of the child process's address space in bytes. Zero means no limit.
	MemoryLimit uint64
	// Env is the whole environment of the child process.
	Env    []string
	Stdin  io.Reader
	Stdout io.Writer
	// Listener is handed to the child process by systemd's protocol of socket activation. Run closes it.
	Listener *net.UnixListener

	resources []resource
}

// resource is a file or a socket that the child process inherits.
type resource struct {
	path             string
	writable, socket bool
}

// Input lets the child process read a file, and returns the name by which it opens the file.
func (c *Command) Input(path string) string { return procPath(c.add(resource{path: path})) }

// Output lets the child process read and write an existing file, and returns the name by which it opens the file.
func (c *Command) Output(path string) string {
	return procPath(c.add(resource{path: path, writable: true}))
}

// Connection gives the child process a connection to a Unix socket, and returns the number of its descriptor.
func (c *Command) Connection(path string) int { return c.add(resource{path: path, socket: true}) }

func (c *Command) add(r resource) (fd int) {
	c.resources = append(c.resources, r)
	return listenerFD + len(c.resources)
}

func procPath(fd int) string { return "/proc/self/fd/" + strconv.Itoa(fd) }

// Run runs a program from the PATH and waits until it exits. If the child process fails, the error wraps an
// [exec.ExitError] and has the beginning of its standard error.
func (c *Command) Run(ctx context.Context, program string, args ...string) (err error) {
	if c.Listener != nil {
		defer c.Listener.Close()
	}
	if !platform.Linux {
		return fmt.Errorf("%s was not started: %w: it needs Linux", program, ErrUnavailable)
	}
	p := policy{MemoryLimit: c.MemoryLimit, Parent: os.Getpid(), Listens: c.Listener != nil, Env: c.Env}
	if p.Program, err = exec.LookPath(program); err != nil {
		return err
	}
	if p.Program, err = filepath.EvalSymlinks(p.Program); err != nil {
		return err
	}

	// files[0] becomes listenerFD, and stays nil if there is no listener.
	files := make([]*os.File, 1+len(c.resources))
	var sockets []io.Closer
	closeSockets := func() {
		for _, s := range sockets {
			s.Close()
		}
	}
	defer closeSockets()
	if c.Listener != nil {
		if files[0], err = c.Listener.File(); err != nil {
			return err
		}
		sockets = append(sockets, files[0], c.Listener)
	}
	for i, r := range c.resources {
		if r.socket {
			if files[1+i], err = connect(ctx, r.path); err != nil {
				return err
			}
			sockets = append(sockets, files[1+i])
			continue
		}
		// lend opens the file and grants the child's unprivileged user access to it until l.end.
		l, lendErr := lend(r.path)
		if lendErr != nil {
			return lendErr
		}
		defer func() {
			endErr := l.end()
			if err == nil {
				err = endErr
			}
		}()
		files[1+i], p.Groups = l.file, append(p.Groups, l.groups...)
		p.Files = append(p.Files, fileRule{FD: listenerFD + 1 + i, Writable: r.writable})
	}

	encoded, err := json.Marshal(p)
	if err != nil {
		return err
	}
	var stderr headBuffer
	cmd := exec.CommandContext(ctx, "/proc/self/exe",
		append([]string{launcherFlag, string(encoded), program}, args...)...)
	cmd.Env, cmd.Dir, cmd.ExtraFiles, cmd.WaitDelay = []string{}, "/", files, 5*time.Second
	cmd.Stdin, cmd.Stdout, cmd.Stderr = c.Stdin, c.Stdout, &stderr
	runtime.LockOSThread() // the kernel kills the child process when the thread that started it ends
	defer runtime.UnlockOSThread()
	if err = cmd.Start(); err == nil {
		closeSockets() // so that their peers notice when the child process ends
		err = cmd.Wait()
	}
	message := strings.TrimSpace(string(stderr))
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return ctx.Err()
	case cmd.ProcessState.ExitCode() == exitUnavailable:
		return fmt.Errorf("%s was not started: %w: %s", program, ErrUnavailable, message)
	}
	return fmt.Errorf("%w: %.1000s", err, message)
}

func connect(ctx context.Context, path string) (*os.File, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", path)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return conn.(*net.UnixConn).File()
}

// headBuffer keeps the first 4 KiB that are written to it.
type headBuffer []byte

func (b *headBuffer) Write(p []byte) (int, error) {
	*b = append(*b, p[:min(len(p), 4096-len(*b))]...)
	return len(p), nil
}

const (
	// launcherFlag is the first argument of a launcher: this binary, re-executed to confine itself and then exec the
	// child. It has the form of a flag, so that an executable that does not call Main refuses it.
	launcherFlag = "--confine-program"
	// exitUnavailable is the exit status of a launcher that could not confine or start its program.
	exitUnavailable = 125
)

// policy is the sandbox configuration, in JSON. It is the launcher's second argument; the child process's arguments
// follow.
type policy struct {
	Program     string // an absolute path without symbolic links
	Env         []string
	Files       []fileRule
	Groups      []int
	MemoryLimit uint64
	Listens     bool
	Parent      int // the id of the process that started the launcher
}

type fileRule struct {
	FD       int
	Writable bool
}
