package volumeio

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/signal"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/aureole-cloud/aureole/core/host/agent/internal/keylock"
	"github.com/aureole-cloud/aureole/storage/peer"
	"github.com/aureole-cloud/aureole/storage/volumemirror"
)

const (
	command = "volume-io"
	// serverPoll is the interval at which a helper without a server checks whether one is back, or it may exit.
	serverPoll = 100 * time.Millisecond
)

// Main runs the helper and exits, if this process was started as one. Otherwise it returns.
func Main() {
	if len(os.Args) != 3 || os.Args[1] != command { // the last argument only tells helpers apart in a process list
		return
	}
	l, err := net.FileListener(os.Stdin)
	if err != nil {
		fmt.Fprintln(os.Stderr, "aureole: only a server can start volume-io:", err)
		os.Exit(1)
	}
	signal.Ignore(syscall.SIGHUP, syscall.SIGINT)
	h := &helper{roles: map[string]*role{}, exports: map[*export]bool{}}
	h.run(l.(*net.UnixListener))
	os.Exit(0)
}

// helper is the state of the helper process. Its goroutines end with the process at the latest.
type helper struct {
	server  atomic.Pointer[channel]
	handles atomic.Uint64
	locks   keylock.Locks // keyed by volume; held while its role changes

	mu      sync.Mutex
	roles   map[string]*role // keyed by volume
	exports map[*export]bool
}

// role is the one user of a volume's files: the set of the primary, or the receiver of a mirror.
type role struct {
	account string
	set     *volumemirror.Set // nil for a receiver
	handle  uint64
	epoch   uint32 // of a receiver
	stop    context.CancelFunc
	stuck   atomic.Bool   // it was told to stop long ago
	stopped chan struct{} // closed when the role no longer changes the files, which never happens on a hung disk
}

// run serves one server at a time, until the helper has no work left.
func (h *helper) run(l *net.UnixListener) {
	for wait := sendTimeout; ; wait = serverPoll {
		_ = l.SetDeadline(time.Now().Add(wait))
		conn, err := l.AcceptUnix()
		if err == nil {
			server := newChannel(context.Background(), conn)
			h.server.Store(server)
			go server.run(h.handle)
			<-server.life.Done()
		} else if h.closeUnused() {
			return
		}
	}
}

// closeUnused closes the volumes that no guest has open, and reports whether nothing is left.
func (h *helper) closeUnused() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	used := map[string]bool{}
	for e := range h.exports {
		used[e.volume] = true
	}
	for id, r := range h.roles {
		if r.set != nil && !used[id] {
			r.stop()
		}
	}
	return len(h.roles) == 0 && len(used) == 0
}

// ask calls the server, and waits for one if it is restarting.
func (h *helper) ask(ctx context.Context, op, account, volume string) error {
	for {
		if server := h.server.Load(); server.alive() {
			if _, err := server.call(ctx, &message{Op: op, Account: account, Volume: volume}); err == nil ||
				server.alive() {
				return err
			}
		}
		if !peer.Sleep(ctx, serverPoll) {
			return errors.New("volumeio: the server is not running")
		}
	}
}

func (h *helper) roleOf(volume string) *role {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.roles[volume]
}

// isOpen reports whether the role is that of a working primary. r may be nil.
func (r *role) isOpen() bool { return r != nil && r.set != nil && !r.set.Closed() }

func (h *helper) handle(ctx context.Context, m, result *message) error {
	r := h.roleOf(m.Volume)
	switch {
	case m.Op == opStatus:
		result.States = h.states(m.Volume)
	case m.Op == opOpen, m.Op == opReceive, m.Op == opRelease:
		return h.changeRole(ctx, m, result)
	case m.Op == opEndLinks:
		r.endLink(uint32(m.Number))
	case m.Op == opExport && m.Handle == 0:
		return h.export(ctx, m, nil)
	case !r.isOpen() || r.handle != m.Handle:
		return volumemirror.ErrClosed
	default:
		return h.handleOpen(ctx, r.set, m, result)
	}
	return nil
}

