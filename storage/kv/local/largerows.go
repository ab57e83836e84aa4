package local

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	maxLargeRow = 18 << 10 // bytes of key and value; an inline body fits
	reserveStep = 1 << 20
	// sweepInterval is how long a large row stays at least. If it is not read, it stays at most twice as long.
	sweepInterval = 15 * time.Second
)

// largeRows is the memory of the row cache for rows above maxCachedRow, which are mostly the bodies of small objects. It is
// taken from the block cache. So only rows that are read often get it, and they give it back when that ends.
type largeRows struct {
	limit   int64
	bytes   atomic.Int64
	reserve func(n int) (release func()) // shrinks the block cache

	mu       sync.Mutex
	releases []func() // one for each reserveStep
}

// largeRowBytes returns the limit for large rows. It leaves room for two memtables, and as much as a third for blocks.
func largeRowBytes(cfg *Config) int64 {
	return min(cfg.CacheBytes/2, cfg.CacheBytes-3*int64(cfg.MemTableBytes))
}

// fitReserve makes the block cache as much smaller as the rows take.
func (l *largeRows) fitReserve() {
	l.mu.Lock()
	defer l.mu.Unlock()
	want := int(l.bytes.Load() / reserveStep)
	for len(l.releases) < want {
		l.releases = append(l.releases, l.reserve(reserveStep))
	}
	for _, release := range l.releases[want:] {
		release()
	}
	l.releases = l.releases[:want]
}

// addLarge adds a large row that was read from Pebble, if the last one of its set had the same key. row has no data yet.
func (r *cachedReader) addLarge(set *rowSet, key, stored []byte, row cachedRow) {
	l := &r.cache.large
	if l.bytes.Load()+int64(len(key)+len(stored)) > l.limit || set.missed.Swap(row.hash) != row.hash {
		return
	}
	row.data, row.used = slices.Concat(key, stored), true
	set.Lock()
	if r.current(row) {
		dropped := set.large.add(key, row)
		l.bytes.Add(int64(cap(row.data) - cap(dropped.data)))
	}
	set.Unlock()
	l.fitReserve()
}

// sweep drops the large rows that were not read since the last sweep.
func (c *rowCache) sweep() {
	for i := 0; i < len(c.sets) && c.large.bytes.Load() > 0; i++ {
		set := &c.sets[i]
		set.Lock()
		for at := rowsPerSet - 1; at >= 0; at-- {
			if row := &set.large[at]; row.used {
				row.used = false
			} else {
				c.large.bytes.Add(-int64(cap(set.large.remove(at).data)))
			}
		}
		set.Unlock()
	}
	c.large.fitReserve()
}

// sweepRows sweeps the row cache regularly until the store is closed.
func (st *Store) sweepRows() {
	t := time.NewTicker(sweepInterval)
	defer t.Stop()
	for {
		select {
		case <-st.closed:
			return
		case <-t.C:
			st.rows.sweep()
		}
	}
}
