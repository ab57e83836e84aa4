package lifecycle

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// The phases of a pass. Noncurrent versions come first, so that the same pass can remove delete markers that are left
// without any.
const (
	phaseNoncurrent = iota
	phaseCurrent
	phaseUploads
	phasesEnd
)

const (
	chunkRows  = 4096            // rows read from one snapshot
	chunkItems = 256             // items that are due, found in one snapshot
	batchItems = 24              // versions that are changed in one commit
	saveEvery  = 5 * time.Second // interval at which progress is stored
)

// pass applies the rules of one bucket.
type pass struct {
	w     *Worker
	name  string
	state rows.Lifecycle
	rev   kv.Index // revision of the row that state was read from
	saved time.Time
	done  *Result
	now   kv.Time // when the current chunk was begun

	forced      bool // the pass runs even if the bucket is assigned to another node
	chunkBegins bool // the row that is examined is the first of its chunk

	// The noncurrent versions of the current key, which may continue in the next chunk.
	key   string
	rank  int       // number of its noncurrent versions seen so far
	since time.Time // when the next one became noncurrent
}

// errSuperseded means that the bucket was deleted, got other rules or was assigned to another node during the pass, or
// that the clock is untrusted.
var errSuperseded = errors.New("lifecycle: the rules changed")

// errYielded means that the pass has saved its progress, and must be rescheduled by the controller.
var errYielded = errors.New("lifecycle: the pass yields to other work")

// run continues the pass from state. Unless the pass is forced, it yields after saveEvery or at the rate limit.
func (p *pass) run(ctx context.Context) error {
	p.saved = time.Now()
	for p.state.Phase < phasesEnd {
		started := time.Now()
		b, err := p.bucket(ctx)
		if err != nil {
			return err
		}
		if p.now = kv.TimeOf(p.w.cfg.Store); p.now.Untrusted != nil {
			return errSuperseded
		}
		controller.CountCall(ctx)
		items, next, err := p.scan(ctx, b)
		if err == nil {
			err = p.throttle(ctx, time.Since(started))
		}
		if err == nil {
			err = p.apply(ctx, b, items)
		}
		if err != nil {
			return err
		}
		p.state.Row = next
		if next == nil {
			p.state.Phase++
			p.key = ""
		}
		if p.state.Phase < phasesEnd && (time.Since(p.saved) > saveEvery || controller.Throttled(ctx)) {
			if err := p.save(ctx); err != nil {
				return err
			}
			if !p.forced {
				return errYielded
			}
		}
	}
	p.state.Ended = time.Now().UnixMilli()
	return p.save(ctx)
}

// throttle sleeps for twice as long as the last step took, to leave the metadata store to requests.
func (p *pass) throttle(ctx context.Context, worked time.Duration) error {
	if worked < 100*time.Microsecond {
		return ctx.Err()
	}
	t := time.NewTimer(2 * worked)
	defer t.Stop()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-t.C:
		return nil
	}
}

// bucket returns the bucket with its current rules.
func (p *pass) bucket(ctx context.Context) (*Bucket, error) {
	b, err := p.w.cfg.Objects.Bucket(ctx, p.name)
	switch {
	case errs.KindOf(err) == errs.NotFound:
		return nil, errSuperseded
	case err != nil:
		return nil, err
	case b.ID != rows.BucketID(p.state.Bucket) || b.Rules == nil:
		return nil, errSuperseded
	case p.forced:
		return b, nil
	}
	assigned, err := kv.Assigned(ctx, p.w.cfg.Store)
	if err == nil && !slices.Contains(assigned, b.Shards.Home()) {
		err = errSuperseded
	}
	return b, err
}

// save stores the progress of the pass. It returns an error if the rules were replaced, or if another node is working
// on them.
func (p *pass) save(ctx context.Context) error {
	var batch kv.Batch
	batch.IfRevision(rows.LifecycleKey(p.name), p.rev)
	batch.Put(rows.LifecycleKey(p.name), rows.Encode(&p.state))
	res, err := p.w.cfg.Store.Commit(kv.WithReserve(ctx, kv.ReserveAll), kv.Control, &batch)
	if errors.Is(err, kv.ErrConditionFailed) {
		return errSuperseded
	}
	p.rev, p.saved = res.Index, time.Now()
	return err
}

// scan reads the next chunk. It returns the items that are due in it, and the row where the next chunk begins, which is
// nil at the end of the phase. It reads only the prefixes of the rules that have an action for the phase.
func (p *pass) scan(ctx context.Context, b *Bucket) (items []Item, next []byte, err error) {
	fam, acts, examine := byte(rows.FamVersion), (*bucketconfig.LifecycleRule).ActsOnNoncurrent, p.noncurrent
	switch p.state.Phase {
	case phaseCurrent:
		fam, acts, examine = rows.FamObject, (*bucketconfig.LifecycleRule).ActsOnCurrent, p.current
	case phaseUploads:
		fam, acts, examine = rows.FamUpload, (*bucketconfig.LifecycleRule).ActsOnUploads, p.upload
	}
	spans := remainingSpans(fam, b.ID, b.Rules.Prefixes(acts), p.state.Row)
	if len(spans) == 0 {
		return nil, nil, nil
	}
	err = b.Shards.Read(ctx, p.w.cfg.Store, func(view kv.View) (err error) {
		started, read := time.Now(), 0
		full := func() bool {
			return read == chunkRows || len(items) == chunkItems || time.Since(started) > kv.ReadBudget
		}
		for i, span := range spans {
			if i > 0 && full() {
				next = span.Lower
				return nil
			}
			it := rows.Scan(view, span)
			for ok := it.First(); ok && err == nil; ok = it.Next() {
				if read > 0 && full() {
					next = bytes.Clone(it.Key())
					break
				}
				p.done.Versions++
				p.chunkBegins = read == 0
				read++
				var item Item
				var due bool
				if item, due, err = examine(view, b, it); due && err == nil {
					items = append(items, item)
				}
			}
			if err = errors.Join(err, it.Close()); err != nil || next != nil {
				return err
			}
		}
		return nil
	})
	return items, next, err
}

