package share

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/derived"
)

const (
	// sessionTimeout is how long a Router collects changes for a node that does not fetch them.
	sessionTimeout = 2 * time.Minute
	// maxResumes is how many whole shares a Router reads at a time. When all nodes reconnect at once, the others wait,
	// so that lease renewals and requests are not starved.
	maxResumes = 2
	// maxPause limits the pause for Router.Busy, which is called once per rowsPerStep rows.
	maxPause, rowsPerStep = 10 * time.Second, 1024
)

// ErrNoSession means that a Router does not know a token. The caller must call Resume.
var ErrNoSession = fmt.Errorf("%w: the session of the share has ended", kv.ErrCompacted)

// Router runs on a storage node and computes the deltas that keep each compute-only node's share (its subset of the
// control shard) up to date. It reads nothing until it is needed, and is safe for concurrent use.
type Router struct {
	// Busy, if it is set before Run, pauses the Router while it returns true, within ten seconds after Need.
	Busy func() bool

	store    kv.Store
	rules    Rules
	resumes  chan struct{} // holds a value for each call of Resume in progress
	resuming queue
	leaves   atomic.Pointer[func(node, topic string)] // see OnLeave

	need     sync.Once
	needed   chan struct{} // closed by Need
	neededAt time.Time

	mu      sync.Mutex
	graph   *graph        // has no table and no sessions during a load
	loaded  chan struct{} // closed while graph has a table
	expired time.Time     // when expired sessions were last removed
}

// NewRouter returns the Router for a node's own replica. The caller must call Run.
func NewRouter(replica kv.Store, rules Rules) *Router {
	return &Router{
		store: replica, rules: rules, resumes: make(chan struct{}, maxResumes), graph: new(graph),
		needed: make(chan struct{}), loaded: make(chan struct{}),
	}
}

// OnLeave makes the Router call f whenever a node loses a topic, or its session ends. f must not block.
func (r *Router) OnLeave(f func(node, topic string)) { r.leaves.Store(&f) }

func (r *Router) leave(node, topic string) {
	if f := r.leaves.Load(); f != nil {
		(*f)(node, topic)
	}
}

// Need makes the Router follow the replica even if no node has asked for its share.
func (r *Router) Need() {
	r.need.Do(func() {
		r.neededAt = time.Now()
		close(r.needed)
	})
}

// Run follows the replica until ctx is done.
func (r *Router) Run(ctx context.Context, log *slog.Logger) {
	select {
	case <-r.needed:
	case <-ctx.Done():
		return
	}
	var settings []byte
	for _, rule := range r.rules {
		settings = derived.AppendField(derived.AppendField(settings, rule.Prefix), rule.Settings)
	}
	table := derived.Open(r.store, "shares", string(settings))
	defer table.Close()
	list := func(ctx context.Context) error {
		begun := time.Now()
		err := r.list(ctx, table)
		if err == nil {
			log.Info("the shares of the hosts are ready", "took", time.Since(begun).Round(time.Millisecond))
		}
		return err
	}
	table.Subscribe(ctx, &kv.Subscription{Store: r.store, Logger: log, List: list, Apply: r.apply})
}

func (r *Router) pause() {
	for r.Busy != nil && time.Since(r.neededAt) < maxPause && r.Busy() {
		time.Sleep(maxPause / 200)
	}
}

// catchUp brings a graph whose watcher has fallen behind to the last commit, so that the sessions survive. If that is
// not possible, catchUp discards the graph and returns false.
func (r *Router) catchUp(ctx context.Context) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	g := r.graph
	if g.table == nil {
		return false
	}
	if kv.Read(ctx, r.store, kv.Control, func(v kv.View) error {
		if r.advance(ctx, v.Index()) == nil {
			return nil
		}
		// The events could not be replayed, so reread the changed rows from the snapshot.
		g.index = v.Index()
		return g.table.Resume(ctx, v, derived.Source{
			Ranges: r.rules.routedRanges(), Set: func(key []byte, v kv.Value) { g.set(key, v) },
		})
	}) == nil {
		return true
	}
	for _, s := range g.sessions {
		s.notify()
	}
	r.graph, r.loaded = new(graph), make(chan struct{})
	return false
}