func (h *helper) handleOpen(ctx context.Context, set *volumemirror.Set, m, result *message) error {
	switch m.Op {
	case opExport:
		return h.export(ctx, m, set)
	case opConnect:
		conn, err := peer.Detached{Socket: m.socket, Secret: m.Data}.Resume(true)
		if err != nil {
			return err
		}
		return set.Connect(ctx, conn, m.Placement)
	case opResync:
		return set.Resync(ctx)
	case opTrust:
		return set.Trust(ctx, uint32(m.Number))
	case opScrub:
		corrupt, err := set.Scrub(ctx, m.Name, m.Number)
		result.Number = int64(corrupt)
		return err
	case opPut:
		return set.Put(ctx, m.Name, m.Data)
	case opRemove:
		return set.Remove(ctx, m.Name)
	case opFlush:
		return set.Flush(ctx)
	}
	return fmt.Errorf("volumeio: the running volume-io process is too old for %q; drain and reboot the host", m.Op)
}

func (r *role) state() State {
	s := State{Status: volumemirror.Status{Epoch: r.epoch, Connected: true}, Account: r.account}
	if r.set != nil {
		s.Status, s.Handle, s.Failure = r.set.Status(), r.handle, encodeError(r.set.Failure())
	}
	if r.stuck.Load() && s.Failure == nil { // for example, the disk has hung just as the volume moved here
		s.Failure = &Error{Text: "volumeio: the disk does not respond"}
	}
	return s
}

func (r *role) endLink(below uint32) {
	switch {
	case r == nil, r.state().Epoch >= below:
	case r.set == nil:
		r.stop()
	default:
		r.set.Disconnect()
	}
}

func (h *helper) states(only string) map[string]State {
	h.mu.Lock()
	defer h.mu.Unlock()
	all := map[string]State{}
	for id, r := range h.roles {
		if only == "" || id == only {
			all[id] = r.state()
		}
	}
	return all
}

// changeRole ends the current role of a volume before it begins the next. That is the fence of a mirror: once a host
// has opened a volume, no write of the previous primary reaches the files.
func (h *helper) changeRole(ctx context.Context, m, result *message) error {
	release, err := h.locks.Acquire(ctx, nil, m.Volume)
	if err != nil {
		return err
	}
	defer release()
	switch old := h.roleOf(m.Volume); {
	case ctx.Err() != nil:
		return ctx.Err()
	case m.Op == opOpen && old.isOpen():
		result.Handle = old.handle
		return nil
	case old != nil:
		old.stop()
		time.AfterFunc(volumemirror.DiskTimeout, func() { old.stuck.Store(true) })
		select {
		case <-old.stopped:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	switch m.Op {
	case opOpen:
		result.Handle, err = h.open(ctx, m)
	case opReceive:
		err = h.receive(m)
	}
	return err
}

// begin registers a role, and removes it when run has returned.
func (h *helper) begin(volume string, r *role, run func(context.Context)) {
	var ctx context.Context
	ctx, r.stop = context.WithCancel(context.Background())
	r.stopped = make(chan struct{})
	h.mu.Lock()
	defer h.mu.Unlock()
	h.roles[volume] = r
	go func() {
		defer close(r.stopped)
		defer r.stop()
		run(ctx)
		h.mu.Lock()
		defer h.mu.Unlock()
		delete(h.roles, volume)
	}()
}

func (h *helper) open(ctx context.Context, m *message) (handle uint64, _ error) {
	set := volumemirror.NewSet(m.Files, func(ctx context.Context) error {
		return h.ask(ctx, opStale, m.Account, m.Volume)
	})
	r := &role{account: m.Account, set: set, handle: h.handles.Add(1)}
	// The role stays after a failure of the local copy, so that the server learns of it.
	h.begin(m.Volume, r, func(ctx context.Context) {
		defer set.Close()
		context.AfterFunc(ctx, set.Close) // interrupts a check
		for peer.Sleep(ctx, volumemirror.CheckInterval) {
			_ = set.Check(ctx) // the server finds the outcome in the state
		}
	})
	err := set.Open(ctx)
	if err != nil {
		set.Close()
	}
	return r.handle, err
}

func (h *helper) receive(m *message) error {
	conn, err := peer.Detached{Socket: m.socket, Secret: m.Data}.Resume(false)
	if err != nil {
		return err
	}
	h.begin(m.Volume, &role{account: m.Account, epoch: m.Placement.Epoch}, func(ctx context.Context) {
		defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
		_ = m.Files.Serve(conn) // the primary gets the error, and logs it
	})
	return nil
}
