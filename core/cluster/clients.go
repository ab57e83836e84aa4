package cluster

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/netip"
	"strconv"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/identity/iam"
	membership "github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// A restricted (compute-only) node holds no secrets, so it cannot verify request signatures. It therefore proxies each
// client connection to a storage node, along with the client's address and TLS version.

// methodClient is the RPC that proxies a client connection. The request holds the Endpoint's name, the client's
// address, and its TLS version and cipher suite (0 without TLS). For an iam.VPCClient, the remaining fields follow; VPC
// endpoints can exist only once all nodes understand them. After an empty response frame, the connection carries the
// client's bytes.
const methodClient peer.Method = 22

const (
	// handshakeTimeout bounds the TLS handshake of a client, and the wait for a request that will be refused. Otherwise
	// the timeouts of the serving node apply.
	handshakeTimeout = 10 * time.Second
	// writeTimeout is how long a client may stall without reading a response.
	writeTimeout = time.Minute
	// lingerTime is how long a client may keep sending after the last response, so that it gets no reset.
	lingerTime = 2 * time.Second
)

// Endpoint is an HTTP server. *httpd.Server implements it.
type Endpoint interface {
	Serve(net.Listener) error
	ServeTLS(net.Listener, *tls.Config) error
}

// Clients describes the clients of an endpoint.
type Clients struct {
	Name     string // name of the endpoint; the same on all nodes
	Listener net.Listener
	TLS      *tls.Config // nil for plain HTTP
	// Additional marks a second listener for the same Name. The other ServeClients call handles the connections that
	// other nodes proxy.
	Additional bool
	// RunsGuest reports whether a node really runs the guest whose connection it proxies. If nil, no node may pass an
	// iam.VPCClient that has a VPC endpoint.
	RunsGuest func(ctx context.Context, node string, guest *iam.VPCClient) bool

	// TrustsAddress reports whether to trust the client address that a proxying node claims. guest may be nil. If
	// TrustsAddress is nil, only a node on this machine is trusted, and only for clients on this machine.
	TrustsAddress func(ctx context.Context, node peer.Caller, guest *iam.VPCClient) bool
	// A restricted node limits its proxied connections with Limit, and sends Refusal to a client that no storage node
	// accepts.
	Limit   func(net.Listener) net.Listener
	Refusal []byte
}

// ServeClients serves the clients of a listener, and those that restricted nodes pass to this node, until the endpoint
// is shut down. A restricted node passes its clients on instead, and cuts their connections at the shutdown.
func (n *Node) ServeClients(e Endpoint, c Clients) error {
	if n.computeOnly {
		l := &proxyingListener{Listener: c.Limit(c.Listener), node: n.Peer(), clients: c}
		l.lifetime, l.stop = context.WithCancel(context.Background())
		defer l.passing.Wait()
		defer l.stop()
		return e.Serve(l)
	}
	if !c.Additional {
		passed := &proxiedListener{conns: make(chan net.Conn), addr: c.Listener.Addr(), clients: c}
		passed.lifetime, passed.stop = context.WithCancel(context.Background())
		// serveClient finds the listener here and feeds it proxied connections.
		n.passed.Store(c.Name, passed)
		var serving sync.WaitGroup
		defer serving.Wait()
		defer passed.stop()
		serving.Go(func() { _ = e.Serve(passed) }) // ends when the listener is closed
	}
	if c.TLS != nil {
		return e.ServeTLS(c.Listener, c.TLS)
	}
	return e.Serve(c.Listener)
}

// proxyingListener passes all connections to other nodes, so Accept returns only errors.
type proxyingListener struct {
	net.Listener
	node    *membership.Node
	clients Clients

	lifetime context.Context
	stop     context.CancelFunc
	passing  sync.WaitGroup
}

func (l *proxyingListener) Accept() (net.Conn, error) {
	for {
		client, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		l.passing.Go(func() { l.pass(client) })
	}
}

func (l *proxyingListener) pass(raw net.Conn) {
	defer raw.Close()
	defer context.AfterFunc(l.lifetime, func() { _ = raw.Close() })()
	client, state := raw, tls.ConnectionState{}
	_ = raw.SetDeadline(time.Now().Add(handshakeTimeout))
	if l.clients.TLS != nil {
		session := tls.Server(raw, l.clients.TLS)
		if session.Handshake() != nil {
			return
		}
		client, state = session, session.ConnectionState()
	}
	call := l.open(raw.RemoteAddr(), &state)
	if call == nil {
		l.refuse(client)
		return
	}
	defer call.Close()
	server := call.Stream()
	_ = raw.SetDeadline(time.Time{})
	var sending sync.WaitGroup
	defer sending.Wait()
	sending.Go(func() {
		_, _ = io.Copy(server, client)
		_ = server.CloseWrite()
	})
	_, _ = io.Copy(deadlineWriter{client}, server)
	if half, ok := client.(interface{ CloseWrite() error }); ok {
		_ = half.CloseWrite()
	}
	_ = raw.SetReadDeadline(time.Now().Add(lingerTime))
	_ = server.SetWriteDeadline(time.Now().Add(lingerTime))
}

// refuse sends the refusal when the client has begun its request. Go's client takes an earlier response for a fault of
// the connection, and does not report its status.
func (l *proxyingListener) refuse(client net.Conn) {
	_ = client.SetDeadline(time.Now().Add(handshakeTimeout))
	if _, err := io.ReadFull(client, make([]byte, 1)); err != nil {
		return
	}
	_ = client.SetDeadline(time.Now().Add(lingerTime))
	_, _ = client.Write(l.clients.Refusal)
	_, _ = io.Copy(io.Discard, client)
}

