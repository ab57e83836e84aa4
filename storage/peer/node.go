// Package peer connects the nodes of a cluster: one listener per node, mutual TLS, and calls on pooled connections.
//
// # Guarantees
//
//   - Both ends prove who they are, as [Trust] describes, and a call reaches only the node that it names. Without that
//     proof a client can only call [Join], once per connection.
//   - Clients without that proof cannot keep a node from connecting, unless they flood from that node's address.
//   - A restricted node (a compute-only node without the master key) can call only the methods that have a [Rule]. Its
//     connections, calls and bytes are limited, and it waits for no other node's calls unless its request is large.
//   - A call is sent at most once. After [ErrUnreachable] it was not sent; after any other error it may have been.
//   - No call waits long for an unreachable node: when a node responds to no ping for Config.Timeout, the calls to it
//     end, and new calls fail at once until the node responds again. [Pings] has the exceptions.
//
// # Dependencies
//
// Call payloads are opaque to this package. The caller supplies the membership through [Node.SetNodes] and
// [Node.SetTrust].
package peer

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/aureole-cloud/aureole/storage/platform"
)

// Method selects the handler of a call. The packages that make calls declare their own methods. The numbers are part
// of the protocol between nodes: storage/DESIGN.md lists those that are taken, and a number is never reused.
type Method byte

// The methods of this package. The numbers 0 and 1 are the kinds of frames within a call.
const (
	ping Method = 2
	// Join is the only method that a client may call without being a node of the cluster.
	Join Method = 3
	// multiplex turns a connection into one for CallMultiplexed.
	multiplex Method = 16
)

// Pings describes how closely a node watches another node.
type Pings uint8

// The frequencies of pings.
const (
	Often     Pings = iota // eight times in Config.Timeout
	Rarely                 // twice in that time
	WhileUsed              // like Often, but only while there are calls or the node does not respond
	// AfterSilence pings only while there are calls, after 1.5 times Config.Timeout without a multiplexed response.
	AfterSilence
	// Tolerantly is like AfterSilence with four times the timeout, for a node that no other node can replace.
	Tolerantly
)

// ErrUnreachable means that a call was not sent.
var ErrUnreachable = errors.New("peer: node is unreachable")

// RemoteError is the text of an error that the other end has returned.
type RemoteError string

func (e RemoteError) Error() string { return string(e) }

// ErrRemoved is the response to all calls of a node that was removed, or that the cluster has never admitted. Nodes of
// all versions recognize it by its text, so the text must not change.
const ErrRemoved RemoteError = "this member was removed from the cluster"

// Handler serves a call. It may exchange further frames on c before it returns the last frame. It owns request.
type Handler func(ctx context.Context, c *Conn, request []byte) ([]byte, error)

// Config configures a Node.
type Config struct {
	ID           string
	Key          Key      // if zero, a new key is generated, which no other node knows
	Endorsements [][]byte // see Node.Endorse
	Secret       []byte   // secret of the cluster; may be nil if all nodes have keys
	Trust        Trust    // until SetTrust is called

	Listener net.Listener                                                // nil for a node that only calls
	Timeout  time.Duration                                               // timeout of pings and of dialing
	Dial     func(ctx context.Context, address string) (net.Conn, error) // nil is TCP
	Logger   *slog.Logger                                                // nil discards all messages
}

// Node is the local end of all connections. It is safe for concurrent use.
type Node struct {
	starting atomic.Pointer[context.Context] // see DeferHandshakes

	cfg         Config
	identity    *identity
	handlers    [math.MaxUint8 + 1]atomic.Pointer[Handler]
	rules       [math.MaxUint8 + 1]atomic.Pointer[Rule] // nil unless restricted nodes may call the method
	allowances  sync.Map                                // id -> *allowance
	largeBytes  *semaphore.Weighted
	removed     atomic.Pointer[[]string]
	pings       atomic.Pointer[map[string]Pings]
	selfRemoved atomic.Bool
	buffers     sync.Pool
	workers     workers

	started  time.Time
	resolver atomic.Pointer[func(context.Context, string)]
	silent   atomic.Pointer[[]string]
	changed  atomic.Pointer[chan struct{}] // see AwaitUp
	callers  sync.Map                      // id -> the newest multiplexed *Conn of that node

	pendingOfNodes, pendingOfStrangers pending

	trust    atomic.Pointer[Trust]
	trusting sync.Mutex                    // guards examined and changes of trust; no other lock is taken under it
	examined map[*Conn][]*x509.Certificate // the connections that were accepted, in both directions

	lifetime context.Context
	cancel   context.CancelFunc
	tasks    sync.WaitGroup

	mu    sync.RWMutex
	links map[string]*link
}

