package share

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	// sessionTimeout is how long a Router collects changes for a node that does not fetch them.
	sessionTimeout = 2 * time.Minute
	// maxResumes is how many whole shares a Router reads at a time. When all nodes reconnect at once, the others wait,
	// and leases and requests still get their turn.
	maxResumes = 2
)

// ErrNoSession means that a Router does not know a token. The caller must call Resume.
var ErrNoSession = fmt.Errorf("%w: the session of the share has ended", kv.ErrCompacted)

// Router makes the deltas for all nodes. It reads nothing until the first call of Resume, and is safe for concurrent
// use.
type Router struct {
	store   kv.Store
	rules   Rules
	resumes chan struct{} // holds a value for each call of Resume in progress

	needed, loaded chan struct{} // closed by need and by load
	need, load     func()

	mu      sync.Mutex
	graph   *graph
	expired time.Time // when sessions were last looked at
}

// NewRouter returns the Router for a node's own replica. The caller must call Run.
func NewRouter(replica kv.Store, rules Rules) *Router {
	r := &Router{
		store: replica, rules: rules, resumes: make(chan struct{}, maxResumes), graph: new(graph),
		needed: make(chan struct{}), loaded: make(chan struct{}),
	}
	r.need, r.load = sync.OnceFunc(func() { close(r.needed) }), sync.OnceFunc(func() { close(r.loaded) })
	return r
}

// Run follows the replica until ctx is done.
func (r *Router) Run(ctx context.Context, log *slog.Logger) {
	select {
	case <-r.needed:
		(&kv.Subscription{Store: r.store, Logger: log, List: r.list, Apply: r.apply}).Run(ctx)
	case <-ctx.Done():
	}
}

func (r *Router) list(ctx context.Context) error {
	g := &graph{rules: r.rules, rows: map[string]*row{}, topics: map[string]*topic{}, sessions: map[string]*session{}}
	err := kv.Read(ctx, r.store, kv.Control, func(v kv.View) (err error) {
		g.index = v.Index()
		for _, rule := range r.rules {
			it := v.Scan(kv.ScanOptions{Lower: []byte(rule.Prefix), Upper: keys.PrefixEnd([]byte(rule.Prefix))})
			for ok := rule.Route != nil && it.First(); ok && ctx.Err() == nil; ok = it.Next() {
				g.set(it.Key(), it.Value(), true)
			}
			err = errors.Join(err, it.Close())
		}
		return errors.Join(err, ctx.Err())
	})
	if err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range r.graph.sessions {
		s.notify()
	}
	r.graph = g
	r.load()
	return nil
}

func (r *Router) apply(_ context.Context, ev kv.Event) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if ev.Index > r.graph.index {
		r.graph.apply(ev)
	}
	if time.Since(r.expired) > sessionTimeout/2 {
		r.expired = time.Now()
		for node, s := range r.graph.sessions {
			if time.Since(s.seen) > sessionTimeout {
				r.graph.end(node)
			}
		}
	}
	return nil
}

// replay calls f with the commits in (after, upTo], which the replica must have.
func (r *Router) replay(ctx context.Context, after, upTo kv.Index, f func(kv.Event)) error {
	if after >= upTo {
		return nil
	}
	w, err := r.store.Watch(ctx, kv.Control, after)
	if err != nil {
		return err
	}
	defer w.Close()
	for ; after < upTo; after++ {
		ev, err := w.Next(ctx)
		if err != nil {
			return err
		}
		f(ev)
	}
	return nil
}

// session returns nil unless token is that of the node's last Delta. The caller holds r.mu.
func (r *Router) session(node string, token uint64) *session {
	if s := r.graph.sessions[node]; s != nil && s.token == token && token != 0 {
		return s
	}
	return nil
}

// Unchanged reports whether the Delta with a token is also the node's share as of index, which the replica must have.
func (r *Router) Unchanged(ctx context.Context, node string, token uint64, index kv.Index) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.session(node, token)
	return s != nil && r.replay(ctx, r.graph.index, index, r.graph.apply) == nil && s.current()
}

