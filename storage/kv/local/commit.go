package local

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"syscall"

	"github.com/cockroachdb/pebble/v2"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/fsm"
)

// batchOverhead is the maximum number of bytes that Pebble's encoding adds per operation: the kind, two lengths, the
// key's prefix and the revision.
const batchOverhead = 1 + 5 + 5 + fsm.PrefixLen + fsm.RevisionLen

// Commit applies b to a shard and returns when the changes are durable.
func (st *pebbleStore) Commit(ctx context.Context, s kv.Shard, b *kv.Batch) (kv.Result, error) {
	if err := kv.CheckCommit(ctx, b); err != nil {
		return kv.Result{}, err
	}
	sh, err := st.enter(s)
	if err != nil {
		return kv.Result{}, err
	}
	defer st.leave()
	if err := ctx.Err(); err != nil {
		return kv.Result{}, err
	}
	if err := st.Admit(ctx, b); err != nil {
		return kv.Result{}, err
	}
	if err := st.throttleCommit(ctx, s); err != nil {
		return kv.Result{}, err
	}
	pb := st.db.NewBatchWithSize(b.Len() + (len(b.Ops)+3)*batchOverhead + changesLen(b))
	index, err := sh.apply(ctx, pb, b)
	if err != nil {
		return kv.Result{}, sh.refuse(ctx, b, err)
	}
	if ctx.Done() == nil {
		return sh.waitSynced(pb, index)
	}
	return sh.waitSyncedContext(ctx, pb, index)
}

// apply does the part of a commit for which the shard must be locked: it checks the conditions, assigns the index, and
// applies the batch to Pebble. After an error nothing was changed.
func (sh *shard) apply(ctx context.Context, pb *pebble.Batch, b *kv.Batch) (kv.Index, error) {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if err := ctx.Err(); err != nil { // waiting for the lock may have taken long
		_ = pb.Close()
		return 0, err
	}
	if err := sh.st.Err(); err != nil {
		_ = pb.Close()
		return 0, err
	}
	// Build the watchers' event first, while the keys of a deleted range still exist.
	event, err := sh.event(b, bytes.Clone)
	if err != nil {
		_ = pb.Close()
		return 0, err
	}
	// The log position is 0, since a standalone store has no Raft log.
	index, err := sh.mu.machine.Apply(pb, &sh.rows, b, 0)
	if err != nil {
		_ = pb.Close()
		return 0, err
	}
	// Record the changed keys for derived tables and the change log, and the deleted bytes for compaction.
	sh.journal(pb, index, b, event)
	sh.logChanges(pb, index, b)
	sh.sampleDeletes(b)
	// Readers that miss a deleted key must wait until this commit is durable.
	sh.removals.add(b, index, kv.Index(sh.durable.index.Load()))
	// rows.write invalidates the row cache around the write.
	if err := sh.rows.write(b, func() error { return sh.st.db.ApplyNoSyncWait(pb, pebble.Sync) }); err != nil {
		// Pebble accepts every batch that the machine builds. So its state is unknown after an error.
		return 0, sh.st.guard.Fail("apply", "store", fmt.Errorf("%w: %w", kv.ErrUnknownOutcome, err))
	}
	sh.rows.keepCounters(b, index, sh.mu.machine.Counters())
	sh.addCounters(&event, b)
	sh.tail.append(index, event)
	sh.renewFilter()
	return index, nil
}

// waitSynced waits until the commit with the given index is synced.
func (sh *shard) waitSynced(pb *pebble.Batch, index kv.Index) (kv.Result, error) {
	err := pb.SyncWait()
	if failure := sh.st.guard.Err(); failure != nil {
		err = failure // pebbledb.Guard may have hidden a failed sync from Pebble
	}
	if err != nil {
		// Do not close the batch, because Pebble may still refer to it.
		return kv.Result{}, fmt.Errorf("%w: %w", kv.ErrUnknownOutcome, err)
	}
	_ = pb.Close()
	sh.durable.advance(index)
	sh.st.commits.Add(1)
	return kv.Result{Index: index}, nil
}

// waitSyncedContext is like waitSynced, but returns ErrUnknownOutcome when ctx is done. A goroutine then continues to
// wait for the sync.
func (sh *shard) waitSyncedContext(ctx context.Context, pb *pebble.Batch, index kv.Index) (kv.Result, error) {
	if !sh.st.gate.enter() { // the store is closing, and Close waits for the caller
		return sh.waitSynced(pb, index)
	}
	type outcome struct {
		res kv.Result
		err error
	}
	done := make(chan outcome, 1)
	go func() {
		defer sh.st.leave()
		res, err := sh.waitSynced(pb, index)
		done <- outcome{res, err}
	}()
	select {
	case o := <-done:
		return o.res, o.err
	case <-ctx.Done():
		return kv.Result{}, fmt.Errorf("%w: %w", kv.ErrUnknownOutcome, ctx.Err())
	}
}

// refuse returns the error for a batch that was refused. Before that, it waits until the data that was compared with
// the conditions is durable. This includes the conditions before the failed one, because the error implies that they
// held.
func (sh *shard) refuse(ctx context.Context, b *kv.Batch, err error) error {
	var refusal *fsm.Refusal
	if !errors.As(err, &refusal) {
		return err
	}
	sh.st.conflict.Add(1)
	seen, durable := refusal.Seen, kv.Index(sh.durable.index.Load())
	for i := range b.Conds[:refusal.Cond+1] {
		seen = max(seen, sh.removals.newest(b.Conds[i].Key, durable))
	}
	if err := sh.await(ctx, seen); err != nil {
		return err
	}
	return &refusal.ConditionError
}

// spareLen is how many bytes a batch may put while the device is short of space, if it also deletes something. frees
// adds an allowance for rows that refer to the deleted keys.
const spareLen = 16 << 10

// rangeLen is the assumed size of a deleted range, since its rows are not known. They may be the parts of a large
// upload.
const rangeLen = 1 << 20

// Admit returns an error if the store has failed, or if there is not enough space for the batch.
func (st *pebbleStore) Admit(ctx context.Context, b *kv.Batch) error {
	if err := st.Err(); err != nil {
		if errors.Is(err, syscall.ENOSPC) {
			err = fmt.Errorf("%w: %w", kv.ErrNoSpace, err)
		}
		return err
	}
	// A full device admits nothing. One that is low on space admits cleanup, and batches entitled to the reserve.
	full := st.guard.WaitsForSpace()
	if !full && (!st.space.low.Load() || frees(b) || st.fitsReserve(kv.ReserveOf(ctx), b)) {
		return nil
	}
	st.refused.Add(1)
	return kv.ErrNoSpace
}

// fitsReserve reports whether a batch fits into the part of the reserved space that its level may use.
func (st *pebbleStore) fitsReserve(level kv.Reserve, b *kv.Batch) bool {
	free, size := st.space.free.Load(), uint64(b.Len())
	switch level {
	case kv.ReserveHalf:
		return free >= st.cfg.ReserveBytes/2+size
	case kv.ReserveAll:
		return size <= max(spareLen, free/8) // the log, the flush and compactions each write the batch again
	}
	return false
}

// frees reports whether b probably frees space.
func frees(b *kv.Batch) bool {
	deletes, puts := 0, 0
	for i := range b.Ops {
		switch o := &b.Ops[i]; o.Kind {
		case kv.OpDelete:
			deletes += len(o.Key)
		case kv.OpDeleteRange:
			deletes += rangeLen
		case kv.OpPut:
			puts += len(o.Key) + len(o.Value)
		}
	}
	return deletes > 0 && puts <= spareLen+2*deletes || puts == 0
}
