package remote

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/peer"
)

const (
	// maxShared is the maximum number of other Gets that share one call.
	maxShared = 64
	// maxQueued is how long a Get waits for the call of another Get, whose server may be lost.
	maxQueued = 250 * time.Millisecond
)

// getQueue lets concurrent Gets of a shard share calls, so that a busy node needs few calls and connections. The Get
// whose turn it is also requests the keys of the waiting Gets. They began before that call, so the response is current
// for them too.
type getQueue struct {
	turn chan struct{}

	mu      sync.Mutex
	waiting map[*get]bool
}

type get struct {
	key      []byte
	response chan getResult // capacity 1
}

type getResult struct {
	kv.Value
	err error
}

func (q *getQueue) add(key []byte) *get {
	g := &get{key, make(chan getResult, 1)}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.waiting[g] = true
	return g
}

func (q *getQueue) remove(g *get) {
	q.mu.Lock()
	defer q.mu.Unlock()
	delete(q.waiting, g)
}

// take removes Gets from the queue, and appends their keys to a request. If the response lacks their values, those Gets
// make calls of their own.
func (q *getQueue) take(m peer.Message) (_ peer.Message, taken []*get) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for g := range q.waiting {
		if len(taken) == maxShared {
			break
		}
		m, taken = m.Bytes(g.key), append(taken, g)
		delete(q.waiting, g)
	}
	return m, taken
}

// Get implements kv.Store.
func (st *Store) Get(ctx context.Context, s kv.Shard, key []byte) (kv.Value, error) {
	if err := st.check(ctx, s); err != nil {
		return kv.Value{}, err
	}
	// A follower maintains this node's partial copy of the control shard.
	if f := st.follower(s); f != nil {
		return f.get(ctx, key)
	}
	return st.get(ctx, s, key)
}

func (st *Store) get(ctx context.Context, s kv.Shard, key []byte) (kv.Value, error) {
	q := st.gets[s]
	own := q.add(key)
	var beside slots // nil until the Get may run concurrently with another Get's call
	for queued := time.After(maxQueued); ; {
		select {
		case got := <-own.response:
			return got.Value, got.err
		case <-queued:
			beside = st.slotsFor(s, st.getting)
			continue
		case q.turn <- struct{}{}:
			return st.callFor(ctx, s, own, func() { <-q.turn })
		case beside <- struct{}{}:
			return st.callFor(ctx, s, own, beside.hold())
		case <-ctx.Done():
			q.remove(own)
			return kv.Value{}, ctx.Err()
		}
	}
}

// callFor requests the key of a Get together with those of the waiting Gets, and then calls done.
func (st *Store) callFor(ctx context.Context, s kv.Shard, own *get, done func()) (kv.Value, error) {
	defer done()
	q := st.gets[s]
	q.remove(own)
	m, others := q.take(request(opGet, s).Bytes(own.key))
	var got getResult
	err := st.retry(ctx, s, func(ctx context.Context, server string) error {
		response, err := st.call(ctx, server, m)
		if err != nil {
			return fmt.Errorf("%w: %v", errTryAnother, err)
		}
		d := &peer.Decoder{Rest: response}
		got.Value, got.err = decodeValue(d, decodeStatus(d))
		// the response may end before the last key
		for ; len(others) > 0 && len(d.Rest) > 0; others = others[1:] {
			if v, err := decodeValue(d, decodeStatus(d)); err == nil || errors.Is(err, kv.ErrNotFound) {
				others[0].response <- getResult{v, err}
			}
		}
		return got.err
	})
	return got.Value, err
}

// get reads the keys of a request in turn, until a read fails or the response is large.
func (sv *server) get(ctx context.Context, c *peer.Conn, s kv.Shard, d *peer.Decoder) (response peer.Message) {
	ctx, cancel := context.WithTimeout(ctx, sv.Timeout)
	defer cancel()
	for left := maxShared; ; left-- {
		v, err := sv.authorizedGet(ctx, c, s, d.Bytes())
		response = append(response, encodeValue(v, markRetryable(err))...)
		if left == 0 || len(d.Rest) == 0 || len(response) >= pageLen || err != nil && !errors.Is(err, kv.ErrNotFound) {
			return response
		}
	}
}