// Wait returns true when there is a reason to call Next, and false when ctx is done.
func (r *Router) Wait(ctx context.Context, node string, token uint64) bool {
	r.mu.Lock()
	s := r.session(node, token)
	r.mu.Unlock()
	if s != nil {
		select {
		case <-s.wake:
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// Next returns what has changed since the Delta with a token. A token works once.
func (r *Router) Next(ctx context.Context, node string, token uint64) (Delta, error) {
	select {
	case <-r.loaded:
		return r.delta(ctx, func() *session { return r.session(node, token) }, nil)
	default:
		return Delta{}, ErrNoSession
	}
}

// Resume begins a new session. It returns what a Copy lacks that has the given sums as of the commit after, which the
// replica must have.
func (r *Router) Resume(ctx context.Context, node string, after kv.Index, sums []uint64) (Delta, error) {
	r.need()
	select {
	case <-r.loaded:
	case <-ctx.Done():
		return Delta{}, ctx.Err()
	}
	select {
	case r.resumes <- struct{}{}:
		defer func() { <-r.resumes }()
	case <-ctx.Done():
		return Delta{}, ctx.Err()
	}
	d, err := r.delta(ctx, func() *session {
		s := &session{node: node, relinked: true, changed: map[string]bool{}, wake: make(chan struct{}, 1)}
		r.graph.end(node)
		r.graph.sessions[node] = s
		return s
	}, func(d *Delta) { r.addPassed(ctx, d, after) })
	has := make(map[uint64]bool, len(sums))
	for _, sum := range sums {
		has[sum] = true
	}
	d.Changes = slices.DeleteFunc(d.Changes, func(c Change) bool {
		sum := sumOf(c.Key, c.Value)
		known := has[sum]
		delete(has, sum)
		return known || c.Kind == Removed && r.rules.Covers(c.Key)
	})
	d.Stale = slices.Collect(maps.Keys(has))
	return d, err
}

// addPassed adds the rows without a rule that have changed after a commit.
func (r *Router) addPassed(ctx context.Context, d *Delta, after kv.Index) {
	added := map[string]bool{}
	add := func(key []byte) {
		if !r.rules.Covers(string(key)) && !added[string(key)] {
			added[string(key)], d.Changes = true, append(d.Changes, Change{Key: string(key), Kind: Passed})
		}
	}
	d.Missed = after == 0 || r.replay(ctx, after, d.Index, func(ev kv.Event) {
		for _, p := range ev.Puts {
			add(p.Key)
		}
		for _, key := range ev.Deletes {
			add(key)
		}
	}) != nil
}

// delta brings the graph to the commit of a new snapshot, and reads a session's changes from that snapshot. find is
// called with r.mu held. extend, unless it is nil, may add keys.
func (r *Router) delta(ctx context.Context, find func() *session, extend func(*Delta)) (d Delta, err error) {
	r.mu.Lock() // before the snapshot is taken, so that the graph cannot pass it
	unlock := sync.OnceFunc(r.mu.Unlock)
	defer unlock()
	err = kv.Read(ctx, r.store, kv.Control, func(v kv.View) error {
		if err := r.replay(ctx, r.graph.index, v.Index(), r.graph.apply); err != nil {
			return err
		}
		s := find()
		if s == nil || r.graph.index != v.Index() {
			return ErrNoSession
		}
		s.token, s.seen = rand.Uint64()|1, time.Now()
		d = Delta{Index: v.Index(), Token: s.token, Changes: r.graph.take(s)}
		if unlock(); extend != nil {
			extend(&d)
		}
		for i := range d.Changes {
			if c := &d.Changes[i]; c.Kind == Held || c.Kind == Passed {
				if c.Value, err = v.Get([]byte(c.Key)); errors.Is(err, kv.ErrNotFound) {
					c.Kind = Removed
				} else if err != nil {
					return err
				}
			}
		}
		return nil
	})
	return d, err
}

// Scope says what is in the share of one node. It is valid only during the call that gets it.
type Scope struct {
	graph   *graph
	session *session
}

// Inspect calls f with the scope of a node as of index or a later commit. The replica must have index. f must not
// block. The error is ErrNoSession if the node does not follow its share at this Router.
func (r *Router) Inspect(ctx context.Context, node string, index kv.Index, f func(Scope)) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.graph.sessions[node]
	if s == nil {
		return ErrNoSession
	}
	if err := r.replay(ctx, r.graph.index, index, r.graph.apply); err != nil {
		return err
	}
	if s.relinked {
		r.graph.relink(s)
	}
	f(Scope{r.graph, s})
	return nil
}

// HasTopic reports whether the node gets a topic.
func (s Scope) HasTopic(name string) bool { return s.session.topics[s.graph.topics[name]] }

// HasRow reports whether the node gets the whole row with a key, if that row exists.
func (s Scope) HasRow(key []byte) bool {
	r := s.graph.rows[string(key)]
	return r != nil && slices.ContainsFunc(r.in, func(m member) bool { return !m.summary && s.session.topics[m.topic] })
}
