package object

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/outbox"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/core/s3/object/storageclass"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	// queueAfter is the number of conflicts after which a writer takes the lock of its key. Without the lock writes are
	// faster, but only the lock guarantees that each of them succeeds in the end.
	queueAfter = 2
	// maxConflicts is the number of conflicts after which a write fails. Only writers on other nodes can cause that
	// many.
	maxConflicts = 200
)

// errNoChange is returned by the function of a transaction to end it successfully without a commit.
var errNoChange = errors.New("object: nothing to change")

// errAgain is returned by the function of a transaction to run it again, because the key changed between two of its
// reads.
var errAgain = errors.New("object: changed while it was read")

// keyTx is one attempt to change the versions of a key. It holds what was read, and a batch of changes. The batch is
// conditioned on everything that was read, so the commit fails if any of it has changed, and a new attempt begins.
type keyTx struct {
	writer *writer
	ctx    context.Context
	b      *bucket
	key    string
	row    []byte // key under which the batch changes the current version; see placeCurrent

	cur        *record // the current version, which may be a delete marker; nil if there is none
	raw        []byte  // cur as it is stored
	stored     []byte  // key of the row that cur was read from
	curRev     kv.Index
	newVersion rows.VersionID // the version that the batch makes the current one; zero if none

	batch   kv.Batch
	buffers struct { // memory for the conditions and changes of most batches, to save allocations
		conds [4]kv.Cond
		ops   [6]kv.Op
	}
	now kv.Time

	bypass     *iam.Principal // principal that asked to bypass governance retention, or nil
	byOperator bool           // the operator deletes the account, which governance retention does not prevent

	deleteCause eventCause // cause to report if a version is deleted
	markerCause eventCause // cause to report if a delete marker is created
	enqueued    int        // number of outbox rows in the batch

	ordered  []outbox.Entry // entries that the commit adds at the end of their queues
	unqueued bool           // see rows.CntUnqueued

	replicaMarker bool // a delete marker that is created is a replica

	lifecycleActions []LifecycleAction // the lifecycle actions taken, collected if the bucket has access logging

	// Changes of the counters. They are added to the batch before the commit.
	versions, markers, bytes int64

	byClass [storageclass.Count]int64 // bytes, broken down by storage class

	released int64 // bytes of parts that the batch itself subtracts from their counter

	// For changes of one key that share a commit; see batch.go.
	earlier *keyTx         // holds the changes before this one; nil if the change is committed alone
	written map[string]int // position in batch.Ops of each row; nil unless tx collects several changes
}

// begin prepares a zero keyTx for an attempt to change a key. It reads nothing.
func (tx *keyTx) begin(ctx context.Context, wr *writer, b *bucket, key string) {
	tx.writer, tx.ctx, tx.b, tx.key = wr, ctx, b, key
	tx.row, tx.now = rows.ObjectKey(b.ID, key), kv.TimeOf(wr.kv)
	tx.batch.Conds, tx.batch.Ops = tx.buffers.conds[:0], tx.buffers.ops[:0]
}

// readCurrent reads the current version.
func (tx *keyTx) readCurrent() error { return tx.found(tx.writer.index.current(tx.ctx, tx.b, tx.key)) }

// guessCurrent is like readCurrent, but waits for no other node. The result may be outdated or wrong.
func (tx *keyTx) guessCurrent() error {
	return tx.found(tx.writer.index.probe(kv.WithLocalReads(tx.ctx), tx.b, tx.key))
}

// found takes over the result of a read of the current version.
func (tx *keyTx) found(v kv.Value, row []byte, err error) error {
	switch {
	case errors.Is(err, kv.ErrNotFound):
		tx.stored, tx.curRev = nil, 0
		return tx.setCurrent(nil)
	case err != nil:
		return err
	case len(v.Data) == 0:
		return rows.ErrMalformed // setCurrent would take it for a missing row
	}
	tx.stored, tx.curRev = row, v.Revision
	return tx.setCurrent(v.Data)
}

// checkCurrent returns errAgain if the current version has changed since it was read.
func (tx *keyTx) checkCurrent() error {
	v, _, err := tx.writer.index.current(tx.ctx, tx.b, tx.key)
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		return err
	}
	if v.Revision != tx.curRev {
		return errAgain
	}
	return nil
}

// setCurrent decodes the record of the current version, which is nil if there is none.
func (tx *keyTx) setCurrent(data []byte) error {
	tx.cur, tx.raw = nil, data
	if data == nil {
		return nil
	}
	tx.cur = &record{}
	return tx.cur.Decode(data)
}

