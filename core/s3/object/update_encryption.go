package object

import (
	"context"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
)

const (
	actUpdateEncryption = "s3:UpdateObjectEncryption"
	actEncrypt          = "kms:Encrypt"
	actReEncryptFrom    = "kms:ReEncryptFrom"
	actReEncryptTo      = "kms:ReEncryptTo"
)

// UpdateEncryptionInput is the input of UpdateEncryption. SSE-KMS is the only method that an object can be changed to.
type UpdateEncryptionInput struct {
	Bucket, Key, VersionID string
	KeyARN                 string
	BucketKey              bool
}

// UpdateEncryption encrypts the data key of an object with another KMS key. Body, ETag and times do not change, and
// replicas are not updated.
func (s *Service) UpdateEncryption(ctx context.Context, who iam.Principal, in *UpdateEncryptionInput) error {
	return failed("object.UpdateEncryption", in.Key, s.updateEncryption(ctx, &who, in))
}

func (s *Service) updateEncryption(ctx context.Context, who *iam.Principal, in *UpdateEncryptionInput) error {
	keys := map[string][]string{
		"s3:x-amz-server-side-encryption": {"aws:kms"}, "s3:x-amz-server-side-encryption-aws-kms-key-id": {in.KeyARN},
	}
	q := accessRequest{action: actUpdateEncryption, key: in.Key, version: in.VersionID, context: keys}
	b, err := s.access.authorizeBucketFor(ctx, who, in.Bucket, q)
	if err != nil {
		return err
	}
	if err := checkKey(in.Key); err != nil {
		return err
	}
	if _, err := s.index.findObject(ctx, b, in.Key, in.VersionID); err != nil {
		return s.access.hideNotFound(ctx, who, b, in.Key, err)
	}
	if s.kms == nil {
		return errs.New(errs.NotImplemented, "", "There is no key service")
	}
	k, err := s.kms.Resolve(ctx, b.Owner.AccountID, in.KeyARN)
	// Deny another account's missing key in the same way as an existing one.
	foreignKeyMissing := errs.ReasonOf(err) == kms.NotFound && kms.Foreign(b.Owner.AccountID, in.KeyARN)
	if err != nil && !foreignKeyMissing {
		return err
	}
	if foreignKeyMissing || k.Account != b.Owner.AccountID && !k.Shared {
		return errs.New(errs.Denied, AccessDenied,
			"The AWS KMS key in the request must be owned by the same account as the bucket. "+
				"Modify the request to specify a KMS key from the same account, and then try again.")
	}
	of := objectName{b.Name, in.Key}
	for _, action := range [...]string{actEncrypt, actGenerateDataKey, actReEncryptTo} {
		if err := s.keyring.allowKey(ctx, who, action, k, of.encryptionContext("", in.BucketKey)); err != nil {
			return err
		}
	}
	// updateMetadata commits the changes that the callback makes to f.
	return s.writer.updateMetadata(ctx, who, b, in.Key, in.VersionID, func(tx *keyTx, f found) error {
		if err := s.access.allowed(ctx, who, tx.b, q); err != nil { // the tags may have changed since the first check
			return err
		}
		d := &f.Detail
		if err := tx.mayUpdateEncryption(d); err != nil {
			return err
		}
		if EncryptionMethod(d.Enc) == EncryptKMS {
			old, err := s.kms.Resolve(ctx, who.AccountID, d.EncID)
			if err != nil {
				return err
			}
			if err := s.keyring.allowKey(ctx, who, actReEncryptFrom, old,
				of.encryptionContext(d.EncContext, d.EncBucketKey)); err != nil {
				return err
			}
		}
		data, err := s.keyring.dataKey(ctx, who, of, d, nil)
		if err != nil {
			return err
		}
		d.Enc, d.EncID, d.EncBucketKey = uint8(EncryptKMS), k.ARN, in.BucketKey
		d.EncKey, err = s.kms.Seal(ctx, k.ID, &data, keyContext(EncryptKMS, d.EncContext))
		return err
	})
}

// mayUpdateEncryption returns an error if the encryption of an object cannot be changed. The messages are from the API
// reference.
func (tx *keyTx) mayUpdateEncryption(d *rows.Detail) error {
	switch EncryptionMethod(d.Enc) {
	case EncryptNone:
		return invalidRequest("The UpdateObjectEncryption operation doesn't supported unencrypted source objects. " +
			"Only source objects encrypted with SSE-S3 or SSE-KMS are supported.")
	case EncryptKMSTwice, EncryptCustomer:
		return invalidRequest("The UpdateObjectEncryption operation doesn't support source objects with the " +
			"encryption type DSSE-KMS or SSE-C. " +
			"Only source objects encrypted with SSE-S3 or SSE-KMS are supported.")
	}
	if l := lockOf(d); l.Hold == HoldOn || l.Retention.active(tx.now) {
		return errs.New(errs.Denied, AccessDenied,
			"The encryption type for the specified object can\u2019t be updated because that object is protected by "+
				"S3 Object Lock.")
	}
	return nil
}
