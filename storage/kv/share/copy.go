package share

import (
	"context"
	"slices"
	"sort"
	"strings"
	"sync"

	"github.com/RaduBerinde/btreemap"
	"github.com/zeebo/xxh3"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// Delta brings a Copy to a commit.
type Delta struct {
	Index   kv.Index
	Token   uint64 // for the next call of the Router; never 0
	Changes []Change
	Stale   []uint64 // the sums of rows that the Copy must drop, unless Changes replaces them
	Missed  bool     // rows without a rule may have changed that Changes lacks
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
	Summarized             // its summary is, with the revision 0
	Passed                 // the row has no rule: watchers get it, and the Copy does not keep it
)

// sumOf identifies a version of a row. The function is part of the protocol between nodes.
func sumOf(key string, v kv.Value) uint64 {
	return xxh3.HashSeed(v.Data, xxh3.HashStringSeed(key, uint64(v.Revision)))
}

// A Copy keeps events for slow watchers: the last one, and more within these limits.
const keptEvents, keptBytes = 256, 4 << 20

// Copy is the share of one node. It is safe for concurrent use, but only one goroutine may call Break and Apply.
type Copy struct {
	mu     sync.Mutex
	rows   *btreemap.BTreeMap[string, kv.Value]
	index  kv.Index
	token  uint64
	moved  chan struct{} // closed and replaced by each change
	events []kv.Event    // all that have changed a row after floor
	floor  kv.Index
	bytes  int // of events
	epoch  int // grows when all watchers have missed something
}

// NewCopy returns an empty Copy.
func NewCopy() *Copy {
	return &Copy{rows: btreemap.New[string, kv.Value](16, strings.Compare), moved: make(chan struct{})}
}

// State returns the last commit that the Copy includes, the token of its last Delta or 0 after a break, and a channel
// that is closed when the Copy has moved on.
func (c *Copy) State() (_ kv.Index, token uint64, moved <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.index, c.token, c.moved
}

// Break gives up the token, and returns the arguments for [Router.Resume].
func (c *Copy) Break() (after kv.Index, sums []uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.token = 0
	for key, v := range c.rows.Ascend(btreemap.Min[string](), btreemap.Max[string]()) {
		sums = append(sums, sumOf(key, v))
	}
	return c.index, sums
}

// Advance records that [Router.Unchanged] has returned true.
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

// Apply applies a Delta, and retains its values.
func (c *Copy) Apply(d Delta) {
	slices.SortFunc(d.Changes, func(a, b Change) int { return strings.Compare(a.Key, b.Key) })
	slices.Sort(d.Stale)
	c.mu.Lock()
	defer c.mu.Unlock()
	ev := kv.Event{Index: d.Index}
	for _, change := range d.Changes {
		switch change.Kind {
		case Removed:
			ev.Deletes = append(ev.Deletes, []byte(change.Key))
			continue
		case Held, Summarized:
			c.rows.ReplaceOrInsert(change.Key, change.Value)
		}
		ev.Puts = append(ev.Puts, kv.KV{Key: []byte(change.Key), Value: change.Data})
		ev.Revisions = append(ev.Revisions, change.Revision)
	}
	if len(d.Stale) > 0 {
		for key, v := range c.rows.Ascend(btreemap.Min[string](), btreemap.Max[string]()) {
			if _, stale := slices.BinarySearch(d.Stale, sumOf(key, v)); stale {
				ev.Deletes = append(ev.Deletes, []byte(key))
			}
		}
	}
	for _, key := range ev.Deletes {
		c.rows.Delete(string(key))
	}
	// A share changes without a commit if the Router is of a version with other rules.
	if size := sizeOf(ev); d.Missed || size > 0 && d.Index <= c.index {
		c.events, c.bytes, c.floor, c.epoch = nil, 0, d.Index, c.epoch+1
	} else if size > 0 {
		c.events, c.bytes = append(c.events, ev), c.bytes+size
	}
	for len(c.events) > keptEvents || len(c.events) > 1 && c.bytes > keptBytes {
		c.floor, c.bytes = c.events[0].Index, c.bytes-sizeOf(c.events[0])
		c.events[0], c.events = kv.Event{}, c.events[1:]
	}
	c.token = d.Token
	c.move(d.Index)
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

// View returns a snapshot. Its values are shared and must not be modified.
func (c *Copy) View() kv.View {
	c.mu.Lock()
	defer c.mu.Unlock()
	return view{c.rows.Clone(), c.index}
}

// Watch is like that of kv.Store. The watcher returns kv.ErrClosed once life is done.
func (c *Copy) Watch(life context.Context, from kv.Index) (kv.Watcher, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if from < c.floor {
		return nil, kv.ErrCompacted
	}
	w := &watcher{copy: c, at: from, epoch: c.epoch}
	w.life, w.close = context.WithCancel(life)
	return w, nil
}

type watcher struct {
	copy  *Copy
	at    kv.Index
	epoch int
	life  context.Context
	close context.CancelFunc
}

func (w *watcher) Close() { w.close() }

func (w *watcher) Next(ctx context.Context) (kv.Event, error) {
	for ctx.Err() == nil {
		if w.life.Err() != nil {
			return kv.Event{}, kv.ErrClosed
		}
		ev, moved, err := w.peek()
		if err != nil {
			return ev, err
		} else if ev.Index > w.at {
			w.at = ev.Index
			return ev, nil
		}
		select {
		case <-moved:
		case <-ctx.Done():
		case <-w.life.Done():
		}
	}
	return kv.Event{}, ctx.Err()
}

// peek returns the next event with changes, or else an empty event with the index of the Copy.
func (w *watcher) peek() (_ kv.Event, moved <-chan struct{}, _ error) {
	c := w.copy
	c.mu.Lock()
	defer c.mu.Unlock()
	if w.at < c.floor || w.epoch != c.epoch {
		return kv.Event{}, nil, kv.ErrCompacted
	}
	if n := sort.Search(len(c.events), func(n int) bool { return c.events[n].Index > w.at }); n < len(c.events) {
		return c.events[n], nil, nil
	}
	return kv.Event{Index: c.index}, c.moved, nil
}