// open returns a proxy stream to the first storage node that accepts the client, or nil.
func (l *proxyingListener) open(client net.Addr, state *tls.ConnectionState) *peer.Conn {
	request := peer.Message{}.Bytes([]byte(l.clients.Name)).Bytes([]byte(client.String())).
		Uint(uint64(state.Version), uint64(state.CipherSuite))
	if guest, ok := client.(*iam.VPCClient); ok {
		request = request.Bytes([]byte(guest.VPC)).Bytes([]byte(guest.Endpoint)).Bytes([]byte(guest.Interface)).
			Bytes(strconv.AppendBool(nil, guest.HasPublic)).Bytes(strconv.AppendBool(nil, guest.Direct)).
			Bytes(guest.Private.AsSlice())
	}
	for _, m := range l.node.Servers() {
		call, err := l.node.Open(l.lifetime, m.ID, methodClient, request)
		if err != nil {
			continue
		}
		responded := call.Expect(handshakeTimeout)
		if _, err := call.Receive(nil); responded() && err == nil {
			return call
		}
		call.Close()
	}
	return nil
}

type deadlineWriter struct{ to net.Conn }

func (w deadlineWriter) Write(p []byte) (int, error) {
	_ = w.to.SetWriteDeadline(time.Now().Add(writeTimeout))
	return w.to.Write(p)
}

// proxiedListener accepts the connections that other nodes pass to this node.
type proxiedListener struct {
	conns    chan net.Conn
	addr     net.Addr
	lifetime context.Context
	stop     context.CancelFunc

	clients Clients
}

func (l *proxiedListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.lifetime.Done():
		return nil, net.ErrClosed
	}
}

func (l *proxiedListener) Close() error   { l.stop(); return nil }
func (l *proxiedListener) Addr() net.Addr { return l.addr }

// proxiedConn is a client connection that another node proxies to this one.
type proxiedConn struct {
	peer.Stream
	client net.Addr
	tls    *tls.ConnectionState
	closed context.CancelFunc
}

func (c *proxiedConn) RemoteAddr() net.Addr { return c.client }

// ClientTLS returns the client's version of TLS and cipher suite; nil without TLS.
func (c *proxiedConn) ClientTLS() *tls.ConnectionState { return c.tls }

func (c *proxiedConn) Close() error {
	defer c.closed()
	return c.Stream.Close()
}

// placeholderAddress returns the source address to use when a proxying node's claim about a client's address is not
// trusted. It is in 240.0.0.0/5, which is reserved. The node's own address would make outside clients appear to be on
// the operator's network.
func placeholderAddress(node string) netip.Addr {
	sum := sha256.Sum256([]byte(node))
	return netip.AddrFrom4([4]byte{240 | sum[0]&7, sum[1], sum[2], sum[3]})
}

// serveClient handles methodClient. It checks the proxying node's claims about the client, and hands the connection to
// the endpoint's HTTP server.
func (n *Node) serveClient(ctx context.Context, c *peer.Conn, request []byte) ([]byte, error) {
	d := peer.Decoder{Rest: request}
	found, ok := n.passed.Load(string(d.Bytes()))
	client, err := netip.ParseAddrPort(string(d.Bytes()))
	conn := &proxiedConn{Stream: c.Stream(), client: net.TCPAddrFromAddrPort(client)}
	if version, suite := d.Uint(), d.Uint(); version != 0 {
		conn.tls = &tls.ConnectionState{Version: uint16(version), CipherSuite: uint16(suite)}
	}
	var guest *iam.VPCClient
	// Trailing fields mean that the client is a guest in a VPC.
	if len(d.Rest) > 0 {
		guest = &iam.VPCClient{
			TCPAddr: net.TCPAddrFromAddrPort(client), VPC: string(d.Bytes()), Endpoint: string(d.Bytes()),
			Interface: string(d.Bytes()), HasPublic: string(d.Bytes()) == "true", Direct: string(d.Bytes()) == "true",
		}
		guest.Private, _ = netip.AddrFromSlice(d.Bytes())
		conn.client = guest
	}
	if err = errors.Join(err, d.Err); err != nil {
		return nil, err
	}
	if !ok || found.(*proxiedListener).lifetime.Err() != nil {
		return nil, errors.New("this node does not serve that endpoint now")
	}
	if runs := found.(*proxiedListener).clients.RunsGuest; guest != nil && guest.Endpoint != "" &&
		(runs == nil || !runs(ctx, c.NodeID(), guest)) {
		return nil, errors.New("the calling node does not run that guest")
	}
	from, believes := c.Caller(), found.(*proxiedListener).clients.TrustsAddress
	// Accept the claimed address only if both node and client are on this machine, or TrustsAddress agrees.
	if local := from.Address.IsLoopback() && client.Addr().IsLoopback(); !local &&
		(believes == nil || !believes(ctx, from, guest)) {
		standIn := net.TCPAddrFromAddrPort(netip.AddrPortFrom(placeholderAddress(from.ID), client.Port()))
		conn.client = standIn
		if guest != nil {
			guest.TCPAddr, conn.client = standIn, guest
			if guest.Endpoint == "" { // nothing shows that the node has this interface
				guest.Interface = ""
			}
		}
	}
	if err := c.Send(nil); err != nil {
		return nil, err
	}
	ctx, conn.closed = context.WithCancel(ctx)
	defer conn.Close()
	select {
	case found.(*proxiedListener).conns <- conn:
		// Keep the RPC open until the HTTP server closes conn.
		<-ctx.Done()
	case <-found.(*proxiedListener).lifetime.Done():
	}
	return nil, net.ErrClosed
}
