package object

import (
	"context"
	"errors"
	"slices"

	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/core/iam"
	"github.com/aureole-cloud/aureole/core/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/object/rows"
	"github.com/aureole-cloud/aureole/core/object/storageclass"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// ErrRefused means that a destination refuses a replica, and that trying again will not help.
var ErrRefused = errors.New("object: the destination refuses replicas")

// replicateVersion writes a version to a destination and records the result. It may run twice for the same version.
func (s *Service) replicateVersion(ctx context.Context, b *bucket, name string, rowKey []byte, r *rows.Outbox) error {
	var id rows.VersionID
	copy(id[:], r.ID)
	f, err := s.find(ctx, b, r.Key, id.String())
	if errs.KindOf(err) == errs.NotFound {
		return errDrop // the version was deleted
	} else if err != nil {
		return err
	}
	if bucketconfig.Event(r.Event) == bucketconfig.EventAnnotated {
		return s.replicateAnnotation(ctx, b, name, rowKey, r, f)
	}
	var rule *bucketconfig.ReplicationRule
	conf := b.settings.replicate
	if conf != nil {
		rule = conf.RuleFor(name, f.toVersion(r.Key))
	}
	status := ReplicationCompleted
	if rule == nil {
		err = ErrRefused // the rule was deleted in between
	} else {
		err = s.replicateTo(ctx, b, conf, rule, bucketconfig.Event(r.Event), r.Key, f)
	}
	switch {
	case err == nil:
	case isPermanent(err):
		s.log.Warn("a version cannot be replicated", "bucket", b.Name, "key", r.Key, "version", id, "destination", name, "err", err)
		status = ReplicationFailed
	default:
		return err
	}
	return s.recordReplicationStatus(ctx, b, r.Key, id, rowKey, status)
}

// isPermanent reports whether an error would occur again with the next attempt.
func isPermanent(err error) bool {
	if errors.Is(err, ErrRefused) {
		return true
	}
	switch errs.KindOf(err) {
	case errs.Denied, errs.NotFound, errs.Invalid, errs.TooLarge, errs.Corrupt:
		return true
	}
	return errs.ReasonOf(err) == InvalidObjectState
}

// replicateTo writes a version to the destination of a rule.
func (s *Service) replicateTo(ctx context.Context, b *bucket, conf *replicationConfig, rule *bucketconfig.ReplicationRule, why bucketconfig.Event, key string, f found) error {
	who, to, err := s.authorizeReplication(ctx, b, conf, rule, key, f)
	if err != nil {
		return err
	}
	if to == nil {
		return s.replicateRemote(ctx, b, who, rule, why, key, f)
	}
	return s.replicateLocal(ctx, b, who, to, rule, key, f)
}

// rootOf returns the root user of the account of an owner.
func rootOf(o Owner) iam.Principal {
	return iam.Principal{AccountID: o.AccountID, CanonicalID: o.CanonicalID, DisplayName: o.DisplayName,
		ARN: "arn:aws:iam::" + o.AccountID + ":root", UserID: o.AccountID, Root: true}
}

// replicateLocal writes a replica to another bucket of this store. The replica has the version ID of the original. So if it
// exists already, it is found, and only its tags are updated.
func (s *Service) replicateLocal(ctx context.Context, b *bucket, who []iam.Principal, to *bucket, rule *bucketconfig.ReplicationRule, key string, f found) error {
	tags, mayTag := s.replicaTags(ctx, who, b, to, rule, key, f)
	have, err := s.find(ctx, to, key, f.ID.String())
	if err == nil {
		if have.Is(rows.FlagMarker) || !mayTag || slices.Equal(have.Detail.Tags, tags) {
			return nil
		}
		reader := rootOf(to.Owner)
		return s.updateMetadata(ctx, &reader, to, key, f.ID.String(), func(_ *keyTx, g found) error {
			g.Detail.Tags = slices.Clone(tags)
			return nil
		})
	}
	if errs.KindOf(err) != errs.NotFound {
		return err
	}
	rec := &record{Version: rows.Version{Class: f.Class}, replicaOf: f.record}
	rec.Detail.Replication = uint8(ReplicationReplica)
	if f.Is(rows.FlagMarker) {
		rec.Flags = rows.FlagMarker
		return s.change(ctx, to, key, func(tx *keyTx) error {
			tx.assignVersionID(rec, f.ID)
			return tx.write(rec)
		})
	}
	if rule.Class != "" {
		if rec.Class, err = storageclass.Parse(rule.Class); err != nil {
			return err
		}
	}
	if to.Lock.Enabled {
		rec.requestedLock = lockOf(&f.Detail)
		if r := rec.requestedLock.Retention; !r.active(s.now()) {
			rec.requestedLock.Retention = Retention{}
		}
	}
	src, err := s.openSource(ctx, &who[0], &CopyInput{SrcBucket: b.Name, SrcKey: key, SrcVersionID: f.ID.String(), forReplica: true})
	if err != nil {
		return err
	}
	defer src.body.Close()
	requested := replicaEncryption(rule, f.record)
	writer := replicaWriter(who, b, to, requested.KeyID != "")
	env, err := s.newEnvelope(ctx, &writer, to, key, &requested)
	if err != nil {
		return err
	}
	setMetadata(&rec.Detail, f.Detail.Headers, metadataOf(&f.Detail), toTags(tags))
	if f.Is(rows.FlagMultipart) {
		m, err := s.manifestOf(ctx, b, key, f.ID)
		if err != nil {
			return err
		}
		return s.storeParts(ctx, to, key, rec, src.body, f, m, env)
	}
	body := bodySource{body: src.body, size: src.length, inline: s.cfg.InlineLimit, compute: src.algorithms(0)}
	_, err = s.store(ctx, to, key, rec, &body, env, WriteConditions{})
	return err
}

// replicaWriter returns the principal whose permission for a key is used to encrypt a replica. That is the principal that
// replicates, if the rule names the key (named), or if both buckets have the same owner. Otherwise the destination's owner
// determines the encryption, and it is the root user of that account.
func replicaWriter(who []iam.Principal, b, to *bucket, named bool) iam.Principal {
	if named || to.Owner.AccountID == b.Owner.AccountID {
		return who[0]
	}
	return rootOf(to.Owner)
}

// replicaEncryption returns the encryption of a replica. It is that of the original, with the rule's key instead of another
// key of the key service. If the original is not encrypted, the default of the destination applies. Source: S3 User Guide,
// "How default bucket encryption affects replication".
func replicaEncryption(r *bucketconfig.ReplicationRule, of *record) Encryption {
	switch m := EncryptionMethod(of.Detail.Enc); {
	case m.usesKMS():
		return Encryption{Method: m, KeyID: r.KMSKey}
	case m == EncryptS3:
		return Encryption{Method: m}
	}
	return Encryption{}
}

// replicateRemote writes a replica to another store.
func (s *Service) replicateRemote(ctx context.Context, b *bucket, who []iam.Principal, rule *bucketconfig.ReplicationRule, why bucketconfig.Event, key string, f found) error {
	to := RemoteBucket{rule.Destination(), b.Owner.AccountID}
	if f.Is(rows.FlagMarker) {
		return s.cfg.Replicator.DeleteReplica(ctx, to, key)
	}
	tags, mayTag := s.replicaTags(ctx, who, b, nil, rule, key, f)
	if why == bucketconfig.EventTagged {
		if !f.latest || !mayTag {
			return nil // version IDs are different there
		}
		return s.cfg.Replicator.TagReplica(ctx, to, key, toTags(tags))
	}
	src, err := s.openSource(ctx, &who[0], &CopyInput{SrcBucket: b.Name, SrcKey: key, SrcVersionID: f.ID.String(), forReplica: true})
	if err != nil {
		return err
	}
	defer src.body.Close()
	r := &Replica{
		Key: key, Body: src.body, Size: src.length, Headers: f.Detail.Headers, Metadata: metadataOf(&f.Detail),
		Tags: toTags(tags), StorageClass: rule.Class,
	}
	if e := replicaEncryption(rule, f.record); e.Method.usesKMS() {
		r.Encryption = e
	}
	if r.StorageClass == "" {
		r.StorageClass = storageclass.Name(f.Class)
	}
	if f.Is(rows.FlagMultipart) {
		m, err := s.manifestOf(ctx, b, key, f.ID)
		if err != nil {
			return err
		}
		if err := m.Each(0, func(_ int, _ int64, p *rows.Part) bool {
			r.Parts = append(r.Parts, p.Size)
			return true
		}); err != nil {
			return err
		}
	}
	return s.cfg.Replicator.PutReplica(ctx, to, r)
}

// recordReplicationStatus records in a version that a destination has stored or refused it. The same commit removes the row
// that asked for it from the outbox, so each row counts once.
func (s *Service) recordReplicationStatus(ctx context.Context, b *bucket, key string, id rows.VersionID, rowKey []byte, status ReplicationStatus) error {
	err := s.change(ctx, b, key, func(tx *keyTx) error {
		if _, err := s.kv.Get(ctx, tx.shard(), rowKey); errors.Is(err, kv.ErrNotFound) {
			return errNoChange
		} else if err != nil {
			return err
		}
		r, row := tx.cur, tx.row
		if r == nil || r.ID != id {
			row = rows.VersionKey(tx.b.ID, key, id)
			below, _, rev, err := s.readVersion(ctx, tx.b, key, row)
			if err != nil {
				return err
			}
			if below == nil {
				return errNoChange
			}
			tx.batch.IfRevision(row, rev)
			r = below
		}
		setReplicationStatus(&r.Detail, status)
		if status == ReplicationFailed {
			tx.emit(eventCause{bucketconfig.EventReplicationFailed, nil}, r)
		}
		tx.batch.IfExists(rowKey)
		tx.batch.Delete(rowKey)
		tx.batch.Put(row, r.Encode())
		return nil
	})
	if err == nil {
		return nil
	}
	if errs.KindOf(err) == errs.NotFound {
		return errDrop
	}
	return err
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
			row := &rows.Outbox{Event: uint8(bucketconfig.EventTagged), Key: tx.key, ID: slices.Clone(r.ID[:]), Time: tx.now.UnixMilli()}
			for _, name := range to {
				tx.enqueue(queueReplicate+name, row)
			}
			r.Detail.ReplicationLeft += uint32(len(to))
			r.Detail.Replication = uint8(ReplicationPending)
		}
	}
}
