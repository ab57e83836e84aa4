//go:build linux

package fence

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/signal"
	"sync"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// keeper is the state of the helper process whose death stops the guarded processes. A kernel timer kills it when the
// lease expires.
type keeper struct {
	mu    sync.Mutex
	timer int32
	pipes map[int][2]int // keyed by PID
}

// Keep makes this process a keeper. socket is the standard input that a Fence has given it. Keep returns only after an
// error, and the process must then exit.
func Keep(socket *os.File) error {
	l, err := net.FileListener(socket)
	if err != nil {
		return fmt.Errorf("fence: only a server can start the keeper: %w", err)
	}
	signal.Ignore(unix.SIGHUP, unix.SIGINT)
	k := &keeper{pipes: map[int][2]int{}}
	event := struct { // struct sigevent
		_      uintptr
		signal int32
		_      [60]byte // begins with SIGEV_SIGNAL, which is 0
	}{signal: int32(unix.SIGKILL)}
	if _, _, errno := unix.Syscall(unix.SYS_TIMER_CREATE, unix.CLOCK_BOOTTIME, uintptr(unsafe.Pointer(&event)),
		uintptr(unsafe.Pointer(&k.timer))); errno != 0 {
		return fmt.Errorf("fence: timer: %w", errno)
	}
	if err := k.dieAt(Now() + callLimit); err != nil { // every connection begins with the real deadline
		return err
	}
	for {
		c, err := l.Accept()
		if err != nil {
			return err
		}
		go k.serve(c) // ends with the process at the latest
	}
}

func (k *keeper) serve(c net.Conn) {
	defer c.Close()
	for in := json.NewDecoder(c); ; {
		var r request
		if in.Decode(&r) != nil {
			return
		}
		problem := ""
		if err := k.do(r); err != nil {
			problem = err.Error()
		}
		if json.NewEncoder(c).Encode(problem) != nil {
			return
		}
	}
}

func (k *keeper) do(r request) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	switch {
	case r.Deadline > 0:
		return k.dieAt(r.Deadline)
	case r.Guard > 0:
		return k.guard(r.Guard)
	case r.Continue > 0:
		return unix.Kill(r.Continue, unix.SIGCONT)
	}
	return errors.New("unknown request")
}

func (k *keeper) dieAt(deadline time.Duration) error {
	at := unix.ItimerSpec{Value: unix.NsecToTimespec(int64(deadline))}
	if _, _, errno := unix.Syscall6(unix.SYS_TIMER_SETTIME, uintptr(k.timer), unix.TIMER_ABSTIME,
		uintptr(unsafe.Pointer(&at)), 0, 0, 0); errno != 0 {
		return fmt.Errorf("set the timer: %w", errno)
	}
	return nil
}

// guard arms both ends of a pipe: the end that the kernel closes first makes the other end send the signal. The kernel
// refers to the process itself, not to its ID, so a later process with the same ID gets no signal.
func (k *keeper) guard(pid int) error {
	// First release the pipes of processes that have exited.
	for other, pipe := range k.pipes {
		if errors.Is(unix.Kill(other, 0), unix.ESRCH) {
			_, _ = unix.Close(pipe[0]), unix.Close(pipe[1])
			delete(k.pipes, other)
		}
	}
	if err := unix.Kill(pid, 0); err != nil {
		return fmt.Errorf("process %d: %w", pid, err)
	}
	var owner unix.Stat_t // for a signal from a pipe the kernel looks at user ids, not at capabilities
	if me := os.Geteuid(); me != 0 && (unix.Stat(fmt.Sprint("/proc/", pid), &owner) != nil || int(owner.Uid) != me) {
		return fmt.Errorf("process %d belongs to another user, and this one is not root", pid)
	}
	pipe, ok := k.pipes[pid]
	if !ok {
		if err := unix.Pipe2(pipe[:], unix.O_CLOEXEC); err != nil {
			return err
		}
		k.pipes[pid] = pipe
	}
	for _, end := range pipe {
		for _, set := range [][2]int{
			{unix.F_SETSIG, int(unix.SIGSTOP)}, {unix.F_SETOWN, pid}, {unix.F_SETFL, unix.O_ASYNC},
		} {
			if _, err := unix.FcntlInt(uintptr(end), set[0], set[1]); err != nil {
				return fmt.Errorf("guard process %d: %w", pid, err)
			}
		}
	}
	return nil
}
