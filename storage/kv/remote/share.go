package remote

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/share"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// follower keeps the copy of this node's share up to date. It implements kv.Share.
type follower struct {
	share.Rules
	st      *Store
	copy    *share.Copy
	awaited chan struct{} // tells that somebody waits for the next delta
	stopped chan struct{}

	syncing chan struct{} // holds a value during a call of sync
	begun   atomic.Uint64 // counts those calls
	// The last call that ended by itself, and its error. Guarded by syncing.
	ended   uint64
	failure error
}

// FollowShare makes the watchers of the control shard get only this node's share; see kv.Share. All servers must have
// a Router. Call it once, before the first Watch.
func (st *Store) FollowShare(rules share.Rules) {
	f := &follower{
		Rules: rules, st: st, copy: share.NewCopy(), awaited: make(chan struct{}, 1), stopped: make(chan struct{}),
		syncing: make(chan struct{}, 1),
	}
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

// run fetches deltas until the store is closed.
func (f *follower) run() {
	defer close(f.stopped)
	resume := true // a call that has failed may have used up the token
	for life := f.st.life; life.Err() == nil; {
		err := f.st.retry(life, kv.Control, func(_ context.Context, server string) error {
			calling, cancel := context.WithCancel(life) // a large share may take longer than any timeout
			defer cancel()
			defer f.st.servers.afterChange(server, cancel)() // the server may be cut off from the other nodes
			err := f.fetch(calling, server, resume)
			if resume = err != nil; resume && calling.Err() != nil && life.Err() == nil {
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
		case <-time.After(gather):
		}
	}
}

func (f *follower) fetch(ctx context.Context, server string, resume bool) error {
	_, token, _ := f.copy.State()
	m := request(opDelta, kv.Control).Uint(token, uint64(f.st.cfg.Timeout.Milliseconds()/2))
	if resume {
		after, sums := f.copy.Break()
		m = request(opResume, kv.Control).Uint(uint64(after)).Uint(sums...)
	}
	c, err := f.st.cfg.Node.Open(ctx, server, method, m)
	if err != nil {
		return fmt.Errorf("%w: %v", errTryAnother, err)
	}
	var delta share.Delta
	for {
		received := c.Expect(f.st.cfg.Timeout)
		d, err := decodeResponse(c.Receive(nil))
		if !received() {
			err = errTryAnother
		}
		last := err == nil && decodeDelta(d, &delta)
		if err != nil || d.Err != nil {
			c.Close()
			return cmp.Or(err, peer.ErrMalformed)
		}
		if last {
			c.Release()
			f.copy.Apply(delta)
			f.st.readNews(d)
			return nil
		}
	}
}

func (f *follower) Node() string { return f.st.cfg.Node.ID() }

func (f *follower) Index() kv.Index {
	index, _, _ := f.copy.State()
	return index
}

// Sync lets concurrent callers share a call. A call that has begun after a caller is current for that caller too.
func (f *follower) Sync(ctx context.Context) (kv.Index, error) {
	before := f.begun.Load()
	select {
	case f.syncing <- struct{}{}:
		defer func() { <-f.syncing }()
	case <-ctx.Done():
		return 0, ctx.Err()
	}
	if f.ended <= before {
		number := f.begun.Add(1)
		err := f.sync(ctx)
		if err != nil && ctx.Err() != nil {
			return 0, err
		}
		f.ended, f.failure = number, err
	}
	return f.Index(), f.failure
}

func (f *follower) sync(ctx context.Context) error {
	var target kv.Index
	timeout := time.NewTimer(f.st.cfg.Timeout)
	defer timeout.Stop()
	for {
		_, token, moved := f.copy.State()
		d, err := f.st.read(ctx, kv.Control, request(opSync, kv.Control).Uint(token))
		if err != nil {
			return err
		}
		index, unchanged := kv.Index(d.Uint()), d.Bool()
		if f.st.readNews(d); d.Err != nil {
			return d.Err
		} else if unchanged {
			f.copy.Advance(token, index)
		}
		if target = cmp.Or(target, index); f.Index() >= target {
			return nil
		}
		select {
		case f.awaited <- struct{}{}:
		default:
		}
		select {
		case <-moved: // perhaps by a delta that was on its way before the call
		case <-ctx.Done():
		case <-f.st.life.Done():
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

// serveShare serves the operations on the share of the calling node.
func (sv *server) serveShare(ctx context.Context, c *peer.Conn, op uint64, d *peer.Decoder) (peer.Message, error) {
	var delta share.Delta
	var err error
	switch node := c.NodeID(); op {
	case opSync:
		err := sv.catchUp(ctx, kv.Control)
		index := sv.store.Index(kv.Control)
		unchanged := err == nil && sv.Router.Unchanged(ctx, node, d.Uint(), index)
		return sv.appendNews(success().Uint(uint64(index)).Bool(unchanged)), err
	case opDelta:
		token := d.Uint()
		waiting, cancel := context.WithTimeout(ctx, min(time.Duration(d.Uint())*time.Millisecond, time.Minute))
		defer cancel()
		if !sv.Router.Wait(waiting, node, token) {
			err = sv.catchUp(ctx, kv.Control) // a node that is cut off sees no changes either
		}
		if err == nil {
			delta, err = sv.Router.Next(ctx, node, token)
		}
	case opResume:
		after, sums := kv.Index(d.Uint()), []uint64(nil)
		for len(d.Rest) > 0 && d.Err == nil {
			sums = append(sums, d.Uint())
		}
		if err := cmp.Or(d.Err, sv.catchUp(ctx, kv.Control)); err != nil {
			return nil, err
		}
		queued, cancel := context.WithTimeout(ctx, 3*sv.Timeout)
		defer cancel()
		if delta, err = sv.Router.Resume(queued, node, after, sums); errors.Is(err, context.DeadlineExceeded) {
			err = share.ErrNoSession // the caller queues again, and keeps this server for its other calls
		}
	}
	if err != nil {
		return nil, unable(err)
	}
	m, err := sendDelta(c, &delta)
	return sv.appendNews(m), err
}

// sendDelta sends all frames of a delta but the last, which it returns. A frame is a status and changes. In the last
// frame, an empty key and the other fields follow.
func sendDelta(c *peer.Conn, delta *share.Delta) (peer.Message, error) {
	m := success()
	for _, change := range delta.Changes {
		m = m.Bytes([]byte(change.Key)).Uint(uint64(change.Kind), uint64(change.Revision)).Bytes(change.Data)
		if len(m) >= pageLen {
			if err := c.Send(m); err != nil {
				return nil, err
			}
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
		// The value is copied, or one row would keep a whole frame in memory.
		change.Kind, change.Revision, change.Data = share.Kind(d.Uint()), kv.Index(d.Uint()), bytes.Clone(d.Bytes())
		delta.Changes = append(delta.Changes, change)
	}
	return false
}
