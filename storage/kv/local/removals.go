package local

import (
	"bytes"
	"hash/maphash"
	"sync"
	"sync/atomic"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// removals remembers the keys that were deleted by commits that are not durable yet. If a key has a value, its revision
// shows whether the commit is durable. A deleted key has no revision. With removals, a read that finds no value waits
// only if the key was deleted by such a commit, and not for all commits of the shard. It stores hashes of keys. A
// collision only causes an unnecessary wait.
type removals struct {
	seed maphash.Seed
	last atomic.Uint64 // index of the last deletion; if it is durable, mu is not needed
	mu   struct {
		sync.Mutex
		keys   []removedKey // sorted by index
		ranges []removedRange
	}
}

type removedKey struct {
	index kv.Index
	hash  uint64
}

type removedRange struct {
	index        kv.Index
	lower, upper []byte
}

func (r *removals) init() { r.seed = maphash.MakeSeed() }

// add records the deletions of b, which is going to be the commit with the index. It must be called before Pebble
// applies the batch, and in the order of the indexes. It forgets deletions that are durable.
func (r *removals) add(b *kv.Batch, index, durable kv.Index) {
	any := false
	for i := range b.Ops {
		k := b.Ops[i].Kind
		any = any || k == kv.OpDelete || k == kv.OpDeleteRange
	}
	if !any {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.forget(durable)
	for i := range b.Ops {
		switch o := &b.Ops[i]; o.Kind {
		case kv.OpDelete:
			r.mu.keys = append(r.mu.keys, removedKey{index, maphash.Bytes(r.seed, o.Key)})
		case kv.OpDeleteRange:
			r.mu.ranges = append(r.mu.ranges, removedRange{index, bytes.Clone(o.Key), bytes.Clone(o.Value)})
		}
	}
	r.last.Store(uint64(index))
}

func (r *removals) forget(durable kv.Index) {
	n := 0
	for n < len(r.mu.keys) && r.mu.keys[n].index <= durable {
		n++
	}
	r.mu.keys = append(r.mu.keys[:0], r.mu.keys[n:]...)
	if cap(r.mu.keys) > 1<<12 && len(r.mu.keys) < 1<<8 {
		r.mu.keys = append([]removedKey(nil), r.mu.keys...) // release the memory after a large batch
	}
	n = 0
	for n < len(r.mu.ranges) && r.mu.ranges[n].index <= durable {
		n++
	}
	rest := append(r.mu.ranges[:0], r.mu.ranges[n:]...)
	clear(r.mu.ranges[len(rest):])
	r.mu.ranges = rest
}

// newest returns the index of the last commit that deleted key and is not durable; 0 if there is none. It must be
// called after the key was not found.
func (r *removals) newest(key []byte, durable kv.Index) kv.Index {
	if kv.Index(r.last.Load()) <= durable {
		return 0
	}
	var found kv.Index
	hash := maphash.Bytes(r.seed, key)
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := len(r.mu.keys) - 1; i >= 0 && r.mu.keys[i].index > durable; i-- {
		if r.mu.keys[i].hash == hash {
			found = r.mu.keys[i].index
			break
		}
	}
	for i := range r.mu.ranges {
		g := &r.mu.ranges[i]
		if g.index > max(found, durable) && bytes.Compare(key, g.lower) >= 0 && bytes.Compare(key, g.upper) < 0 {
			found = g.index
		}
	}
	return found
}
