package peer

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// After a call of the method multiplex, a connection carries many calls at a time. Each request and each response is
// one frame, whose payload ends with the number of the call.
const (
	numberLen = 4
	// maxMultiplexed is the number of calls in progress on a connection. A call counts until its response arrives, even
	// if the caller has given up.
	maxMultiplexed = 256
	// shortRecordLen limits the TLS records. TLS keeps a buffer for the largest record that a connection has received.
	shortRecordLen = 4 << 10
	// declinedFor is how long a node that has declined to multiplex is not asked again.
	declinedFor = 10 * time.Second
)

var (
	errDeclined = errors.New("the node does not multiplex calls")
	errUnused   = errors.New("the connection was not used")
)

// session is the calling end of a multiplexed connection.
type session struct {
	link     *link
	started  time.Time
	slots    chan struct{}     // holds a value for each call in progress
	requests chan *frameBuffer // to the goroutine that writes
	lifetime context.Context   // its cause says why the session has ended
	end      context.CancelCauseFunc

	mu     sync.Mutex
	number uint32
	calls  map[uint32]chan result
}

type result struct {
	response []byte
	err      error
}

// CallMultiplexed is like Call, but all such calls to a node share one connection, which stays open when ctx is done.
// At most 256 calls are in progress, and further calls wait. The handler can use only NodeID, Restricted and
// ResponseBuffer of its Conn. A node with an older release gets an ordinary call.
func (n *Node) CallMultiplexed(ctx context.Context, id string, m Method, request []byte) ([]byte, error) {
	l, err := n.use(ctx, id)
	if err != nil {
		return nil, err
	}
	if s := l.currentSession(); s != nil {
		if response, err := s.call(ctx, m, request); !errors.Is(err, errDeclined) {
			return response, err
		}
	}
	return n.Call(ctx, id, m, request)
}

// currentSession returns a session, which may still be dialing; nil if calls cannot be multiplexed.
func (l *link) currentSession() *session {
	if s := l.session.Load(); s != nil && s.lifetime.Err() == nil {
		return s
	}
	l.n.mu.RLock() // Close must not be waiting for the tasks yet
	defer l.n.mu.RUnlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if s := l.session.Load(); s != nil && s.lifetime.Err() == nil {
		return s
	} else if l.lifetime.Err() != nil || time.Since(l.declined) < declinedFor {
		return nil
	}
	s := &session{
		link: l, slots: make(chan struct{}, maxMultiplexed), requests: make(chan *frameBuffer),
		calls: make(map[uint32]chan result), started: time.Now(),
	}
	s.lifetime, s.end = context.WithCancelCause(l.lifetime)
	l.session.Store(s)
	l.n.tasks.Go(func() {
		s.end(s.run())
		s.failCalls(context.Cause(s.lifetime))
		if context.Cause(s.lifetime) != errUnused && !l.down.Load() {
			// Ask link.watch to ping the node.
			signal(l.suspect)
		}
	})
	return s
}

func (l *link) endSession(cause error) {
	if s := l.session.Load(); s != nil {
		s.end(cause)
	}
}

// run dials, and receives responses until the connection breaks. The handshake has no timeout: link.watch ends the
// session of a node that does not respond.
func (s *session) run() error {
	l := s.link
	ctx, cancel := context.WithTimeout(s.lifetime, l.n.cfg.Timeout)
	c, err := l.connect(ctx)
	cancel()
	if err != nil {
		return err
	}
	defer c.Close()
	limitUnacknowledged(c.raw.Conn, 2*l.n.cfg.Timeout)
	defer context.AfterFunc(s.lifetime, func() { _ = c.raw.Close() })()
	if err := c.tls.Handshake(); err != nil {
		return err
	}
	if err = c.write(byte(multiplex), nil); err == nil {
		_, err = c.Receive(nil)
	}
	if _, declined := errors.AsType[RemoteError](err); declined {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.declined = time.Now()
		return errDeclined
	} else if err != nil {
		return err
	}
	l.n.tasks.Go(func() { s.send(c) })
	for {
		kind, number, payload, err := c.readNumbered()
		if err != nil {
			return err
		}
		// Each response frees a slot. With none taken, the response was unsolicited.
		select {
		case <-s.slots:
		default:
			return ErrMalformed
		}
		r := result{response: payload}
		if kind == frameData {
			l.responded.Store(true)
			l.lastResponse.Store(l.n.uptime())
		} else if r = (result{err: RemoteError(payload)}); r.err == ErrRemoved {
			signal(l.suspect)
		}
		if done := s.take(number); done != nil {
			done <- r
		}
	}
}

// send writes the requests. Callers do not write, because a write can block beyond the end of their contexts.
func (s *session) send(c *Conn) {
	for {
		select {
		case b := <-s.requests:
			if err := c.writeNumbered(b); err != nil {
				s.end(c.broken(err))
				return
			}
		case <-s.lifetime.Done():
			return
		}
	}
}