// list is the subscription's List function. It catches the existing graph up if possible, and otherwise loads a new one
// from a snapshot.
func (r *Router) list(ctx context.Context, table *derived.Table) error {
	if r.catchUp(ctx) {
		return nil
	}
	g, rows := newGraph(r.rules, table), 0
	g.leave = r.leave
	routed := derived.Source{Set: func(key []byte, v kv.Value) {
		if rows++; rows%rowsPerStep == 1 {
			r.pause()
		}
		g.set(key, v)
	}}
	for _, rule := range r.rules {
		if rule.routed() {
			routed.Ranges = append(routed.Ranges, derived.Prefix(rule.Prefix))
		}
	}
	if err := kv.Read(ctx, r.store, kv.Control, func(v kv.View) error {
		g.index, g.passed.floor = v.Index(), v.Index()
		return table.Load(ctx, v, routed)
	}); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.graph = g
	close(r.loaded)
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

// advance makes the graph include a commit, which the replica must have. The caller holds r.mu.
func (r *Router) advance(ctx context.Context, index kv.Index) error {
	if r.graph.table == nil {
		return ErrNoSession
	}
	return cmp.Or(r.replay(ctx, r.graph.index, index, r.graph.apply), r.graph.table.Err())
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

// session returns the node's session, or nil if token does not match its last Delta. The caller holds r.mu.
func (r *Router) session(node string, token uint64) *session {
	if s := r.graph.sessions[node]; s != nil && s.token == token && token != 0 {
		return s
	}
	return nil
}

// Load returns once the Router has read the rows.
func (r *Router) Load(ctx context.Context) error {
	err := r.lockLoaded(ctx)
	if err == nil {
		r.mu.Unlock()
	}
	return err
}

// lockLoaded is like Load, and locks r.mu unless it returns an error.
func (r *Router) lockLoaded(ctx context.Context) error {
	r.Need()
	for r.mu.Lock(); r.graph.table == nil; r.mu.Lock() {
		loaded := r.loaded
		r.mu.Unlock()
		select {
		case <-loaded:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// Unchanged reports whether the node's share is unchanged between the Delta that carried token and the commit index,
// which the replica must have.
func (r *Router) Unchanged(ctx context.Context, node string, token uint64, index kv.Index) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.session(node, token)
	if s == nil || r.advance(ctx, index) != nil {
		return false
	} else if !s.current() {
		s.schedule(1) // the node waits for these changes
	}
	return s.current()
}

// Wait returns true when there is a reason to call Next, and false when ctx is done.
func (r *Router) Wait(ctx context.Context, node string, token uint64) bool {
	for {
		if r.lockLoaded(ctx) != nil {
			return false
		}
		s := r.session(node, token)
		// Without a session, Next reports the error. Otherwise return once pending changes are due.
		if s == nil || (!s.current() || !s.due.IsZero()) && time.Until(s.due) <= 0 {
			r.mu.Unlock()
			return true
		}
		var due <-chan time.Time
		if !s.due.IsZero() {
			due = time.After(time.Until(s.due))
		}
		if s.wake == nil {
			s.wake = make(chan struct{})
		}
		wake := s.wake
		r.mu.Unlock()
		select {
		case <-wake:
		case <-due:
		case <-ctx.Done():
			return false
		}
	}
}

// Next returns the changes since the Delta that carried token. Each token can be used only once.
func (r *Router) Next(ctx context.Context, node string, token uint64) (Delta, error) {
	r.mu.Lock()
	s := r.session(node, token)
	if s == nil {
		r.mu.Unlock()
		return Delta{}, ErrNoSession
	}
	if !s.relinked { // a newly subscribed topic has older rows, which must be read from the metadata store
		if changes, complete := r.graph.changes(s); complete {
			defer r.mu.Unlock()
			return r.issue(s, changes)
		}
	}
	r.mu.Unlock()
	return r.read(ctx, func() *session { return r.session(node, token) })
}

// issue returns the Delta with all changes of a session. The caller holds r.mu.
func (r *Router) issue(s *session, changes []Change) (Delta, error) {
	if err := r.graph.table.Err(); err != nil {
		return Delta{}, err
	}
	// The low bit keeps the token nonzero.
	s.token, s.seen, s.changed, s.due = rand.Uint64()|1, time.Now(), nil, time.Time{}
	s.notify() // a further call with the old token must fail
	return Delta{Index: r.graph.index, Token: s.token, Changes: changes}, nil
}

// Resume begins a new session. It returns the rows missing from a Copy whose row hashes are sums. after is the Copy's
// commit index, which the replica must have reached. Resume reads only those rows from the replica.
func (r *Router) Resume(ctx context.Context, node string, after kv.Index, sums []uint64) (Delta, error) {
	defer r.resuming.end(node)
	if err := r.Load(ctx); err != nil {
		return Delta{}, err
	}
	select {
	case r.resumes <- struct{}{}:
		defer func() { <-r.resumes }()
	case <-ctx.Done():
		return Delta{}, ctx.Err()
	}
	r.pause()
	// Each of the node's hashes counts as stale until it is found in the share.
	stale := make(map[uint64]bool, len(sums))
	for _, sum := range sums {
		stale[sum] = true
	}
	missed := false
	d, err := r.read(ctx, func() *session {
		s := r.graph.begin(node)
		// A session collects changes only with a nonzero token. issue sets the real one.
		s.token = 1
		r.graph.markMissing(s, stale)
		missed = !r.markBroadcast(ctx, s, after)
		return s
	})
	d.Missed = missed
	d.Changes = slices.DeleteFunc(d.Changes, func(c Change) bool { // the graph lacks the hashes of some rows
		sum := rowHash([]byte(c.Key), c.Value)
		known := stale[sum]
		delete(stale, sum)
		return known || c.Kind == Removed && r.rules.Covers(c.Key)
	})
	for sum, is := range stale {
		if is {
			d.Stale = append(d.Stale, sum)
		}
	}
	return d, err
}

// markBroadcast marks the broadcast rows that have changed after a commit, and reports whether it knows all of them.
// The caller holds r.mu.
func (r *Router) markBroadcast(ctx context.Context, s *session, after kv.Index) bool {
	p := &r.graph.passed
	// unnamed is set by a range deletion whose individual keys are unknown.
	unnamed := false
	note := func(key, end []byte, index kv.Index) {
		unnamed = unnamed || end != nil
		if rule := find(r.rules, key); rule != nil && rule.broadcast {
			p.record(string(key), index)
		}
	}
	// The copy is new or too far behind.
	if after == 0 || after+maxPassed < p.floor {
		return false
	}
	// Try the watch buffer first, then the on-disk journal. Only a large region has a journal, and only the journal
	// survives a restart.
	if r.replay(ctx, after, p.floor, func(ev kv.Event) {
		for _, put := range ev.Puts {
			note(put.Key, nil, ev.Index)
		}
		for _, key := range ev.Deletes {
			note(key, nil, ev.Index)
		}
	}) != nil && r.graph.table.Changed(after, p.floor, note) != nil || unnamed {
		return false
	}
	p.floor = min(p.floor, after)
	for key, index := range p.changed {
		if index > after {
			s.mark(key)
		}
	}
	return true
}

// read brings the graph to the commit of a new snapshot, and reads a session's changes from that snapshot. find is
// called with r.mu held.
func (r *Router) read(ctx context.Context, find func() *session) (d Delta, err error) {
	r.mu.Lock() // before the snapshot is taken, so that the graph cannot pass it
	unlock := sync.OnceFunc(r.mu.Unlock)
	defer unlock()
	err = kv.Read(ctx, r.store, kv.Control, func(v kv.View) error {
		if err := r.advance(ctx, v.Index()); err != nil {
			return err
		}
		s := find()
		if s == nil || r.graph.index != v.Index() {
			return ErrNoSession
		}
		changes, _ := r.graph.changes(s)
		if d, err = r.issue(s, changes); err != nil {
			return err
		}
		unlock()
		for i := range d.Changes {
			// Read the values that the graph has not cached.
			if c := &d.Changes[i]; c.Kind == Held && c.Revision == 0 || c.Kind == Passed {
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

// Scope describes what is in the share of one node. It is valid only during the call that gets it.
type Scope struct {
	graph   *graph
	session *session
}

// Inspect calls f with the scope of a node as of index or a later commit. The replica must have index. f must not
// block. Inspect waits like Load.
func (r *Router) Inspect(ctx context.Context, node string, index kv.Index, f func(Scope)) error {
	if err := r.lockLoaded(ctx); err != nil {
		return err
	}
	defer r.mu.Unlock()
	s := r.graph.sessions[node]
	if s == nil {
		s = r.graph.begin(node)
	}
	if err := r.advance(ctx, index); err != nil {
		return err
	}
	r.graph.relink(s)
	f(Scope{r.graph, s})
	return r.graph.table.Err()
}

// HasTopic reports whether the node gets a topic.
func (s Scope) HasTopic(name string) bool { return s.session.topics[name] }

// HasRow reports whether the node gets the whole row with a key, if that row exists.
func (s Scope) HasRow(key []byte) bool {
	return s.session.kindOf(s.graph.row(string(key))) == Held
}
