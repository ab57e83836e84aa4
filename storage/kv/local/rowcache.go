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

// The row cache.
//
// # Problem
//
// Most requests read a few small rows, such as the record of an object or a counter, or check that a key is absent. A
// read from Pebble searches every memtable and every level, even if all blocks are cached. That was 17 % of the CPU
// time of a HEAD. The row cache returns such rows with one hash lookup. The difficulty is that readers do not take the
// lock of the shard: a reader can get a value from Pebble, lose the CPU while a commit replaces that value, and then
// put the old value into the cache.
//
// # Invariants
//
//  1. A usable row of the cache is exactly what Pebble would return: the stored value with its revision, or "absent".
//     So the cache does not affect durability. Store.Get waits until a revision is durable, wherever the row came from.
//  2. Each change of a shard goes through cachedReader.write, under the lock of the shard. The counter
//     cachedReader.writes is incremented before and after the change, so the counter is odd during a write.
//  3. A row enters the cache only if the counter was even before the read from Pebble, and still has that value while
//     the reader holds the lock of the row's set.
//  4. The bytes of a cached row are never modified, so a reader can use them after it has released the lock of the set.
//
// # Steps
//
// A read hashes the key to a set of four rows, which is kept in the order of use. After a miss, the read notes the
// counter, reads from Pebble, and adds the row if invariant 3 allows that.
//
// A write makes the counter odd, removes its keys from their sets, applies the batch to Pebble, and makes the counter
// even again. A reader with an old value is harmless in either order. If the reader locks the set before the write
// does, the write removes the reader's row. If the reader comes later, it sees that the counter has changed, and adds
// nothing. The price is that any write to a shard keeps all overlapping reads of that shard from filling the cache.
//
// A range deletion or an imported snapshot does not list its keys. Such a write sets cachedReader.cleared to the
// counter, which makes all rows of the shard that were read earlier unusable, without visiting them.
//
// After a write, keepCounters caches the counters that the batch has changed, because the next addition reads them
// again. A view uses a cached row only if the row's revision is not newer than the view. A view never trusts a cached
// "absent", because the key may have been deleted after the view was taken.
//
// # Simpler ways, and why they fail
//
// Removing the keys without the counter is not enough. A read between the removal and the moment at which Pebble shows
// the write would cache the old value for good. TestReadDuringWriteCachesNoOldValue makes exactly that read.
//
// The first design had only Pebble's block cache. That cache saves reading and decompressing blocks, but not the
// search. The change that added the row cache made HEAD 1.19 times as fast; without the cache it had 0.95 of the
// earlier speed (docs/decisions/speed.md).
//
// Caching rows of up to 18 KiB, so that small objects fit, was tried too. Those rows had to borrow their memory from
// the block cache and be swept by a timer, and the gain ended at about 48 MiB of objects (docs/decisions/speed.md).

const (
	maxCachedRow = 448 // bytes of key and value
	rowsPerSet   = 4
	cachePerSet  = 16 << 10 // bytes of Config.CacheBytes for each set; full sets take an eighth of that
)

// rowCache holds small rows that were read lately, and keys that were not found. All shards share it.
type rowCache struct {
	seed maphash.Seed
	sets []rowSet
}

// rowSet holds the rows whose keys have the same hash modulo the number of sets.
type rowSet struct {
	sync.Mutex
	rows rowList
}

// rowList holds rows in LRU order, with the least recently used one last.
type rowList [rowsPerSet]cachedRow

type cachedRow struct {
	data   []byte // the key, then the stored value if the key exists; never modified
	hash   uint32
	keyLen uint16
	readAt uint64 // cachedReader.writes when the row was read
}

func newRowCache(cacheBytes int64) *rowCache {
	return &rowCache{seed: maphash.MakeSeed(), sets: make([]rowSet, cacheBytes/cachePerSet)}
}

// locate returns the set of a key, and the hash that its row has there.
func (c *rowCache) locate(key []byte) (*rowSet, uint32) {
	h := maphash.Bytes(c.seed, key)
	// Map the hash's upper half onto the sets by multiplication, which avoids a division.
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

// add makes r the first row. It drops the row with the same key, or else the last row.
func (l *rowList) add(key []byte, r cachedRow) {
	i := l.index(key, r.hash)
	if i < 0 {
		i = rowsPerSet - 1
	}
	l.promote(i, r)
}

// remove drops the row of a key, if there is one.
func (l *rowList) remove(key []byte, hash uint32) {
	if i := l.index(key, hash); i >= 0 {
		_ = slices.Delete(l[:], i, i+1) // leaves the last position empty
	}
}

// cachedReader reads the user's keys of one shard through the row cache. It always returns what Pebble would: a write
// removes its keys from the cache before Pebble applies it, and a read that overlaps a write adds nothing.
type cachedReader struct {
	db     *pebble.DB
	blocks *pebbledb.Cache
	cache  *rowCache
	shard  kv.Shard

	writes  atomic.Uint64 // counts the beginnings and the ends of writes, so it is odd during one
	cleared atomic.Uint64 // rows that were read before this count of writes are stale
	key     []byte        // scratch of write

	filter     atomic.Pointer[keyFilter] // nil if there is none; a write adds its keys before Pebble applies it
	absent     atomic.Int64              // reads from Pebble that have found nothing
	lastAbsent atomic.Bool               // the last read from Pebble found nothing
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
	// An empty cached value means absent, since a stored value always has a revision.
	if stored, ok := r.lookup(set, key, hash); ok && len(stored) == 0 {
		return nil, nil, pebble.ErrNotFound
	} else if ok {
		return stored, nopCloser{}, nil
	}
	before := r.writes.Load()
	stored, closer, err := r.fromPebble(key)
	if known := err == pebble.ErrNotFound ||
		err == nil && len(stored) > 0; known && len(key)+len(stored) <= maxCachedRow {
		r.add(set, key, cachedRow{
			data: slices.Concat(key, stored), hash: hash, keyLen: uint16(len(key)), readAt: before,
		})
	}
	return stored, closer, err
}

// fromPebble reads a key from Pebble. If the last key was absent, it expects the same of this one, as during many
// uploads.
func (r *cachedReader) fromPebble(key []byte) (stored []byte, closer io.Closer, err error) {
	expectAbsent := r.lastAbsent.Load()
	if expectAbsent {
		stored, closer, err = r.blocks.GetFiltered(r.db, key)
	} else {
		stored, closer, err = pebbledb.Get(r.db, key)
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
	if i := set.rows.index(key, hash); i >= 0 && set.rows[i].readAt >= r.cleared.Load() {
		set.rows.promote(i, set.rows[i])
		return set.rows[0].data[len(key):], true
	}
	return nil, false
}

// add adds a row, unless a write has overlapped its read.
func (r *cachedReader) add(set *rowSet, key []byte, row cachedRow) {
	set.Lock()
	defer set.Unlock()
	if row.readAt%2 == 0 && row.readAt == r.writes.Load() {
		set.rows.add(key, row)
	}
}

// write calls apply, which applies the operations of b to Pebble. If b is nil, apply may change any key of the shard.
// The caller must hold the shard's lock.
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
		set.rows.remove(r.key, hash)
		set.Unlock()
	}
	return apply()
}

// keepCounters adds the counters that b has just changed, since the next addition reads them again. The caller must
// still hold the shard's lock.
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
