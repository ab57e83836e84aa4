package object

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/outbox"
	"github.com/aureole-cloud/aureole/core/s3/object/replication"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/core/s3/object/storageclass"
	"github.com/aureole-cloud/aureole/core/s3/object/tagging"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// replicaStore implements replication.Objects: it reads originals and writes replicas for the replication worker.
type replicaStore struct {
	kv      kv.Store
	catalog *catalog
	index   *index
	access  *authorizer
	keyring *keyring
	bodies  *bodyStore
	reader  *reader
	writer  *writer
}

// toReplication returns the bucket in the form that package replication uses.
func (az *authorizer) toReplication(b *bucket) *replication.Bucket {
	return &replication.Bucket{
		Name: b.Name, ID: b.ID, Owner: rootOf(b.Owner), Versioned: b.Versioning == VersioningEnabled,
		HasPolicy: b.settings.policy != nil, Config: b.settings.replicate,
		Authorize: func(ctx context.Context, who *iam.Principal, a replication.Access) error {
			return az.allowed(ctx, who, b, accessRequest{action: a.Action, key: a.Key, version: a.Version})
		},
	}
}

// rootOf returns the root user of the account of an owner.
func rootOf(o Owner) iam.Principal {
	return iam.Principal{AccountID: o.AccountID, CanonicalID: o.CanonicalID, DisplayName: o.DisplayName,
		ARN: "arn:aws:iam::" + o.AccountID + ":root", UserID: o.AccountID, Root: true}
}

// Bucket implements replication.Objects.
func (s *replicaStore) Bucket(ctx context.Context, name string) (*replication.Bucket, error) {
	b, err := s.catalog.bucket(ctx, name)
	if err != nil {
		return nil, err
	}
	return s.access.toReplication(b), nil
}

// BucketByID implements replication.Objects.
func (s *replicaStore) BucketByID(ctx context.Context, id rows.BucketID) (*replication.Bucket, error) {
	b, err := s.catalog.bucketByID(ctx, id)
	if b == nil {
		return nil, err
	}
	return s.access.toReplication(b), nil
}

// Find implements replication.Objects.
func (s *replicaStore) Find(
	ctx context.Context, in *replication.Bucket, key string, id rows.VersionID,
) (*replication.Version, error) {
	_, f, err := s.original(ctx, in, key, id)
	if err != nil {
		return nil, err
	}
	return &replication.Version{Version: f.toVersion(key), ID: f.ID, Latest: f.latest}, nil
}

// original returns the current state of a version that is being replicated, and of its bucket.
func (s *replicaStore) original(
	ctx context.Context, in *replication.Bucket, key string, id rows.VersionID,
) (*bucket, found, error) {
	b, err := s.catalog.sameBucket(ctx, in.Name, in.ID)
	if err != nil {
		return nil, found{}, err
	}
	f, err := s.index.find(ctx, b, key, id.String())
	return b, f, err
}

