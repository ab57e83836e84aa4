package object

import (
	"bytes"
	"context"
	"errors"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/core/s3/object/storageclass"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// meterBytes records in batch, for billing, that the bucket's size in a storage class changes by n bytes.
func (b *bucket) meterBytes(batch *kv.Batch, now kv.Time, class uint8, n int64) {
	meter.AddDelta(batch, now, rows.Metered(b.Owner.AccountID, b.Name), storageclass.UsageType(class), n)
}

// addPartBytes counts the bytes of parts, which are metered as STANDARD until their upload is completed.
func (b *bucket) addPartBytes(batch *kv.Batch, now kv.Time, n int64) {
	batch.Add(b.counter(rows.CntUploadBytes), n)
	b.meterBytes(batch, now, 0, n)
}

// storedBytes returns a version's size for quota and billing purposes.
func storedBytes(v *rows.Version) int64 {
	if v.Detail.Annotations != nil {
		return v.Size + v.Detail.Annotations.Bytes
	}
	return v.Size
}

// Stock implements meter.Locate. It tells the usage ledger how to recount a bucket's stored bytes, or returns nil if
// the account has no such bucket.
func (s *QuotaService) Stock(ctx context.Context, r meter.Resource) (*meter.Stock, error) {
	b, err := s.catalog.loadBucket(ctx, r.ID)
	if errs.KindOf(err) == errs.NotFound || err == nil && b.Owner.AccountID != r.Account {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	return &meter.Stock{
		Shard: b.shards.Home(), Type: storageclass.UsageType(0), Total: b.totalBytes, Count: b.countClasses,
	}, nil
}

func (b *bucket) totalBytes(v kv.View) (int64, error) {
	// If the bucket has been deleted, this yields the kv.ErrNotFound that the usage ledger expects.
	_, deleted := v.Get(b.stateRow)
	versions, err := controlstore.Counter(v, b.bytes)
	parts, unread := controlstore.Counter(v, b.counter(rows.CntUploadBytes))
	return versions + parts, errors.Join(deleted, err, unread)
}

// countClasses implements meter.Stock.Count. It adds the bytes in each storage class other than STANDARD to found. If
// it reaches the deadline, it returns the key to resume from.
func (b *bucket) countClasses(
	ctx context.Context, v kv.View, from []byte, deadline time.Time, found map[string]int64,
) (next []byte, err error) {
	for _, family := range []byte{rows.FamObject, rows.FamVersion} {
		// A key's first byte is its family. Skip the family that was finished before the resume key.
		if from != nil && from[0] != family {
			continue
		}
		it := v.Scan(rows.Span(family, b.ID, from))
		for ok := it.First(); ok && err == nil; ok = it.Next() {
			if time.Now().After(deadline) || ctx.Err() != nil {
				next = bytes.Clone(it.Key())
				break
			}
			var version rows.Version
			err = version.Decode(it.Value())
			if version.Class != 0 {
				found[storageclass.UsageType(version.Class)] += storedBytes(&version)
			}
		}
		if from, err = nil, errors.Join(err, it.Close(), ctx.Err()); next != nil || err != nil {
			break
		}
	}
	return next, err
}

// PayerOf returns the resource that a request is billed to: the bucket, or the requesting account under Requester Pays.
// The result is zero if there is no such bucket. PayerOf reads nothing from the metadata store if the bucket is cached.
func (s *ConfigService) PayerOf(ctx context.Context, bucket, account string) meter.Resource {
	b, err := s.catalog.named(ctx, bucket)
	switch {
	case err != nil:
		return meter.Resource{}
	case b.settings.requester && account != "" && account != b.Owner.AccountID:
		return rows.Metered(account, "")
	}
	return rows.Metered(b.Owner.AccountID, b.Name)
}
