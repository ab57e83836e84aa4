package object

import (
	"context"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	actGetEncryption = "s3:GetEncryptionConfiguration"
	actPutEncryption = "s3:PutEncryptionConfiguration"
)

// BucketEncryption is the default encryption of a bucket: it applies to new objects whose request names no encryption.
// It is comparable.
type BucketEncryption struct {
	Method EncryptionMethod // EncryptNone: the server's default
	// KeyID is the KMS key as the client specified it. "" means the default key of the writer's account.
	KeyID         string
	BucketKey     bool
	BlockCustomer bool // SSE-C is refused
}

// or returns e, with the server's default method if e has none.
func (e BucketEncryption) or(server EncryptionMethod) BucketEncryption {
	if e.Method == EncryptNone {
		e.Method = server
	}
	return e
}

// admits returns an error if the bucket does not accept a method.
func (e BucketEncryption) admits(m EncryptionMethod) error {
	if m == EncryptCustomer && e.BlockCustomer {
		return errs.New(errs.Denied, AccessDenied, "Access Denied")
	}
	return nil
}

// checkUnchanged returns an error if the default encryption of the bucket was changed while object data was written,
// and the object data depends on it. The data is already encrypted by then.
func (e *envelope) checkUnchanged(then, now BucketEncryption) error {
	if then == now {
		return nil
	}
	if err := now.admits(e.method); err != nil {
		return err
	}
	// implied means that the request relied on the bucket's default.
	if e.implied {
		return errs.New(errs.Conflict, OperationAborted,
			"A conflicting conditional operation is currently in progress against this resource. Please try again.")
	}
	return nil
}

// BucketEncryption returns the default encryption of a bucket. For a bucket without one, that is the server's default.
// If the server does not encrypt by default, it returns a not-found error.
func (s *ConfigService) BucketEncryption(
	ctx context.Context, who iam.Principal, bucket string,
) (BucketEncryption, error) {
	b, err := s.access.authorizeBucket(ctx, &who, actGetEncryption, bucket, "")
	if err == nil {
		// the cache may not have the latest change of another node yet
		b, err = s.catalog.readBucketState(ctx, b.Bucket, b.settings)
	}
	var e BucketEncryption
	if err == nil {
		if e = b.Encryption.or(s.defaultEncryption); e.Method == EncryptNone {
			err = errs.New(errs.NotFound, NoSuchEncryption, "The server side encryption configuration was not found")
		}
	}
	if err != nil {
		return BucketEncryption{}, failed("object.BucketEncryption", bucket, err)
	}
	return e, nil
}

// PutBucketEncryption sets the default encryption of a bucket; the zero value deletes it. Existing objects do not
// change.
func (s *ConfigService) PutBucketEncryption(
	ctx context.Context, who iam.Principal, bucket string, e BucketEncryption,
) error {
	return failed("object.PutBucketEncryption", bucket, s.putBucketEncryption(ctx, &who, bucket, e))
}

func (s *ConfigService) putBucketEncryption(
	ctx context.Context, who *iam.Principal, name string, e BucketEncryption,
) error {
	b, err := s.access.authorizeBucket(ctx, who, actPutEncryption, name, "")
	if err != nil {
		return err
	}
	switch {
	case e.Method == EncryptCustomer || e.Method > EncryptCustomer:
		return invalidArgument("A bucket's default encryption cannot use a customer-provided key")
	case e.KeyID != "" && !e.Method.usesKMS():
		return invalidArgument(
			"a KMSMasterKeyID is not applicable if the default sse algorithm is not aws:kms or aws:kms:dsse")
	case e.Method != EncryptNone && s.kms == nil:
		return errs.New(errs.NotImplemented, "", "There is no key service")
	}
	err = s.catalog.commitToBucket(ctx, b, b.shards.Home(), func(b *bucket, batch *kv.Batch) error {
		p := b.stateRecord()
		setBucketEncryption(p, e)
		stampState(p, settingEncryption)
		batch.Put(b.stateRow, rows.Encode(p))
		return nil
	})
	s.catalog.stateChanged(ctx, b)
	return err
}

func setBucketEncryption(p *rows.BucketState, e BucketEncryption) {
	p.Enc, p.EncID, p.EncBucketKey, p.EncBlocked = uint8(e.Method), e.KeyID, e.BucketKey, e.BlockCustomer
}

func bucketEncryptionOf(p *rows.BucketState) BucketEncryption {
	return BucketEncryption{
		Method: EncryptionMethod(p.Enc), KeyID: p.EncID, BucketKey: p.EncBucketKey, BlockCustomer: p.EncBlocked,
	}
}
