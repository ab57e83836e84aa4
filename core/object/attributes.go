package object

import (
	"context"
	"errors"

	"github.com/aureole-cloud/aureole/core/iam"
	"github.com/aureole-cloud/aureole/core/object/rows"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Attributes describes an object. If the object was uploaded in parts, the result has a page of at most maxParts parts with
// numbers above partMarker. customer is the key of an object encrypted with SSE-C.
func (s *Service) Attributes(ctx context.Context, who iam.Principal, bucket, key, versionID string, maxParts, partMarker int, customer *CustomerKey) (*AttributesResult, error) {
	res, err := s.attributes(ctx, &who, bucket, key, versionID, maxParts, partMarker, customer)
	if err != nil {
		return nil, failed("object.Attributes", key, err)
	}
	return res, nil
}

func (s *Service) attributes(ctx context.Context, who *iam.Principal, bucketName, key, version string, max, marker int, customer *CustomerKey) (*AttributesResult, error) {
	q := accessRequest{action: byVersion(version, actGetObject, actGetObjectVersion), key: key, version: version}
	b, err := s.authorizeBucketFor(ctx, who, bucketName, q)
	if err != nil {
		return nil, err
	}
	if err := s.allowVersion(ctx, who, byVersion(version, actGetObjectAttributes, actGetVersionAttributes), b, key, version); err != nil {
		return nil, err
	}
	var wrong error
	if max < 0 || marker < 0 {
		wrong = invalidArgument("Argument max-parts and part-number-marker must be integers between 0 and 2147483647")
	}
	for moves := 0; ; moves++ {
		b, f, err := s.authorizeObject(ctx, who, bucketName, q, wrong)
		if err != nil {
			return nil, err
		}
		if err := s.admitReader(&f.Detail, customer); err != nil {
			return nil, err
		}
		res := &AttributesResult{Info: s.info(ctx, b, key, f)}
		res.Encryption = encryptionOf(&f.Detail, customer)
		if !f.Is(rows.FlagMultipart) {
			return res, nil
		}
		err = s.partsPage(ctx, b, key, f.ID, min(max, MaxListKeys), marker, res)
		if err == nil || !isMoved(err) || moves == maxMoves || !s.moved(ctx, b, key, f) {
			return res, err
		}
	}
}

// partsPage adds a page of the parts of a completed object to res.
func (s *Service) partsPage(ctx context.Context, b *bucket, key string, id rows.VersionID, max, marker int, res *AttributesResult) error {
	m, err := s.manifestOf(ctx, b, key, id)
	if err != nil || max == 0 {
		return err
	}
	return m.Each(m.OrdinalAfter(marker), func(_ int, _ int64, p *rows.Part) bool {
		if p.Number <= marker {
			return true
		}
		if len(res.Parts) == max {
			res.Truncated = true
			return false
		}
		res.Parts = append(res.Parts, toPart(&rows.UploadedPart{Part: *p}))
		res.NextPart = p.Number
		return true
	})
}

// UsageOf returns what a bucket holds.
func (s *Service) UsageOf(ctx context.Context, who iam.Principal, bucket string) (Usage, error) {
	b, err := s.authorizeBucket(ctx, &who, actListBucket, bucket, "")
	if err != nil {
		return Usage{}, failed("object.UsageOf", bucket, err)
	}
	u, err := s.usage(ctx, b)
	return u, failed("object.UsageOf", bucket, err)
}

func (s *Service) usage(ctx context.Context, b *bucket) (Usage, error) {
	view, err := s.kv.View(ctx, b.shards.Home())
	if err != nil {
		return Usage{}, err
	}
	defer view.Close()
	read := func(counter byte) int64 {
		v, gerr := view.Get(rows.CounterKey(b.ID, counter))
		if errors.Is(gerr, kv.ErrNotFound) {
			return 0
		}
		n := int64(0)
		if gerr == nil {
			n, gerr = kv.DecodeCounter(v.Data)
		}
		err = errors.Join(err, gerr)
		return n
	}
	u := Usage{
		Versions: read(rows.CntVersions), Bytes: read(rows.CntBytes),
		Uploads: read(rows.CntUploads), UploadBytes: read(rows.CntUploadBytes),
	}
	u.Objects = u.Versions - read(rows.CntMarkers)
	return u, err
}
