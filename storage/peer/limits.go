package peer

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
	"golang.org/x/time/rate"
)

// A restricted node may be hostile. It waits for its own limits, and so delays no other node.
const (
	// For each restricted node: its connections, its requests in a second, and the bytes of its requests in progress.
	maxConnections, maxRequestRate, maxRequestBytes = 2048, 5000, 48 << 20
	// leastRequest is the size as which a shorter request counts, so that maxRequestBytes also limits their number.
	leastRequest = 8 << 10
	// callBytes is the number of bytes that count as one further call. It is also the size of a small request.
	callBytes = 64 << 10
	// maxLargeBytes limits the large requests of all restricted nodes together.
	maxLargeBytes = 256 << 20
	// turnTimeout is how long a call waits for a concurrency slot, and arrivalTimeout how long a large frame may take
	// to arrive.
	turnTimeout, arrivalTimeout = 10 * time.Second, time.Minute
)

// Rule limits the calls of a method by each restricted node.
type Rule struct {
	Name       string // name of the method
	MaxRequest int    // bytes
	Rate       int    // calls in a second; every 64 KiB in either direction count as one more call
	Parallel   int    // calls in progress; further calls wait
	// Streams indicates that calls last long, and that the handler checks the caller before it reads further frames.
	// Those frames are not limited, and calls beyond Parallel fail at once.
	Streams bool
}

// allowance tracks the resources that one restricted node is using on this node.
type allowance struct {
	connections atomic.Int32
	requests    *rate.Limiter
	bytes       *semaphore.Weighted
	methods     sync.Map // Method -> *methodAllowance
}

type methodAllowance struct {
	rate     *rate.Limiter
	parallel *semaphore.Weighted
}

// allowanceOf returns the allowance of a node. An allowance outlasts the connections, so that dialing gains nothing.
func (n *Node) allowanceOf(id string) *allowance {
	a, ok := n.allowances.Load(id)
	if !ok {
		a, _ = n.allowances.LoadOrStore(id, &allowance{
			requests: rate.NewLimiter(maxRequestRate, maxRequestRate), bytes: semaphore.NewWeighted(maxRequestBytes),
		})
	}
	return a.(*allowance)
}

func (a *allowance) of(m Method, r *Rule) *methodAllowance {
	found, ok := a.methods.Load(m)
	if !ok {
		found, _ = a.methods.LoadOrStore(m, &methodAllowance{
			rate.NewLimiter(rate.Limit(r.Rate), 2*r.Rate+r.MaxRequest/callBytes),
			semaphore.NewWeighted(int64(r.Parallel)),
		})
	}
	return found.(*methodAllowance)
}

// wait waits until a frame of a size is due.
func (a *methodAllowance) wait(ctx context.Context, size int) error {
	return a.rate.WaitN(ctx, min(1+size/callBytes, a.rate.Burst()))
}

// readRequest reads the first frame of a call. Unless it fails, the caller must call done when the call has ended.
func (n *Node) readRequest(c *Conn, multiplexed bool) (m Method, request []byte, done func(), err error) {
	kind, size, err := c.readHeader()
	m, done = Method(kind), func() {}
	if err == nil && c.Restricted() {
		done, err = n.reserve(c, m, size, multiplexed)
		if size > callBytes {
			defer c.Expect(arrivalTimeout)()
		}
	}
	if err != nil {
		return 0, nil, nil, err
	}
	if request, err = c.readPayload(nil, size); err != nil {
		done()
	}
	return m, request, done, err
}

// reserve waits until a restricted node may send a request of a size.
func (n *Node) reserve(c *Conn, m Method, size int, multiplexed bool) (release func(), err error) {
	limit := callBytes
	if r := n.rules[m].Load(); r != nil {
		limit = r.MaxRequest
	}
	if size > limit+numberLen {
		return nil, fmt.Errorf("peer: a compute-only node may not send %d bytes to method %d", size, m)
	}
	a, own, shared := n.allowanceOf(c.nodeID), int64(max(size, leastRequest)), int64(size)
	if err := a.requests.Wait(n.life); err != nil {
		return nil, err
	}
	if err := a.bytes.Acquire(n.life, own); err != nil {
		return nil, err
	}
	if multiplexed || size <= callBytes { // the renewal of a lease must not wait for other nodes
		return func() { a.bytes.Release(own) }, nil
	}
	if err := n.largeBytes.Acquire(n.life, shared); err != nil {
		a.bytes.Release(own)
		return nil, err
	}
	return func() { n.largeBytes.Release(shared); a.bytes.Release(own) }, nil
}

// serveRestricted calls a handler within the limits of its rule.
func (n *Node) serveRestricted(c *Conn, m Method, request []byte) ([]byte, error) {
	r := n.rules[m].Load()
	if r == nil {
		return nil, fmt.Errorf("a compute-only node may not call method %d", m)
	}
	a := n.allowanceOf(c.nodeID).of(m, r)
	if err := a.begin(n.life, r, len(request)); err != nil {
		return nil, fmt.Errorf("this compute-only node makes too many calls of %q: %w", r.Name, err)
	}
	c.turn = a.parallel
	if !r.Streams && c.tls != nil {
		c.limit, c.pace = callBytes, func(size int) error { return a.wait(n.life, size) }
		defer func() { c.limit, c.pace = MaxFrame, nil }()
	}
	response, err := (*n.handlers[m].Load())(n.life, c, request)
	if len(response) >= callBytes { // the next calls wait
		a.rate.ReserveN(time.Now(), min(len(response)/callBytes, a.rate.Burst()))
	}
	return response, err
}

// endTurn releases a call's slot after its response has been sent. So a node that reads no responses cannot make them
// pile up.
func (c *Conn) endTurn() {
	if c.turn != nil {
		c.turn.Release(1)
		c.turn = nil
	}
}

// respond sends the last frame of a call, and ends the call.
func (c *Conn) respond(kind byte, response []byte) error {
	defer c.endTurn()
	if c.turn != nil && len(response) > callBytes {
		defer c.Expect(arrivalTimeout)()
	}
	return c.write(kind, response)
}

// begin waits for a concurrency slot for a call.
func (a *methodAllowance) begin(ctx context.Context, r *Rule, size int) error {
	if size < callBytes && a.parallel.TryAcquire(1) { // the usual case needs no timer
		if a.rate.Allow() {
			return nil
		}
		a.parallel.Release(1)
	}
	ctx, cancel := context.WithTimeout(ctx, turnTimeout)
	defer cancel()
	if err := a.wait(ctx, size); err != nil {
		return err
	}
	if !r.Streams {
		return a.parallel.Acquire(ctx, 1)
	}
	if !a.parallel.TryAcquire(1) {
		return fmt.Errorf("%d are in progress", r.Parallel)
	}
	return nil
}

// Rules returns the rules of the methods that restricted nodes may call.
func (n *Node) Rules() map[Method]Rule {
	all := map[Method]Rule{}
	for m := range n.rules {
		if r := n.rules[m].Load(); r != nil {
			all[Method(m)] = *r
		}
	}
	return all
}
