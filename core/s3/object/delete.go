package object

import (
	"context"

	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Delete deletes an object or, with a version ID, permanently deletes one version. In a versioned bucket a delete
// without a version ID creates a delete marker. As in S3, deleting what does not exist succeeds.
func (s *Service) Delete(ctx context.Context, who iam.Principal, in *DeleteInput) (*DeleteResult, error) {
	res, err := s.delete(ctx, &who, in)
	if err != nil {
		return nil, failed("object.Delete", in.Key, err)
	}
	return res, nil
}

func (s *Service) delete(ctx context.Context, who *iam.Principal, in *DeleteInput) (*DeleteResult, error) {
	b, err := s.access.authorizeBucketFor(ctx, who, in.Bucket, in.accessRequest())
	if err != nil {
		return nil, err
	}
	if err := s.checkDelete(ctx, who, b, in); err != nil {
		return nil, err
	}
	var res DeleteResult
	if err := s.writer.change(ctx, b, in.Key, func(tx *keyTx) error { return tx.delete(who, in, &res) }); err != nil {
		return nil, err
	}
	return &res, nil
}

// Deletion is the outcome of one entry of DeleteMany.
type Deletion struct {
	DeleteResult // valid if Err is nil
	Err          error
}

// DeleteMany has the effect and the outcomes of calling Delete for each entry in turn, but commits up to 334 entries
// together. The entries are all in the given bucket; their field Bucket is ignored. Each is authorized by itself, and
// fails by itself.
func (s *Service) DeleteMany(ctx context.Context, who iam.Principal, bucket string, entries []DeleteInput) []Deletion {
	outcomes := make([]Deletion, len(entries))
	changes := make([]keyChange, len(entries))
	b, err := s.catalog.bucket(ctx, bucket)
	if err == nil {
		// This linearizable read makes the local reads below safe.
		b, err = s.catalog.refresh(ctx, b)
	}
	reading := kv.WithLocalReads(ctx)
	inParallel(len(entries), s.writer.readers(), func(i int) {
		in, c := &entries[i], &changes[i]
		if err != nil {
			c.err = s.access.hideMissingBucket(ctx, &who, bucket, new(in.accessRequest()), err)
		} else if c.err = s.access.allowed(reading, &who, b, in.accessRequest()); c.err == nil {
			c.err = s.checkDelete(reading, &who, b, in)
		}
		c.key, c.fn = in.Key, func(tx *keyTx) error { return tx.delete(&who, in, &outcomes[i].DeleteResult) }
	})
	allowed := make([]*keyChange, 0, len(changes))
	for i := range changes {
		if changes[i].err == nil {
			allowed = append(allowed, &changes[i])
		}
	}
	if len(allowed) > 0 {
		s.writer.changeAll(ctx, b, allowed, s.writer.readers())
	}
	for i, c := range changes {
		outcomes[i].Err = failed("object.Delete", c.key, c.err)
	}
	return outcomes
}

func (in *DeleteInput) accessRequest() accessRequest {
	q := accessRequest{
		action: byVersion(in.VersionID, actDeleteObject, actDeleteObjectVersion), key: in.Key, version: in.VersionID,
	}
	if in.Conditions.IfMatch != "" { // in DeleteObjects, each key has its own If-Match value
		q.context = map[string][]string{"s3:if-match": {in.Conditions.IfMatch}}
	}
	return q
}

// checkDelete checks the input of a delete that is allowed as such, and the further permissions that it needs.
func (s *Service) checkDelete(ctx context.Context, who *iam.Principal, b *bucket, in *DeleteInput) error {
	if err := checkKey(in.Key); err != nil {
		return err
	}
	if in.Conditions.IfNoneMatch != "" {
		return invalidRequest("If-None-Match is not supported for deletes.")
	}
	if err := s.access.mayCompare(ctx, who, b, in.Key, in.VersionID, in.Conditions); err != nil {
		return err
	}
	if in.Replica {
		return s.access.allow(ctx, who, "s3:ReplicateDelete", b, in.Key)
	}
	return nil
}

// delete adds a client's delete to the batch, and sets res.
func (tx *keyTx) delete(who *iam.Principal, in *DeleteInput, res *DeleteResult) error {
	*res, tx.replicaMarker = DeleteResult{}, in.Replica
	if in.BypassGovernance {
		tx.bypass = who
	}
	tx.deleteCause, tx.markerCause = eventCause{bucketconfig.EventDelete, who},
		eventCause{bucketconfig.EventMarker, who}
	if in.VersionID == "" {
		return tx.deleteCurrent(res, in.Conditions)
	}
	// want is the internal version ID. It is zero for "null".
	want, err := tx.writer.index.resolve(tx.ctx, tx.b, in.Key, in.VersionID)
	if err != nil {
		return err
	}
	if err := tx.b.checkMFADelete(who); err != nil {
		return err
	}
	return tx.deleteVersion(res, in.VersionID, want, in.Conditions)
}

// deleteCurrent deletes the current version, or hides it behind a delete marker if the bucket is versioned.
func (tx *keyTx) deleteCurrent(res *DeleteResult, cond WriteConditions) error {
	if cond.IfMatch != "" && tx.cur != nil && tx.cur.Is(rows.FlagMarker) {
		return noSuchKey(tx.key) // as Amazon responds: localstack/localstack#13894
	}
	if err := cond.checkDelete(tx.key, tx.cur); err != nil {
		return err
	}
	if tx.b.Versioning == VersioningOff {
		if tx.cur == nil {
			// errNoChange ends the transaction successfully without a commit.
			return errNoChange
		}
		if err := tx.mayReplace(tx.deleteCause.who, actDeleteObject, tx.cur); err != nil {
			return err
		}
		tx.emit(tx.deleteCause, tx.cur)
		return tx.remove()
	}
	marker := &record{Version: rows.Version{Flags: rows.FlagMarker}, cause: tx.markerCause}
	if tx.replicaMarker {
		marker.Detail.Replication = uint8(ReplicationReplica)
	}
	tx.assignVersionID(marker, rows.NewVersionID(tx.now.Latest, rows.VersionID{}))
	if err := tx.write(marker); err != nil {
		return err
	}
	res.DeleteMarker = true
	res.VersionID = marker.versionID(tx.b.Versioning)
	return nil
}

// deleteVersion permanently deletes one version.
func (tx *keyTx) deleteVersion(res *DeleteResult, version string, want rows.VersionID, cond WriteConditions) error {
	res.VersionID = version
	if tx.cur != nil && (version == rows.NullVersion && tx.cur.Is(rows.FlagNull) || tx.cur.ID == want) {
		if err := cond.checkDelete(tx.key, tx.cur); err != nil {
			return err
		}
		res.DeleteMarker = tx.cur.Is(rows.FlagMarker)
		tx.emit(tx.deleteCause, tx.cur)
		tx.replicateRemoval(tx.cur)
		return tx.remove()
	}
	if version == rows.NullVersion && tx.cur != nil {
		// NullBelow is the internal ID of the key's noncurrent null version, or zero.
		want = tx.cur.NullBelow
	}
	if !want.IsZero() {
		r, found, err := tx.removeNoncurrent(want, func(r *record) error { return cond.checkDelete(tx.key, r) })
		if err != nil {
			return err
		}
		if found {
			res.DeleteMarker = r.Is(rows.FlagMarker)
			tx.emit(tx.deleteCause, r)
			tx.replicateRemoval(r)
			return nil
		}
	}
	// The version is really absent only if the current version has not changed. Otherwise it may have become the
	// current one in between.
	if err := tx.checkCurrent(); err != nil {
		return err
	}
	if err := cond.checkDelete(tx.key, nil); err != nil {
		return err
	}
	return errNoChange
}
