package object

import (
	"context"

	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/core/object/rows"
	"github.com/aureole-cloud/aureole/core/quota"
)

// meterAccounts shows what the buckets of accounts hold as the usage of their quotas.
func (s *QuotaService) meterAccounts() {
	s.accounts.AddMeter(quota.Objects, func(ctx context.Context, account string) (int64, error) {
		sum, err := s.sumAccountUsage(ctx, account)
		return sum.Objects, err
	})
	s.accounts.AddMeter(quota.Bytes, func(ctx context.Context, account string) (int64, error) {
		sum, err := s.sumAccountUsage(ctx, account)
		return sum.Bytes, err
	})
}

// reserveInAccount counts growth against the quotas of an account before it is committed. The caller must call done
// with the outcome of the commit.
func (s *QuotaService) reserveInAccount(ctx context.Context, account string, g growth) (done func(ok bool), err error) {
	bytesDone, err := s.accounts.Reserve(ctx, account, quota.Bytes, g.bytes+g.parts)
	if err != nil || s.accounts.Limit(account, quota.Objects) == quota.Unlimited {
		return bytesDone, err
	}
	objectsDone, err := s.accounts.Reserve(ctx, account, quota.Objects, g.objects)
	if err != nil {
		bytesDone(false)
		return nil, err
	}
	return func(ok bool) { bytesDone(ok); objectsDone(ok) }, nil
}

// sumAccountUsage returns the sum of what the buckets of an account hold.
func (s *QuotaService) sumAccountUsage(ctx context.Context, account string) (Quota, error) {
	names, err := s.catalog.bucketNames(ctx, rows.AccountPrefix(account))
	if err != nil {
		return Quota{}, err
	}
	var sum Quota
	for _, name := range names {
		b, err := s.catalog.bucket(ctx, name)
		if errs.KindOf(err) == errs.NotFound {
			continue // the bucket is being created or deleted, and is empty
		} else if err != nil {
			return Quota{}, err
		}
		u, err := s.usage(ctx, b)
		if err != nil {
			return Quota{}, err
		}
		sum.Objects += u.quota().Objects
		sum.Bytes += u.quota().Bytes
	}
	return sum, nil
}
