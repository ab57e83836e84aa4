package object

import (
	"context"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// meterAccounts registers S3's per-account usage meters with the quota service.
func (s *QuotaService) meterAccounts() {
	s.accounts.AddMeter(quota.Objects, func(ctx context.Context, account string) (int64, error) {
		sum, err := s.AccountUsage(ctx, account)
		return sum.Versions, err
	})
	s.accounts.AddMeter(quota.Uploads, func(ctx context.Context, account string) (int64, error) {
		sum, err := s.AccountUsage(ctx, account)
		return sum.Uploads, err
	})
	s.accounts.AddMeter(quota.Buckets, func(ctx context.Context, account string) (int64, error) {
		n, err := s.BucketCount(ctx, account)
		return int64(n), err
	})
	s.accounts.AddMeter(quota.Bytes, func(ctx context.Context, account string) (int64, error) {
		sum, err := s.AccountUsage(ctx, account)
		return sum.quota().Bytes, err
	})
}

// reserveInAccount counts growth against the quotas of an account before it is committed. The caller must call done
// with the outcome of the commit.
func (s *QuotaService) reserveInAccount(ctx context.Context, account string, g growth) (done func(ok bool), err error) {
	// g.parts is the bytes in incomplete multipart uploads.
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

// AccountUsage returns the total usage of an account's buckets. It does not authorize.
func (s *QuotaService) AccountUsage(ctx context.Context, account string) (Usage, error) {
	byShard := make(map[kv.Shard][]rows.BucketID)
	err := s.catalog.scanControl(ctx, rows.AccountPrefix(account), func(_ string, value []byte) error {
		var rec rows.Bucket
		err := rows.Decode(value, &rec)
		// A bucket's usage counters are in its home shard, so read each shard once.
		home := s.catalog.shards.Bucket(rows.BucketID(rec.ID)).Home()
		byShard[home] = append(byShard[home], rows.BucketID(rec.ID))
		return err
	})
	if err != nil {
		return Usage{}, err
	}
	var mu sync.Mutex
	var sum Usage
	reading, ctx := errgroup.WithContext(ctx)
	reading.SetLimit(4) // a database has few connections, and listings need them too
	for home, buckets := range byShard {
		reading.Go(func() error {
			u, err := s.usage(ctx, home, buckets...)
			mu.Lock()
			defer mu.Unlock()
			sum = Usage{
				Objects: sum.Objects + u.Objects, Versions: sum.Versions + u.Versions, Bytes: sum.Bytes + u.Bytes,
				Uploads: sum.Uploads + u.Uploads, UploadBytes: sum.UploadBytes + u.UploadBytes,
			}
			return err
		})
	}
	if err := reading.Wait(); err != nil {
		return Usage{}, failed("object.AccountUsage", "", err)
	}
	return sum, nil
}

// BucketCount returns the number of an account's buckets.
func (s *QuotaService) BucketCount(ctx context.Context, account string) (int, error) {
	names, err := s.catalog.bucketNames(ctx, rows.AccountPrefix(account))
	return len(names), err
}
