package object

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/outbox"
	"github.com/aureole-cloud/aureole/core/s3/object/replication"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Versions implements replication.Objects.
func (s *replicaStore) Versions(
	ctx context.Context, in *replication.Bucket, from replication.Position, limit int,
) (byKey [][]*replication.Version, next *replication.Position, err error) {
	before, ok := rows.ParseVersionID(from.Before)
	if !ok && from.Before != "" || len(from.Key) > MaxKeyLen {
		return nil, nil, invalidArgument("The position is not valid.")
	}
	b, err := s.catalog.sameBucket(ctx, in.Name, in.ID)
	if err != nil {
		return nil, nil, err
	}
	err = s.catalog.read(ctx, b, func(view kv.View) (err error) {
		started, it := time.Now(), rows.Scan(view, rows.Span(rows.FamObject, b.ID, rows.ObjectKey(b.ID, from.Key)))
		for n, ok := 0, it.First(); ok && err == nil && next == nil; ok = it.Next() {
			key := string(it.Key()[len(rows.ObjectKey(b.ID, "")):])
			if n >= limit || n > 0 && time.Since(started) > kv.ReadBudget {
				next = &replication.Position{Key: key}
				break
			}
			lower := rows.KeyPrefix(rows.FamVersion, b.ID, key, 0)
			if key == from.Key && from.Before != "" {
				lower = keys.Next(rows.VersionKey(b.ID, key, before))
			}
			// Avoid splitting a key across pages, so that targets get its versions in order.
			var versions []*replication.Version
			if versions, err = s.versionsOf(view, b, key, it.Value(), lower, 4*limit); len(versions) == 4*limit {
				next = &replication.Position{Key: key, Before: versions[len(versions)-1].ID.String()}
			}
			byKey, n = append(byKey, versions), n+len(versions)
		}
		return errors.Join(err, it.Close())
	})
	return byKey, next, err
}

// versionsOf returns at most limit versions of a key: the current one, and the noncurrent ones from the row lower on.
func (s *replicaStore) versionsOf(
	view kv.View, b *bucket, key string, current, lower []byte, limit int,
) (versions []*replication.Version, err error) {
	add := func(value []byte) error {
		r := new(record)
		if err := r.Decode(bytes.Clone(value)); err != nil {
			return err
		}
		v := s.describe(key, found{r, len(versions) == 0})
		versions = append(versions, v)
		if r.AnnotationSet().Count == 0 {
			return nil
		}
		all, err := annotationsIn(view, b, key, r, "")
		v.AnnotationFailed = slices.ContainsFunc(all, func(a namedAnnotation) bool {
			return ReplicationStatus(a.Detail.Replication) == ReplicationFailed
		})
		return err
	}
	err = add(current)
	it := view.Scan(kv.ScanOptions{Lower: lower, Upper: rows.KeyEnd(rows.FamVersion, b.ID, key)})
	for ok := it.First(); ok && err == nil && len(versions) < limit; ok = it.Next() {
		err = add(it.Value())
	}
	return versions, errors.Join(err, it.Close())
}

// changeVersion rewrites the record of a version or a delete marker. It returns outbox.ErrDrop if there is none.
func (s *replicaStore) changeVersion(
	ctx context.Context, in *replication.Bucket, key string, id rows.VersionID, change func(*keyTx, *record) error,
) error {
	b, err := s.catalog.sameBucket(ctx, in.Name, in.ID)
	if err != nil {
		return err
	}
	return s.writer.change(ctx, b, key, func(tx *keyTx) error {
		r, row, err := tx.versionByID(id)
		if r == nil {
			return cmp.Or(err, outbox.ErrDrop)
		}
		if err := change(tx, r); err != nil {
			return err
		}
		tx.batch.Put(row, r.Encode())
		return nil
	})
}