// take removes a call, and returns where its result goes; nil if the call was removed before.
func (s *session) take(number uint32) chan result {
	s.mu.Lock()
	defer s.mu.Unlock()
	done := s.calls[number]
	delete(s.calls, number)
	return done
}

func (s *session) failCalls(err error) {
	if errors.Is(err, context.Canceled) { // context.Canceled would look as if the caller had canceled
		err = net.ErrClosed
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, done := range s.calls {
		done <- result{err: err}
	}
	clear(s.calls)
}

func (s *session) call(ctx context.Context, m Method, request []byte) ([]byte, error) {
	if len(request)+numberLen > MaxFrame {
		return nil, fmt.Errorf("peer: frame of %d bytes", len(request))
	}
	done := make(chan result, 1)
	s.mu.Lock()
	s.number++
	number := s.number
	s.calls[number] = done
	s.mu.Unlock()
	if err := s.submit(ctx, numbered(&s.link.n.buffers, byte(m), number, request), done); err != nil {
		s.take(number)
		return nil, fmt.Errorf("%w: %s: %w", ErrUnreachable, s.link.address, err)
	}
	select {
	case r := <-done:
		return r.response, r.err
	case <-ctx.Done():
		s.take(number)
		return nil, ctx.Err()
	}
}

// submit passes a request to send. After an error the request was not sent.
func (s *session) submit(ctx context.Context, b *frameBuffer, failed <-chan result) error {
	if err := errors.Join(ctx.Err(), context.Cause(s.lifetime)); err != nil {
		return err
	}
	var r result
	select {
	case s.slots <- struct{}{}:
		select {
		case s.requests <- b:
			return nil
		case r = <-failed:
		case <-ctx.Done():
		}
		select {
		case <-s.slots:
		default: // an unsolicited response has already freed the slot
		}
	case r = <-failed:
	case <-ctx.Done():
	}
	return cmp.Or(r.err, ctx.Err(), ErrMalformed)
}

// numbered encodes a frame for a multiplexed connection, with the call number after the payload.
func numbered(buffers *sync.Pool, kind byte, number uint32, payload []byte) *frameBuffer {
	b := getBuffer(buffers)
	b.plain = append(slices.Grow(b.plain[:0], headerLen+len(payload)+numberLen), kind)
	b.plain = binary.BigEndian.AppendUint32(b.plain, uint32(len(payload)+numberLen))
	b.plain = binary.BigEndian.AppendUint32(append(b.plain, payload...), number)
	return b
}

// writeNumbered sends and frees what numbered has returned. Another goroutine may read meanwhile.
func (c *Conn) writeNumbered(b *frameBuffer) (err error) {
	defer c.buffers.Put(b)
	c.raw.cork(b)
	for record := range slices.Chunk(b.plain, shortRecordLen) {
		if _, err = c.tls.Write(record); err != nil {
			break
		}
	}
	return c.raw.uncork(b, err)
}

func (c *Conn) readNumbered() (kind byte, number uint32, payload []byte, err error) {
	if kind, payload, err = c.read(nil); err == nil {
		number, payload, err = cutNumber(payload)
	}
	return kind, number, payload, err
}

func cutNumber(payload []byte) (number uint32, rest []byte, err error) {
	end := len(payload) - numberLen
	if end < 0 {
		return 0, nil, ErrMalformed
	}
	return binary.BigEndian.Uint32(payload[end:]), payload[:end], nil
}

// serveMultiplexed serves calls until the connection breaks.
func (n *Node) serveMultiplexed(c *Conn) {
	if older, ok := n.callers.Swap(c.nodeID, c); ok && c.Restricted() {
		_ = older.(*Conn).raw.Close() // if it is broken, its calls would keep their slots for minutes
	}
	defer n.callers.CompareAndDelete(c.nodeID, c)
	var inProgress atomic.Int32
	writing := make(chan struct{}, 1)
	for {
		c.called.Store(n.uptime())
		m, request, done, err := n.readRequest(c, true)
		if err != nil {
			return
		}
		number, request, err := cutNumber(request)
		if err != nil || inProgress.Add(1) > maxMultiplexed {
			done()
			return
		}
		n.workers.run(&n.tasks, func(call *Conn) {
			defer done()
			defer call.releaseSlot()
			call.nodeID, call.buffers = c.nodeID, c.buffers
			call.verdict.Store(c.verdict.Load())
			status := byte(frameData)
			response, err := n.response(call, m, request)
			if err != nil {
				status, response = frameError, []byte(err.Error())
			}
			b := numbered(c.buffers, status, number, response)
			call.freeResponse()
			writing <- struct{}{}
			inProgress.Add(-1)
			if c.writeNumbered(b) != nil {
				_ = c.raw.Close()
			}
			<-writing
		})
	}
}
