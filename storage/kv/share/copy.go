package share

import (
	"bytes"
	"context"
	"slices"
	"sort"
	"strings"
	"sync"

	"github.com/RaduBerinde/btreemap"
	"github.com/zeebo/xxh3"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// Delta holds the changes that advance a Copy to a commit.
type Delta struct {
	Index   kv.Index
	Token   uint64 // for the next call of the Router; never 0
	Changes []Change
	Stale   []uint64 // the hashes of rows that the Copy must drop, unless Changes replaces them
	Missed  bool     // Changes may be missing some updates to broadcast rows
}

// Change is the new state of a row.
type Change struct {
	Key  string
	Kind Kind
	kv.Value
}

// Kind is the kind of a Change. The numbers are part of the protocol between nodes.
type Kind uint8

// The kinds of changes.
const (
	Removed    Kind = iota // the row was deleted, or has left the share
	Held                   // the row is in the share
	Summarized             // only the row's summary (see Routes.Summary) is in the share; the revision is 0
	Passed                 // the row is broadcast: watchers get it, and the Copy does not keep it
)

// rowHash returns the hash that identifies a version of a row. The function is part of the protocol between nodes.
func rowHash(key []byte, v kv.Value) uint64 {
	return xxh3.HashSeed(v.Data, xxh3.HashSeed(key, uint64(v.Revision)))
}

// A Copy keeps the events that a watcher has yet to get: the last one, and more within these limits.
const keptEvents, keptBytes = 256, 4 << 20

// Copy is a compute-only node's in-memory copy of its share: the control shard rows that concern it. It is safe for
// concurrent use, but only one goroutine may call Break and Apply.
type Copy struct {
	rules Rules

	mu       sync.Mutex
	rows     *sortedRows
	unkept   table[uint64] // hashes of the rows whose values are not kept: summaries and transient rows
	index    kv.Index
	token    uint64
	moved    chan struct{} // closed and replaced by each change
	events   []kv.Event    // all non-empty events after floor
	floor    kv.Index
	missed   kv.Index   // commit index of the last Delta with Missed
	bytes    int        // total size of events
	watchers []*watcher // only those that have missed nothing
}

type sortedRows = btreemap.BTreeMap[string, kv.Value]

// NewCopy returns an empty Copy.
func NewCopy(rules Rules) *Copy {
	return &Copy{
		rules: rules, rows: btreemap.New[string, kv.Value](8, strings.Compare), unkept: newTable[uint64](),
		moved: make(chan struct{}),
	}
}

// State returns the last commit that the Copy includes, the token of its last Delta or 0 after Break, and a channel
// that is closed when the Copy advances.
func (c *Copy) State() (_ kv.Index, token uint64, moved <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.index, c.token, c.moved
}

// Break starts a resynchronization. It discards the session token, and returns the arguments for [Router.Resume].
// Unless relist is empty, the Delta will have all rows with that prefix whose values the Copy lacks, and must be passed
// to Relist.
func (c *Copy) Break(relist string) (after kv.Index, sums []uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.token, sums = 0, make([]uint64, 0, c.rows.Len()+c.unkept.entries.len())
	c.eachSum(relist, func(_ []byte, sum uint64) { sums = append(sums, sum) })
	return c.index, sums
}

// eachSum calls f with the key and hash of every row. Hash-only rows with the prefix relist get an inverted hash, so
// that the Router sends them again.
func (c *Copy) eachSum(relist string, f func(key []byte, sum uint64)) {
	var buf []byte
	for key, v := range c.rows.Ascend(btreemap.Min[string](), btreemap.Max[string]()) {
		buf = append(buf[:0], key...)
		f(buf, rowHash(buf, v))
	}
	for key, sum := range c.unkept.all() {
		if relist != "" && hasPrefix(key, relist) {
			sum = ^sum
		}
		f(key, sum)
	}
}

// Advance moves the Copy to index without changing any row, after [Router.Unchanged] has returned true for token.
func (c *Copy) Advance(token uint64, index kv.Index) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if token == c.token && index > c.index {
		c.move(index)
	}
}

func (c *Copy) move(index kv.Index) {
	close(c.moved)
	c.index, c.moved = index, make(chan struct{})
}

// Apply applies a Delta. Watchers get its values.
func (c *Copy) Apply(d Delta) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.apply(d, "")
}

// Relist is like Apply, and returns a snapshot with all rows and summaries that have the prefix that was passed to
// Break.
func (c *Copy) Relist(d Delta, prefix string) kv.View {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.apply(d, prefix)
	rows := c.rows.Clone()
	for _, change := range d.Changes {
		if change.Kind == Held || change.Kind == Summarized {
			rows.ReplaceOrInsert(change.Key, change.Value)
		}
	}
	return view{rows, c.index}
}

