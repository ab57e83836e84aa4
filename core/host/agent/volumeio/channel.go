package volumeio

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/storage/volumemirror"
)

// The calls of the server. See the methods of Client and Volume.
const (
	opOpen, opReceive, opRelease, opEndLinks, opExport = "open", "receive", "release", "end-links", "export"
	opConnect, opResync, opTrust, opScrub              = "connect", "resync", "trust", "scrub"
	opPut, opRemove, opFlush, opStatus                 = "put", "remove", "flush", "status"
)

// The calls of the helper. See Config.
const opStale, opActivate = "stale", "activate"

// Either end sends these about a call.
const opResult, opCancel = "result", "cancel"

const sendTimeout = 30 * time.Second

// message is a call or its result. Each kind uses some of the fields.
type message struct {
	Op        string
	Call      uint64
	Account   string                 `json:",omitempty"`
	Volume    string                 `json:",omitempty"`
	Handle    uint64                 `json:",omitempty"` // tells the open sets of one volume apart
	Files     volumemirror.Files     `json:",omitzero"`
	Placement volumemirror.Placement `json:",omitzero"`
	Name      string                 `json:",omitempty"`
	Data      []byte                 `json:",omitempty"`
	Number    int64                  `json:",omitempty"`
	States    map[string]State       `json:",omitempty"`
	Error     *Error                 `json:",omitempty"`
	HasSocket bool                   `json:",omitempty"`

	socket *os.File // passed beside the message
}

// Error is an error of the other process. errors.Is recognizes the errors of package volumemirror, and ENOSPC.
type Error struct {
	Text  string
	Kinds []string `json:",omitempty"`
}

func errorKinds() map[string]error {
	return map[string]error{
		"closed": volumemirror.ErrClosed, "truncated": volumemirror.ErrTruncated, "outdated": volumemirror.ErrOutdated,
		"split-brain": volumemirror.ErrSplitBrain, "full": unix.ENOSPC,
	}
}

func encodeError(err error) *Error {
	if err == nil {
		return nil
	}
	e := &Error{Text: err.Error()}
	for kind, known := range errorKinds() {
		if errors.Is(err, known) {
			e.Kinds = append(e.Kinds, kind)
		}
	}
	return e
}

func (e *Error) Error() string { return e.Text }

// Is supports errors.Is.
func (e *Error) Is(target error) bool {
	return slices.ContainsFunc(e.Kinds, func(kind string) bool { return errorKinds()[kind] == target })
}

// channel carries concurrent calls in both directions between the server and the helper. A handler's context is
// canceled before any call is read that its caller made after giving up. So a handler that checks its context under a
// lock cannot undo a later call.
type channel struct {
	conn    *net.UnixConn
	life    context.Context
	end     context.CancelCauseFunc
	sockets []*os.File // received before their messages were decoded
	sending sync.Mutex

	mu      sync.Mutex
	calls   uint64
	waiting map[uint64]chan *message
	serving map[uint64]context.CancelFunc
}

// handler serves a call. The request's socket is closed when it returns.
type handler func(ctx context.Context, request, result *message) error

func newChannel(ctx context.Context, conn *net.UnixConn) *channel {
	c := &channel{conn: conn, waiting: map[uint64]chan *message{}, serving: map[uint64]context.CancelFunc{}}
	c.life, c.end = context.WithCancelCause(ctx)
	context.AfterFunc(c.life, func() { _ = conn.Close() })
	return c
}

// alive reports whether calls can be made. c may be nil.
func (c *channel) alive() bool { return c != nil && c.life.Err() == nil }

// Read reads from the connection, and keeps the sockets that arrive.
func (c *channel) Read(p []byte) (int, error) {
	control := make([]byte, unix.CmsgSpace(4))
	n, controlLen, _, _, err := c.conn.ReadMsgUnix(p, control)
	if err != nil {
		return 0, err
	}
	all, err := unix.ParseSocketControlMessage(control[:controlLen])
	for _, m := range all {
		descriptors, _ := unix.ParseUnixRights(&m) // run notices a missing socket
		for _, fd := range descriptors {
			c.sockets = append(c.sockets, os.NewFile(uintptr(fd), "socket"))
		}
	}
	return n, err
}

// run serves the other end until the channel ends, and waits for the handlers.
func (c *channel) run(handle handler) {
	var handlers sync.WaitGroup
	defer handlers.Wait()
	for in := json.NewDecoder(c); ; {
		m := new(message)
		err := in.Decode(m)
		if err == nil && m.HasSocket && len(c.sockets) == 0 {
			err = unix.EMFILE
		}
		if err != nil {
			c.end(fmt.Errorf("volumeio: connection between the server and the volume-io process: %w", err))
			return
		}
		if m.HasSocket {
			m.socket, c.sockets = c.sockets[0], c.sockets[1:]
		}
		c.mu.Lock()
		switch caller, cancel := c.waiting[m.Call], c.serving[m.Call]; {
		case m.Op == opResult && caller != nil:
			caller <- m
		case m.Op == opCancel && cancel != nil:
			cancel()
		case m.Op != opResult && m.Op != opCancel:
			var ctx context.Context
			ctx, c.serving[m.Call] = context.WithCancel(c.life)
			handlers.Go(func() { c.serve(ctx, m, handle) })
		}
		c.mu.Unlock()
	}
}

func (c *channel) serve(ctx context.Context, request *message, handle handler) {
	result := &message{Op: opResult, Call: request.Call}
	result.Error = encodeError(handle(ctx, request, result))
	if request.socket != nil {
		_ = request.socket.Close()
	}
	c.send(result)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.serving[request.Call]()
	delete(c.serving, request.Call)
}

// send ends the channel if it fails.
func (c *channel) send(m *message) {
	var control []byte
	if m.HasSocket = m.socket != nil; m.HasSocket {
		// Fd would put the socket into blocking mode.
		if raw, err := m.socket.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { control = unix.UnixRights(int(fd)) })
		}
	}
	text, _ := json.Marshal(m) // all fields encode
	c.sending.Lock()
	defer c.sending.Unlock()
	_ = c.conn.SetWriteDeadline(time.Now().Add(sendTimeout)) // fails only if the write does
	n, _, err := c.conn.WriteMsgUnix(text, control, nil)
	if err == nil && n < len(text) {
		_, err = c.conn.Write(text[n:])
	}
	if err != nil {
		c.end(fmt.Errorf("volumeio: send %s: %w", m.Op, err))
	}
}

// call returns a result that is never nil.
func (c *channel) call(ctx context.Context, m *message) (*message, error) {
	if err := ctx.Err(); err != nil {
		return new(message), err
	}
	result := make(chan *message, 1)
	c.mu.Lock()
	c.calls++
	m.Call, c.waiting[c.calls] = c.calls, result
	c.mu.Unlock()
	defer func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.waiting, m.Call)
	}()
	c.send(m)
	select {
	case r := <-result:
		if r.Error != nil {
			return r, r.Error
		}
		return r, nil
	case <-ctx.Done():
		c.send(&message{Op: opCancel, Call: m.Call})
		return new(message), ctx.Err()
	case <-c.life.Done():
		return new(message), context.Cause(c.life)
	}
}
