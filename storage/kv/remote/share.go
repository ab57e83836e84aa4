package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/share"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// follower keeps the copy of this node's share (the control shard rows that concern it) up to date by long-polling a
// server for deltas. It implements kv.Share.
type follower struct {
	share.Rules
	st      *Store
	copy    *share.Copy
	awaited chan struct{} // signals that a caller is waiting for the next delta
	stopped chan struct{}
	commits joiner

	syncing chan struct{} // semaphore that serializes sync
	begun   atomic.Uint64 // number of sync calls started
	// The number and the error of the last sync call that was not canceled. Guarded by syncing.
	ended   uint64
	failure error

	mu    sync.Mutex
	floor kv.Index // the last commit that this node has seen
	// Sync call numbers: the one that stale reads require (see observe), and the last to succeed.
	due, succeeded uint64
	listings       []listing          // listings that wait for their rows
	interrupt      context.CancelFunc // ends the wait for a delta
}

// listing is a call of List that needs rows from a server.
type listing struct {
	prefix string
	rows   chan kv.View
}

// FollowShare makes the watchers of the control shard get only this node's share; see kv.Share. All servers must have
// a Router. Call it once, before the first Watch.
func (st *Store) FollowShare(rules share.Rules) {
	// A floor of 1 keeps the empty copy from serving stale reads.
	f := &follower{
		Rules: rules, st: st, copy: share.NewCopy(rules), awaited: make(chan struct{}, 1),
		stopped: make(chan struct{}), floor: 1, interrupt: func() {}, syncing: make(chan struct{}, 1),
	}
	f.commits = joiner{commit: f.commit, delay: commitDelay, maxLen: jointLen}
	st.share.Store(f)
	go f.run()
}

// Share implements kv.ShareOf.
func (st *Store) Share() kv.Share {
	if f := st.share.Load(); f != nil {
		return f
	}
	return nil
}

// follower returns the share follower if s is the control shard and FollowShare was called, and otherwise nil.
func (st *Store) follower(s kv.Shard) *follower {
	if s != kv.Control {
		return nil
	}
	return st.share.Load()
}

// fetchNow makes run fetch the next delta without its usual pause.
func (f *follower) fetchNow() {
	select {
	case f.awaited <- struct{}{}:
	default:
	}
}

// run fetches deltas until the store is closed.
func (f *follower) run() {
	defer close(f.stopped)
	for life := f.st.lifetime; life.Err() == nil; {
		err := f.st.retry(life, kv.Control, func(_ context.Context, server string) error {
			calling, cancel := context.WithCancel(life) // a large share may take longer than any timeout
			defer cancel()
			defer f.st.servers.afterChange(server, cancel)() // the server may be cut off from the other nodes
			err := f.advance(calling, cancel, server)
			if err != nil && calling.Err() != nil && life.Err() == nil {
				return errAbandoned
			}
			return err
		})
		if err != nil {
			peer.Sleep(life, retryPause)
			continue
		}
		select {
		case <-f.awaited:
		case <-time.After(pollInterval):
		}
	}
}

// advance fetches and applies one delta. It continues the server session if it has a valid token. Otherwise, or if a
// List is waiting, it resynchronizes by sending the hashes of its rows.
func (f *follower) advance(ctx context.Context, interrupt context.CancelFunc, server string) error {
	var wanted listing
	f.mu.Lock()
	f.interrupt = interrupt
	if len(f.listings) > 0 {
		wanted = f.listings[0]
	}
	f.mu.Unlock()
	if _, token, _ := f.copy.State(); token != 0 && wanted.rows == nil {
		delta, err := f.fetch(ctx, server, opDelta, token, uint64(f.st.cfg.Timeout.Milliseconds()*3/2))
		if err == nil {
			f.copy.Apply(delta)
		}
		if !errors.Is(err, kv.ErrCompacted) { // a failed call may have consumed the token; the next call will find out
			return err
		}
	}
	after, sums := f.copy.Break(wanted.prefix)
	delta, err := f.fetch(ctx, server, opResume, slices.Insert(sums, 0, uint64(after))...)
	if err == nil && wanted.rows == nil {
		f.copy.Apply(delta)
	} else if err == nil {
		f.mu.Lock()
		f.listings = f.listings[1:]
		f.mu.Unlock()
		wanted.rows <- f.copy.Relist(delta, wanted.prefix)
	}
	return err
}

