package object

import (
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/outbox"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
)

// eventCause is the reason for a change of a version: the event and its principal. There is no principal if the server
// itself made the change.
type eventCause struct {
	event bucketconfig.Event
	who   *iam.Principal
}

// Origin provides the client address, the ID and the host of a request. The ContextKeys of a principal may implement
// it.
type Origin interface {
	Origin() (address, request, host string)
}

// emit enqueues the notifications for the transaction's change to r, and records lifecycle actions for the access log.
func (tx *keyTx) emit(c eventCause, r *record) {
	if tx.b.settings.logging != nil {
		tx.recordLifecycle(c.event, r)
	}
	if c.event == bucketconfig.EventNone || tx.b.settings.notify == nil {
		return
	}
	var row *rows.Outbox
	for i := range tx.b.settings.notify.Targets {
		t := &tx.b.settings.notify.Targets[i]
		if !t.Covers(c.event, tx.key) {
			continue
		}
		if row == nil {
			row = tx.outboxRow(c, r)
		}
		tx.enqueue(outbox.Notify, t.ID, row)
	}
}

// outboxRow returns the outbox record for a change of r. The version ID of the outbox record orders the changes of a
// key. The version ID of r cannot: a version is deleted after it was written, and a write may have begun before a
// delete that is committed earlier.
func (tx *keyTx) outboxRow(c eventCause, r *record) *rows.Outbox {
	order := tx.writer.outbox.NextID(r.ID)
	row := &rows.Outbox{
		Event: uint8(c.event), Key: tx.key, ID: order[:], Size: r.Size, ETag: r.ETag(), Time: tx.now.Latest.UnixMilli(),
		Class: r.Class, Until: r.Detail.RestoreUntil,
	}
	// Events have a version ID, except for null versions.
	if tx.b.Versioning != VersioningOff && !r.Is(rows.FlagNull) {
		row.VersionID = r.PublicID()
	}
	if c.who == nil {
		return row
	}
	row.Principal = c.who.UserID
	if o, ok := c.who.ContextKeys.(Origin); ok {
		row.Address, row.Request, row.Host = o.Origin()
	}
	return row
}

// enqueue adds an entry for a queue of the bucket to the batch.
func (tx *keyTx) enqueue(kind outbox.Kind, receiver string, r *rows.Outbox) {
	if tx.writer.outbox.Enqueue(&tx.batch, outbox.Queue{Bucket: tx.b.ID, Kind: kind, Receiver: receiver}, r) {
		tx.enqueued++
	}
}
