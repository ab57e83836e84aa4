package object

import (
	"context"
	"time"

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

func (r *record) isReplica() bool {
	return ReplicationStatus(r.Detail.Replication) == ReplicationReplica
}

// markReplica marks a new version as a replica, if the request declares it one and is authorized to. This prevents
// replication loops with other servers.
func (az *authorizer) markReplica(
	ctx context.Context, who *iam.Principal, b *bucket, key string, replica bool, d *rows.Detail,
) error {
	if !replica {
		return nil
	}
	d.Replication = uint8(ReplicationReplica)
	return az.allowNew(ctx, who, "s3:ReplicateObject", b, key)
}

// replicationRules returns the rules that select a version, one for each destination.
func (tx *keyTx) replicationRules(r *record) []*bucketconfig.ReplicationRule {
	if tx.b.settings.replicate == nil || tx.b.Versioning != VersioningEnabled {
		return nil
	}
	return tx.b.settings.replicate.RulesFor(r.toVersion(tx.key))
}

// replicate enqueues the version that the transaction writes for replication, if a rule applies to it. Replicas are not
// replicated again, and neither are delete markers created by lifecycle rules.
func (tx *keyTx) replicate(r *record) {
	if r.Detail.Expired = r.cause.event == bucketconfig.EventExpiredMarker; r.Detail.Expired || r.isReplica() {
		return
	}
	r.Detail.Replication, r.Detail.ReplicationLeft = 0, 0
	rules := tx.replicationRules(r)
	r.Detail.Ordered = len(rules) > 0 && (tx.cur != nil || r.Is(rows.FlagMarker))
	for _, rule := range rules {
		tx.enqueueReplica(r, &r.Detail, rule, rows.Outbox{Event: uint8(r.cause.event), Size: r.Size})
	}
	tx.noteUnqueued(r)
}

// noteUnqueued stops the recovery point until the next comparison, if a rule selects r for the paired region and r was
// not queued. That happens to imported and restored versions, with some kinds of encryption, and with later tags.
func (tx *keyTx) noteUnqueued(r *record) {
	conf := tx.b.settings.replicate
	if conf == nil || r.isReplica() {
		return
	}
	v, untracked := r.toVersion(tx.key), ReplicationStatus(r.Detail.Replication) == ReplicationNone
	for i := range conf.Rules {
		if rule := &conf.Rules[i]; rule.Peer && (untracked || !rule.SupportsEncryption(&v)) && rule.Covers(&v) {
			tx.unqueued = true
		}
	}
}

// replicateRemoval tells the paired region that a client has removed a delete marker. Otherwise the restored object
// would stay noncurrent there, and lifecycle rules would expire it. The removal of an object version is never
// replicated. Other destinations keep their markers, as in AWS.
func (tx *keyTx) replicateRemoval(r *record) {
	if !r.Is(rows.FlagMarker) || r.Detail.Expired || tx.deleteCause.event != bucketconfig.EventDelete {
		return
	}
	for _, rule := range tx.replicationRules(r) {
		if rule.Peer {
			tx.enqueueReplica(r, new(rows.Detail), rule, rows.Outbox{Event: uint8(replication.EventMarkerRemoved)})
		}
	}
}

// replicateChange enqueues a version whose tags, ACL or lock a request has changed. changed points to r's timestamp for
// that attribute, or is nil for a retention change. The timestamp advances even if the other region's clock is ahead.
func (tx *keyTx) replicateChange(r *record, changed *int64) {
	if changed != nil {
		*changed = max(rows.OrderTime(tx.now).UnixNano(), *changed+1)
	}
	if ReplicationStatus(r.Detail.Replication) == ReplicationNone {
		tx.noteUnqueued(r)
		return
	}
	for _, rule := range tx.replicationRules(r) {
		// A destination that is neither in the paired region nor a local bucket is an external S3 endpoint.
		toTarget := !rule.Peer && rule.Owner == ""
		// Changes to a replica need ReplicaModifications and never go to external endpoints. ACL changes go only to the
		// paired region.
		if r.isReplica() && (rule.OnlyOriginals || toTarget) || changed == &r.Detail.ACLChanged && !rule.Peer {
			continue
		}
		tx.enqueueReplica(r, &r.Detail, rule, rows.Outbox{Event: uint8(replication.EventChanged)})
	}
}

// replicateAnnotation enqueues an annotation for all destinations of its version. It does nothing if the version is not
// replicated, or is itself a replica.
func (tx *keyTx) replicateAnnotation(r *record, name string, a *annotation) {
	a.Detail.Replication, a.Detail.ReplicationLeft = 0, 0
	if r.isReplica() || ReplicationStatus(r.Detail.Replication) == ReplicationNone {
		return
	}
	for _, rule := range tx.replicationRules(r) {
		tx.enqueueReplica(r, &a.Detail, rule, annotationEntry(name, a))
	}
}

func annotationEntry(name string, a *annotation) rows.Outbox {
	return rows.Outbox{Event: uint8(bucketconfig.EventAnnotated), Annotation: name, Size: a.Size}
}

// enqueueReplica adds an entry for r to the queue of a rule's destination. d holds the replication status of r, or of
// its annotation. The caller writes the row of d.
func (tx *keyTx) enqueueReplica(r *record, d *rows.Detail, rule *bucketconfig.ReplicationRule, entry rows.Outbox) {
	if q := tx.track(r, d, rule, &entry); q.Kind == outbox.Ordered {
		tx.ordered = append(tx.ordered, outbox.Entry{Queue: q, Outbox: entry})
	} else {
		tx.enqueue(q.Kind, q.Receiver, &entry)
	}
}

// enqueueOrdered adds the entries of tx.ordered to the batch.
func (tx *keyTx) enqueueOrdered() error {
	ends := map[outbox.Queue]time.Time{}
	for i := range tx.ordered {
		e := &tx.ordered[i]
		end, known := ends[e.Queue]
		if !known {
			var err error
			if end, err = tx.writer.outbox.End(tx.ctx, tx.shard(), e.Queue); err != nil {
				return err
			}
			ends[e.Queue] = end
		}
		e.EnqueueAt(&tx.batch, end.Add(time.Duration(i)), &e.Outbox)
		tx.enqueued++
	}
	return nil
}

// track completes an entry for r, counts it in d, and returns its queue.
func (tx *keyTx) track(r *record, d *rows.Detail, rule *bucketconfig.ReplicationRule, entry *rows.Outbox) outbox.Queue {
	entry.Key, entry.ID, entry.Time, entry.Rule = tx.key, r.ID[:], rows.OrderTime(tx.now).UnixMilli(), rule.ID
	q := queueOf(tx.b.ID, rule.Destination())
	// The changes of a version stay behind that version.
	if rule.Peer && r.Detail.Ordered && (replication.AddsVersion(entry) || r.Detail.ReplicationLeft > 0) {
		q.Kind = outbox.Ordered
	}
	d.ReplicationLeft++
	if ReplicationStatus(d.Replication) != ReplicationReplica {
		d.Replication = uint8(ReplicationPending)
	}
	return q
}

// endReplication updates the replication status in d after one of its outbox entries has been processed. failed
// indicates that some destination has refused the version.
func endReplication(d *rows.Detail, failed bool) {
	if d.ReplicationLeft > 0 {
		d.ReplicationLeft--
	}
	switch {
	case ReplicationStatus(d.Replication) == ReplicationReplica:
	case failed:
		d.Replication = uint8(ReplicationFailed)
	default:
		d.Replication = uint8(settledStatus(d))
	}
}

// settledStatus returns the status of an original that no destination has refused.
func settledStatus(d *rows.Detail) ReplicationStatus {
	if d.ReplicationLeft > 0 {
		return ReplicationPending
	}
	return ReplicationCompleted
}

// awaitsReplication reports whether a version or one of its annotations is PENDING or FAILED. Without a replication
// configuration nothing will ever be sent, so nothing waits.
func (tx *keyTx) awaitsReplication(r *record) (waits bool, err error) {
	if tx.b.settings.replicate == nil {
		return false, nil
	}
	unsent := func(d *rows.Detail) bool {
		return d.ReplicationLeft > 0 || len(d.RefusedBy) > 0 || d.Replication == uint8(ReplicationFailed)
	}
	if waits = unsent(&r.Detail); !waits && r.AnnotationSet().Count > 0 {
		err = tx.writer.index.eachAnnotation(tx.ctx, tx.b, tx.key, r, "", func(_ string, a *annotation) error {
			waits = waits || unsent(&a.Detail)
			return nil
		})
	}
	return waits, err
}
