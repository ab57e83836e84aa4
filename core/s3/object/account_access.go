package object

import (
	"context"
	"errors"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// An account has a public access block for all its buckets, including future ones. It is combined with the block of
// each bucket: what either of them blocks is blocked. Source: S3 User Guide, "Blocking public access", "S3 applies the
// most restrictive combination".
const (
	actGetAccountAccess = "s3:GetAccountPublicAccessBlock"
	actPutAccountAccess = "s3:PutAccountPublicAccessBlock"
)

func accountAccessKey(account string) []byte { return append([]byte(rows.CtlAccess), account...) }

// readAccountAccess returns the public access block of an account. Without one it returns the zero value, which blocks
// nothing.
func readAccountAccess(view kv.View, account string) (bucketconfig.PublicAccessBlock, error) {
	v, err := view.Get(accountAccessKey(account))
	if errors.Is(err, kv.ErrNotFound) {
		return bucketconfig.PublicAccessBlock{}, nil
	} else if err != nil {
		return bucketconfig.PublicAccessBlock{}, err
	}
	return parseJSON[bucketconfig.PublicAccessBlock](v.Data)
}

// AccountPublicAccess returns the public access block of an account.
func (s *ConfigService) AccountPublicAccess(
	ctx context.Context, who iam.Principal, account string,
) (bucketconfig.PublicAccessBlock, error) {
	err := s.authorizeAccount(ctx, &who, actGetAccountAccess, account)
	var v kv.Value
	if err == nil {
		v, err = s.kv.Get(ctx, kv.Control, accountAccessKey(account))
	}
	if errors.Is(err, kv.ErrNotFound) {
		err = errs.New(errs.NotFound, NoSuchPublicAccessBlock, "The public access block configuration was not found")
	}
	if err != nil {
		return bucketconfig.PublicAccessBlock{}, failed("object.AccountPublicAccess", account, err)
	}
	return parseJSON[bucketconfig.PublicAccessBlock](v.Data)
}

// PutAccountPublicAccess replaces the public access block of an account. With a nil p it deletes the block; it is not
// an error if there is none.
func (s *ConfigService) PutAccountPublicAccess(
	ctx context.Context, who iam.Principal, account string, p *bucketconfig.PublicAccessBlock,
) error {
	return failed("object.PutAccountPublicAccess", account, s.putAccountAccess(ctx, &who, account, p))
}

func (s *ConfigService) putAccountAccess(
	ctx context.Context, who *iam.Principal, account string, p *bucketconfig.PublicAccessBlock,
) error {
	if err := s.authorizeAccount(ctx, who, actPutAccountAccess, account); err != nil {
		return err
	}
	err := controlstore.UpdateView(ctx, s.kv, "", func(v kv.View, batch *kv.Batch) error {
		own, err := loadAccountBlock(v, batch, account)
		if err != nil {
			return err
		} else if own.Changed != 0 {
			own.Changed = own.Changed.Next()
		}
		return planAccountBlock(batch, account, p, own.Changed)
	})
	// Every cached bucket includes its account's block.
	s.catalog.cache.clear()
	return err
}

// authorizeAccount checks that the principal may perform action on an account. Principals of other accounts are always
// denied.
func (s *ConfigService) authorizeAccount(ctx context.Context, who *iam.Principal, action, account string) error {
	if who.Anonymous || who.AccountID != account {
		return errs.New(errs.Denied, iam.AccessDenied, "Access Denied")
	}
	return s.iam.Authorize(ctx, iam.Request{Principal: *who, Action: action, Resource: "*", ResourceAccount: account})
}