// remainingSpans returns the rows of a family whose keys have one of the sorted prefixes, from the row from on.
func remainingSpans(fam byte, b rows.BucketID, prefixes []string, from []byte) (spans []kv.ScanOptions) {
	for _, prefix := range prefixes {
		span := rows.PrefixSpan(fam, b, prefix)
		if bytes.Compare(from, span.Lower) > 0 {
			span.Lower = from
		}
		if bytes.Compare(span.Lower, span.Upper) < 0 {
			spans = append(spans, span)
		}
	}
	return spans
}

func (p *pass) current(_ kv.View, b *Bucket, it rows.Iterator) (Item, bool, error) {
	var r rows.Version
	if err := p.decode(b, &r, it.Value()); err != nil {
		return Item{}, false, err
	}
	// The object key follows the family byte and the 8-byte bucket ID.
	key := string(it.Key()[9:])
	item := Item{Key: key, ID: r.ID, day: p.w.cfg.Day}
	return item, item.Action(b.Rules, p.now, &r) != (bucketconfig.Action{}), nil
}

// decode decodes the part of a record that the rules need.
func (p *pass) decode(b *Bucket, r *rows.Version, data []byte) error {
	if b.Rules.Tagged() {
		return r.Decode(data)
	}
	_, err := r.DecodeSummary(data)
	return err
}

func (p *pass) noncurrent(view kv.View, b *Bucket, it rows.Iterator) (Item, bool, error) {
	_, key, _, _, err := rows.DecodeKeyed(it.Key())
	if err != nil {
		return Item{}, false, err
	}
	var r rows.Version
	if err := p.decode(b, &r, it.Value()); err != nil {
		return Item{}, false, err
	}
	if key != p.key {
		if err := p.beginKey(view, b, key, r.ID); err != nil {
			return Item{}, false, err
		}
	}
	item := Item{Key: key, ID: r.ID, Noncurrent: true, day: p.w.cfg.Day, rank: p.rank, since: p.since}
	p.rank++
	p.since = r.ModifiedTime()
	return item, item.Action(b.Rules, p.now, &r) != (bucketconfig.Action{}), nil
}

// beginKey prepares for the noncurrent versions of a key, beginning with version first. Newer ones may exist if the
// pass was interrupted within the key. They are counted here, but not examined again.
func (p *pass) beginKey(view kv.View, b *Bucket, key string, first rows.VersionID) error {
	v, _, err := rows.GetCurrent(view, b.ID, key)
	if err != nil {
		return err // an invariant is broken: there are noncurrent versions, but no current one
	}
	var r rows.Version
	if _, err := r.DecodeSummary(v.Data); err != nil {
		return err
	}
	p.key, p.rank, p.since = key, 0, r.ModifiedTime()
	if !p.chunkBegins {
		return nil // the row before belongs to another key
	}
	lower := rows.KeyPrefix(rows.FamVersion, b.ID, key, 0)
	it := view.Scan(kv.ScanOptions{Lower: lower, Upper: rows.VersionKey(b.ID, key, first)})
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		if _, err = r.DecodeSummary(it.Value()); err == nil {
			p.rank++
			p.since = r.ModifiedTime()
		}
	}
	return errors.Join(err, it.Close())
}

func (p *pass) upload(_ kv.View, b *Bucket, it rows.Iterator) (Item, bool, error) {
	_, key, id, _, err := rows.DecodeKeyed(it.Key())
	if err != nil {
		return Item{}, false, err
	}
	e := b.Rules.Aborts(p.w.cfg.Day, key, id.Time())
	return Item{Key: key, ID: id}, e != nil && p.now.Passed(e.Date), nil
}

// apply changes the items that are due, a few at a time.
func (p *pass) apply(ctx context.Context, b *Bucket, items []Item) error {
	for len(items) > 0 {
		started := time.Now()
		controller.CountCall(ctx)
		n := 1
		var done Result
		var err error
		if p.state.Phase == phaseUploads {
			done, err = p.w.cfg.Objects.AbortUpload(ctx, b, items[0])
		} else {
			shard := b.Shards.Of(items[0].Key)
			for n < min(batchItems, len(items)) && b.Shards.Of(items[n].Key) == shard {
				n++
			}
			done, err = p.w.cfg.Objects.Apply(ctx, b, items[:n])
		}
		p.done.Add(done)
		p.w.cfg.Tally.Add(rows.Metered(b.Account, b.Name), rows.WritesAndLists, done.Transitioned) // deletions are free
		if err == nil {
			err = p.throttle(ctx, time.Since(started))
		}
		if err != nil {
			return err
		}
		items = items[n:]
	}
	return nil
}
