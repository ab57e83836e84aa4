package local

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/fsm"
)

// shard orders the commits of a shard and knows which ones are durable.
type shard struct {
	id kv.Shard
	st *pebbleStore

	mu struct {
		sync.Mutex
		machine *fsm.Machine
		changes []byte // scratch for logChanges
	}

	deleted atomic.Uint64 // estimated bytes deleted since the last compaction; see reclaim.go
	trimmed atomic.Uint64 // index up to which this process has trimmed the change log

	rows     cachedReader
	durable  progress
	removals removals
	tail     tail
}

func newShard(st *pebbleStore, id kv.Shard, cache *rowCache) (*shard, error) {
	m, err := fsm.NewMachine(st.db, id)
	if err != nil {
		return nil, err
	}
	sh := &shard{id: id, st: st, rows: cachedReader{db: st.db, blocks: st.cache, cache: cache, shard: id}}
	sh.mu.machine = m
	index := uint64(m.Record().Index)
	sh.durable.index.Store(index) // Open has made everything durable that it has found
	sh.removals.init()
	sh.tail.init(st.cfg.WatchBatches, st.cfg.WatchBytes)
	return sh, nil
}

// await waits until the commit with the given index is durable. It returns ctx.Err(), or kv.ErrFailed if the store has
// failed.
func (sh *shard) await(ctx context.Context, index kv.Index) error {
	for !sh.durable.reached(index) {
		moved := sh.durable.watch()
		if sh.durable.reached(index) {
			break
		}
		select {
		case <-moved:
		case <-ctx.Done():
			return ctx.Err()
		case <-sh.st.guard.Failed():
			return fmt.Errorf("what was read is not durable: %w", sh.st.Err())
		}
	}
	return nil
}

// progress is the index of the last durable commit of a shard. It never decreases.
type progress struct {
	index atomic.Uint64
	mu    struct {
		sync.Mutex
		moved chan struct{} // closed when index changes; nil if nobody waits
	}
}

// reached reports whether the commit with the given index is durable.
func (p *progress) reached(index kv.Index) bool { return kv.Index(p.index.Load()) >= index }

// advance sets the durable index to index, unless it is already higher.
func (p *progress) advance(index kv.Index) {
	for {
		have := p.index.Load()
		if have >= uint64(index) {
			return
		}
		if p.index.CompareAndSwap(have, uint64(index)) {
			break
		}
	}
	p.mu.Lock()
	if p.mu.moved != nil {
		close(p.mu.moved)
		p.mu.moved = nil
	}
	p.mu.Unlock()
}

// watch returns a channel that is closed when the durable index changes. Callers must call reached again after watch,
// because the index may have changed just before it.
func (p *progress) watch() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.moved == nil {
		p.mu.moved = make(chan struct{})
	}
	return p.mu.moved
}
