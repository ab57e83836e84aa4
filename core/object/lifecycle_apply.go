package object

import (
	"context"
	"errors"
	"time"

	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/core/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/object/rows"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// apply deletes or changes the items that are due.
func (p *lifecyclePass) apply(ctx context.Context, b *bucket, items []lifecycleItem) error {
	if p.state.Phase == phaseUploads {
		for _, item := range items {
			begun := time.Now()
			err := p.s.dropUpload(ctx, b, item.key, item.id.String(), time.Time{})
			switch {
			case err == nil:
				p.done.Aborted++
				if b.settings.logging != nil {
					p.s.life.report(LifecycleAct{What: LifecycleAborted, At: p.s.now(), Bucket: b.Name, Key: item.key})
				}
			case errs.ReasonOf(err) != NoSuchUpload:
				return err
			}
			if err := p.throttle(ctx, time.Since(begun)); err != nil {
				return err
			}
		}
		return nil
	}
	for len(items) > 0 {
		begun := time.Now()
		n := 1
		for n < min(batchItems, len(items)) && b.shards.Of(items[n].key) == b.shards.Of(items[0].key) {
			n++
		}
		if err := p.applyBatch(ctx, b, items[:n]); err != nil {
			return err
		}
		items = items[n:]
		if err := p.throttle(ctx, time.Since(begun)); err != nil {
			return err
		}
	}
	return nil
}

// applyBatch changes several versions in one commit. If there is a conflict, it changes each version in its own transaction.
func (p *lifecyclePass) applyBatch(ctx context.Context, b *bucket, items []lifecycleItem) error {
	var all kv.Batch
	var counts LifecycleResult
	var acts []LifecycleAct
	posted := 0
	all.IfRevision(b.stateRow, b.revision)
	for _, item := range items {
		tx := keyTx{s: p.s, ctx: ctx, b: b, key: item.key, row: rows.ObjectKey(b.ID, item.key), now: p.s.now()}
		if err := tx.readCurrent(); err != nil {
			return err
		}
		did, err := p.decide(&tx, item)
		if skipped, err := p.skip(err); skipped || err != nil {
			if err != nil {
				return err
			}
			continue
		}
		counts.add(did)
		all.IfRevision(tx.row, tx.curRev)
		tx.addCounters()
		posted += tx.posted
		acts = append(acts, tx.acts...)
		all.Conds = append(all.Conds, tx.batch.Conds...)
		for _, o := range tx.batch.Ops {
			if o.Kind == kv.OpAdd {
				all.Add(o.Key, o.Delta)
			} else {
				all.Ops = append(all.Ops, o)
			}
		}
	}
	if len(all.Ops) == 0 {
		return nil
	}
	_, err := p.s.kv.Commit(ctx, b.shards.Of(items[0].key), &all)
	switch {
	case err == nil:
		p.done.add(counts)
		p.s.outbox.added(posted)
		p.s.life.report(acts...)
		return nil
	case !errors.Is(err, kv.ErrConditionFailed):
		return err
	}
	for _, item := range items {
		var did LifecycleResult
		err := p.s.change(ctx, b, item.key, func(tx *keyTx) (err error) {
			if tx.b.settings.lifecycle == nil {
				return errNoChange
			}
			did, err = p.decide(tx, item)
			acts = tx.acts
			return err
		})
		if skipped, err := p.skip(err); err != nil {
			return err
		} else if !skipped {
			p.done.add(did)
			p.s.life.report(acts...)
		}
	}
	return nil
}

// skip reports whether err means that the version must not be changed, which is no failure. It returns all other errors.
func (p *lifecyclePass) skip(err error) (bool, error) {
	switch {
	case err == nil:
		return false, nil
	case errors.Is(err, errNoChange):
		return true, nil
	case errs.ReasonOf(err) == AccessDenied:
		p.done.Kept++
		return true, nil
	}
	return false, err
}

// decide applies the rules to the version that the transaction has read, and adds the changes to its batch.
func (p *lifecyclePass) decide(tx *keyTx, item lifecycleItem) (LifecycleResult, error) {
	c := tx.b.settings.lifecycle
	if tx.cur == nil {
		return LifecycleResult{}, errNoChange
	}
	if p.state.Phase == phaseNoncurrent {
		return p.decideNoncurrent(tx, c, item)
	}
	if tx.cur.ID != item.id {
		return LifecycleResult{}, errNoChange
	}
	switch v := c.Evaluate(p.days, tx.now, tx.cur.toVersion(tx.key)); {
	case v.Expire:
		tx.ends, tx.marks = eventCause{bucketconfig.EventExpired, nil}, eventCause{bucketconfig.EventExpiredMarker, nil}
		return LifecycleResult{Expired: 1}, tx.expire()
	case v.Move:
		tx.cur.Class = v.Class
		tx.emit(eventCause{bucketconfig.EventTransition, nil}, tx.cur)
		tx.batch.Put(tx.row, tx.cur.Encode())
		return LifecycleResult{Transitioned: 1}, nil
	}
	return LifecycleResult{}, errNoChange
}

// expire deletes the current version as a request without a version ID does, or removes a delete marker without noncurrent
// versions.
func (tx *keyTx) expire() error {
	if !tx.cur.Is(rows.FlagMarker) {
		return tx.deleteCurrent(&DeleteResult{}, WriteConditions{})
	}
	if below, _, _, err := tx.latestNoncurrent(); err != nil {
		return err
	} else if below != nil {
		return errNoChange
	}
	tx.emit(tx.ends, tx.cur)
	return tx.remove()
}

func (p *lifecyclePass) decideNoncurrent(tx *keyTx, c *bucketconfig.Lifecycle, item lifecycleItem) (LifecycleResult, error) {
	row := rows.VersionKey(tx.b.ID, tx.key, item.id)
	r, _, rev, err := p.s.readVersion(tx.ctx, tx.b, tx.key, row)
	if err != nil {
		return LifecycleResult{}, err
	}
	if r == nil {
		return LifecycleResult{}, errNoChange
	}
	switch v := c.EvaluateNoncurrent(p.days, tx.now, r.toVersion(tx.key), item.rank, item.since); {
	case v.Expire:
		tx.batch.IfRevision(row, rev)
		tx.batch.Delete(row)
		tx.emit(eventCause{bucketconfig.EventExpired, nil}, r)
		return LifecycleResult{Noncurrent: 1}, tx.releaseVersion(r)
	case v.Move:
		r.Class = v.Class
		tx.emit(eventCause{bucketconfig.EventTransition, nil}, r)
		tx.batch.IfRevision(row, rev)
		tx.batch.Put(row, r.Encode())
		return LifecycleResult{Transitioned: 1}, nil
	}
	return LifecycleResult{}, errNoChange
}

func (r *LifecycleResult) add(o LifecycleResult) {
	r.Buckets += o.Buckets
	r.Versions += o.Versions
	r.Expired += o.Expired
	r.Noncurrent += o.Noncurrent
	r.Transitioned += o.Transitioned
	r.Aborted += o.Aborted
	r.Kept += o.Kept
}

// dropUpload aborts an upload and enqueues the blobs of its parts for the collector. Unless initiated is zero, the upload
// must have been created in that second.
func (s *Service) dropUpload(ctx context.Context, b *bucket, key, uploadID string, initiated time.Time) error {
	return s.commitIn(ctx, b, b.shards.Of(key), func(b *bucket, batch *kv.Batch) error {
		u, err := s.findUpload(ctx, b, key, uploadID)
		if err != nil {
			return err
		}
		if !initiated.IsZero() && initiated.Unix() != u.id.Time().Unix() {
			return preconditionFailed("x-amz-if-match-initiated-time")
		}
		parts, epoch, err := s.uploadParts(ctx, b, key, u.id, 0, MaxParts)
		if err != nil {
			return err
		}
		var refs []blobref.Ref
		var bytes int64
		for i := range parts {
			refs = append(refs, parts[i].Pieces...)
			bytes += parts[i].Size
		}
		batch.IfRevision(rows.EpochKey(b.ID, key, u.id), epoch)
		s.endUpload(batch, b, key, u, bytes)
		s.enqueueGC(batch, s.now(), refs)
		return nil
	})
}
