package volumeio

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/aureole-cloud/aureole/storage/peer"
	"github.com/aureole-cloud/aureole/storage/volumemirror"
)

// Config holds the settings of a Client, and the functions that the helper calls.
type Config struct {
	Dir string // for the helper's socket, and for its output if it crashes
	// Stale records the mirror of a volume as stale; see [volumemirror.NewSet].
	Stale func(ctx context.Context, account, volume string) error
	// Activate opens a volume that was exported while it was on another host, before the first write. It must fail
	// unless the volume is on this host by now.
	Activate func(ctx context.Context, account, volume string) error
}

// Client is the server's end. It is safe for concurrent use.
type Client struct {
	cfg  Config
	life context.Context
	work sync.WaitGroup

	mu      sync.Mutex
	channel *channel
	absent  bool // no helper runs, so none will until this client starts one
}

// NewClient returns a client that works until life is done. The binary must call [Main].
func NewClient(life context.Context, cfg Config) *Client { return &Client{cfg: cfg, life: life} }

// Wait waits for the helper's calls to end, once the client's life is done. The helper keeps running.
func (c *Client) Wait() { c.work.Wait() }

// connect returns the channel to the helper. If no helper runs, it starts one if start is set, and else returns nil.
func (c *Client) connect(start bool) (*channel, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.channel.alive():
		return c.channel, nil
	case c.absent && !start, c.life.Err() != nil:
		return nil, c.life.Err()
	}
	conn, err := c.dial(start)
	if c.absent = isAbsent(err); c.absent && !start {
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("volumeio: connect to the volume-io process: %w", err)
	}
	ch := newChannel(c.life, conn)
	c.channel = ch
	c.work.Go(func() {
		ch.run(func(ctx context.Context, m, _ *message) error {
			if m.Op == opStale {
				return c.cfg.Stale(ctx, m.Account, m.Volume)
			}
			return c.cfg.Activate(ctx, m.Account, m.Volume)
		})
	})
	return ch, nil
}

func isAbsent(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ECONNREFUSED)
}

func (c *Client) dial(start bool) (*net.UnixConn, error) {
	if start {
		if err := os.MkdirAll(c.cfg.Dir, 0o700); err != nil {
			return nil, err
		}
	}
	dir, err := os.Open(c.cfg.Dir)
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	// The directory's own path may be too long for a socket.
	socket := &net.UnixAddr{Name: fmt.Sprintf("/proc/self/fd/%d/socket", dir.Fd())}
	conn, err := net.DialUnix("unix", nil, socket)
	if !start || !isAbsent(err) {
		return conn, err
	}
	if err := c.start(socket); err != nil {
		return nil, err
	}
	return net.DialUnix("unix", nil, socket)
}

