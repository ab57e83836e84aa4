package object

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// This file commits the changes of many keys together. Each change is decided by the same code as a single one, in a
// keyTx of its own, and the commit is conditioned on all rows that they have read. So a batch has the same results as
// its changes one after the other.

// batchChanges is the number of changes in one commit: a third of the largest DeleteObjects. More would save few
// round trips, and would delay the shard's other writers.
const batchChanges = (MaxDeleteKeys + 2) / 3

// keyChange is one change in a batch.
type keyChange struct {
	key string
	fn  func(tx *keyTx) error // as for writer.change; it must read with tx.ctx, and its key's versions through tx
	err error                 // the result
}

// batchRun is one call of changeAll.
type batchRun struct {
	*writer
	b        *bucket // the latest state that the run has seen
	deciders int
}

// changeAll has the effect of calling change for each element, but needs few commits. It sorts changes by key. The
// changes of one key take effect in the given order. They must not add to a bucket's usage, because a quota would
// refuse them all together. deciders is the number of keys whose changes are decided at once; with 1, notifications
// are in the order of the keys.
func (wr *writer) changeAll(ctx context.Context, b *bucket, changes []*keyChange, deciders int) {
	// After this linearizable read, the node's replica has every commit from before the call, and local reads are safe.
	b, err := wr.catalog.refresh(ctx, b)
	if err != nil {
		failAll(changes, err)
		return
	}
	slices.SortStableFunc(changes, func(x, y *keyChange) int { return strings.Compare(x.key, y.key) })
	run, ofBucket := batchRun{wr, b, deciders}, controller.ForAccount(ctx, b.ID.String())
	for batch := range slices.Chunk(changes, batchChanges) {
		err := wr.batches.Do(ofBucket, func() error {
			run.changeTogether(ctx, batch)
			return nil
		})
		if err != nil {
			failAll(batch, err)
		}
		recordProgress(ctx)
	}
}

func failAll(changes []*keyChange, err error) {
	for _, c := range changes {
		c.err = err
	}
}

// changeTogether tries to make the changes in one commit. If that is refused, it tries each half, down to single
// changes. So one contended or oversized key costs a few commits and fails no other key, and a full disk accepts every
// change that it would accept alone.
func (r *batchRun) changeTogether(ctx context.Context, changes []*keyChange) {
	if len(changes) == 1 {
		c := changes[0]
		c.err = r.change(ctx, r.b, c.key, c.fn)
		return
	}
	err := r.commitTogether(ctx, changes)
	if err == nil {
		return
	}
	if !outcomeKnown(err) || errors.Is(err, kv.ErrUnavailable) {
		failAll(changes, err) // a refusal, too, may rest on an earlier change of its key
		return
	}
	now, err := r.catalog.refresh(ctx, r.b)
	if err != nil {
		failAll(changes, err)
		return
	}
	r.b = now
	r.changeTogether(ctx, changes[:len(changes)/2])
	r.changeTogether(ctx, changes[len(changes)/2:])
}

// commitTogether decides the changes, which are sorted by key, and commits them. Their results are valid only if it
// returns nil.
func (r *batchRun) commitTogether(ctx context.Context, changes []*keyChange) error {
	var byKey [][]*keyChange
	for first, i := 0, 1; i <= len(changes); i++ {
		if i == len(changes) || changes[i].key != changes[first].key {
			byKey, first = append(byKey, changes[first:i]), i
		}
	}
	reading := kv.WithLocalReads(ctx)
	txs, unread := make([]keyTx, len(byKey)), make([]error, len(byKey))
	inParallel(len(txs), r.readers(), func(i int) {
		txs[i].begin(reading, r.writer, r.b, byKey[i][0].key)
		unread[i] = txs[i].guessCurrent()
	})
	inParallel(len(txs), r.deciders, func(i int) {
		err := unread[i]
		if err == nil {
			err = txs[i].planOnGuess(byKey[i])
		}
		if err != nil {
			txs[i] = keyTx{}
			failAll(byKey[i], err)
		}
	})
	if slices.ContainsFunc(changes, func(c *keyChange) bool { return errors.Is(c.err, errAgain) }) {
		return errAgain
	}

	var all keyTx
	all.begin(ctx, r.writer, r.b, changes[0].key)
	for i := range txs {
		all.absorb(&txs[i])
	}
	if len(all.batch.Ops) == 0 {
		// No commit will find out whether the decisions were based on an outdated state of the bucket.
		stale, err := r.catalog.isStale(reading, r.b)
		if err == nil && stale {
			return errAgain
		}
		return err
	}
	all.batch = kv.BatchOf(all.batch.Conds, all.batch.Ops)
	err := all.send()
	if errors.Is(err, kv.ErrUnknownOutcome) && ctx.Err() == nil {
		// The commit is atomic, so one of its new versions proves all of it.
		if i := slices.IndexFunc(txs, func(tx keyTx) bool { return !tx.newVersion.IsZero() }); i >= 0 {
			txs[i].ctx = ctx
			if txs[i].committed() {
				return nil
			}
		}
	}
	return err
}

