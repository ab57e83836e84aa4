package local

import (
	"bytes"
	"encoding/binary"
	"hash/maphash"
	"io"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/fsm"
	"github.com/aureole-cloud/aureole/storage/pebbledb"
)

const (
	maxCachedRow = 448 // bytes of key and value
	rowsPerSet   = 4
	cachePerSet  = 16 << 10 // bytes of Config.CacheBytes for each set; full sets take an eighth of that
)

// rowCache holds small rows that were read lately, large ones that are read often, and keys that were not found. A read
// from Pebble searches every memtable and level, even if all blocks are cached.
type rowCache struct {
	seed  maphash.Seed
	sets  []rowSet
	large largeRows
}

// rowSet holds the rows whose keys have the same hash modulo the number of sets.
type rowSet struct {
	sync.Mutex
	small, large rowList
	missed       atomic.Uint32 // hash of the last large row that was read from Pebble
}

// rowList has rows in the order of their use. The last one was used longest ago.
type rowList [rowsPerSet]cachedRow

type cachedRow struct {
	data   []byte // the key, then the stored value if the key exists; never modified
	hash   uint32
	keyLen uint16
	used   bool   // read since the last sweep
	readAt uint64 // cachedReader.writes when the row was read
}

// newRowCache returns a row cache. reserve is the method of Pebble's block cache.
func newRowCache(cfg *Config, reserve func(n int) func()) *rowCache {
	return &rowCache{
		seed: maphash.MakeSeed(), sets: make([]rowSet, cfg.CacheBytes/cachePerSet),
		large: largeRows{limit: largeRowBytes(cfg), reserve: reserve},
	}
}

// locate returns the set of a key, and the hash that its row has there.
func (c *rowCache) locate(key []byte) (*rowSet, uint32) {
	h := maphash.Bytes(c.seed, key)
	return &c.sets[h>>32*uint64(len(c.sets))>>32], uint32(h)
}

// index returns the position of a key, or -1.
func (l *rowList) index(key []byte, hash uint32) int {
	for i := range l {
		if r := &l[i]; r.hash == hash && bytes.Equal(r.data[:r.keyLen], key) {
			return i
		}
	}
	return -1
}

// promote drops the row at position i and makes r the first.
func (l *rowList) promote(i int, r cachedRow) {
	copy(l[1:], l[:i])
	l[0] = r
}

// add makes r the first row. It returns the one that it drops: that with the same key, or else the last.
func (l *rowList) add(key []byte, r cachedRow) cachedRow {
	i := l.index(key, r.hash)
	if i < 0 {
		i = rowsPerSet - 1
	}
	dropped := l[i]
	l.promote(i, r)
	return dropped
}

// remove drops the row at position i and returns it. It does nothing if i is -1.
func (l *rowList) remove(i int) (dropped cachedRow) {
	if i >= 0 {
		dropped = l[i]
		_ = slices.Delete(l[:], i, i+1) // leaves the last position empty
	}
	return dropped
}

// cachedReader reads the user's keys of one shard through the row cache. It always returns what Pebble would: a write
// removes its keys from the cache before Pebble applies it, and a read that overlaps a write adds nothing.
type cachedReader struct {
	db    *pebble.DB
	cache *rowCache
	shard kv.Shard

	writes  atomic.Uint64 // counts the beginnings and the ends of writes, so it is odd during one
	cleared atomic.Uint64 // rows that were read before this count of writes are stale
	key     []byte        // scratch of write

	filter     atomic.Pointer[keyFilter] // nil if there is none; a write adds its keys before Pebble applies it
	absent     atomic.Int64              // reads from Pebble that have found nothing
	lastAbsent atomic.Bool               // the last one has
}

// nopCloser comes with the values from the cache.
type nopCloser struct{}

func (nopCloser) Close() error { return nil }

// Get implements fsm.Reader.
func (r *cachedReader) Get(key []byte) ([]byte, io.Closer, error) {
	if r.filter.Load().lacks(key) {
		return nil, nil, pebble.ErrNotFound
	}
	set, hash := r.cache.locate(key)
	if stored, ok := r.lookup(set, key, hash); ok && len(stored) == 0 {
		return nil, nil, pebble.ErrNotFound
	} else if ok {
		return stored, nopCloser{}, nil
	}
	before := r.writes.Load()
	stored, closer, err := r.fromPebble(key)
	row := cachedRow{hash: hash, keyLen: uint16(len(key)), readAt: before}
	switch size := len(key) + len(stored); {
	case err != pebble.ErrNotFound && (err != nil || len(stored) == 0):
	case size <= maxCachedRow:
		row.data = slices.Concat(key, stored)
		r.add(set, key, row)
	case size <= maxLargeRow && r.shard != kv.Control: // large rows of that shard are mostly read to be changed
		r.addLarge(set, key, stored, row)
	}
	return stored, closer, err
}