func (c *Client) start(socket *net.UnixAddr) error {
	_ = os.Remove(socket.Name) // if the socket remains, Listen reports the error
	l, err := net.ListenUnix("unix", socket)
	if err != nil {
		return err
	}
	defer l.Close()
	l.SetUnlinkOnClose(false)
	listener, err := l.File()
	if err != nil {
		return err
	}
	defer listener.Close()
	output, err := os.OpenFile(filepath.Join(c.cfg.Dir, "crash.log"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer output.Close()
	if info, err := output.Stat(); err == nil && info.Size() > 1<<20 {
		_ = output.Truncate(0)
	}
	cmd := &exec.Cmd{
		Path: "/proc/self/exe", Args: []string{"aureole", command, c.cfg.Dir}, Dir: "/", Env: []string{},
		Stdin: listener, Stderr: output, SysProcAttr: &syscall.SysProcAttr{Setsid: true},
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	go func() { _ = cmd.Wait() }() // nobody waits for this, because the helper may outlive the server
	return nil
}

func (c *Client) call(ctx context.Context, start bool, m *message) (*message, error) {
	ch, err := c.connect(start)
	if ch == nil {
		return new(message), err
	}
	return ch.call(ctx, m)
}

// State is what the helper does for a volume.
type State struct {
	volumemirror.Status // if the volume is open; otherwise Epoch and Connected describe the mirror that is received
	Account             string
	Handle              uint64 // 0 unless the volume is open
	Failure             *Error // why the local copy has failed, or nil
}

// States returns the volumes that are open or are being received, by ID. It does not wait for any disk.
func (c *Client) States(ctx context.Context) (map[string]State, error) {
	result, err := c.call(ctx, false, &message{Op: opStatus})
	return result.States, err
}

// State is like States for one volume. It is zero if the helper does nothing for the volume.
func (c *Client) State(ctx context.Context, id string) (State, error) {
	result, err := c.call(ctx, false, &message{Op: opStatus, Volume: id})
	return result.States[id], err
}

// Source names the files of a volume.
type Source struct {
	Account, ID string
	Files       volumemirror.Files
}

func (s Source) message(op string) *message {
	return &message{Op: op, Account: s.Account, Volume: s.ID, Files: s.Files}
}

// Open makes this host the primary of a volume, unless it is that already. It ends a Receive first.
func (c *Client) Open(ctx context.Context, s Source) (*Volume, error) {
	ch, err := c.connect(true)
	if err != nil {
		return nil, err
	}
	result, err := ch.call(ctx, s.message(opOpen))
	if err != nil {
		return nil, err
	}
	return &Volume{channel: ch, id: s.ID, handle: result.Handle}, nil
}

// Receive releases a volume, and then keeps its files as the mirror of the host that has called [Volume.Connect]. It
// returns once that has begun.
func (c *Client) Receive(ctx context.Context, s Source, from peer.Detached, epoch uint32) error {
	m := s.message(opReceive)
	m.socket, m.Data, m.Placement.Epoch = from.Socket, from.Secret, epoch
	_, err := c.call(ctx, true, m)
	return err
}

// Release ends an Open or a Receive, and waits until the helper no longer changes the volume's files. Exports of the
// open volume fail from then on.
func (c *Client) Release(ctx context.Context, id string) error {
	_, err := c.call(ctx, false, &message{Op: opRelease, Volume: id})
	return err
}

// EndLinks closes a volume's connection to or from another host, if it has a placement epoch below the given one.
func (c *Client) EndLinks(ctx context.Context, id string, below uint32) error {
	_, err := c.call(ctx, false, &message{Op: opEndLinks, Volume: id, Number: int64(below)})
	return err
}

// Export has the helper serve a file to an NBD client that has just asked for it. open is nil for a volume that is
// still on another host.
func (c *Client) Export(ctx context.Context, s Source, open *Volume, name string, conn *net.UnixConn) (err error) {
	m := s.message(opExport)
	if m.socket, err = conn.File(); err != nil {
		return err
	}
	defer m.socket.Close()
	m.Name = name
	if open != nil {
		return open.do(ctx, m)
	}
	_, err = c.call(ctx, true, m)
	return err
}

// Volume is a [volumemirror.Set] in the helper. See there for its methods.
type Volume struct {
	channel   *channel
	id        string
	handle    uint64
	abandoned atomic.Bool
}

// Abandon makes Closed true. It does not tell the helper.
func (v *Volume) Abandon() { v.abandoned.Store(true) }

// Closed reports whether the volume has to be opened again.
func (v *Volume) Closed() bool { return v.abandoned.Load() || !v.channel.alive() }

// Matches reports whether a state describes this very opening of the volume.
func (v *Volume) Matches(s State) bool { return s.Handle == v.handle }

func (v *Volume) call(ctx context.Context, m *message) (*message, error) {
	m.Volume, m.Handle = v.id, v.handle
	result, err := v.channel.call(ctx, m)
	if errors.Is(err, volumemirror.ErrClosed) {
		v.Abandon()
	}
	return result, err
}

func (v *Volume) do(ctx context.Context, m *message) error {
	_, err := v.call(ctx, m)
	return err
}

// Connect connects the mirror, whose host calls [Client.Receive].
func (v *Volume) Connect(ctx context.Context, to peer.Detached, p volumemirror.Placement) error {
	return v.do(ctx, &message{Op: opConnect, socket: to.Socket, Data: to.Secret, Placement: p})
}

// Resync makes the connected mirror equal.
func (v *Volume) Resync(ctx context.Context) error { return v.do(ctx, &message{Op: opResync}) }

// Trust succeeds if the mirror may be recorded as in sync.
func (v *Volume) Trust(ctx context.Context, epoch uint32) error {
	return v.do(ctx, &message{Op: opTrust, Number: int64(epoch)})
}

// Scrub returns the number of blocks in which the two copies of a file, or of all files, differ.
func (v *Volume) Scrub(ctx context.Context, name string, rate int64) (corrupt int, _ error) {
	result, err := v.call(ctx, &message{Op: opScrub, Name: name, Number: rate})
	return int(result.Number), err
}

// Put creates a file.
func (v *Volume) Put(ctx context.Context, name string, data []byte) error {
	return v.do(ctx, &message{Op: opPut, Name: name, Data: data})
}

// Remove removes a file.
func (v *Volume) Remove(ctx context.Context, name string) error {
	return v.do(ctx, &message{Op: opRemove, Name: name})
}

// Flush makes all completed changes durable.
func (v *Volume) Flush(ctx context.Context) error { return v.do(ctx, &message{Op: opFlush}) }
