package pebbledb

import (
	"io"
	"runtime"
	"slices"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
)

// A lookup needs the Bloom filter and the index of each table that it searches, and Pebble reads such a block as a
// whole: some hundred KiB for one key. So they must all stay in the cache.
const (
	// cachePerRow is the memory for a row's 10 bits of a filter and its part of an index. It has a margin, because rows
	// compete for the cache, and the parts of the cache are not filled evenly.
	cachePerRow = 4
	// assumedRowLen is the size of a row in a table whose statistics Pebble has not loaded yet.
	assumedRowLen = 100
	// cachePerCore gives each of the four parts that Pebble's cache has for a core enough room for several filters.
	cachePerCore = 16 << 20
)

// Cache is the block cache of one database, which grows with the number of its rows.
type Cache struct {
	pebble    *pebble.Cache
	base      int64 // size for an empty database
	memTables int64 // the part that memtables usually take

	// A Pebble cache has a fixed size. So it is created with the maximum, and the part that is not needed is reserved.
	size    int64
	release func()

	filtersFit atomic.Bool
}

// NewCache makes a cache for the database that o is for, and sets o.Cache. The cache has at least base bytes, and
// grows to at most limit bytes if that is more. o.MemTableSize must be set. The caller must call Unref after it has
// opened the database.
func NewCache(o *pebble.Options, base, limit int64) *Cache {
	limit = max(base, limit)
	if cores := int64(runtime.GOMAXPROCS(0)); limit >= cores*cachePerCore {
		base = max(base, cores*cachePerCore)
	}
	o.Cache = pebble.NewCache(limit)
	c := &Cache{pebble: o.Cache, base: base, memTables: 2 * int64(o.MemTableSize), size: base}
	c.release = c.pebble.Reserve(int(limit - base))
	c.filtersFit.Store(true)
	return c
}

// Unref releases the cache as soon as no database uses it.
func (c *Cache) Unref() { c.pebble.Unref() }

// Fit adjusts the cache to the rows that db has now. It must be called regularly, by one goroutine.
func (c *Cache) Fit(db *pebble.DB) {
	levels, err := db.SSTables()
	if err != nil {
		return // a table is missing, which reads report
	}
	var rows int64
	for _, t := range slices.Concat(levels...) {
		if n := t.TableStats.NumEntries; n > 0 {
			rows += int64(n)
		} else {
			rows += int64(t.Size / assumedRowLen)
		}
	}
	limit := c.pebble.MaxSize()
	if size := min(limit, c.base+rows*cachePerRow); size != c.size {
		c.release() // first, because both reservations together would empty the cache
		c.size, c.release = size, c.pebble.Reserve(int(limit-size))
	}
	c.filtersFit.Store(rows*cachePerRow/2 <= max(c.size-c.memTables, c.size/4))
}

// GetFiltered returns what Get does, and is meant for keys that probably do not exist. In a large database it is three
// times as fast for an absent key, and up to a quarter slower for a key that exists.
//
// DB.Get (v2.1.7) ignores the Bloom filters of the last level, which has most of the data. So it reads a block of rows
// for each new key, mostly from outside the cache. Only an iterator can be told to use those filters. If they do not
// fit into the cache, the block of rows is by far the smaller read, and GetFiltered is Get.
func (c *Cache) GetFiltered(db *pebble.DB, key []byte) ([]byte, io.Closer, error) {
	if !c.filtersFit.Load() {
		return Get(db, key)
	}
	return getFiltered(db, key)
}
