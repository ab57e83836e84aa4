package object

import (
	"context"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/checksum"
	"github.com/aureole-cloud/aureole/core/base/compat"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/s3/object/bloblease"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// UploadService implements multipart uploads.
type UploadService struct {
	kv      kv.Store
	catalog *catalog
	index   *index
	access  *authorizer
	keyring *keyring
	bodies  *dataStore
	reader  *reader
	writer  *writer
	quotas  *QuotaService
	leases  *bloblease.Table
	dialect *compat.Dialect
}

// CreateUpload creates a multipart upload.
func (s *UploadService) CreateUpload(ctx context.Context, who iam.Principal, in *CreateUploadInput) (*Upload, error) {
	u, err := s.createUpload(ctx, &who, in)
	if err != nil {
		return nil, failed("object.CreateUpload", in.Key, err)
	}
	return u, nil
}

func (s *UploadService) createUpload(ctx context.Context, who *iam.Principal, in *CreateUploadInput) (*Upload, error) {
	b, err := s.access.authorizeBucket(ctx, who, actPutObject, in.Bucket, in.Key)
	if err != nil {
		return nil, err
	}
	if who.Anonymous && !s.dialect.AnonymousUploads {
		return nil, errs.New(errs.Denied, iam.AccessDenied,
			"Anonymous users cannot initiate multipart uploads.  Please authenticate.").On(in.Key)
	}
	if len(in.Tags) > 0 { // requests made through EC2 lack the tags' condition keys, so pass them here
		if err := s.access.allowValues(ctx, who, b, in.Key, requestTags(in.Tags), actPutObjectTagging); err != nil {
			return nil, err
		}
	}
	class, err := s.writer.checkNewObject(in.Key, in.Metadata, in.Tags, in.StorageClass)
	if err != nil {
		return nil, err
	}
	if err := s.writer.checkNewLock(ctx, who, b, in.Key, in.Lock); err != nil {
		return nil, err
	}
	ownership, err := s.access.resolveOwnerAndACL(ctx, who, b, in.Key, &in.ACL)
	if err != nil {
		return nil, err
	}
	u := &upload{id: rows.NewVersionID(kv.TimeOf(s.kv).Latest, rows.VersionID{})}
	// Save this request's condition keys for authorizing later requests on the upload.
	u.Class, u.Conditions = class, keptConditions(who)
	u.Initiator, u.InitiatorID, u.InitiatorName = who.AccountID, who.CanonicalID, who.DisplayName
	setMetadata(&u.Detail, in.Headers, in.Metadata, in.Tags)
	setLock(&u.Detail, in.Lock)
	u.Owner, u.Detail.ACL = ownership.owner, ownership.acl
	if err := s.access.markReplica(ctx, who, b, in.Key, in.Replica, &u.Detail); err != nil {
		return nil, err
	}
	algorithm, typ, err := uploadChecksum(in.ChecksumAlgorithm, in.ChecksumType)
	if err != nil {
		return nil, err
	}
	u.Algorithm, u.Type, u.Requested = uint8(algorithm), uint8(typ), in.ChecksumAlgorithm != checksum.None
	env, err := s.keyring.newEnvelope(ctx, who, b, in.Key, &in.Encryption)
	if err != nil {
		return nil, err
	}
	env.saveTo(&u.Detail)
	// Record whether the key exists, for a conditional CompleteMultipartUpload. The commit is not conditioned on this
	// read: later changes count as concurrent with the upload.
	tx := keyTx{writer: s.writer, ctx: ctx, b: b, key: in.Key, row: rows.ObjectKey(b.ID, in.Key)}
	if err := tx.readCurrent(); err != nil {
		return nil, err
	}
	u.KeyExisted = tx.cur != nil && !tx.cur.Is(rows.FlagMarker)
	if tx.cur != nil { // sort the upload after the current version, even if that came from a node whose clock is ahead
		u.id = rows.NewVersionID(kv.TimeOf(s.kv).Latest, tx.cur.ID)
	}
	done, err := s.quotas.accounts.Reserve(ctx, b.Owner.AccountID, quota.Uploads, 1)
	if err != nil {
		return nil, err
	}
	then := b.Encryption
	err = s.catalog.commitToBucket(ctx, b, b.shards.Of(in.Key), func(b *bucket, batch *kv.Batch) error {
		if err := env.checkUnchanged(then, b.Encryption); err != nil {
			return err
		}
		if in.StorageClass == "" {
			// b.class is the bucket's default storage class.
			u.Class = b.class
		}
		batch.Put(rows.UploadKey(b.ID, in.Key, u.id), rows.Encode(&u.Upload))
		batch.Add(rows.CounterKey(b.ID, rows.CntUploads), 1)
		return nil
	})
	done(err == nil)
	if err != nil {
		return nil, err
	}
	out := s.toUpload(ctx, b, in.Key, u)
	out.Encryption = env.info()
	return &out, nil
}

// uploadChecksum returns the algorithm and type of the object's checksum: what the client asked for, or a full-object
// CRC64NVME.
func uploadChecksum(a checksum.Algorithm, t checksum.Type) (checksum.Algorithm, checksum.Type, error) {
	if a == checksum.None {
		if t != checksum.NoType {
			return 0, 0, invalidRequest(
				"The x-amz-checksum-type header can only be used with the x-amz-checksum-algorithm header.")
		}
		return defaultChecksum, checksum.FullObject, nil
	}
	typ, err := a.MultipartType(t)
	if err != nil {
		return 0, 0, invalidRequest("The %v checksum type cannot be used with the %s checksum algorithm.", t,
			strings.ToLower(a.String()))
	}
	return a, typ, nil
}