// WriteReplica implements replication.Objects.
func (s *replicaStore) WriteReplica(
	ctx context.Context, in *replication.Bucket, v *replication.Version, dst *replication.LocalDestination,
) error {
	key := v.Key
	b, f, err := s.original(ctx, in, key, v.ID)
	if err != nil {
		return err
	}
	to, err := s.catalog.sameBucket(ctx, dst.Bucket.Name, dst.Bucket.ID)
	if err != nil {
		return err
	}
	have, err := s.index.find(ctx, to, key, f.ID.String())
	if err == nil {
		if have.Is(rows.FlagMarker) || !dst.SetTags || slices.Equal(have.Detail.Tags, dst.Tags) {
			return nil
		}
		reader := rootOf(to.Owner)
		return s.writer.updateMetadata(ctx, &reader, to, key, f.ID.String(), func(_ *keyTx, g found) error {
			g.Detail.Tags = slices.Clone(dst.Tags)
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
		return s.writer.change(ctx, to, key, func(tx *keyTx) error {
			tx.assignVersionID(rec, f.ID)
			return tx.write(rec)
		})
	}
	if dst.StorageClass != "" {
		if rec.Class, err = storageclass.Parse(dst.StorageClass); err != nil {
			return err
		}
	}
	if to.Lock.Enabled {
		rec.requestedLock = lockOf(&f.Detail)
		if r := rec.requestedLock.Retention; !r.active(kv.TimeOf(s.kv)) {
			rec.requestedLock.Retention = Retention{}
		}
	}
	src, err := s.reader.openSource(ctx, &dst.Reader, &CopyInput{
		SrcBucket: b.Name, SrcKey: key, SrcVersionID: f.ID.String(), forReplica: true,
	})
	if err != nil {
		return err
	}
	defer src.body.Close()
	requested := replicaEncryption(f.record, dst.KMSKey)
	env, err := s.keyring.newEnvelope(ctx, &dst.Writer, to, key, &requested)
	if err != nil {
		return err
	}
	setMetadata(&rec.Detail, f.Detail.Headers, metadataOf(&f.Detail), tagging.FromPairs(dst.Tags))
	if f.Is(rows.FlagMultipart) {
		m, err := s.index.manifestOf(ctx, b, key, f.ID)
		if err != nil {
			return err
		}
		return s.writer.storeParts(ctx, to, key, rec, src.body, f, m, env)
	}
	body := bodySource{body: src.body, size: src.length, inline: s.bodies.inlineLimit, compute: src.algorithms(0)}
	_, err = s.writer.store(ctx, to, key, rec, &body, env, WriteConditions{})
	return err
}

// replicaEncryption returns the encryption of a replica: that of the original, with kmsKey instead of another key of
// the key service. If the original is not encrypted, the default of the destination applies. Source: S3 User Guide,
// "How default bucket encryption affects replication".
func replicaEncryption(original *record, kmsKey string) Encryption {
	switch m := EncryptionMethod(original.Detail.Enc); {
	case m.usesKMS():
		return Encryption{Method: m, KeyID: kmsKey}
	case m == EncryptS3:
		return Encryption{Method: m}
	}
	return Encryption{}
}

// Open implements replication.Objects.
func (s *replicaStore) Open(
	ctx context.Context, who *iam.Principal, in *replication.Bucket, v *replication.Version,
) (*replication.Replica, error) {
	src, err := s.reader.openSource(ctx, who, &CopyInput{
		SrcBucket: in.Name, SrcKey: v.Key, SrcVersionID: v.ID.String(), forReplica: true,
	})
	if err != nil {
		return nil, err
	}
	f, method := src.f, EncryptionMethod(src.f.Detail.Enc)
	r := &replication.Replica{
		Key: v.Key, Body: src.body, Size: src.length, Headers: f.Detail.Headers, Metadata: map[string]string{},
		StorageClass: storageclass.Name(f.Class),
		Encryption:   replication.Encryption{KMS: method.usesKMS(), DualLayer: method == EncryptKMSTwice},
	}
	for _, m := range metadataOf(&f.Detail) {
		r.Metadata[m.Name] = m.Value
	}
	if !f.Is(rows.FlagMultipart) {
		return r, nil
	}
	m, err := s.index.manifestOf(ctx, src.bucket, v.Key, f.ID)
	if err == nil {
		err = m.Each(0, func(_ int, _ int64, p *rows.Part) bool {
			r.Parts = append(r.Parts, p.Size)
			return true
		})
	}
	if err != nil {
		src.body.Close()
		return nil, err
	}
	return r, nil
}

// OpenAnnotation implements replication.Objects.
func (s *replicaStore) OpenAnnotation(
	ctx context.Context, who *iam.Principal, in *replication.Bucket, v *replication.Version, name string,
) (io.ReadCloser, int64, error) {
	a, payload, err := s.originalAnnotation(ctx, who, in, v, name)
	if err != nil {
		return nil, 0, err
	}
	return payload, a.Size, nil
}

// originalAnnotation opens an annotation that is being replicated. It returns outbox.ErrDrop if the annotation was
// deleted, which is not replicated, or replaced, which has an entry of its own.
func (s *replicaStore) originalAnnotation(
	ctx context.Context, who *iam.Principal, in *replication.Bucket, v *replication.Version, name string,
) (*annotation, Body, error) {
	b, f, err := s.original(ctx, in, v.Key, v.ID)
	if err != nil {
		return nil, nil, err
	}
	a, err := s.index.readAnnotation(ctx, b, v.Key, f.record, name)
	if a == nil || err != nil {
		return nil, nil, cmp.Or(err, outbox.ErrDrop)
	}
	data, err := s.keyring.annotationDataKey(ctx, who, objectName{b.Name, v.Key}, f.record)
	if err != nil {
		return nil, nil, err
	}
	payload, err := s.bodies.openAnnotation(ctx, b, v.Key, f.record, a, data)
	if isMoved(err) {
		err = outbox.ErrDrop
	}
	return a, payload, err
}

// WriteAnnotation implements replication.Objects.
func (s *replicaStore) WriteAnnotation(
	ctx context.Context, in *replication.Bucket, v *replication.Version, name string, dst *replication.LocalDestination,
) error {
	a, payload, err := s.originalAnnotation(ctx, &dst.Reader, in, v, name)
	if err != nil {
		return err
	}
	defer payload.Close()
	to, err := s.catalog.sameBucket(ctx, dst.Bucket.Name, dst.Bucket.ID)
	if err != nil {
		return err
	}
	replica, err := s.index.findObject(ctx, to, v.Key, v.ID.String())
	if err != nil {
		return err
	}
	_, err = s.writer.annotate(ctx, to, replica, &annotationWrite{
		who: &dst.Writer, replica: true, src: &bodySource{body: payload, size: a.Size, compute: algorithmsOf(a.Sums)},
		in: &AnnotationInput{Key: v.Key, VersionID: v.ID.String(), Name: name},
	})
	if isMoved(err) {
		return outbox.ErrDrop
	}
	return err
}

// RecordResult implements replication.Objects.
func (s *replicaStore) RecordResult(
	ctx context.Context, in *replication.Bucket, e *outbox.Entry, replicated bool,
) error {
	b, err := s.catalog.sameBucket(ctx, in.Name, in.ID)
	if err != nil {
		return err
	}
	status := ReplicationFailed
	if replicated {
		status = ReplicationCompleted
	}
	if bucketconfig.Event(e.Event) == bucketconfig.EventAnnotated {
		return s.recordAnnotationStatus(ctx, b, &e.Outbox, e.Row, status)
	}
	var id rows.VersionID
	copy(id[:], e.ID)
	return s.recordReplicationStatus(ctx, b, e.Key, id, e.Row, status)
}

// recordReplicationStatus records in a version that a destination has stored or refused it. The same commit removes the
// row that asked for it from the outbox, so each row counts once.
func (s *replicaStore) recordReplicationStatus(
	ctx context.Context, b *bucket, key string, id rows.VersionID, rowKey []byte, status ReplicationStatus,
) error {
	err := s.writer.change(ctx, b, key, func(tx *keyTx) error {
		if _, err := s.kv.Get(ctx, tx.shard(), rowKey); errors.Is(err, kv.ErrNotFound) {
			return errNoChange
		} else if err != nil {
			return err
		}
		r, row := tx.cur, tx.row
		if r == nil || r.ID != id {
			row = rows.VersionKey(tx.b.ID, key, id)
			below, _, rev, err := s.index.readVersion(ctx, tx.b, key, row)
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
		return outbox.ErrDrop
	}
	return err
}

// recordAnnotationStatus records in an annotation that a destination has stored or refused it. The same commit removes
// the row that asked for it from the outbox.
func (s *replicaStore) recordAnnotationStatus(
	ctx context.Context, b *bucket, r *rows.Outbox, rowKey []byte, status ReplicationStatus,
) error {
	var id rows.VersionID
	copy(id[:], r.ID)
	owner := rootOf(b.Owner)
	err := s.writer.updateMetadata(ctx, &owner, b, r.Key, id.String(), func(tx *keyTx, f found) error {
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
		return outbox.ErrDrop
	}
	return err
}
