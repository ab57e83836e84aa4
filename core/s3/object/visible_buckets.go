package object

import (
	"context"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
)

// VisibleBucket is the bucket information that a principal could see in listings.
type VisibleBucket struct {
	Name    string
	Created time.Time // zero unless the principal may list all buckets
	Usage   *Usage    // nil unless the principal may list all that the bucket holds
}

// VisibleBuckets returns up to limit buckets of the principal's account whose names begin with prefix and are greater
// than after. A principal that may not list all buckets gets those whose top directory it may list.
func (s *QuotaService) VisibleBuckets(
	ctx context.Context, who iam.Principal, prefix, after string, limit int,
) (visible []VisibleBucket, _ error) {
	const op = "object.VisibleBuckets"
	err := s.access.iam.Authorize(ctx,
		iam.Request{Principal: who, Action: actListAllMyBuckets, Resource: arnPrefix + "*"})
	if err != nil && errs.KindOf(err) != errs.Denied {
		return nil, failed(op, "", err)
	}
	listsAll := err == nil
	names, err := s.catalog.bucketNames(ctx, rows.AccountPrefix(who.AccountID))
	if err != nil {
		return nil, failed(op, "", err)
	}
	for _, name := range names {
		if len(visible) == limit {
			break
		}
		if name <= after || !strings.HasPrefix(name, prefix) {
			continue
		}
		v, err := s.visibleBucket(ctx, &who, name, listsAll)
		if err == nil {
			visible = append(visible, v)
		} else if kind := errs.KindOf(err); kind != errs.Denied && kind != errs.NotFound {
			return nil, failed(op, "", err)
		}
	}
	return visible, nil
}

func (s *QuotaService) visibleBucket(
	ctx context.Context, who *iam.Principal, name string, listsAll bool,
) (VisibleBucket, error) {
	v := VisibleBucket{Name: name}
	b, err := s.catalog.bucket(ctx, name)
	if err != nil {
		return v, err
	}
	if listsAll {
		v.Created = b.Created
	} else if err := s.access.allowList(ctx, who, actListBucket, b, "", "/", MaxListKeys); err != nil {
		return v, err
	}
	action := actListBucket
	if b.Versioning != VersioningOff { // the counters include old versions
		action = actListVersions
	}
	// Usage covers the whole bucket, so it requires permission to list without a prefix or delimiter.
	if err := s.access.allowList(ctx, who, action, b, "", "", MaxListKeys); errs.KindOf(err) == errs.Denied {
		return v, nil
	} else if err != nil {
		return v, err
	}
	u, err := s.usage(ctx, b.shards.Home(), b.ID)
	v.Usage = &u
	return v, err
}
