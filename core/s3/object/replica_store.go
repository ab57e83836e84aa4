package object

import (
	"cmp"
	"context"
	"io"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/outbox"
	"github.com/aureole-cloud/aureole/core/s3/object/replication"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/core/s3/object/storageclass"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// replicaStore implements replication.Objects: it reads originals and writes replicas for the replication worker.
type replicaStore struct {
	kv      kv.Store
	catalog *catalog
	index   *index
	access  *authorizer
	keyring *keyring
	bodies  *dataStore
	reader  *reader
	writer  *writer
}

// toReplication returns the bucket in the form that package replication uses.
func (az *authorizer) toReplication(b *bucket) *replication.Bucket {
	return &replication.Bucket{
		Name: b.Name, ID: b.ID, Owner: rootOf(b.Owner), Versioned: b.Versioning == VersioningEnabled,
		HasPolicy: b.settings.policy != nil, Config: b.settings.replicate,
		Locks: b.Lock.Enabled, ACLs: b.settings.ownership.aclsEnabled(), Settings: b.linkedSettings,
		Authorize: func(ctx context.Context, who *iam.Principal, a replication.Access) error {
			return az.allowed(ctx, who, b, accessRequest{
				action: a.Action, key: a.Key, version: a.Version, context: replicaConditions(a.Offer),
			})
		},
	}
}

// replicaConditions returns the condition keys for the encryption that a replication request asks for. o may be nil.
func replicaConditions(o *replication.Offer) map[string][]string {
	const key = "s3:x-amz-server-side-encryption"
	if o == nil {
		return nil
	}
	switch EncryptionMethod(o.Record.Detail.Enc) {
	case EncryptS3:
		return map[string][]string{key: {"AES256"}}
	case EncryptKMS:
		return map[string][]string{key: {"aws:kms"}, key + "-aws-kms-key-id": {o.KMSKey}}
	case EncryptKMSTwice:
		return map[string][]string{key: {"aws:kms:dsse"}, key + "-aws-kms-key-id": {o.KMSKey}}
	}
	return nil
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

// Find implements replication.Objects. It returns a version or a delete marker.
func (s *replicaStore) Find(
	ctx context.Context, in *replication.Bucket, key string, id rows.VersionID,
) (*replication.Version, error) {
	_, f, err := s.original(ctx, in, key, id)
	if err != nil {
		return nil, err
	}
	return s.describe(key, f), nil
}

// describe returns a version in the form that package replication uses.
func (s *replicaStore) describe(key string, f found) *replication.Version {
	status, lock := ReplicationStatus(f.Detail.Replication), lockOf(&f.Detail)
	v := &replication.Version{
		Version: f.toVersion(key), ID: f.ID, Latest: f.latest, Stored: f.Version,
		Lock:    replication.Lock{Hold: lock.Hold == HoldOn, Lifted: lock.Hold == HoldOff},
		Replica: f.isReplica(), Untracked: status == ReplicationNone, Failed: status == ReplicationFailed,
		Pending: f.Detail.ReplicationLeft > 0,
	}
	if r := lock.Retention; r.active(kv.TimeOf(s.kv)) {
		v.Lock.Until, v.Lock.Compliance = r.Until, r.Mode == LockCompliance
	}
	return v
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
		StorageClass: storageclass.Name(f.Class), MD5: f.MD5[:], Sums: f.Sums,
		Encryption: replication.Encryption{
			S3: method == EncryptS3, KMS: method.usesKMS(), DualLayer: method == EncryptKMSTwice,
		},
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
			r.Parts = append(r.Parts, replication.Part{
				Number: p.Number, Size: p.Size, MD5: slices.Clone(p.MD5[:]), Sums: slices.Clone(p.Sums),
			})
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
) (io.ReadCloser, replication.Annotation, error) {
	a, payload, err := s.originalAnnotation(ctx, who, in, v, name)
	if err != nil {
		return nil, replication.Annotation{}, err
	}
	return payload, replication.Annotation{Name: name, Size: a.Size, Sums: a.Sums}, nil
}

// originalAnnotation opens an annotation that is being replicated. It returns outbox.ErrDrop if the annotation was
// deleted, which is not replicated, or replaced, which has an outbox entry of its own.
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

// ReplicationService reports on and repairs the replication of buckets, and accepts replication offers from the paired
// region. It does not authorize its callers.
type ReplicationService struct {
	*replication.Worker
	store *replicaStore
}

// Bucket returns a bucket of an account, or of any account if account is "".
func (s *ReplicationService) Bucket(ctx context.Context, account, name string) (*replication.Bucket, error) {
	b, err := s.store.Bucket(ctx, name)
	if err == nil && account != "" && b.Owner.AccountID != account {
		b, err = nil, noSuchBucket(name)
	}
	return b, failed("object.ReplicatedBucket", name, err)
}

// Buckets returns the names of all buckets that have replication rules.
func (s *ReplicationService) Buckets(ctx context.Context) ([]string, error) {
	names, err := s.store.catalog.bucketNames(ctx, []byte(rows.CtlName))
	replicated := []string{}
	for i := 0; i < len(names) && err == nil; i++ {
		var b *bucket
		if b, err = s.store.catalog.named(ctx, names[i]); errs.KindOf(err) == errs.NotFound {
			err = nil
		} else if err == nil && b.settings.replicate != nil {
			replicated = append(replicated, b.Name)
		}
	}
	return replicated, failed("object.ReplicatedBuckets", "", err)
}
