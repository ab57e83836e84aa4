package object

import (
	"context"
	"errors"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// QuotaService reports bucket usage and sets bucket quotas. It enforces both bucket and account quotas.
type QuotaService struct {
	kv       kv.Store
	catalog  *catalog
	access   *authorizer
	accounts *quota.Service
	blobs    *blobpool.Pool
}

// Quota limits what a bucket may hold. A field that is zero sets no limit. Objects
// counts all versions, and Bytes includes all versions and the parts of uploads that are not completed. A new quota
// deletes nothing, and deletes are never refused: only growth beyond the quota is.
type Quota struct {
	Objects int64
	Bytes   int64
}

// IsZero reports whether there is no limit.
func (q Quota) IsZero() bool { return q == Quota{} }

func (q Quota) validate() error {
	if q.Objects < 0 || q.Bytes < 0 {
		return invalidArgument("A quota cannot be negative")
	}
	return nil
}

// growth is the usage that a commit adds to a bucket.
type growth struct {
	objects, bytes, parts int64 // bytes of versions, and of parts of uploads
}

func (g growth) grows() bool { return g.objects > 0 || g.bytes+g.parts > 0 }

// reserve returns an error if the growth exceeds the quota of the bucket or of its account. It adds the quota of the
// bucket to the conditions of the batch, so that concurrent writers cannot exceed it together. The buckets of an
// account are in several shards; see quota.Service.Reserve. The caller must call done with the outcome of the commit.
func (s *QuotaService) reserve(
	ctx context.Context, b *bucket, batch *kv.Batch, g growth,
) (done func(ok bool), err error) {
	if !g.grows() {
		return quota.NothingReserved, nil
	}
	if !b.Quota.IsZero() {
		if err := s.checkBucketQuota(ctx, b, batch, g); err != nil {
			return nil, err
		}
	}
	return s.reserveInAccount(ctx, b.Owner.AccountID, g)
}

func (s *QuotaService) checkBucketQuota(ctx context.Context, b *bucket, batch *kv.Batch, g growth) error {
	q := b.Quota
	if q.Objects > 0 && g.objects > 0 {
		n, err := s.counter(ctx, b, rows.CntVersions)
		if err != nil {
			return err
		}
		if n+g.objects > q.Objects {
			return quotaExceeded(b.Name)
		}
		batch.IfCounterAtMost(b.counter(rows.CntVersions), q.Objects)
	}
	if q.Bytes > 0 && g.bytes+g.parts > 0 {
		bytes, err := s.counter(ctx, b, rows.CntBytes)
		if err != nil {
			return err
		}
		parts, err := s.counter(ctx, b, rows.CntUploadBytes)
		if err != nil {
			return err
		}
		if bytes+parts+g.bytes+g.parts > q.Bytes {
			return quotaExceeded(b.Name)
		}
		// A condition can have only one counter. For the other one, use the value that was just read.
		if g.bytes > 0 {
			batch.IfCounterAtMost(b.counter(rows.CntBytes), q.Bytes-max(parts+g.parts, 0))
		} else {
			batch.IfCounterAtMost(b.counter(rows.CntUploadBytes), max(q.Bytes-bytes-g.bytes, 0))
		}
	}
	return nil
}

func quotaExceeded(of string) error {
	return errs.New(errs.Limit, QuotaExceeded, "The quota of %s would be exceeded.", of)
}

// counter returns the value of a counter of a bucket.
func (s *QuotaService) counter(ctx context.Context, b *bucket, which byte) (int64, error) {
	v, err := s.kv.Get(ctx, b.shards.Home(), b.counter(which))
	if errors.Is(err, kv.ErrNotFound) {
		return 0, nil
	} else if err != nil {
		return 0, err
	}
	return kv.DecodeCounter(v.Data)
}

// QuotaUsage is the quota of a bucket and its usage.
type QuotaUsage struct {
	Quota
	Bucket  string
	Account string // the owner of the bucket
	Used    Quota
}

// SetBucketQuota sets the quota of a bucket. It is for operators and does not authorize.
func (s *QuotaService) SetBucketQuota(ctx context.Context, name string, q Quota) error {
	err := q.validate()
	if err == nil {
		err = s.setBucketQuota(ctx, name, q)
	}
	return failed("object.SetBucketQuota", name, err)
}

func (s *QuotaService) setBucketQuota(ctx context.Context, name string, q Quota) error {
	b, err := s.catalog.loadBucket(ctx, name)
	if err != nil {
		return err
	}
	err = s.catalog.commitToBucket(ctx, b, b.shards.Home(), func(b *bucket, batch *kv.Batch) error {
		p := b.stateRecord()
		p.QuotaObjects, p.QuotaBytes = q.Objects, q.Bytes
		batch.Put(b.stateRow, rows.Encode(p))
		return nil
	})
	s.catalog.cache.drop(name)
	return err
}

// BucketQuota returns the quota of a bucket and its usage.
func (s *QuotaService) BucketQuota(ctx context.Context, name string) (QuotaUsage, error) {
	b, err := s.catalog.loadBucket(ctx, name)
	var u Usage
	if err == nil {
		u, err = s.usage(ctx, b.shards.Home(), b.ID)
	}
	if err != nil {
		return QuotaUsage{}, failed("object.BucketQuota", name, err)
	}
	return QuotaUsage{Quota: b.Quota, Bucket: name, Account: b.Owner.AccountID, Used: u.quota()}, nil
}

func (u Usage) quota() Quota { return Quota{Objects: u.Versions, Bytes: u.Bytes + u.UploadBytes} }

// List returns the quotas of all buckets that have one.
func (s *QuotaService) List(ctx context.Context) ([]QuotaUsage, error) {
	all, err := s.listQuotas(ctx)
	return all, failed("object.Quotas", "", err)
}

func (s *QuotaService) listQuotas(ctx context.Context) ([]QuotaUsage, error) {
	var all []QuotaUsage
	names, err := s.catalog.bucketNames(ctx, []byte(rows.CtlName))
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		var u QuotaUsage
		b, err := s.catalog.loadBucket(ctx, name)
		if err == nil && !b.Quota.IsZero() {
			u, err = s.BucketQuota(ctx, name)
		}
		if errs.KindOf(err) == errs.NotFound {
			continue // the bucket is being created or deleted
		} else if err != nil {
			return nil, err
		}
		if !u.IsZero() {
			all = append(all, u)
		}
	}
	return all, nil
}