// versionByID returns a version and the key of its row, and conditions the batch on that row. The version is nil if it
// does not exist.
func (tx *keyTx) versionByID(id rows.VersionID) (*record, []byte, error) {
	if tx.cur == nil || tx.cur.ID == id {
		return tx.cur, tx.row, nil
	}
	row := rows.VersionKey(tx.b.ID, tx.key, id)
	r, _, rev, err := tx.writer.index.readVersion(tx.ctx, tx.b, tx.key, row)
	if r != nil || err != nil {
		tx.batch.IfRevision(row, rev)
		return r, row, err
	}
	return nil, nil, tx.checkCurrent() // the version may have become the current one
}

// Enqueue implements replication.Objects.
func (s *replicaStore) Enqueue(
	ctx context.Context, in *replication.Bucket, v *replication.Version, destination string, what replication.Resend,
) error {
	rule := in.Config.RuleFor(destination, v.Version)
	err := s.changeVersion(ctx, in, v.Key, v.ID, func(tx *keyTx, r *record) error {
		entry := rows.Outbox{Event: uint8(replication.EventChanged), VersionID: what.TargetVersion}
		if what.Body {
			entry = rows.Outbox{Event: uint8(bucketconfig.EventPut), Size: r.Size}
		}
		if rule.Peer && (what.Body || slices.Contains(r.Detail.RefusedBy, destination)) {
			if queued, err := tx.isQueued(r, destination); queued || err != nil {
				return cmp.Or(err, errNoChange)
			}
			// The version returns to its place in the bucket's history, ahead of the deletions that wait for it.
			r.Detail.Ordered = r.Detail.Ordered || what.Replaces || v.Marker
			tx.track(r, &r.Detail, rule, &entry).EnqueueAt(&tx.batch, r.ID.Time(), &entry)
			tx.enqueued++
		} else {
			tx.enqueueReplica(r, &r.Detail, rule, entry)
		}
		if what.Body && rule.Remote && tx.cur.ID != r.ID && v.Latest { // the upload would hide a newer version
			tx.enqueueCurrent(in, destination)
		}
		if !what.Annotations || r.AnnotationSet().Count == 0 {
			return nil
		}
		return s.index.eachAnnotation(ctx, tx.b, tx.key, r, "", func(name string, a *annotation) error {
			tx.enqueueReplica(r, &a.Detail, rule, annotationEntry(name, a))
			tx.batch.Put(r.AnnotationRow(tx.b.ID, tx.key, name), a.Encode())
			return nil
		})
	})
	if errors.Is(err, outbox.ErrDrop) {
		return nil
	}
	return failed("object.EnqueueReplica", v.Key, err)
}

// enqueueCurrent enqueues the current version for a destination, if a rule selects that version.
func (tx *keyTx) enqueueCurrent(in *replication.Bucket, destination string) {
	for _, rule := range in.Config.RulesFor(tx.cur.toVersion(tx.key)) {
		if rule.Destination() == destination && !tx.cur.Detail.Expired {
			tx.enqueueReplica(tx.cur, &tx.cur.Detail, rule,
				rows.Outbox{Event: uint8(bucketconfig.EventPut), Size: tx.cur.Size})
			tx.batch.Put(tx.row, tx.cur.Encode())
		}
	}
}

// RecordResult implements replication.Objects.
func (s *replicaStore) RecordResult(
	ctx context.Context, in *replication.Bucket, e *outbox.Entry, result replication.Result,
) error {
	var id rows.VersionID
	copy(id[:], e.ID)
	err := s.changeVersion(ctx, in, e.Key, id, func(tx *keyTx, r *record) error {
		// If the outbox entry is gone, its result has already been recorded.
		if _, err := s.kv.Get(ctx, tx.shard(), e.Row); errors.Is(err, kv.ErrNotFound) {
			return errNoChange
		} else if err != nil {
			return err
		}
		tx.batch.IfExists(e.Row)
		tx.batch.Delete(e.Row)
		if bucketconfig.Event(e.Event) != bucketconfig.EventAnnotated {
			tx.recordResult(r, e, result)
			return nil
		}
		a, err := tx.annotation(r, e.Annotation)
		if a != nil {
			endReplication(&a.Detail, result.Refusal != "" || a.Detail.Replication == uint8(ReplicationFailed))
			tx.batch.Put(r.AnnotationRow(tx.b.ID, tx.key, e.Annotation), a.Encode())
		}
		return err
	})
	if errs.KindOf(err) == errs.NotFound {
		return outbox.ErrDrop
	}
	// Tell the outbox worker that it need not delete the entry.
	e.Deleted = err == nil
	return err
}

