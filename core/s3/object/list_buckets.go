package object

import (
	"bytes"
	"context"
	"slices"

	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// ListBuckets returns a page of the buckets that the caller's account owns, sorted by name.
func (s *BucketService) ListBuckets(
	ctx context.Context, who iam.Principal, in ListBucketsInput,
) (*ListBucketsPage, error) {
	page, err := s.listBuckets(ctx, &who, in)
	if err != nil {
		return nil, failed("object.ListBuckets", "", err)
	}
	return page, nil
}

func (s *BucketService) listBuckets(
	ctx context.Context, who *iam.Principal, in ListBucketsInput,
) (*ListBucketsPage, error) {
	if err := s.iam.Authorize(ctx, iam.Request{
		Principal: *who, Action: actListAllMyBuckets, Resource: arnPrefix + "*",
	}); err != nil {
		return nil, err
	}
	if in.Max < 0 || in.Max > MaxListBuckets {
		return nil, invalidArgument("Argument max-buckets must be an integer between 1 and %d", MaxListBuckets)
	}
	max := in.Max
	if max == 0 {
		max = MaxListBuckets
	}
	view, err := s.kv.View(ctx, kv.Control)
	if err != nil {
		return nil, err
	}
	defer view.Close()
	head := rows.AccountPrefix(who.AccountID)
	prefix := append(slices.Clone(head), in.Prefix...)
	lower := prefix
	if after := keys.Next(append(slices.Clone(head), in.After...)); in.After != "" && bytes.Compare(after, lower) > 0 {
		lower = after
	}
	page := &ListBucketsPage{}
	it := view.Scan(kv.ScanOptions{Lower: lower, Upper: keys.PrefixEnd(prefix)})
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		var rec rows.Bucket
		if err = rows.Decode(it.Value(), &rec); err != nil {
			break
		}
		b := toBucket(&rec, string(it.Key()[len(head):]))
		// A bucket without a stored region is in the server's region.
		if region := b.Region; in.Region != "" && in.Region != region && (region != "" || in.Region != s.region) {
			continue
		}
		if len(page.Buckets) == max {
			page.Next = page.Buckets[max-1].Name
			break
		}
		page.Buckets = append(page.Buckets, b)
	}
	cerr := it.Close()
	if err == nil {
		err = cerr
	}
	return page, err
}

// HeadBucket describes a bucket to a principal that may list the bucket.
func (s *BucketService) HeadBucket(ctx context.Context, who iam.Principal, name string) (Bucket, error) {
	return s.Authorize(ctx, who, actListBucket, name, "")
}

// Authorize describes a bucket to a principal that may do an action, such as "s3:GetBucketLocation", to a key of the
// bucket, or to the bucket itself if key is empty.
func (s *BucketService) Authorize(ctx context.Context, who iam.Principal, action, name, key string) (Bucket, error) {
	b, err := s.access.authorizeBucket(ctx, &who, action, name, key)
	if err == nil {
		err = s.catalog.checkBucketExists(ctx, b)
	}
	if err != nil {
		return Bucket{}, failed("object.Authorize", name, err)
	}
	return b.Bucket, nil
}

// Owner returns the owner of a bucket. Front ends use it to check the account that a client expects. It does not
// authorize.
func (s *BucketService) Owner(ctx context.Context, name string) (Owner, error) {
	b, err := s.catalog.bucket(ctx, name)
	if err != nil {
		return Owner{}, failed("object.Owner", name, err)
	}
	return b.Owner, nil
}
