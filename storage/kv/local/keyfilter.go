package local

import (
	"hash/maphash"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/fsm"
)

const (
	filterWords, maxFilterWords = 1 << 17, 1 << 23 // 1 MiB at first, and up to 64 MiB
	// keysPerWord is the load at which the false positive rate is a few percent.
	keysPerWord = 8
	// filterAfter is the number of reads of absent keys after which a filter is worth the scan that builds it.
	filterAfter = 1000
)

// keyFilter is a Bloom filter of all keys of the control shard. Most conditions there check that a new id or address is
// not taken. Pebble's own filters cover only tables, so Pebble would search every memtable for each condition, while
// the shard is locked.
type keyFilter struct {
	seed  maphash.Seed
	words []atomic.Uint64
	keys  atomic.Int64 // number of added keys that were new to the filter
	ready atomic.Bool  // the filter also has the keys that were written before it was created
	small atomic.Bool  // the existing keys did not fit, and a larger filter is allowed
}

func (f *keyFilter) capacity() int64 { return keysPerWord * int64(len(f.words)) }

// locate returns the word of a key, and its bits in it.
func (f *keyFilter) locate(key []byte) (*atomic.Uint64, uint64) {
	h := maphash.Bytes(f.seed, key)
	return &f.words[(h>>32)&uint64(len(f.words)-1)], 1<<(h&63) | 1<<(h>>6&63) | 1<<(h>>12&63) | 1<<(h>>18&63)
}

func (f *keyFilter) add(key []byte) {
	if word, bits := f.locate(key); word.Or(bits)&bits != bits {
		f.keys.Add(1)
	}
}

// lacks reports whether a Pebble key surely does not exist. f may be nil.
func (f *keyFilter) lacks(key []byte) bool {
	if f == nil || !f.ready.Load() {
		return false
	}
	word, bits := f.locate(key)
	return word.Load()&bits != bits
}

// renewFilter starts building a filter in the background if one is needed, or if the last one is full of keys that may
// be deleted by now. The caller must hold the shard's lock.
func (sh *shard) renewFilter() {
	r := &sh.rows
	old := r.filter.Load()
	// Keep the old filter unless it has proved too small, or is complete and at capacity.
	if sh.id != kv.Control || r.absent.Load() < filterAfter ||
		old != nil && !old.small.Load() && (!old.ready.Load() || old.keys.Load() < old.capacity()) ||
		!sh.st.gate.enter() {
		return
	}
	words := filterWords
	if old != nil {
		words = len(old.words)
		if old.small.Load() {
			words *= 8
		}
	}
	f := &keyFilter{seed: maphash.MakeSeed(), words: make([]atomic.Uint64, words)}
	r.filter.Store(f)
	go func() {
		defer sh.st.leave()
		f.ready.Store(sh.addKeys(f))
	}()
}

// addKeys adds the keys that exist, and reports whether it has added all. It gives up on a shard that would fill the
// filter.
func (sh *shard) addKeys(f *keyFilter) bool {
	lower, upper := fsm.UserBounds(sh.id, nil, nil)
	it, err := sh.st.db.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	if err != nil {
		return false
	}
	ok := it.First()
	for ; ok && f.keys.Load() < f.capacity()/2 && !sh.st.gate.isShut(); ok = it.Next() {
		f.add(it.Key())
	}
	// ok is still true if the scan stopped before the last key.
	f.small.Store(ok && len(f.words) < maxFilterWords)
	return it.Close() == nil && !ok
}
