package local

import (
	"bytes"
	"context"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/aureole-cloud/aureole/storage/kv/fsm"
)

// A scan steps over deleted rows and their tombstones until a compaction has removed them, and Pebble compacts when
// enough was written. So after a prune, every listing would be slow for as long as the server is quiet. A listing
// therefore reports the range in which it has skipped many records, and the store compacts that range.
//
// Only listings do so. Queues and counters have such ranges all the time, and compacting them would not end.

const (
	// manySkipped is the number of records that take a scan a few times as long as a page of a listing.
	manySkipped = 10_000
	// maxBytesPerSkipped limits the size of a range. A larger one has mostly live rows, which the scan has jumped over.
	maxBytesPerSkipped = 1 << 10
)

// sparseRange is a range of Pebble keys in which a scan has skipped many records.
type sparseRange struct {
	lower, upper []byte
	skipped      int
}

// sparseRanges holds the range to compact next. One is enough, because the next listing of another reports it again.
type sparseRanges struct {
	latest    atomic.Pointer[sparseRange]
	notBefore time.Time // only for compactSparse
}

// CompactSkipped returns the number of deleted and replaced records that the iterator has stepped over since it was
// positioned at from. If they are many, the store will compact them away in the background.
func (i *iterator) CompactSkipped(from []byte) (skipped int) {
	if i.it == nil {
		return 0
	}
	steps := i.it.Stats().ForwardStepCount
	skipped = steps[pebble.InternalIterCall] - steps[pebble.InterfaceCall]
	if skipped >= manySkipped {
		upper := i.upper
		if i.Valid() {
			upper = bytes.Clone(i.it.Key())
		}
		i.st.sparse.latest.Store(&sparseRange{fsm.AppendKey(nil, i.shard, from), upper, skipped})
	}
	return skipped
}

// compactSparse compacts the range that was reported last. It works for at most a tenth of the time.
func (st *pebbleStore) compactSparse() {
	started := time.Now()
	if started.Before(st.sparse.notBefore) {
		return
	}
	r := st.sparse.latest.Swap(nil)
	if r == nil || bytes.Compare(r.lower, r.upper) >= 0 || st.Err() != nil || st.space.low.Load() {
		return
	}
	size, err := st.db.EstimateDiskUsage(r.lower, r.upper)
	if err == nil && size <= uint64(r.skipped)*maxBytesPerSkipped {
		err = st.compactRange(context.Background(), r.lower, r.upper)
	}
	if err != nil && !st.gate.isShut() {
		st.log.Warn("cannot compact a range of deleted rows", "err", err)
	}
	st.sparse.notBefore = started.Add(10 * time.Since(started))
}