// planOnGuess is plan for a tx that has only guessed the current version. The node's replica is recent enough, so the
// guess can be wrong only in that a key of a versioned bucket is absent (index.probe). The commit verifies that for the
// changes that it makes, but nothing would for a refusal.
func (tx *keyTx) planOnGuess(changes []*keyChange) error {
	made, err := tx.plan(changes)
	if err != nil || made == len(changes) || tx.stored != nil || tx.b.Versioning == VersioningOff {
		return err
	}
	ctx, wr, b := tx.ctx, tx.writer, tx.b
	*tx = keyTx{}
	tx.begin(ctx, wr, b, changes[0].key)
	if err := tx.readCurrent(); err != nil {
		return err
	}
	_, err = tx.plan(changes)
	return err
}

// plan decides the changes of tx's key one after the other, and sets their results. It collects in tx those that change
// something, and returns their number.
func (tx *keyTx) plan(changes []*keyChange) (made int, _ error) {
	if len(changes) > 1 {
		tx.written = map[string]int{}
	}
	for _, c := range changes {
		// A change that is refused may have begun to fill its batch, so each has its own.
		var step keyTx
		if err := step.follow(tx); err != nil {
			return 0, err
		}
		if c.err = c.fn(&step); c.err == nil {
			tx.absorb(&step)
			made++
		} else if errors.Is(c.err, errNoChange) {
			c.err = nil
		}
	}
	if made == 0 {
		return 0, nil
	}
	return made, tx.seal()
}

// follow begins a transaction that sees the key as it will be after the commit of earlier.
func (tx *keyTx) follow(earlier *keyTx) error {
	tx.begin(earlier.ctx, earlier.writer, earlier.b, earlier.key)
	tx.earlier, tx.curRev = earlier, earlier.curRev
	if data, changed := earlier.pending(tx.row); changed {
		return tx.setCurrent(data)
	}
	return tx.setCurrent(earlier.raw)
}

// pending returns what the batch of tx makes of a row; data is nil if it deletes the row. tx may be nil.
func (tx *keyTx) pending(row []byte) (data []byte, changed bool) {
	if tx == nil {
		return nil, false
	}
	i, changed := tx.written[string(row)]
	if !changed {
		return nil, false
	}
	return tx.batch.Ops[i].Value, true
}

// absorb adds the conditions, changes and counts of o to tx. If tx tracks its rows, then o has seen tx's changes: o's
// changes replace them, and its conditions on those rows have been met already.
func (tx *keyTx) absorb(o *keyTx) {
	for _, c := range o.batch.Conds {
		if _, changed := tx.pending(c.Key); !changed {
			tx.batch.Conds = append(tx.batch.Conds, c)
		}
	}
	for _, op := range o.batch.Ops {
		if i, changed := tx.written[string(op.Key)]; changed {
			tx.batch.Ops[i] = op
		} else if op.Kind == kv.OpAdd {
			tx.batch.Add(op.Key, op.Delta) // a commit may change a key only once
		} else {
			if tx.written != nil {
				tx.written[string(op.Key)] = len(tx.batch.Ops)
			}
			tx.batch.Ops = append(tx.batch.Ops, op)
		}
	}
	if !o.newVersion.IsZero() {
		tx.newVersion = o.newVersion
	}
	tx.enqueued += o.enqueued
	tx.ordered = append(tx.ordered, o.ordered...)
	tx.unqueued = tx.unqueued || o.unqueued
	tx.versions += o.versions
	tx.markers += o.markers
	tx.bytes += o.bytes
	tx.released += o.released
	for class, n := range o.byClass {
		tx.byClass[class] += n
	}
}

// readers returns how many keys of a batch are read at once. A database serves concurrent reads in one transaction.
// The embedded store gains only while it waits for the disk.
func (wr *writer) readers() int {
	if kv.DatabaseOf(wr.kv) != nil {
		return 128
	}
	return 4
}

// inParallel calls fn for each number below n in some goroutines, and waits. A panic reaches the caller, as it would in
// a loop.
func inParallel(n, goroutines int, fn func(i int)) {
	var next atomic.Int64
	var panicked atomic.Pointer[string]
	var all sync.WaitGroup
	for range min(goroutines, n) {
		all.Go(func() {
			defer func() {
				if p := recover(); p != nil {
					panicked.Store(new(fmt.Sprintf("%v\n%s", p, debug.Stack())))
				}
			}()
			for i := int(next.Add(1)) - 1; i < n; i = int(next.Add(1)) - 1 {
				fn(i)
			}
		})
	}
	all.Wait()
	if p := panicked.Load(); p != nil {
		panic(*p)
	}
}
