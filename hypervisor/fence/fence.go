// Package fence makes the kernel stop processes when a lease expires, even if the lease holder has crashed or hangs.
//
// A small process, the keeper, has a pipe for each guarded process. The pipe is set up so that the kernel sends SIGSTOP
// to that process when it is closed (O_ASYNC and F_SETSIG in fcntl(2)). The keeper also has a timer of the kernel,
// which kills it at the end of the lease (timer_create(2)). So no code has to run for the processes to stop.
//
// # Guarantees
//
//   - A guarded process does not run after the deadline, even if the server or the keeper is killed, stopped or
//     starved.
//   - Only a keeper resumes a stopped process, so no process is resumed after the deadline.
//   - A server that restarts before the deadline finds its keeper, and the processes notice nothing.
//   - Deadlines are on CLOCK_BOOTTIME, which cannot be set and advances while the host is suspended.
//
// # Dependencies
//
// The package knows no VMs and no store. It needs Linux, and permission to signal the processes.
package fence

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/storage/platform"
)

// ErrExpired means that the deadline has passed.
var ErrExpired = errors.New("fence: the lease has expired")

// callLimit is how long the keeper may take to respond.
const callLimit = 5 * time.Second

// Now returns the time since the boot of this host.
func Now() time.Duration {
	var t unix.Timespec
	_ = unix.ClockGettime(platform.ClockBoottime, &t) // fails only for unknown clocks
	return time.Duration(t.Nano())
}

// Fence is the server's side. It starts the keeper when the first process is guarded. It is safe for concurrent use.
type Fence struct {
	directory string
	command   []string

	mu       sync.Mutex
	deadline time.Duration
	child    *exec.Cmd // the last keeper that this process has started
}

// New returns a Fence whose deadline has passed. The keeper's socket is in directory; command is a program that calls
// Keep.
func New(directory string, command ...string) *Fence {
	return &Fence{directory: directory, command: command}
}

// Extend sets the deadline, on the clock of Now. It does not resume processes that were stopped.
func (f *Fence) Extend(ctx context.Context, deadline time.Duration) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.deadline = deadline
	c, err := f.dial(ctx, false)
	// No keeper is running. Guard passes the deadline when it starts one.
	if absent(err) {
		return nil
	}
	if err != nil {
		return err
	}
	return c.Close()
}

// Guard arranges for a process to be stopped whenever the lease expires. It then calls check, and resumes the process
// (SIGCONT) unless check fails or the lease has lapsed at any point in between.
func (f *Fence) Guard(ctx context.Context, pid int, check func() error) error {
	f.mu.Lock()
	c, err := f.dial(ctx, true)
	f.mu.Unlock()
	if err != nil {
		return err
	}
	defer c.Close()
	if err := call(c, request{Guard: pid}); err != nil {
		return err
	}
	if err := check(); err != nil {
		return err
	}
	return call(c, request{Continue: pid}) // the same connection, so the same keeper
}

func absent(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ECONNREFUSED)
}

// dial connects to the keeper and tells it the deadline. With start, it starts a keeper if none is running. f.mu must
// be held.
func (f *Fence) dial(ctx context.Context, start bool) (net.Conn, error) {
	if Now() >= f.deadline {
		return nil, ErrExpired
	}
	if start {
		if err := os.MkdirAll(f.directory, 0o700); err != nil {
			return nil, err
		}
	}
	dir, err := os.Open(f.directory)
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	socket := fmt.Sprintf("/proc/self/fd/%d/socket", dir.Fd()) // the directory's own path may be too long for a socket
	c, err := new(net.Dialer).DialContext(ctx, "unix", socket)
	if start && absent(err) {
		if err := f.start(socket); err != nil {
			return nil, fmt.Errorf("fence: start the keeper: %w", err)
		}
		c, err = new(net.Dialer).DialContext(ctx, "unix", socket)
	}
	if err != nil {
		return nil, fmt.Errorf("fence: %w", err)
	}
	if err := call(c, request{Deadline: f.deadline}); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

func (f *Fence) start(socket string) error {
	if f.child != nil { // the old keeper no longer listens
		_ = f.child.Process.Kill()
		_ = f.child.Wait()
		f.child = nil
	}
	_ = os.Remove(socket) // if the socket remains, Listen reports the error
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: socket})
	if err != nil {
		return err
	}
	defer l.Close()
	l.SetUnlinkOnClose(false)
	file, err := l.File()
	if err != nil {
		return err
	}
	defer file.Close()
	cmd := exec.Command(f.command[0], f.command[1:]...)
	// The keeper inherits the listener as standard input, and gets its own session to outlive the server.
	cmd.Stdin, cmd.Dir, cmd.Env, cmd.SysProcAttr = file, "/", []string{}, &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		return err
	}
	f.child = cmd
	return nil
}

func call(c net.Conn, r request) error {
	var problem string
	if err := errors.Join(c.SetDeadline(time.Now().Add(callLimit)), json.NewEncoder(c).Encode(r),
		json.NewDecoder(c).Decode(&problem)); err != nil {
		return fmt.Errorf("fence: the keeper does not respond: %w", err)
	}
	if problem != "" {
		return fmt.Errorf("fence: %s", problem)
	}
	return nil
}

// Stopped reports whether a process is stopped by a signal.
func Stopped(pid int) bool {
	stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	// The state follows the parenthesized command name, which may itself contain parentheses.
	return bytes.HasPrefix(stat[bytes.LastIndexByte(stat, ')')+1:], []byte(" T"))
}

// request has exactly one field set. The response is a JSON string with the error, or an empty string. A keeper
// outlives upgrades of the server, so neither format may change.
type request struct {
	Deadline time.Duration `json:"deadline,omitempty"`
	Guard    int           `json:"guard,omitempty"`
	Continue int           `json:"continue,omitempty"`
}
