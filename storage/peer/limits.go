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

// Limits for restricted nodes (compute-only nodes without the master key), which may be hostile. Each node is throttled
// separately, so that it cannot delay the others.
const (
	// For each restricted node: its connections, its requests in a second, and the bytes of its requests in progress.
	maxConnections, maxRequestRate, maxRequestBytes = 2048, 5000, 48 << 20
	// leastRequest is the minimum size charged for a request, so that maxRequestBytes also limits the number of
	// requests.
	leastRequest = 8 << 10
	// callBytes is the number of bytes that count as one further call. It is also the size of a small request.
	callBytes = 64 << 10
	// maxLargeBytes limits the large requests of all restricted nodes together.
	maxLargeBytes = 256 << 20
	// slotTimeout is how long a call waits for the rate limiter and a concurrency slot, and arrivalTimeout how long a
	// large frame may take to arrive.
	slotTimeout, arrivalTimeout = 10 * time.Second, time.Minute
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

// allowance holds one restricted node's connection count and its rate and byte limiters.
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

// allowanceOf returns the allowance of a node. An allowance outlasts the connections, so that reconnecting does not
// reset the limits.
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

// wait blocks until the rate limit allows a frame of the given size.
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

// reserve waits until a restricted node's limits admit a request of the given size. release returns the reserved bytes.
func (n *Node) reserve(c *Conn, m Method, size int, multiplexed bool) (release func(), err error) {
	limit := callBytes
	if r := n.rules[m].Load(); r != nil {
		limit = r.MaxRequest
	}
	// A multiplexed request also carries its call number.
	if size > limit+numberLen {
		return nil, fmt.Errorf("peer: a compute-only node may not send %d bytes to method %d", size, m)
	}
	a, own, shared := n.allowanceOf(c.nodeID), int64(max(size, leastRequest)), int64(size)
	if err := a.requests.Wait(n.lifetime); err != nil {
		return nil, err
	}
	if err := a.bytes.Acquire(n.lifetime, own); err != nil {
		return nil, err
	}
	if multiplexed || size <= callBytes { // the renewal of a lease must not wait for other nodes
		return func() { a.bytes.Release(own) }, nil
	}
	if err := n.largeBytes.Acquire(n.lifetime, shared); err != nil {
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
	if err := a.begin(n.lifetime, r, len(request)); err != nil {
		return nil, fmt.Errorf("this compute-only node makes too many calls of %q: %w", r.Name, err)
	}
	c.slot = a.parallel
	// tls is nil for a multiplexed call, which has no further frames.
	if !r.Streams && c.tls != nil {
		c.limit, c.pace = callBytes, func(size int) error { return a.wait(n.lifetime, size) }
		defer func() { c.limit, c.pace = MaxFrame, nil }()
	}
	response, err := (*n.handlers[m].Load())(n.lifetime, c, request)
	if len(response) >= callBytes { // charge a large response to the following calls
		a.rate.ReserveN(time.Now(), min(len(response)/callBytes, a.rate.Burst()))
	}
	return response, err
}

// releaseSlot releases the call's concurrency slot. It is called only after the response is sent, so that a node that
// reads no responses cannot make them pile up.
func (c *Conn) releaseSlot() {
	if c.slot != nil {
		c.slot.Release(1)
		c.slot = nil
	}
}

// respond sends the last frame of a call, and ends the call.
func (c *Conn) respond(kind byte, response []byte) error {
	defer c.releaseSlot()
	if c.slot != nil && len(response) > callBytes {
		defer c.Expect(arrivalTimeout)()
	}
	return c.write(kind, response)
}

// begin waits for the rate limit and acquires a concurrency slot.
func (a *methodAllowance) begin(ctx context.Context, r *Rule, size int) error {
	if size < callBytes && a.parallel.TryAcquire(1) { // the usual case needs no timer
		if a.rate.Allow() {
			return nil
		}
		a.parallel.Release(1)
	}
	ctx, cancel := context.WithTimeout(ctx, slotTimeout)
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