// recordResult records in r the replication result for one destination.
func (tx *keyTx) recordResult(r *record, e *outbox.Entry, result replication.Result) {
	d, conf := &r.Detail, tx.b.settings.replicate
	// Older releases did not record RefusedBy.
	failedBefore := d.Replication == uint8(ReplicationFailed) && len(d.RefusedBy) == 0
	if result.Refusal == "" {
		tx.forgetRefusals(r, e.Receiver)
	} else {
		again := slices.Contains(d.RefusedBy, e.Receiver)
		if !again {
			tx.forgetRefusals(r, "") // drop obsolete destinations, to bound the list
			d.RefusedBy = append(d.RefusedBy, e.Receiver)
		}
		failure := e.Outbox
		failure.Refusal = result.Refusal
		if !again || replication.AddsVersion(&failure) { // a failed change must not hide that the data is missing
			tx.batch.Put(tx.failureKey(r, e.Receiver), rows.Encode(&failure))
		}
		tx.emit(eventCause{bucketconfig.EventReplicationFailed, nil}, r)
	}
	if result.Refusal == "" && result.TargetVersion != "" {
		if d.TargetVersions == nil {
			d.TargetVersions = map[string]string{}
		}
		maps.DeleteFunc(d.TargetVersions, func(name, _ string) bool {
			return conf == nil || !slices.Contains(conf.AllDestinations(), name)
		})
		d.TargetVersions[e.Receiver] = result.TargetVersion
	}
	endReplication(d, failedBefore || len(d.RefusedBy) > 0)
}

// ForgetRefusals implements replication.Objects.
func (s *replicaStore) ForgetRefusals(ctx context.Context, in *replication.Bucket, v *replication.Version) error {
	err := s.changeVersion(ctx, in, v.Key, v.ID, func(tx *keyTx, r *record) error {
		tx.forgetRefusals(r, "")
		if d := &r.Detail; len(d.RefusedBy) == 0 && d.Replication == uint8(ReplicationFailed) {
			d.Replication = uint8(ReplicationNone)
			if len(tx.replicationRules(r)) > 0 {
				d.Replication = uint8(settledStatus(d))
			}
		}
		return nil
	})
	if errors.Is(err, outbox.ErrDrop) {
		return nil
	}
	return failed("object.ForgetRefusals", v.Key, err)
}

// forgetRefusals clears r's replication failures at one destination, and at all destinations for which no rule selects
// r.
func (tx *keyTx) forgetRefusals(r *record, destination string) {
	conf := tx.b.settings.replicate
	r.Detail.RefusedBy = slices.DeleteFunc(r.Detail.RefusedBy, func(name string) bool {
		ended := name == destination || conf == nil || conf.RuleFor(name, r.toVersion(tx.key)) == nil
		if ended {
			tx.batch.Delete(tx.failureKey(r, name))
		}
		return ended
	})
}

func (tx *keyTx) failureKey(r *record, destination string) []byte {
	return queueOf(tx.b.ID, destination).FailureKey(tx.key, r.ID)
}

// Survey implements replication.Objects.
func (s *replicaStore) Survey(ctx context.Context, scope replication.Scope, visitor outbox.Visitor) (err error) {
	survey := outbox.Survey{Shards: kv.IndexShards(s.kv), Visitor: visitor}
	if b := scope.Bucket; b != nil {
		survey.Bucket, survey.Shards = &b.ID, s.catalog.shards.Bucket(b.ID).All()
	} else if scope.Assigned {
		if survey.Shards, err = kv.Assigned(ctx, s.kv); err != nil {
			return err
		}
	}
	return failed("object.SurveyReplication", "", s.writer.outbox.Survey(ctx, survey))
}
