package replicated

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// A replica checks the conditions of one entry after the other, and only the proposing node has their rows in its
// caches. Once the rows exceed the memory, each commit of a shard would wait for its own read from the disk. So the
// rows are read in parallel while the entries are being stored. The results are dropped; only the caches keep them.
const (
	prefetchedEntries = 8                     // fewer entries are not worth it
	maxPrefetches     = 4                     // for a shard at a time
	prefetchReaders   = 16                    // for each of those
	slowRead          = 80 * time.Microsecond // a read that takes longer has probably waited for the disk
	fastReads         = 8                     // after so many fast reads in a row, a reader stops
)

// prefetch begins to read the rows that the conditions of entries name. It stops early if they are in memory.
func (g *group) prefetch(entries []*raft.Log) {
	if len(entries) < prefetchedEntries {
		return
	}
	if g.prefetching.Add(1) > maxPrefetches {
		g.prefetching.Add(-1)
		return
	}
	go func() { // ends with the store, whose reads then fail at once
		defer g.prefetching.Add(-1)
		var keys [][]byte
		var b kv.Batch
		for _, e := range entries {
			if e.Type != raft.LogCommand {
				continue
			}
			if c, err := decodeCommand(g.packer.unpacked(e), &b); err == nil && c.batch != nil {
				for _, cond := range b.Conds {
					keys = append(keys, cond.Key)
				}
			}
		}
		g.readAll(keys)
	}()
}

// readAll reads keys. It begins with one reader, and each slow read adds another.
func (g *group) readAll(keys [][]byte) {
	var next, started atomic.Int64
	var readers sync.WaitGroup
	var read func()
	read = func() {
		for fast := 0; fast < fastReads; fast++ {
			i := next.Add(1) - 1
			if i >= int64(len(keys)) {
				return
			}
			start := time.Now()
			_, _ = g.st.cfg.State.Get(g.st.lifetime, g.shard, keys[i]) // applying the entry meets any error again
			if time.Since(start) > slowRead {
				fast = -1
				if started.Add(1) < prefetchReaders {
					readers.Go(read)
				}
			}
		}
	}
	read()
	readers.Wait()
}
