package delivery

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/aureole-cloud/aureole/core/s3/object/replication"
)

// StatReplica describes a replica. It returns nil if there is none.
func (r *Replicator) StatReplica(ctx context.Context, v replication.RemoteVersion) (*replication.RemoteState, error) {
	at, err := r.location(ctx, v.RemoteBucket, v.Key)
	if err != nil {
		return nil, err
	}
	info, err := at.client.StatObject(ctx, at.bucket, at.key, minio.StatObjectOptions{VersionID: v.ID})
	switch status := minio.ToErrorResponse(err).StatusCode; {
	case info.IsDeleteMarker:
		return &replication.RemoteState{Marker: true}, nil
	case status == http.StatusNotFound, status == http.StatusBadRequest && v.ID != "":
		// 400 means that another server issued the version ID.
		return nil, nil
	case err != nil:
		return nil, refusal(err)
	case len(info.VersionID) > maxVersionID:
		return nil, fmt.Errorf("%w: the version ID of the replica is too long", replication.ErrRefused)
	}
	s := &replication.RemoteState{ID: info.VersionID, ETag: info.ETag, Size: info.Size, Lock: replication.Lock{
		Compliance: info.Metadata.Get("X-Amz-Object-Lock-Mode") == string(minio.Compliance),
		Hold:       info.Metadata.Get("X-Amz-Object-Lock-Legal-Hold") == string(minio.LegalHoldEnabled),
	}}
	// Zero if absent.
	s.Lock.Until, _ = time.Parse(time.RFC3339, info.Metadata.Get("X-Amz-Object-Lock-Retain-Until-Date"))
	if info.UserTagCount > 0 {
		set, err := at.client.GetObjectTagging(ctx, at.bucket, at.key, minio.GetObjectTaggingOptions{VersionID: v.ID})
		if err != nil {
			return nil, refusal(err)
		}
		s.Tags = set.ToMap()
	}
	return s, nil
}

// LockReplica sets the legal hold of a replica, and makes its retention at least as strict as that of l.
func (r *Replicator) LockReplica(ctx context.Context, v replication.RemoteVersion, l replication.Lock) error {
	have, err := r.StatReplica(ctx, v)
	if have == nil {
		return cmp.Or(err, fmt.Errorf("%w: the destination lacks the version", replication.ErrRefused))
	}
	at, err := r.location(ctx, v.RemoteBucket, v.Key)
	if err != nil {
		return err
	}
	// Lifted means that the source's hold was explicitly turned off. Merely having no hold releases nothing.
	if l.Hold && !have.Lock.Hold || l.Lifted && have.Lock.Hold {
		status := minio.LegalHoldEnabled
		if l.Lifted {
			status = minio.LegalHoldDisabled
		}
		if err := at.client.PutObjectLegalHold(ctx, at.bucket, at.key,
			minio.PutObjectLegalHoldOptions{VersionID: v.ID, Status: &status}); err != nil {
			return refusal(err)
		}
	}
	if have.Lock.Retains(l) {
		return nil
	}
	// Never weaken the replica's retention: keep an active compliance mode and the later date.
	inForce := have.Lock.Until.After(time.Now())
	l.Compliance = l.Compliance || inForce && have.Lock.Compliance
	if l.Until.Before(have.Lock.Until) {
		l.Until = have.Lock.Until
	}
	mode, until := retentionOf(l)
	return refusal(at.client.PutObjectRetention(ctx, at.bucket, at.key, minio.PutObjectRetentionOptions{
		VersionID: v.ID, Mode: &mode, RetainUntilDate: &until,
		// S3 requires the bypass for any mode change.
		GovernanceBypass: inForce && l.Compliance && !have.Lock.Compliance,
	}))
}

// retentionOf returns a lock's retention mode and date. It rounds the date up, because the client sends whole seconds.
func retentionOf(l replication.Lock) (minio.RetentionMode, time.Time) {
	until := l.Until.Add(time.Second - 1).Truncate(time.Second)
	if l.Compliance {
		return minio.Compliance, until
	}
	return minio.Governance, until
}