// fetch makes a call of opDelta or opResume.
func (f *follower) fetch(ctx context.Context, server string, op uint64, fields ...uint64) (delta share.Delta, _ error) {
	timeout := 4 * f.st.cfg.Timeout // longer than a server lets the call wait
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	d, err := decodeResponse(f.st.call(limited, server,
		request(opSingle, kv.Control).Uint(op, f.st.silent.Load().sum).Uint(fields...)))
	if err == nil {
		decodeDelta(d, &delta)
		f.st.readNews(d)
		return delta, d.Err
	} else if !errors.Is(err, kv.ErrTooLarge) {
		return delta, err
	}
	// The delta does not fit in one frame, so stream it over a dedicated connection.
	c, err := f.st.cfg.Node.Open(ctx, server, method, request(op, kv.Control).Uint(fields...))
	if err != nil {
		return delta, fmt.Errorf("%w: %v", errTryAnother, err)
	}
	for {
		received := c.Expect(timeout)
		d, err := decodeResponse(c.Receive(nil))
		// The timeout has fired.
		if !received() {
			err = errTryAnother
		}
		last := err == nil && decodeDelta(d, &delta)
		if err != nil || d.Err != nil {
			c.Close()
			return delta, cmp.Or(err, peer.ErrMalformed)
		}
		if last {
			c.Release()
			f.st.readNews(d)
			return delta, nil
		}
	}
}

func (f *follower) Node() string { return f.st.cfg.Node.ID() }

func (f *follower) Index() kv.Index {
	index, _, _ := f.copy.State()
	return index
}

// Sync implements kv.Share. Concurrent callers share an RPC, provided that it started after they called Sync.
func (f *follower) Sync(ctx context.Context) (kv.Index, error) {
	if kv.StaleAllowed(ctx) && f.readable() {
		return f.Index(), nil
	}
	before := f.begun.Load()
	select {
	case f.syncing <- struct{}{}:
		defer func() { <-f.syncing }()
	case <-ctx.Done():
		return 0, ctx.Err()
	}
	// No sync that started after this call has finished, so run one.
	if f.ended <= before {
		number := f.begun.Add(1)
		err := f.sync(ctx)
		if err != nil && ctx.Err() != nil {
			return 0, err
		}
		f.ended, f.failure = number, err
		if err == nil {
			f.mu.Lock()
			f.succeeded = number
			f.mu.Unlock()
		}
	}
	return f.Index(), f.failure
}

// sync asks a server for the current commit index, and waits until the copy has reached it.
func (f *follower) sync(ctx context.Context) error {
	var target kv.Index
	timeout := time.NewTimer(f.st.cfg.Timeout)
	defer timeout.Stop()
	for {
		_, token, moved := f.copy.State()
		d, err := f.st.read(ctx, kv.Control, request(opSync, kv.Control).Uint(token, f.st.silent.Load().sum))
		if err != nil {
			return err
		}
		index, unchanged := kv.Index(d.Uint()), d.Bool()
		f.st.readNews(d)
		if d.Err != nil {
			return d.Err
		} else if unchanged {
			f.copy.Advance(token, index)
		}
		// The first response fixes the target, so that later commits cannot prolong the wait.
		if target = cmp.Or(target, index); f.Index() >= target {
			return nil
		}
		f.fetchNow()
		select {
		case <-moved: // perhaps by a delta that was on its way before the call
		case <-ctx.Done():
		case <-f.st.lifetime.Done():
		case <-timeout.C:
			return fmt.Errorf("%w: this node's share of the records is behind", kv.ErrUnavailable)
		}
		if f.Index() >= target {
			return nil
		}
	}
}

func (f *follower) View(ctx context.Context) (kv.View, error) {
	if _, err := f.Sync(ctx); err != nil {
		return nil, err
	}
	return f.copy.View(), nil
}

// LastView is like View without Sync, for readers that must keep working during a network partition.
func (f *follower) LastView() kv.View { return f.copy.View() }

func (f *follower) List(ctx context.Context, prefix string) (kv.View, error) {
	if _, err := f.Sync(ctx); err != nil {
		return nil, err
	}
	if v := f.copy.CompleteView(prefix); v != nil {
		return v, nil
	}
	l := listing{prefix, make(chan kv.View, 1)}
	f.mu.Lock()
	if f.listings = append(f.listings, l); len(f.listings) == 1 {
		f.interrupt()
	}
	f.mu.Unlock()
	f.fetchNow()
	select {
	case v := <-l.rows:
		return v, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-f.st.lifetime.Done():
		return nil, kv.ErrClosed
	}
}

