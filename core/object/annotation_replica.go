package object

import (
	"context"
	"errors"
	"slices"

	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/core/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/object/rows"
	"github.com/aureole-cloud/aureole/storage/kv"
)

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
	row := &rows.Outbox{Event: uint8(bucketconfig.EventAnnotated), Key: tx.key, ID: slices.Clone(r.ID[:]), Time: tx.now.UnixMilli(), Annotation: name}
	for _, destination := range to {
		tx.enqueue(queueReplicate+destination, row)
	}
}

// replicateAnnotation writes an annotation to a destination and records the result. It may run twice for the same
// annotation.
func (s *Service) replicateAnnotation(ctx context.Context, b *bucket, destination string, rowKey []byte, r *rows.Outbox, f found) error {
	a, err := s.readAnnotation(ctx, b, r.Key, f.record, r.Annotation)
	if err != nil {
		return err
	}
	if a == nil {
		return errDrop // deleted since; deletions are not replicated
	}
	var rule *bucketconfig.ReplicationRule
	conf := b.settings.replicate
	if conf != nil {
		rule = conf.RuleFor(destination, f.toVersion(r.Key))
	}
	err = ErrRefused
	if rule != nil {
		err = s.replicateAnnotationTo(ctx, b, conf, rule, r, f, a)
	}
	status := ReplicationCompleted
	switch {
	case err == nil:
	case isMoved(err): // replaced since; another row replicates the new one
		return errDrop
	case isPermanent(err):
		s.log.Warn("an annotation cannot be replicated", "bucket", b.Name, "key", r.Key, "annotation", r.Annotation, "destination", destination, "err", err)
		status = ReplicationFailed
	default:
		return err
	}
	return s.recordAnnotationStatus(ctx, b, r, rowKey, status)
}

func (s *Service) replicateAnnotationTo(ctx context.Context, b *bucket, conf *replicationConfig, rule *bucketconfig.ReplicationRule, r *rows.Outbox, f found, a *annotation) error {
	who, to, err := s.authorizeAnnotationReplication(ctx, b, conf, rule, r.Key, f)
	if err != nil {
		return err
	}
	data, err := s.annotationDataKey(ctx, &who[0], objectName{b.Name, r.Key}, f.record)
	if err != nil {
		return err
	}
	body, err := s.openAnnotation(ctx, b, r.Key, f.record, a, data)
	if err != nil {
		return err
	}
	defer body.Close()
	if to == nil {
		if !f.latest { // version IDs are different at the destination
			return ErrRefused
		}
		return s.cfg.Replicator.AnnotateReplica(ctx, RemoteBucket{rule.Destination(), b.Owner.AccountID}, r.Key, r.Annotation, body, a.Size)
	}
	version := f.ID.String()
	g, err := s.findObject(ctx, to, r.Key, version)
	if err != nil {
		return err
	}
	writer := replicaWriter(who, b, to, EncryptionMethod(f.Detail.Enc).usesKMS() && rule.KMSKey != "")
	_, err = s.annotate(ctx, to, g, &annotationWrite{
		who: &writer, replica: true, src: &bodySource{body: body, size: a.Size, compute: algorithmsOf(a.Sums)},
		in: &AnnotationInput{Key: r.Key, VersionID: version, Name: r.Annotation},
	})
	return err
}

// recordAnnotationStatus records in an annotation that a destination has stored or refused it. The same commit removes the
// row that asked for it from the outbox.
func (s *Service) recordAnnotationStatus(ctx context.Context, b *bucket, r *rows.Outbox, rowKey []byte, status ReplicationStatus) error {
	var id rows.VersionID
	copy(id[:], r.ID)
	owner := rootOf(b.Owner)
	err := s.updateMetadata(ctx, &owner, b, r.Key, id.String(), func(tx *keyTx, f found) error {
		if _, err := s.kv.Get(ctx, tx.shard(), rowKey); errors.Is(err, kv.ErrNotFound) {
			return errNoChange
		} else if err != nil {
			return err
		}
		a, err := tx.annotation(f.record, r.Annotation)
		if err != nil {
			return err
		}
		if a == nil {
			return errNoChange
		}
		setReplicationStatus(&a.Detail, status)
		tx.batch.IfExists(rowKey)
		tx.batch.Delete(rowKey)
		tx.batch.Put(f.AnnotationRow(tx.b.ID, tx.key, r.Annotation), a.Encode())
		return nil
	})
	if errs.KindOf(err) == errs.NotFound {
		return errDrop
	}
	return err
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
