package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/connect"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// RPCs for EC2 Instance Connect. Each request is a connectRequest, and the first response frame is a refusal, or empty
// on success. Compute-only nodes serve them but may not call them, so one host cannot reach the guests of another.
const (
	methodConnect peer.Method = 40 // after an empty frame, the connection carries the guest's bytes
	methodAddKey  peer.Method = 41
)

// connectTimeout is how long a host may take to respond to either method.
const connectTimeout = 15 * time.Second

type connectRequest struct {
	Guest connect.Guest
	Port  uint16
	Key   connect.Key
}

// refusal is an error of an agent that is meant for the user.
type refusal struct {
	Kind    errs.Kind
	Reason  errs.Reason
	Message string
}

func hostUnreachable(g connect.Guest, cause error) error {
	e := errs.New(errs.Conflict, connect.NotReachable, "The host of the instance '%s' cannot be reached, or runs an "+
		"older version.", g.Instance)
	e.Err = cause
	return e
}

// Connect implements connect.Hosts.
func (h HostCalls) Connect(ctx context.Context, g connect.Guest, port uint16) (io.ReadWriteCloser, error) {
	if h.isLocal(g.Host) {
		a, err := h.Local.Agent()
		if err != nil {
			return nil, hostUnreachable(g, err)
		}
		return a.Connect(ctx, g, port)
	}
	call, err := h.callHost(ctx, methodConnect, connectRequest{Guest: g, Port: port})
	if err != nil {
		return nil, err
	}
	return hostStream{call.Stream(), call}, nil
}

// hostStream carries the bytes of a guest on another host.
type hostStream struct {
	io.ReadWriter
	call *peer.Conn
}

func (s hostStream) Close() error { s.call.Close(); return nil }

// AddKey implements connect.Hosts.
func (h HostCalls) AddKey(ctx context.Context, g connect.Guest, k connect.Key) error {
	if h.isLocal(g.Host) {
		a, err := h.Local.Agent()
		if err != nil {
			return hostUnreachable(g, err)
		}
		return a.AddKey(ctx, g, k)
	}
	call, err := h.callHost(ctx, methodAddKey, connectRequest{Guest: g, Key: k})
	if err == nil {
		call.Release()
	}
	return err
}

// callHost returns a call that the host of a guest has accepted.
func (h HostCalls) callHost(ctx context.Context, m peer.Method, r connectRequest) (*peer.Conn, error) {
	request, _ := json.Marshal(r) // strings and numbers cannot fail
	call, err := h.Open(ctx, r.Guest.Host, m, request)
	if err != nil {
		return nil, hostUnreachable(r.Guest, err)
	}
	responded := call.Expect(connectTimeout)
	response, err := call.Receive(nil)
	if responded() && err == nil && len(response) == 0 {
		return call, nil
	}
	call.Close()
	var refused refusal
	if err != nil || json.Unmarshal(response, &refused) != nil {
		return nil, hostUnreachable(r.Guest, err)
	}
	return nil, errs.New(refused.Kind, refused.Reason, "%s", refused.Message)
}

// refuse converts a host agent's error, which may be nil, into an RPC handler's result.
func refuse(err error) ([]byte, error) {
	if e, ok := errors.AsType[*errs.E](err); ok {
		return json.Marshal(refusal{e.Kind, e.Reason, e.Msg})
	}
	return nil, err
}

// readRequest decodes a request, which must be for a guest of this node.
func (h HostCalls) readRequest(request []byte) (r connectRequest, err error) {
	if err = json.Unmarshal(request, &r); err == nil && !h.isLocal(r.Guest.Host) {
		err = errors.New("the request is for another host")
	}
	return r, err
}

func (h HostCalls) serveAddKey(ctx context.Context, _ *peer.Conn, request []byte) ([]byte, error) {
	r, err := h.readRequest(request)
	if err != nil {
		return nil, err
	}
	return refuse(h.AddKey(ctx, r.Guest, r.Key))
}

func (h HostCalls) serveConnect(ctx context.Context, c *peer.Conn, request []byte) ([]byte, error) {
	r, err := h.readRequest(request)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, connect.MaxDuration+time.Minute) // for a caller that has vanished
	defer cancel()
	guest, err := h.Connect(ctx, r.Guest, r.Port)
	if err != nil {
		return refuse(err)
	}
	defer guest.Close()
	// On cancellation, unblock both copies. Expect(0) times the call out immediately.
	defer context.AfterFunc(ctx, func() { _ = guest.Close(); c.Expect(0) })()
	if err := c.Send(nil); err != nil {
		return nil, err
	}
	caller := c.Stream()
	var receiving sync.WaitGroup
	receiving.Go(func() {
		// Read to the end even if the guest takes no more: unread bytes would reset the connection, and the caller
		// would lose the guest's last bytes.
		_, _ = io.Copy(stallWriter{guest, cancel}, caller)
		_, _ = io.Copy(io.Discard, caller)
		_ = guest.Close()
	})
	_, _ = io.Copy(caller, guest)
	_ = caller.CloseWrite()
	receiving.Wait()
	_ = caller.Close()
	return nil, net.ErrClosed
}

// stallTimeout is how long a guest may stall without reading. Until the write ends, the host cannot see that the caller
// has ended the session.
const stallTimeout = time.Minute

// stallWriter calls stalled if a write takes longer than stallTimeout.
type stallWriter struct {
	to      io.Writer
	stalled func()
}

func (w stallWriter) Write(p []byte) (int, error) {
	defer time.AfterFunc(stallTimeout, w.stalled).Stop()
	return w.to.Write(p)
}