func (f *follower) Watch(from kv.Index) (kv.Watcher, error) {
	return f.copy.Watch(f.st.lifetime, from, false)
}

// serveShare serves the operations on the share of the calling node.
func (sv *server) serveShare(ctx context.Context, c *peer.Conn, op uint64, d *peer.Decoder) (peer.Message, error) {
	var delta share.Delta
	var err error
	single, known := op == opSingle, uint64(0)
	if single {
		op, known = d.Uint(), d.Uint()
	}
	node := c.NodeID()
	switch op {
	case opSync:
		err := sv.catchUp(ctx, kv.Control)
		index := sv.store.Index(kv.Control)
		unchanged := err == nil && sv.Router.Unchanged(ctx, node, d.Uint(), index)
		return sv.appendNews(success().Uint(uint64(index)).Bool(unchanged), d.Uint()), err
	case opDelta:
		token := d.Uint()
		waiting, cancel := context.WithTimeout(ctx, min(time.Duration(d.Uint())*time.Millisecond, time.Minute))
		defer cancel()
		if !sv.Router.Wait(waiting, node, token) {
			err = sv.catchUp(ctx, kv.Control) // make sure that the silence is not due to a network partition
		}
		if err == nil {
			delta, err = sv.Router.Next(ctx, node, token)
		}
		if errors.Is(err, share.ErrNoSession) {
			err = sv.Router.AwaitResumeSlot(waiting, node)
		}
	case opResume:
		after, sums := kv.Index(d.Uint()), []uint64(nil)
		// Limit the count. A real hash encodes to more than nine bytes on average, whereas a request full of small
		// varints would decode to far more memory than its own size.
		for most := 64 + len(d.Rest)/8; len(d.Rest) > 0 && d.Err == nil; {
			if sums = append(sums, d.Uint()); len(sums) > most {
				return nil, peer.ErrMalformed
			}
		}
		if err := errors.Join(d.Err, sv.catchUp(ctx, kv.Control)); err != nil {
			return nil, err
		}
		queued, cancel := context.WithTimeout(ctx, 3*sv.Timeout)
		defer cancel()
		if delta, err = sv.Router.Resume(queued, node, after, sums); errors.Is(err, context.DeadlineExceeded) {
			err = share.ErrNoSession // the caller queues again, and keeps this server for its other calls
		}
	}
	if err != nil {
		return nil, markRetryable(err)
	}
	frameLen, send := pageLen, c.Send
	if single {
		// A multiplexed call has one response frame. ErrTooLarge makes the client ask again for a stream.
		frameLen, send = maxMultiplexedLen, func([]byte) error { return kv.ErrTooLarge }
	}
	m, err := sendDelta(send, frameLen, &delta)
	return sv.appendNews(m, known), err
}

// sendDelta sends all frames of a delta but the last, which it returns. A frame is a status and changes. In the last
// frame, an empty key and the other fields follow.
func sendDelta(send func([]byte) error, frameLen int, delta *share.Delta) (peer.Message, error) {
	size := 128
	for _, change := range delta.Changes {
		size += len(change.Key) + len(change.Data) + 12
	}
	m := make(peer.Message, 1, min(size, frameLen))
	for _, change := range delta.Changes {
		m = m.Bytes([]byte(change.Key)).Uint(uint64(change.Kind), uint64(change.Revision)).Bytes(change.Data)
		if len(m) >= frameLen {
			if err := send(m); err != nil {
				return nil, err
			}
			// Keep the leading status byte.
			m = m[:1]
		}
	}
	m = m.Bytes(nil).Uint(uint64(delta.Index), delta.Token).Bool(delta.Missed)
	return m.Uint(uint64(len(delta.Stale))).Uint(delta.Stale...), nil
}

// decodeDelta adds a frame to a delta, and reports whether that frame is the last.
func decodeDelta(d *peer.Decoder, delta *share.Delta) (last bool) {
	for len(d.Rest) > 0 && d.Err == nil {
		change := share.Change{Key: string(d.Bytes())}
		if change.Key == "" {
			delta.Index, delta.Token, delta.Missed = kv.Index(d.Uint()), d.Uint(), d.Bool()
			for range d.Len() {
				delta.Stale = append(delta.Stale, d.Uint())
			}
			return true
		}
		change.Kind, change.Revision, change.Data = share.Kind(d.Uint()), kv.Index(d.Uint()), d.Bytes()
		delta.Changes = append(delta.Changes, change)
	}
	return false
}