// UsageOf returns a bucket's usage.
func (s *QuotaService) UsageOf(ctx context.Context, who iam.Principal, bucket string) (Usage, error) {
	b, err := s.access.authorizeBucket(ctx, &who, actListBucket, bucket, "")
	if err != nil {
		return Usage{}, failed("object.UsageOf", bucket, err)
	}
	u, err := s.usage(ctx, b.shards.Home(), b.ID)
	return u, failed("object.UsageOf", bucket, err)
}

// Space returns the bytes that a bucket holds, and how many more fit into its quota, into that of its account, and on
// the devices. It does not authorize.
func (s *QuotaService) Space(ctx context.Context, bucket string) (used, available int64, err error) {
	u, err := s.BucketQuota(ctx, bucket)
	if err != nil {
		return 0, 0, err
	}
	available = blobpool.CapacityOf(s.blobs.Ring(), s.blobs.Usage()).Available
	// u.Bytes is the bucket's quota; 0 means none.
	if u.Bytes > 0 {
		available = min(available, u.Bytes-u.Used.Bytes)
	}
	if limit := s.accounts.Limit(u.Account, quota.Bytes); limit != quota.Unlimited {
		ofAccount, err := s.accounts.Used(ctx, u.Account, quota.Bytes)
		if err != nil {
			return 0, 0, failed("object.Space", bucket, err)
		}
		available = min(available, limit-ofAccount)
	}
	return u.Used.Bytes, max(available, 0), nil
}

// EachUsage calls found for up to limit buckets of all tenants, sorted by name, beginning at the name from. next is the
// name to resume from, even after an error, or empty at the end. It does not authorize.
func (s *QuotaService) EachUsage(
	ctx context.Context, from string, limit int, found func(*Bucket, Usage),
) (next string, _ error) {
	var names []string
	err := kv.Read(ctx, s.kv, kv.Control, func(view kv.View) error {
		it := view.Scan(kv.ScanOptions{Lower: rows.NameKey(from), Upper: keys.PrefixEnd([]byte(rows.CtlName))})
		for ok := it.First(); ok && len(names) <= limit; ok = it.Next() {
			names = append(names, string(it.Key()[len(rows.CtlName):]))
		}
		return it.Close()
	})
	if err != nil {
		return from, err
	}
	for n, name := range names {
		if n == limit {
			return name, nil
		}
		var u Usage
		b, err := s.catalog.loadBucket(ctx, name)
		if err == nil {
			u, err = s.usage(ctx, b.shards.Home(), b.ID)
		}
		if err == nil && b.Owner.AccountID != quota.SystemAccount {
			found(&b.Bucket, u)
		} else if err != nil && errs.KindOf(err) != errs.NotFound { // the bucket may be being created or deleted
			return name, err
		}
	}
	return "", nil
}

// usage returns the total usage of the given buckets. All of them must have their counters in the given shard.
func (s *QuotaService) usage(ctx context.Context, home kv.Shard, buckets ...rows.BucketID) (Usage, error) {
	sums := make(map[byte]int64)
	err := kv.Read(ctx, s.kv, home, func(view kv.View) (err error) {
		for i := 0; i < len(buckets) && err == nil; i++ {
			it := view.Scan(rows.Span(rows.FamCounter, buckets[i], nil))
			for ok := it.First(); ok && err == nil; ok = it.Next() {
				var n int64
				n, err = kv.DecodeCounter(it.Value())
				// The key's last byte identifies the counter.
				sums[it.Key()[len(it.Key())-1]] += n
			}
			err = errors.Join(err, it.Close())
		}
		return err
	})
	return Usage{
		Objects: sums[rows.CntVersions] - sums[rows.CntMarkers], Versions: sums[rows.CntVersions],
		Bytes: sums[rows.CntBytes], Uploads: sums[rows.CntUploads], UploadBytes: sums[rows.CntUploadBytes],
	}, err
}

// Usage describes how much a bucket stores.
type Usage struct {
	Objects     int64 // versions without delete markers
	Versions    int64 // versions and delete markers
	Bytes       int64 // total size of all versions
	Uploads     int64 // multipart uploads that are not completed
	UploadBytes int64 // total size of their parts
}
