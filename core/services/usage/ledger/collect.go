package ledger

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Accept adds a node's usage counts to the inbox, the queue of records not yet posted to the ledger. It is idempotent.
func (l *Ledger) Accept(ctx context.Context, node string, records []meter.Record) error {
	var b kv.Batch
	for _, r := range records {
		(&meter.Record{At: r.At, Counts: r.Counts, Sender: node, ID: r.ID}).Put(&b, r.ID)
	}
	_, err := l.Store.Commit(ctx, Shard, &b)
	return err
}

// Collect posts all usage from before the current second to the ledger.
func (l *Ledger) Collect(ctx context.Context) error {
	p, err := l.begin(ctx)
	if err != nil {
		return err
	}
	return p.collect(ctx)
}

func (p *pass) collect(ctx context.Context) error {
	through := p.now()
	shards, err := p.busyShards(ctx)
	if err != nil {
		return err
	}
	// The control shard is listed last and posted first, so the resources of all deltas and counts are known.
	shards = append([]kv.Shard{kv.Control}, shards...)
	inboxes := make([][][]byte, len(shards))
	for i, shard := range slices.Backward(shards) {
		if err := p.sealDeltas(ctx, shard, through); err != nil {
			return err
		}
		if inboxes[i], err = p.listInbox(ctx, shard); err != nil {
			return err
		}
	}
	for i, shard := range shards {
		for waiting := inboxes[i]; len(waiting) > 0; {
			n, err := p.take(ctx, shard, waiting)
			if err != nil {
				return err
			}
			waiting = waiting[n:]
		}
	}
	return p.setHead(ctx, func(h *Head) { h.Through = max(h.Through, through) })
}

// busyShards returns the index shards that may hold pending delta counters or inbox records.
func (p *pass) busyShards(ctx context.Context) ([]kv.Shard, error) {
	return kv.Occupied(ctx, p.Store, kv.IndexShards(p.Store), kv.ScanOptions{
		Lower: []byte(meter.DeltaPrefix), Upper: below(meter.InboxPrefix).Upper,
	})
}

// sealDeltas converts the per-second delta counters of past seconds into immutable inbox records. It also converts
// counters dated over an hour ahead, which a wrong clock has written.
func (p *pass) sealDeltas(ctx context.Context, shard kv.Shard, before int64) error {
	if shard == kv.Control {
		return nil
	}
	second := func(at int64) []byte { return keys.AppendUint64([]byte(meter.DeltaPrefix), uint64(at)) }
	all := below(meter.DeltaPrefix)
	for _, bounds := range []kv.ScanOptions{
		{Lower: all.Lower, Upper: second(before)}, {Lower: second(before + Hour), Upper: all.Upper},
	} {
		for bounds.Lower != nil {
			var err error
			if bounds.Lower, err = p.sealPage(ctx, shard, bounds); err != nil {
				return err
			}
		}
	}
	return nil
}

func (p *pass) sealPage(ctx context.Context, shard kv.Shard, bounds kv.ScanOptions) (next []byte, err error) {
	for attempt := 1; ; attempt++ {
		var b kv.Batch
		var deltas []meter.Amount
		err = kv.Read(ctx, p.Store, shard, func(v kv.View) error {
			next, err = scan(v, bounds, func(it kv.Iterator) (bool, error) {
				key := bytes.Clone(it.Key())
				b.IfRevision(key, it.Revision())
				b.Delete(key)
				a, err := meter.DecodeDelta(key, it.Value())
				deltas = append(deltas, a)
				return len(deltas) < pageRows, err
			})
			return err
		})
		if err != nil || len(deltas) == 0 {
			return nil, err
		}
		for part := range slices.Chunk(deltas, meter.MaxEntries) {
			(&meter.Record{At: part[0].At, Deltas: part}).Put(&b, rand.Uint64())
		}
		_, err = p.Store.Commit(ctx, shard, &b)
		failed, ok := errors.AsType[*kv.ConditionError](err)
		if !ok || attempt == controlstore.MaxAttempts {
			return next, err
		}
		bounds.Upper = b.Conds[failed.Cond].Key // a node whose clock is behind still writes to that second
	}
}

// listInbox returns the keys of a shard's inbox records in the order in which they must be posted.
func (p *pass) listInbox(ctx context.Context, shard kv.Shard) (all [][]byte, err error) {
	revisions := map[string]kv.Index{}
	for bounds := below(meter.InboxPrefix); bounds.Lower != nil && err == nil; {
		err = kv.Read(ctx, p.Store, shard, func(v kv.View) error {
			bounds.Lower, err = scan(v, bounds, func(it kv.Iterator) (bool, error) {
				all = append(all, bytes.Clone(it.Key()))
				if shard == kv.Control { // in one view, so that no earlier commit is missing
					revisions[string(it.Key())] = it.Revision()
				}
				return shard == kv.Control || len(all)%pageRows != 0, nil
			})
			return err
		})
	}
	// Only control shard records have revisions here, and sort in commit order. Others keep their key order.
	slices.SortStableFunc(all, func(a, b []byte) int { return cmp.Compare(revisions[string(a)], revisions[string(b)]) })
	return all, err
}

// take posts as many of the waiting inbox records as fit in one commit, in order, and returns how many it posted.
func (p *pass) take(ctx context.Context, shard kv.Shard, waiting [][]byte) (n int, _ error) {
	var values [][]byte
	err := kv.Read(ctx, p.Store, shard, func(v kv.View) error {
		began, most := time.Now(), min(len(waiting), pageRows)
		for size := 0; len(values) < most && size < pageBytes/8 && time.Since(began) < kv.ReadBudget; {
			value, err := v.Get(waiting[len(values)])
			if errors.Is(err, kv.ErrNotFound) {
				return fmt.Errorf("another coordinator has taken a record: %w", kv.ErrConditionFailed)
			} else if err != nil {
				return err
			}
			values, size = append(values, value.Data), size+len(value.Data)
		}
		return nil
	})
	if err != nil {
		return 0, err
	}
	err = p.commit(ctx, func(t *tx) error {
		for ; n < len(values) && !t.full(); n++ {
			var r meter.Record
			err := meter.Schema.Decode(values[n], &r)
			if err == nil {
				err = t.apply(&r)
			}
			if err != nil {
				return fmt.Errorf("ledger: record %q: %w", waiting[n], err)
			}
		}
		// The inbox may be in another shard, so record the consumed keys here. They are deleted after the commit.
		t.head.TakenFrom, t.head.Taken = uint16(shard), waiting[:n]
		return nil
	})
	return n, err
}