func (c *Copy) apply(d Delta, relist string) {
	compare := func(a, b Change) int { return strings.Compare(a.Key, b.Key) }
	slices.SortFunc(d.Changes, compare)
	ev := kv.Event{Index: d.Index, Puts: make([]kv.KV, 0, len(d.Changes))}
	for _, change := range d.Changes {
		if key := []byte(change.Key); change.Kind == Removed {
			ev.Deletes = append(ev.Deletes, key)
		} else if change.Kind == Passed || c.put(key, change) {
			ev.Puts = append(ev.Puts, kv.KV{Key: key, Value: change.Data})
			ev.Revisions = append(ev.Revisions, change.Revision)
		}
	}
	slices.Sort(d.Stale)
	if len(d.Stale) > 0 {
		c.eachSum(relist, func(key []byte, sum uint64) {
			if _, stale := slices.BinarySearch(d.Stale, sum); !stale {
				return
			}
			if _, sent := slices.BinarySearchFunc(d.Changes, Change{Key: string(key)}, compare); !sent {
				ev.Deletes = append(ev.Deletes, bytes.Clone(key))
			}
		})
	}
	for _, key := range ev.Deletes {
		c.rows.Delete(string(key))
		c.dropSum(key)
	}
	if d.Missed {
		// Drop the watchers that need every broadcast change. They then get kv.ErrCompacted.
		c.watchers, c.missed = slices.DeleteFunc(c.watchers, func(w *watcher) bool { return w.passed }), d.Index
	}
	// A share can change without a new commit if the Router runs a release with different rules.
	if size := sizeOf(ev); size > 0 && d.Index <= c.index {
		c.watchers, c.floor = nil, d.Index
	} else if size > 0 {
		c.events, c.bytes = append(c.events, ev), c.bytes+size
	}
	c.trim()
	c.token = d.Token
	c.move(d.Index)
}

// put stores a row or only its hash, and reports whether watchers need the row.
func (c *Copy) put(key []byte, change Change) bool {
	if change.Kind == Held && c.rules.Keeps(key) {
		c.dropSum(key)
		// The value is copied, or one row would keep a whole response in memory.
		c.rows.ReplaceOrInsert(change.Key, kv.Value{Data: bytes.Clone(change.Data), Revision: change.Revision})
		return true
	}
	if c.rows.Has(change.Key) {
		c.rows.Delete(change.Key)
	}
	sum := c.unkept.at(c.unkept.insert(key))
	before := *sum
	*sum = rowHash(key, change.Value)
	return *sum != before
}

func (c *Copy) dropSum(key []byte) {
	if r := c.unkept.find(key); r != 0 {
		c.unkept.remove(r)
	}
}

// trim drops the events that all watchers have got, and those beyond the limits.
func (c *Copy) trim() {
	awaited := func(w *watcher) bool { return w.at < c.events[0].Index }
	for len(c.events) > keptEvents || len(c.events) > 1 && c.bytes > keptBytes ||
		len(c.events) > 0 && !slices.ContainsFunc(c.watchers, awaited) {
		c.floor, c.bytes = max(c.floor, c.events[0].Index), c.bytes-sizeOf(c.events[0])
		c.events[0], c.events = kv.Event{}, c.events[1:]
	}
}

func sizeOf(ev kv.Event) (n int) {
	for _, p := range ev.Puts {
		n += len(p.Key) + len(p.Value)
	}
	for _, key := range ev.Deletes {
		n += len(key)
	}
	return n
}

// View returns a snapshot without summaries and transient rows. Its values are shared and must not be modified.
func (c *Copy) View() kv.View {
	c.mu.Lock()
	defer c.mu.Unlock()
	return view{c.rows.Clone(), c.index}
}

// CompleteView is like View, but returns nil if the snapshot would lack any of the share's rows with the given prefix.
func (c *Copy) CompleteView(prefix string) kv.View {
	c.mu.Lock()
	defer c.mu.Unlock()
	for key := range c.unkept.all() {
		if hasPrefix(key, prefix) {
			return nil
		}
	}
	return view{c.rows.Clone(), c.index}
}

// Get returns a row that View would have. The value is shared and must not be modified.
func (c *Copy) Get(key []byte) (kv.Value, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return view{rows: c.rows}.Get(key)
}

// Watch is like kv.Store.Watch. The watcher returns kv.ErrClosed once life is done. Unless passed is true, the watcher
// may miss changes of the broadcast rows, and so survives any resynchronization.
func (c *Copy) Watch(life context.Context, from kv.Index, passed bool) (kv.Watcher, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if from < c.floor || passed && from < c.missed {
		return nil, kv.ErrCompacted
	}
	w := &watcher{copy: c, at: from, passed: passed}
	w.lifetime, w.close = context.WithCancel(life)
	c.watchers = append(c.watchers, w)
	return w, nil
}

type watcher struct {
	copy     *Copy
	at       kv.Index // guarded by copy.mu
	passed   bool
	lifetime context.Context
	close    context.CancelFunc
}

func (w *watcher) Close() {
	w.close()
	w.copy.mu.Lock()
	defer w.copy.mu.Unlock()
	w.copy.watchers = slices.DeleteFunc(w.copy.watchers, func(other *watcher) bool { return other == w })
}

func (w *watcher) Next(ctx context.Context) (kv.Event, error) {
	for ctx.Err() == nil {
		if w.lifetime.Err() != nil {
			return kv.Event{}, kv.ErrClosed
		}
		ev, moved, err := w.take()
		if moved == nil {
			return ev, err
		}
		select {
		case <-moved:
		case <-ctx.Done():
		case <-w.lifetime.Done():
		}
	}
	return kv.Event{}, ctx.Err()
}

// take returns the next event with changes, or else an empty event with the index of the Copy, or else a channel to
// wait for.
func (w *watcher) take() (ev kv.Event, moved <-chan struct{}, _ error) {
	c := w.copy
	c.mu.Lock()
	defer c.mu.Unlock()
	if w.at < c.floor || !slices.Contains(c.watchers, w) {
		return ev, nil, kv.ErrCompacted
	} else if w.at >= c.index {
		return ev, c.moved, nil
	}
	ev.Index = c.index
	if n := sort.Search(len(c.events), func(n int) bool { return c.events[n].Index > w.at }); n < len(c.events) {
		ev = c.events[n]
	}
	w.at = ev.Index
	c.trim()
	return ev, nil, nil
}
