package replication

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/outbox"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
)

// Deletions and overwrites reach the paired region after all earlier writes of their bucket, including other deletions:
// a backup tool deletes an index before the data that the index names. One round trip for each would be too slow, so
// they travel in batches, which the destination applies in order.

// The limits of a batch.
const maxBatch, maxBatchData, maxBatchJSON = 512, 16 << 20, 1 << 20

// AddsVersion reports whether an entry carries a version or a delete marker, as opposed to a later change.
func AddsVersion(e *rows.Outbox) bool {
	event := bucketconfig.Event(e.Event)
	return event != EventChanged && event != EventMarkerRemoved && event != bucketconfig.EventAnnotated
}

// DeliverInOrder implements outbox.OrderedHandler.
func (w *Worker) DeliverInOrder(ctx context.Context, entries []outbox.Entry) (int, error) {
	first, started := &entries[0], time.Now()
	b, err := w.cfg.Objects.BucketByID(ctx, first.Bucket)
	if err != nil {
		return 0, err
	}
	if b != nil && b.replicatesToPeer(first.Receiver) && w.cfg.Peer != nil {
		failed, err := w.cfg.Objects.FirstFailure(ctx, b, first.Receiver)
		if err != nil {
			return 0, err
		}
		if !failed.IsZero() {
			entries = outbox.UpTo(entries, failed)
		}
		if len(entries) == 0 {
			controller.Sleep(ctx, min(50*time.Since(started), time.Minute)) // there may be many failures to read
			return 0, nil
		}
		if n, err := w.deliverBatch(ctx, b, entries); n > 0 || err != nil {
			return n, err
		}
	}
	// The entry does not fit a batch, or has failed there. Sent alone, it gets its own result.
	if err := w.Deliver(ctx, first); err != nil && !errors.Is(err, outbox.ErrDrop) {
		return 0, err
	}
	return 1, nil
}

// deliverBatch sends the first entries in one call, and returns how many are done. It also sends an empty batch,
// because the destination must confirm that it still has the earlier writes.
func (w *Worker) deliverBatch(ctx context.Context, b *Bucket, entries []outbox.Entry) (int, error) {
	p, err := w.loadProgress(ctx, b, entries[0].Receiver)
	if err != nil {
		return 0, err
	}
	o := &Offer{Step: StepBatch, Bucket: entries[0].Receiver, Compared: p.Last.Basis.Destination}
	var transfers []*transfer
	var r *Receipt
	err = w.withSlot(ctx, b, route{peer: true, batch: true}, func() (err error) {
		transfers = w.planBatch(ctx, b, entries, o)
		body := &sourceBody{body: &batchBody{ctx: ctx, left: transfers}}
		r, err = w.cfg.Peer.Send(ctx, b.Owner.AccountID, o, body)
		return body.end(err)
	})
	if isPermanent(err) {
		return 0, nil
	} else if err != nil {
		w.activity.record(b, &entries[0], err)
		return 0, err
	}
	var results errgroup.Group
	results.SetLimit(syncParallel)
	n := 0
	for ; n < len(transfers) && (transfers[n] == nil || r.Applied > 0); n++ {
		if t, e := transfers[n], &entries[n]; t != nil {
			r.Applied--
			results.Go(func() error {
				if err := w.finish(ctx, b, e, t.version, Result{}, nil); !errors.Is(err, outbox.ErrDrop) {
					return err
				}
				return nil
			})
		}
	}
	if err := results.Wait(); err != nil {
		return 0, err
	}
	return n, nil
}

// planBatch adds the offers for the first entries to o. It returns their transfers, with nil for a deleted version.
func (w *Worker) planBatch(ctx context.Context, b *Bucket, entries []outbox.Entry, o *Offer) (transfers []*transfer) {
	var data, text int64
	for i := range min(len(entries), maxBatch) {
		e, step := &entries[i], StepPut
		if e.Event == uint8(EventChanged) {
			step = StepUpdate
		} else if !AddsVersion(&e.Outbox) {
			break
		}
		v, err := w.cfg.Objects.Find(ctx, b, e.Key, rows.VersionID(e.ID))
		if errs.KindOf(err) == errs.NotFound {
			transfers = append(transfers, nil)
			continue
		}
		if err != nil || step == StepPut && v.Stored.Is(rows.FlagMultipart) {
			break
		}
		t := &transfer{Worker: w, from: b, version: v, rule: b.Config.RuleFor(e.Receiver, v.Version)}
		if t.rule == nil || t.authorize(ctx) != nil {
			break
		}
		t.offer.Step = step
		encoded, err := json.Marshal(&t.offer)
		data, text = data+t.offer.dataSize(), text+int64(len(encoded))
		if err != nil || data > maxBatchData || text > maxBatchJSON {
			break
		}
		transfers, o.Batch = append(transfers, t), append(o.Batch, encoded)
	}
	return transfers
}

// dataSize returns the size of an offer's part of the body of a batch.
func (o *Offer) dataSize() int64 {
	if o.Step != StepPut {
		return 0
	}
	return o.Record.Size
}

// batchBody concatenates the data of versions. It ends early at a version that is unreadable, so that the destination
// still applies those before it.
type batchBody struct {
	ctx  context.Context
	left []*transfer
	open io.ReadCloser
}

func (b *batchBody) Read(p []byte) (int, error) {
	for ; b.open == nil; b.left = b.left[1:] {
		if len(b.left) == 0 {
			return 0, io.EOF
		}
		if t := b.left[0]; t != nil && t.offer.dataSize() > 0 {
			r, err := t.cfg.Objects.Open(b.ctx, &t.who[0], t.from, t.version)
			if err != nil {
				return 0, io.EOF
			}
			b.open = r.Body
		}
	}
	n, err := b.open.Read(p)
	if errors.Is(err, io.EOF) {
		err = b.Close()
	}
	if err != nil {
		return 0, io.EOF
	}
	return n, nil
}

func (b *batchBody) Close() (err error) {
	if b.open != nil {
		err, b.open = b.open.Close(), nil
	}
	return err
}

// receiveBatch applies offers up to the first that fails. Each is validated and authorized as if it had come alone.
func (w *Worker) receiveBatch(ctx context.Context, to *Bucket, batch *Offer, body io.Reader) (*Receipt, error) {
	if len(batch.Batch) > maxBatch || body == nil {
		return nil, invalidRequest("The batch is not valid.")
	}
	body = io.LimitReader(body, maxBatchData)
	defer io.Copy(io.Discard, body) // otherwise the source might see a broken connection instead of the response
	if own := w.historyOf(to); cmp.Or(batch.Compared, own) != own {
		return nil, errs.New(errs.Conflict, "",
			"The paired region has restarted. Deletions and overwrites wait until the buckets have been compared.")
	}
	receipt := new(Receipt)
	for _, encoded := range batch.Batch {
		var o Offer
		if json.Unmarshal(encoded, &o) != nil || o.Step != StepPut && o.Step != StepUpdate {
			break
		}
		data := io.LimitReader(body, o.dataSize())
		if r, err := w.Receive(ctx, to.Owner.AccountID, &o, data); err != nil || r.State != Equal {
			break
		}
		receipt.Applied++
		if _, err := io.Copy(io.Discard, data); err != nil { // the data is unread if the replica existed
			break
		}
	}
	return receipt, nil
}