// readNoncurrent reads the row of a noncurrent version, and conditions the batch on it. The record is nil if the row
// does not exist.
func (tx *keyTx) readNoncurrent(row []byte) (*record, error) {
	if data, changed := tx.earlier.pending(row); changed && data == nil {
		return nil, nil
	} else if changed {
		r := &record{}
		return r, r.Decode(data)
	}
	r, _, rev, err := tx.writer.index.readVersion(tx.ctx, tx.b, tx.key, row)
	tx.batch.IfRevision(row, rev)
	return r, err
}

// committed reports whether a commit with an unknown outcome has succeeded: its version is the current one.
func (tx *keyTx) committed() bool {
	return !tx.newVersion.IsZero() && tx.readCurrent() == nil && tx.cur != nil && tx.cur.ID == tx.newVersion
}

// commit adds the conditions that all changes of a key need, and commits the batch: neither the bucket state nor the
// current version may have changed.
func (tx *keyTx) commit() error {
	if err := tx.seal(); err != nil {
		return err
	}
	return tx.send()
}

// seal adds what a commit needs once for each key.
func (tx *keyTx) seal() error {
	if err := tx.placeCurrent(); err != nil {
		return err
	}
	// Add any storage tiering work that the batch's changes call for.
	return tx.writer.bodies.cold.Enqueue(tx.ctx, &tx.batch, tx.b.ID, tx.key)
}

// placeCurrent conditions the batch on the current version, and directs a change of that version to the right one of
// its two possible rows (rows/current.go). So the code that changes versions needs to know only tx.row.
func (tx *keyTx) placeCurrent() error {
	if tx.b.Versioning == VersioningOff {
		tx.batch.IfRevision(tx.row, tx.curRev)
		return nil
	}
	markerRow := rows.MarkerKey(tx.b.ID, tx.key)
	if tx.stored != nil {
		tx.batch.IfRevision(tx.stored, tx.curRev) // whoever writes the other row deletes this one
	} else {
		tx.batch.IfAbsent(tx.row)
		tx.batch.IfAbsent(markerRow)
	}
	i := slices.IndexFunc(tx.batch.Ops, func(op kv.Op) bool { return bytes.Equal(op.Key, tx.row) })
	if i < 0 {
		return nil
	}
	op := &tx.batch.Ops[i]
	if op.Kind == kv.OpDelete {
		if tx.stored != nil {
			op.Key = tx.stored
		}
		return nil
	}
	var next rows.Version
	if err := next.DecodeFlags(op.Value); err != nil {
		return err
	}
	if next.Is(rows.FlagMarker) {
		op.Key = markerRow
	}
	if tx.stored != nil && !bytes.Equal(tx.stored, op.Key) {
		tx.batch.Delete(tx.stored)
	}
	return nil
}

// send adds what a commit needs once for all its keys, and commits.
func (tx *keyTx) send() error {
	tx.batch.IfRevision(tx.b.stateRow, tx.b.revision)
	if err := tx.enqueueOrdered(); err != nil {
		return err
	}
	if tx.unqueued {
		tx.batch.Add(tx.b.counter(rows.CntUnqueued), 1)
	}
	tx.addCounters()
	done, err := tx.writer.quotas.reserve(tx.ctx, tx.b, &tx.batch, growth{
		objects: tx.versions - tx.markers, bytes: tx.bytes, parts: -tx.released,
	})
	if err != nil {
		return err
	}
	_, err = tx.writer.kv.Commit(tx.ctx, tx.shard(), &tx.batch)
	// Keep the quota reservation if the commit succeeded or may have.
	done(err == nil || !outcomeKnown(err))
	if err == nil {
		tx.writer.outbox.Committed(tx.enqueued)
	}
	return err
}

func (tx *keyTx) addCounters() {
	for _, c := range [...]struct {
		counter byte
		delta   int64
	}{
		{rows.CntVersions, tx.versions}, {rows.CntMarkers, tx.markers}, {rows.CntBytes, tx.bytes},
	} {
		if c.delta != 0 {
			tx.batch.Add(tx.b.counter(c.counter), c.delta)
		}
	}
	for class, n := range tx.byClass {
		if n != 0 {
			tx.b.meterBytes(&tx.batch, tx.now, uint8(class), n)
		}
	}
}

// addBytes records that the bucket's size changes by n bytes in r's storage class.
func (tx *keyTx) addBytes(r *record, n int64) {
	tx.bytes += n
	tx.byClass[min(int(r.Class), storageclass.Count-1)] += n
}

// count updates the pending counter changes for a version that is added (n is 1) or deleted (n is -1).
func (tx *keyTx) count(r *record, n int64) {
	tx.versions += n
	tx.addBytes(r, n*storedBytes(&r.Version))
	if r.Is(rows.FlagMarker) {
		tx.markers += n
	}
}

// shard returns the shard that the transaction reads and commits to.
func (tx *keyTx) shard() kv.Shard { return tx.b.shards.Of(tx.key) }