// New returns a node that serves calls on cfg.Listener. The caller must call Close.
func New(cfg Config) (*Node, error) {
	if cfg.ID == "" || len(cfg.Secret) < 16 && (cfg.Secret != nil || cfg.Key == Key{}) || cfg.Timeout <= 0 {
		return nil, errors.New("peer: ID, Timeout, and Secret or Key are needed")
	}
	if cfg.Dial == nil {
		cfg.Dial = platform.Network{}.DialTCP
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	id, err := newIdentity(&cfg)
	if err != nil {
		return nil, fmt.Errorf("peer: certificate: %w", err)
	}
	n := &Node{cfg: cfg, identity: id, links: make(map[string]*link), examined: make(map[*Conn][]*x509.Certificate)}
	n.started, n.largeBytes = time.Now(), semaphore.NewWeighted(maxLargeBytes)
	n.changed.Store(new(make(chan struct{})))
	n.SetSilent(nil)
	n.SetTrust(cfg.Trust)
	n.removed.Store(new([]string))
	n.SetPings(nil)
	n.lifetime, n.cancel = context.WithCancel(context.Background())
	for m, name := range map[Method]string{ping: "ping", multiplex: "multiplex"} {
		n.HandleRestricted(m, Rule{Name: name, Rate: 1000, Parallel: 64},
			func(context.Context, *Conn, []byte) ([]byte, error) { return nil, nil })
	}
	if cfg.Listener != nil {
		n.tasks.Go(n.accept)
	}
	return n, nil
}

// ID returns the id of this node.
func (n *Node) ID() string { return n.cfg.ID }

// Authority returns the public key that is derived from the cluster secret, or nil without the secret.
func (n *Node) Authority() []byte { return n.identity.authority }

// Removed reports whether a storage node has reported that this node was removed.
func (n *Node) Removed() bool { return n.selfRemoved.Load() }

// Handle sets the handler of a method. Restricted nodes may not call the method.
func (n *Node) Handle(m Method, h Handler) { n.handlers[m].Store(&h) }

// HandleRestricted is like Handle, for a method that restricted nodes may call too, within a rule. The handler must not
// give them a secret or a permission that SECURITY.md does not list.
func (n *Node) HandleRestricted(m Method, r Rule, h Handler) {
	n.rules[m].Store(&r)
	n.Handle(m, h)
}

// SetNodes sets the addresses of the nodes by id, and the ids whose calls are refused. Nodes that are dialed on demand
// are omitted; call SetTrust first.
func (n *Node) SetNodes(addresses map[string]string, removed []string) {
	defer n.wakeWaiters()
	n.removed.Store(&removed)
	n.mu.Lock()
	defer n.mu.Unlock()
	for id, l := range n.links {
		if cmp.Or(addresses[id], n.addressOnDemand(id)) != l.address {
			l.cancel()
			delete(n.links, id)
		}
	}
	for id, address := range addresses {
		if n.links[id] == nil && id != n.cfg.ID && n.lifetime.Err() == nil {
			n.links[id] = n.newLink(id, address)
		}
	}
}

// SetPings sets the ping policy by node ID; the default is Often. It must be called before SetNodes adds those nodes,
// and it retains the map.
func (n *Node) SetPings(by map[string]Pings) {
	before := n.pings.Swap(&by)
	n.mu.RLock()
	defer n.mu.RUnlock()
	for id, l := range n.links {
		if (*before)[id] != by[id] {
			l.markUsed() // so that the link does not go idle
		}
	}
}

func (n *Node) link(id string) *link {
	n.mu.RLock()
	defer n.mu.RUnlock()
	return n.links[id]
}

// Up reports whether a node has responded to the last ping. A node that was not pinged yet counts as up. For a
// node that is dialed on demand, see also SetSilent and Calling.
func (n *Node) Up(id string) bool {
	l := n.link(id)
	if l != nil && l.down.Load() {
		return false
	}
	_, silent := slices.BinarySearch(n.Silent(), id)
	known := n.trust.Load().Nodes[id]
	return id == n.cfg.ID || !known.Removed && (!silent && (l != nil || known.OnDemand) || n.Calling(id))
}

// Down returns the sorted ids of the nodes that have not responded to the last ping, and those of SetSilent. The
// caller must not change the result.
func (n *Node) Down() (ids []string) {
	n.mu.RLock()
	defer n.mu.RUnlock()
	for id, l := range n.links {
		if l.down.Load() {
			ids = append(ids, id)
		}
	}
	if len(ids) == 0 {
		return n.Silent()
	}
	ids = append(ids, n.Silent()...)
	slices.Sort(ids)
	return slices.Compact(ids)
}

// Call sends a request and returns the response.
func (n *Node) Call(ctx context.Context, id string, m Method, request []byte) ([]byte, error) {
	c, err := n.Open(ctx, id, m, request)
	if err != nil {
		return nil, err
	}
	return c.Finish()
}

// Open starts a call that exchanges several frames. The caller must call Finish, Release or Close. The call fails when
// ctx is done.
func (n *Node) Open(ctx context.Context, id string, m Method, request []byte) (*Conn, error) {
	l, err := n.use(ctx, id)
	if err != nil {
		return nil, err
	}
	return l.open(ctx, m, request)
}

// Close closes the listener and all connections, and waits for the handlers.
func (n *Node) Close() {
	n.mu.Lock()
	n.cancel()
	n.mu.Unlock()
	if n.cfg.Listener != nil {
		_ = n.cfg.Listener.Close()
	}
	n.workers.close()
	n.tasks.Wait()
}

func (n *Node) accept() {
	for accepted := 0; n.lifetime.Err() == nil; accepted++ {
		raw, err := n.cfg.Listener.Accept()
		if err != nil {
			Sleep(n.lifetime, 50*time.Millisecond) // out of file descriptors, or closed
			continue
		}
		// During startup, hold back all but the first few connections; see DeferHandshakes.
		if starting := n.starting.Load(); starting != nil && accepted >= stormThreshold {
			<-(*starting).Done()
		}
		known := n.addPending(raw)
		n.tasks.Go(func() { n.serve(raw, known) })
	}
}

// serve serves the calls of one connection. It calls known once the connection is authenticated or closed; see
// addPending.
func (n *Node) serve(raw net.Conn, known func()) {
	defer known()
	defer raw.Close()
	defer context.AfterFunc(n.lifetime, func() { _ = raw.Close() })()
	c := newConn(raw, &n.buffers, tls.Server, n.identity.server())
	_ = raw.SetDeadline(time.Now().Add(unauthenticatedTimeout))
	if c.tls.Handshake() != nil {
		return
	}
	if certs := c.tls.ConnectionState().PeerCertificates; len(certs) > 0 && n.examineCaller(c, certs) == nil {
		defer n.forget(c)
		c.nodeID = certs[0].Subject.CommonName
		if c.Restricted() {
			connections := &n.allowanceOf(c.nodeID).connections
			defer connections.Add(-1)
			if connections.Add(1) > maxConnections {
				return
			}
		}
		_ = raw.SetDeadline(time.Time{})
		known()
	} else {
		c.limit = unauthenticatedFrame
	}
	for {
		m, request, done, err := n.readRequest(c, false)
		if err != nil {
			return
		}
		response, err := n.response(c, m, request)
		if err != nil {
			_ = c.respond(frameError, []byte(err.Error()))
			done()
			return // frames of the call may be unread
		}
		err = c.respond(frameData, response)
		done()
		// An unauthenticated client gets only one call.
		if err != nil || c.nodeID == "" {
			return
		}
		c.freeResponse()
		if m == multiplex {
			n.serveMultiplexed(c)
			return
		}
	}
}

// response checks that the caller may use method m, and runs its handler.
func (n *Node) response(c *Conn, m Method, request []byte) ([]byte, error) {
	switch v := c.verdict.Load(); {
	case v != nil && v.refusal == ErrRemoved:
		return nil, ErrRemoved
	case v != nil && v.refusal != nil:
		return nil, fmt.Errorf("the caller is refused: %w", v.refusal)
	case c.nodeID == "" && m != Join:
		return nil, errors.New("only nodes of the cluster may call this method")
	case slices.Contains(*n.removed.Load(), c.nodeID):
		return nil, ErrRemoved
	case n.handlers[m].Load() == nil:
		return nil, fmt.Errorf("the node is starting, or runs an older version: it does not serve method %d", m)
	case c.Restricted():
		return n.serveRestricted(c, m, request)
	}
	return (*n.handlers[m].Load())(n.lifetime, c, request)
}

// CallJoin calls Join at an address, for a node that has not been admitted yet. It sends the request only to a node
// that has one of the keys (see PublicKey.Signing) or, if there are no keys, whose certificate the authority has
// signed.
func CallJoin(
	ctx context.Context, network platform.Network, address string, authority, request []byte, keys ...[]byte,
) ([]byte, error) {
	raw, err := network.DialTCP(ctx, address)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	c := newConn(raw, new(sync.Pool), tls.Client, new(identity).client(func(certs []*x509.Certificate) error {
		if len(keys) == 0 && signedBy(certs[0], authority) || keyOf(certs[0]) != nil &&
			slices.ContainsFunc(keys, func(key []byte) bool { return bytes.Equal(key, keyOf(certs[0])) }) {
			return nil
		}
		return errForeign
	}))
	c.bind(ctx)
	defer c.Close()
	if err := c.tls.Handshake(); err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrUnreachable, address, err)
	}
	if err := c.write(byte(Join), request); err != nil {
		return nil, err
	}
	return c.Receive(nil)
}

// Sleep waits for d. It returns false if ctx is done.
func Sleep(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// UntilTick returns the time until the clock shows the next multiple of every. Periodic tasks that wait this way wake
// an idle process once for all of them, which matters because waking costs more than the tasks.
func UntilTick(every time.Duration) time.Duration {
	return every - time.Duration(time.Now().UnixNano())%every
}