// fromPebble reads a key from Pebble. If the last key was absent, it expects the same of this one, as during many uploads.
func (r *cachedReader) fromPebble(key []byte) (stored []byte, closer io.Closer, err error) {
	expectAbsent := r.lastAbsent.Load()
	if expectAbsent {
		stored, closer, err = pebbledb.GetFiltered(r.db, key)
	} else {
		stored, closer, err = r.db.Get(key)
	}
	absent := err == pebble.ErrNotFound
	if absent {
		r.absent.Add(1)
	}
	if absent != expectAbsent {
		r.lastAbsent.Store(absent)
	}
	return stored, closer, err
}

func (r *cachedReader) lookup(set *rowSet, key []byte, hash uint32) (stored []byte, ok bool) {
	set.Lock()
	defer set.Unlock()
	for _, l := range [...]*rowList{&set.small, &set.large} {
		if i := l.index(key, hash); i >= 0 && l[i].readAt >= r.cleared.Load() {
			l[i].used = true
			l.promote(i, l[i])
			return l[0].data[len(key):], true
		}
	}
	return nil, false
}

// current reports whether no write has overlapped the read of a row. The caller must hold the lock of its set.
func (r *cachedReader) current(row cachedRow) bool {
	return row.readAt%2 == 0 && row.readAt == r.writes.Load()
}

// add adds a small row, unless a write has overlapped its read.
func (r *cachedReader) add(set *rowSet, key []byte, row cachedRow) {
	set.Lock()
	defer set.Unlock()
	if r.current(row) {
		set.small.add(key, row)
	}
}

// write calls apply, which applies the operations of b to Pebble. If b is nil, apply may change any key of the shard. The
// caller must hold the shard's lock.
func (r *cachedReader) write(b *kv.Batch, apply func() error) error {
	now := r.writes.Add(1)
	defer r.writes.Add(1)
	if b == nil {
		r.filter.Store(nil)
	} else if f := r.filter.Load(); f != nil {
		for i := range b.Ops {
			r.key = fsm.AppendKey(r.key[:0], r.shard, b.Ops[i].Key)
			f.add(r.key)
		}
	}
	if b == nil || slices.ContainsFunc(b.Ops, func(o kv.Op) bool { return o.Kind == kv.OpDeleteRange }) {
		r.cleared.Store(now)
		return apply()
	}
	for i := range b.Ops {
		r.key = fsm.AppendKey(r.key[:0], r.shard, b.Ops[i].Key)
		set, hash := r.cache.locate(r.key)
		set.Lock()
		set.small.remove(set.small.index(r.key, hash))
		if at := set.large.index(r.key, hash); at >= 0 {
			r.cache.large.bytes.Add(-int64(cap(set.large.remove(at).data)))
		}
		set.Unlock()
	}
	return apply()
}

// keepCounters adds the counters that b has just changed, since the next addition reads them again. The caller must still
// hold the shard's lock.
func (r *cachedReader) keepCounters(b *kv.Batch, index kv.Index, values []int64) {
	for i := range b.Ops {
		o := &b.Ops[i]
		if o.Kind != kv.OpAdd {
			continue
		}
		if size := fsm.PrefixLen + len(o.Key) + fsm.RevisionLen + kv.CounterLen; size <= maxCachedRow {
			key := fsm.AppendKey(make([]byte, 0, size), r.shard, o.Key)
			data := append(binary.BigEndian.AppendUint64(key, uint64(index)), kv.EncodeCounter(values[0])...)
			set, hash := r.cache.locate(key)
			r.add(set, key, cachedRow{data: data, hash: hash, keyLen: uint16(len(key)), readAt: r.writes.Load()})
		}
		values = values[1:]
	}
}

// unchangedSince returns the value of a Pebble key if it is cached, and was not written after the commit index.
func (r *cachedReader) unchangedSince(index kv.Index, key []byte) (kv.Value, bool) {
	set, hash := r.cache.locate(key)
	stored, _ := r.lookup(set, key, hash)
	if len(stored) == 0 { // a key that does not exist may have been deleted since
		return kv.Value{}, false
	}
	rev, data, err := fsm.Split(stored)
	return kv.Value{Data: bytes.Clone(data), Revision: rev}, err == nil && rev <= index
}
