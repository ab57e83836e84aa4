package object

import (
	"context"
	"slices"

	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/outbox"
	"github.com/aureole-cloud/aureole/core/s3/object/replication"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
)

// ReplicationStatus is the replication status of a version.
type ReplicationStatus uint8

// The states. Their numbers are stored.
const (
	ReplicationNone      ReplicationStatus = iota
	ReplicationPending                     // some destinations have not stored it yet
	ReplicationCompleted                   // all destinations have stored it
	ReplicationFailed                      // a destination has refused it
	ReplicationReplica                     // it is a replica itself
)

// String returns the S3 name of the status.
func (r ReplicationStatus) String() string {
	return [...]string{"", "PENDING", "COMPLETED", "FAILED", "REPLICA"}[min(int(r), 4)]
}

// Replication returns the replication configuration of a bucket.
func (s *ConfigService) Replication(
	ctx context.Context, who iam.Principal, bucket string,
) (*bucketconfig.Replication, error) {
	c, err := readConfig(ctx, s, who, bucket, ConfigReplication, parseJSON[*replication.StoredConfig])
	if err != nil {
		return nil, err
	}
	return &c.Replication, nil
}

// PutReplication replaces the replication configuration of a bucket. It applies to versions that are written after it.
func (s *ConfigService) PutReplication(
	ctx context.Context, who iam.Principal, bucket string, r *bucketconfig.Replication,
) error {
	return failed("object.PutReplication", bucket, s.putReplication(ctx, who, bucket, r))
}

func (s *ConfigService) putReplication(
	ctx context.Context, who iam.Principal, bucket string, r *bucketconfig.Replication,
) error {
	b, err := s.access.authorizeBucketConfig(ctx, &who, ConfigReplication.rule().put, bucket)
	if err != nil {
		return err
	}
	stored, err := s.replication.Prepare(ctx, who, s.access.toReplication(b), r)
	if err != nil {
		return err
	}
	return s.putJSON(ctx, who, bucket, ConfigReplication, stored)
}

// replicate enqueues the version that the transaction writes for replication, if a rule applies to it. Replicas are not
// replicated again, and neither are delete markers created by lifecycle rules.
func (tx *keyTx) replicate(r *record) {
	conf := tx.b.settings.replicate
	if conf == nil || tx.b.Versioning != VersioningEnabled || r.cause.event == bucketconfig.EventExpiredMarker ||
		ReplicationStatus(r.Detail.Replication) == ReplicationReplica {
		return
	}
	to := conf.Destinations(r.toVersion(tx.key))
	r.Detail.Replication, r.Detail.ReplicationLeft = 0, 0
	if len(to) == 0 {
		return
	}
	r.Detail.Replication, r.Detail.ReplicationLeft = uint8(ReplicationPending), uint32(len(to))
	row := &rows.Outbox{
		Event: uint8(r.cause.event), Key: tx.key, ID: slices.Clone(r.ID[:]), Time: tx.now.Latest.UnixMilli(),
	}
	for _, name := range to {
		tx.enqueue(outbox.Replicate, name, row)
	}
}

// replicateAgain enqueues a version for replication again, because its tags have changed.
func (tx *keyTx) replicateAgain(r *record) {
	switch ReplicationStatus(r.Detail.Replication) {
	case ReplicationPending, ReplicationCompleted, ReplicationFailed:
	default:
		return
	}
	if conf := tx.b.settings.replicate; conf != nil {
		if to := conf.Destinations(r.toVersion(tx.key)); len(to) > 0 {
			row := &rows.Outbox{
				Event: uint8(bucketconfig.EventTagged), Key: tx.key, ID: slices.Clone(r.ID[:]),
				Time: tx.now.Latest.UnixMilli(),
			}
			for _, name := range to {
				tx.enqueue(outbox.Replicate, name, row)
			}
			r.Detail.ReplicationLeft += uint32(len(to))
			r.Detail.Replication = uint8(ReplicationPending)
		}
	}
}

// replicateAnnotation enqueues an annotation for all destinations of its version. It does nothing if the version is not
// replicated, or is itself a replica.
func (tx *keyTx) replicateAnnotation(r *record, name string, a *annotation) {
	a.Detail.Replication, a.Detail.ReplicationLeft = 0, 0
	conf := tx.b.settings.replicate
	switch ReplicationStatus(r.Detail.Replication) {
	case ReplicationPending, ReplicationCompleted, ReplicationFailed:
	default:
		return
	}
	if conf == nil {
		return
	}
	to := conf.Destinations(r.toVersion(tx.key))
	if len(to) == 0 {
		return
	}
	a.Detail.Replication, a.Detail.ReplicationLeft = uint8(ReplicationPending), uint32(len(to))
	row := &rows.Outbox{
		Event: uint8(bucketconfig.EventAnnotated), Key: tx.key, ID: slices.Clone(r.ID[:]),
		Time: tx.now.Latest.UnixMilli(), Annotation: name,
	}
	for _, destination := range to {
		tx.enqueue(outbox.Replicate, destination, row)
	}
}

// setReplicationStatus updates the replication status with the result of one destination.
func setReplicationStatus(d *rows.Detail, status ReplicationStatus) {
	if d.ReplicationLeft > 0 {
		d.ReplicationLeft--
	}
	switch {
	case status == ReplicationFailed:
		d.Replication = uint8(ReplicationFailed)
	case d.ReplicationLeft == 0 && ReplicationStatus(d.Replication) == ReplicationPending:
		d.Replication = uint8(ReplicationCompleted)
	}
}

// awaitsReplication reports whether a version or one of its annotations is PENDING or FAILED. Without a replication
// configuration nothing will ever be sent, so nothing waits.
func (tx *keyTx) awaitsReplication(r *record) (waits bool, err error) {
	if tx.b.settings.replicate == nil {
		return false, nil
	}
	unsent := func(d *rows.Detail) bool {
		return d.Replication == uint8(ReplicationPending) || d.Replication == uint8(ReplicationFailed)
	}
	if waits = unsent(&r.Detail); !waits && r.AnnotationSet().Count > 0 {
		err = tx.writer.index.eachAnnotation(tx.ctx, tx.b, tx.key, r, "", func(_ string, a *annotation) error {
			waits = waits || unsent(&a.Detail)
			return nil
		})
	}
	return waits, err
}
