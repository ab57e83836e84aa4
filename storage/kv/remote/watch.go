package remote

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	// pollInterval is the minimum interval between polls for events. It bounds the calls that a busy shard causes,
	// whatever its commit rate.
	pollInterval = 50 * time.Millisecond
	// keptResponses is the number of responses that a feed keeps for watchers that are slower than others.
	keptResponses = 16
)

// feed lets the watchers of a shard share their calls. The watcher whose turn it is fetches the next events for all.
type feed struct {
	st       *Store
	shard    kv.Shard
	turn     chan struct{}
	expected atomic.Uint64 // somebody waits for the events up to this index
	wake     chan struct{} // tells that expected has grown
	fetched  time.Time     // guarded by turn

	mu        sync.Mutex
	responses [][]kv.Event  // none is empty, and there is no gap between them
	grown     chan struct{} // closed and replaced when a response is added
}

func newFeed(st *Store, s kv.Shard) *feed {
	return &feed{
		st: st, shard: s, turn: make(chan struct{}, 1), wake: make(chan struct{}, 1), grown: make(chan struct{}),
	}
}

// expect records that a caller is waiting for the events up to index, which ends the pause between polls.
func (f *feed) expect(index kv.Index) {
	for have := f.expected.Load(); have < uint64(index) && !f.expected.CompareAndSwap(have, uint64(index)); {
		have = f.expected.Load()
	}
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

// call long-polls a server for the events after the given index, for up to wait.
func (f *feed) call(ctx context.Context, after kv.Index, wait time.Duration) (events []kv.Event, err error) {
	m := request(opEvents, f.shard).Uint(uint64(after), uint64(wait.Milliseconds())).Bool(true)
	err = f.st.retry(ctx, f.shard, func(ctx context.Context, server string) error {
		calling, cancel := context.WithCancel(ctx)
		defer cancel()
		defer f.st.servers.afterChange(server, cancel)() // the server may be cut off from the other nodes
		d, err := decodeResponse(f.st.cfg.Node.Call(calling, server, method, m))
		if err != nil && calling.Err() != nil && ctx.Err() == nil {
			return errAbandoned
		} else if err != nil {
			return err
		}
		f.st.readNews(d)
		for len(d.Rest) > 0 {
			events = append(events, decodePacked(d))
		}
		return d.Err
	})
	return events, err
}

// lookup returns events that follow an index, if the feed has any. Otherwise it reports whether it has dropped them.
func (f *feed) lookup(after kv.Index) (events []kv.Event, dropped bool, grown <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, a := range f.responses {
		if after+1 < a[0].Index {
			return nil, true, f.grown
		}
		if after < a[len(a)-1].Index {
			return a[after+1-a[0].Index:], false, f.grown
		}
	}
	return nil, false, f.grown
}

func (f *feed) add(events []kv.Event) {
	f.mu.Lock()
	defer f.mu.Unlock()
	// Drop the kept responses if the new events do not directly follow them.
	if n := len(f.responses); n > 0 && f.responses[n-1][len(f.responses[n-1])-1].Index+1 != events[0].Index {
		f.responses = nil
	}
	if f.responses = append(f.responses, events); len(f.responses) > keptResponses {
		f.responses[0], f.responses = nil, f.responses[1:]
	}
	close(f.grown)
	f.grown = make(chan struct{})
}

// next returns events that follow an index. It may return none.
func (f *feed) next(ctx context.Context, after kv.Index) ([]kv.Event, error) {
	events, dropped, grown := f.lookup(after)
	switch {
	// This watcher is behind the feed's buffer, so it fetches its own events.
	case dropped:
		return f.call(ctx, after, f.st.cfg.Timeout/2)
	case len(events) > 0:
		return events, nil
	}
	select {
	case f.turn <- struct{}{}:
		defer func() { <-f.turn }()
	case <-grown:
		return nil, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if events, dropped, _ := f.lookup(after); dropped || len(events) > 0 {
		return events, nil
	}
	f.pause(ctx, after)
	events, err := f.call(ctx, after, f.st.cfg.Timeout/2)
	if err == nil && len(events) > 0 {
		f.fetched = time.Now()
		f.add(events)
	}
	return events, err
}

// pause waits for events to accumulate, unless a caller is waiting for them.
func (f *feed) pause(ctx context.Context, after kv.Index) {
	t := time.NewTimer(pollInterval - time.Since(f.fetched))
	defer t.Stop()
	for f.expected.Load() <= uint64(after) {
		select {
		case <-f.wake:
		case <-t.C:
			return
		case <-ctx.Done():
			return
		}
	}
}

// Watch implements kv.Store.
func (st *Store) Watch(ctx context.Context, s kv.Shard, from kv.Index) (kv.Watcher, error) {
	if err := st.check(ctx, s); err != nil {
		return nil, err
	}
	if f := st.follower(s); f != nil {
		return f.copy.Watch(st.lifetime, from, true)
	}
	// A wait of 0 only checks that from can be watched.
	if _, err := st.feeds[s].call(ctx, from, 0); err != nil {
		return nil, err
	}
	w := &watcher{feed: st.feeds[s], at: from}
	life, cancel := context.WithCancel(st.lifetime)
	st.watchers.Add(1)
	w.lifetime, w.close = life, sync.OnceFunc(func() { cancel(); st.watchers.Add(-1) })
	return w, nil
}

type watcher struct {
	feed     *feed
	at       kv.Index // commit index of the last event that was returned
	pending  []kv.Event
	lifetime context.Context
	close    func()
}

// Next returns the next event. It keeps waiting while no server is reachable, as the watcher of a replica does.
func (w *watcher) Next(ctx context.Context) (e kv.Event, err error) {
	if len(w.pending) == 0 {
		waiting, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(w.lifetime, cancel)()
		for len(w.pending) == 0 && waiting.Err() == nil && (err == nil || errors.Is(err, kv.ErrUnavailable)) {
			w.pending, err = w.feed.next(waiting, w.at)
		}
	}
	switch {
	case w.lifetime.Err() != nil:
		return e, kv.ErrClosed
	case ctx.Err() != nil:
		return e, ctx.Err()
	case err != nil:
		w.pending = nil
		return e, err
	}
	e, w.pending = w.pending[0], w.pending[1:]
	w.at = e.Index
	return e, nil
}

func (w *watcher) Close() { w.close() }
