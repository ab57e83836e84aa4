package local

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// The limits beyond which commits wait. Pebble has its own limits, but while it stalls a commit, it holds its commit
// lock and ignores the context. After a failure of the store, flushes cannot end, so the commit would wait forever. So
// the Pebble limits are set much higher.
const (
	maxMemTables = 4  // full memtables, including the current one
	maxSublevels = 24 // limit on L0 sublevels; a read must search each one
	neverStall   = 16 // Pebble's own limits are higher by this factor
)

// controlHeadroom is the factor by which the limits of the control shard are higher. All shards share one Pebble, so a
// flood of object writes would otherwise stall the renewals of host leases, and healthy hosts would stop their guests.
const controlHeadroom = 2

// pressurePoll is the measurement interval while commits wait, in addition to those after events
const pressurePoll = 20 * time.Millisecond

// pressure makes commits wait while flushes or compactions are too slow.
type pressure struct {
	changed chan struct{} // capacity 1; signals that the pressure may have changed
	// wait is nil unless commits are stalled. The channel is closed when the stall ends.
	wait    atomic.Pointer[chan struct{}]
	control atomic.Pointer[chan struct{}] // the same for the control shard
}

func (p *pressure) init() { p.changed = make(chan struct{}, 1) }

// notify asks for a new measurement. It never blocks, because Pebble calls it with locks held.
func (p *pressure) notify() {
	select {
	case p.changed <- struct{}{}:
	default:
	}
}

// throttle waits while the pressure is too high. It returns an error if ctx is done or the store has failed or was
// closed.
func (st *pebbleStore) throttle(ctx context.Context) error {
	return st.awaitRelief(ctx, &st.pressure.wait)
}

// throttleCommit is throttle for a commit to a shard.
func (st *pebbleStore) throttleCommit(ctx context.Context, s kv.Shard) error {
	if s == kv.Control {
		return st.awaitRelief(ctx, &st.pressure.control)
	}
	return st.throttle(ctx)
}

func (st *pebbleStore) awaitRelief(ctx context.Context, stall *atomic.Pointer[chan struct{}]) error {
	for {
		wait := stall.Load()
		if wait == nil {
			return nil
		}
		select {
		case <-*wait:
		case <-ctx.Done():
			return ctx.Err()
		case <-st.guard.Failed():
			return st.Err()
		case <-st.closed:
			return kv.ErrClosed
		}
	}
}

// watchPressure measures the pressure after each change until the store is closed.
func (st *pebbleStore) watchPressure() {
	defer st.tasks.Done()
	for {
		var poll <-chan time.Time
		if st.pressure.wait.Load() != nil {
			poll = time.After(pressurePoll)
		}
		select {
		case <-st.closed:
			return
		case <-st.pressure.changed:
		case <-poll:
		}
		st.measurePressure()
	}
}

func (st *pebbleStore) measurePressure() {
	m := st.db.Metrics()
	for _, level := range [...]struct {
		shards string
		stall  *atomic.Pointer[chan struct{}]
		factor int32
	}{{"index", &st.pressure.wait, 1}, {"control", &st.pressure.control, controlHeadroom}} {
		high := m.MemTable.Size >= uint64(level.factor)*maxMemTables*st.cfg.MemTableBytes ||
			m.Levels[0].Sublevels >= level.factor*maxSublevels
		switch wait := level.stall.Load(); {
		case high && wait == nil:
			level.stall.Store(new(make(chan struct{})))
			st.stalls.Add(1)
			st.log.Warn("write stall: commits are waiting for flushes and compactions",
				"shards", level.shards, "memtables", m.MemTable.Count, "sublevels", m.Levels[0].Sublevels)
		case !high && wait != nil:
			level.stall.Store(nil)
			close(*wait)
			st.log.Info("commits go on", "shards", level.shards)
		}
	}
}
