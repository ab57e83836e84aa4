package object

import (
	"bytes"
	"context"
	"errors"
	"time"

	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/core/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/object/rows"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// A pass applies the lifecycle rules of one bucket. It reads rows in chunks, each from a new snapshot, to find what is due.
// Then it checks each version again in the transaction that deletes or changes it. So overwrites, new tags and new locks are
// always respected. A pass needs memory for one chunk only, and continues where it was after a restart.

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

// LifecycleResult counts what was done by lifecycle rules.
type LifecycleResult struct {
	Buckets      int64
	Versions     int64 // versions examined
	Expired      int64 // current versions and delete markers that expired
	Noncurrent   int64 // noncurrent versions that were deleted
	Transitioned int64
	Aborted      int64 // uploads that were aborted
	Kept         int64 // versions that were due but protected by Object Lock
}

// lifecyclePass is a pass over one bucket.
type lifecyclePass struct {
	s     *Service
	name  string
	state rows.Lifecycle
	rev   kv.Index // of the row that state was read from
	saved time.Time
	days  bucketconfig.Day
	done  *LifecycleResult

	// The noncurrent versions of the current key, which may continue in the next chunk.
	key   string
	rank  int       // number of its noncurrent versions seen so far
	since time.Time // when the next one became noncurrent
}

// lifecycleItem is a version or an upload that is due.
type lifecycleItem struct {
	key   string
	id    rows.VersionID
	rank  int
	since time.Time
}

// errSuperseded means that the bucket was deleted or its rules were replaced during the pass.
var errSuperseded = errors.New("object: the lifecycle rules changed")

// run continues the pass from state to its end.
func (p *lifecyclePass) run(ctx context.Context) error {
	p.saved = p.s.now()
	for p.state.Phase < phasesEnd {
		begun := time.Now()
		b, err := p.bucket(ctx)
		if err != nil {
			return err
		}
		items, next, err := p.scan(ctx, b)
		if err == nil {
			err = p.throttle(ctx, time.Since(begun))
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
		if now := p.s.now(); now.Sub(p.saved) > saveEvery {
			if err := p.save(ctx); err != nil {
				return err
			}
		}
	}
	p.state.Ended = p.s.now().UnixMilli()
	return p.save(ctx)
}

// throttle sleeps for twice as long as the last step took, to leave the store to requests.
func (p *lifecyclePass) throttle(ctx context.Context, worked time.Duration) error {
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
func (p *lifecyclePass) bucket(ctx context.Context) (*bucket, error) {
	b, err := p.s.bucket(ctx, p.name)
	switch {
	case errs.KindOf(err) == errs.NotFound:
		return nil, errSuperseded
	case err != nil:
		return nil, err
	case b.ID != rows.BucketID(p.state.Bucket) || b.settings.lifecycle == nil:
		return nil, errSuperseded
	}
	return b, nil
}

// save stores the progress of the pass. It returns an error if the rules were replaced, or if another node is working on
// them.
func (p *lifecyclePass) save(ctx context.Context) error {
	var batch kv.Batch
	batch.IfRevision(rows.LifecycleKey(p.name), p.rev)
	batch.Put(rows.LifecycleKey(p.name), rows.Encode(&p.state))
	res, err := p.s.kv.Commit(ctx, kv.Control, &batch)
	if errors.Is(err, kv.ErrConditionFailed) {
		return errSuperseded
	}
	p.rev, p.saved = res.Index, p.s.now()
	return err
}

// scan reads the next chunk. It returns the items that are due in it, and the row where the next chunk begins, which is nil
// at the end of the phase.
func (p *lifecyclePass) scan(ctx context.Context, b *bucket) (items []lifecycleItem, next []byte, err error) {
	fam, look := byte(rows.FamVersion), p.noncurrent
	switch p.state.Phase {
	case phaseCurrent:
		fam, look = rows.FamObject, p.current
	case phaseUploads:
		fam, look = rows.FamUpload, p.upload
	}
	view, err := b.shards.View(ctx, p.s.kv)
	if err != nil {
		return nil, nil, err
	}
	defer view.Close()
	it := view.Scan(rows.Span(fam, b.ID, p.state.Row))
	ok := it.First()
	for stored := 0; ok && err == nil && stored < chunkRows && len(items) < chunkItems; stored++ {
		p.done.Versions++
		var item lifecycleItem
		var due bool
		if item, due, err = look(view, b, it); due && err == nil {
			items = append(items, item)
		}
		ok = it.Next()
	}
	if ok && err == nil {
		next = bytes.Clone(it.Key())
	}
	return items, next, errors.Join(err, it.Close())
}

func (p *lifecyclePass) current(_ kv.View, b *bucket, it kv.Iterator) (lifecycleItem, bool, error) {
	var r record
	if err := p.decode(b, &r, it.Value()); err != nil {
		return lifecycleItem{}, false, err
	}
	key := string(it.Key()[9:])
	v := b.settings.lifecycle.Evaluate(p.days, p.s.now(), r.toVersion(key))
	return lifecycleItem{key: key, id: r.ID}, v != (bucketconfig.Action{}), nil
}

// decode decodes the part of a record that the rules need.
func (p *lifecyclePass) decode(b *bucket, r *record, data []byte) error {
	if b.settings.lifecycle.Tagged() {
		return r.Decode(data)
	}
	_, err := r.DecodeSummary(data)
	return err
}

func (p *lifecyclePass) noncurrent(view kv.View, b *bucket, it kv.Iterator) (lifecycleItem, bool, error) {
	_, key, _, _, err := rows.DecodeKeyed(it.Key())
	if err != nil {
		return lifecycleItem{}, false, err
	}
	var r record
	if err := p.decode(b, &r, it.Value()); err != nil {
		return lifecycleItem{}, false, err
	}
	if key != p.key {
		if err := p.beginKey(view, b, key, r.ID); err != nil {
			return lifecycleItem{}, false, err
		}
	}
	item := lifecycleItem{key: key, id: r.ID, rank: p.rank, since: p.since}
	p.rank++
	p.since = r.ModifiedTime()
	v := b.settings.lifecycle.EvaluateNoncurrent(p.days, p.s.now(), r.toVersion(key), item.rank, item.since)
	return item, v != (bucketconfig.Action{}), nil
}

// beginKey prepares for the noncurrent versions of a key, beginning with version first. Newer ones may exist if the pass was
// interrupted within the key. They are counted here, but not examined again.
func (p *lifecyclePass) beginKey(view kv.View, b *bucket, key string, first rows.VersionID) error {
	v, err := view.Get(rows.ObjectKey(b.ID, key))
	if err != nil {
		return err // an invariant is broken: there are noncurrent versions, but no current one
	}
	var r record
	if _, err := r.DecodeSummary(v.Data); err != nil {
		return err
	}
	p.key, p.rank, p.since = key, 0, r.ModifiedTime()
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

func (p *lifecyclePass) upload(_ kv.View, b *bucket, it kv.Iterator) (lifecycleItem, bool, error) {
	_, key, id, _, err := rows.DecodeKeyed(it.Key())
	if err != nil {
		return lifecycleItem{}, false, err
	}
	e := b.settings.lifecycle.Aborts(p.days, key, id.Time())
	return lifecycleItem{key: key, id: id}, e != nil && !e.Date.After(p.s.now()), nil
}

// noteLifecycle adds the row to a batch that makes the worker apply the rules of a bucket from the beginning. If there are
// no rules any more, it deletes the row.
func noteLifecycle(batch *kv.Batch, b *bucket, rules bool) {
	if rules {
		batch.Put(rows.LifecycleKey(b.Name), rows.Encode(&rows.Lifecycle{Bucket: uint64(b.ID)}))
	} else {
		batch.Delete(rows.LifecycleKey(b.Name))
	}
}

// lifecycleNames returns up to max names of buckets with rules, beginning at from.
func (s *Service) lifecycleNames(ctx context.Context, from string, max int) (names []string, err error) {
	view, err := s.kv.View(ctx, kv.Control)
	if err != nil {
		return nil, err
	}
	defer view.Close()
	it := view.Scan(kv.ScanOptions{Lower: rows.LifecycleKey(from), Upper: keys.PrefixEnd([]byte(rows.CtlLifecycle))})
	for ok := it.First(); ok && len(names) < max; ok = it.Next() {
		names = append(names, string(it.Key()[len(rows.CtlLifecycle):]))
	}
	return names, it.Close()
}
