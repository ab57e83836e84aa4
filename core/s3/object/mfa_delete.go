package object

import (
	"cmp"
	"context"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
)

// MFADelete indicates whether deleting a version and changing the versioning of a bucket need an MFA code from the
// owner's root user.
type MFADelete uint8

// The states of MFA delete. The numbers are stored.
const (
	MFADeleteUnset MFADelete = iota // never configured
	MFADeleteEnabled
	MFADeleteDisabled
)

// CheckMFADelete returns an error if MFA delete keeps a principal from deleting versions in a bucket. Delete checks
// that too.
func (s *ConfigService) CheckMFADelete(ctx context.Context, who iam.Principal, bucket string) error {
	b, err := s.catalog.bucket(ctx, bucket)
	if err == nil {
		err = b.checkMFADelete(&who)
	}
	return failed("object.CheckMFADelete", bucket, err)
}

func (b *bucket) checkMFADelete(who *iam.Principal) error {
	if b.MFADelete != MFADeleteEnabled {
		return nil
	}
	return b.requireOwnerMFA(who)
}

func (b *bucket) requireOwnerMFA(who *iam.Principal) error {
	switch {
	// The MFA code must come with this request; an MFA-authenticated session is not enough.
	case !who.SentCode:
		return errs.New(errs.Denied, AccessDenied, "Mfa Authentication must be used for this request")
	case !who.Root || who.AccountID != b.Owner.AccountID:
		return errs.New(errs.Denied, AccessDenied, "This operation may only be performed by the bucket owner")
	}
	return nil
}

// planMFADelete sets MFA delete in the new state of a bucket, if the principal may change the versioning.
func (b *bucket) planMFADelete(who *iam.Principal, p *rows.BucketState, to MFADelete) error {
	// MFA delete is off and stays off, so no code is needed. MFADeleteUnset keeps the current setting.
	if b.MFADelete != MFADeleteEnabled && to != MFADeleteEnabled {
		p.MFADelete = uint8(cmp.Or(to, b.MFADelete))
		return nil
	}
	if err := b.requireOwnerMFA(who); err != nil {
		return err
	}
	if to == MFADeleteEnabled && b.settings.lifecycle != nil {
		return errs.New(errs.Conflict, InvalidBucketState, "Mfa Authentication is not supported on a bucket with "+
			"lifecycle configuration. Delete lifecycle configuration before enabling Mfa Authentication.").On(b.Name)
	}
	p.MFADelete = uint8(cmp.Or(to, b.MFADelete))
	return nil
}
