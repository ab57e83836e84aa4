package object

import (
	"context"

	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
)

// Attributes describes an object. If the object was uploaded in parts, the result has a page of at most maxParts parts
// with numbers above partMarker. customer is the key of an object encrypted with SSE-C.
func (s *Service) Attributes(
	ctx context.Context, who iam.Principal, bucket, key, versionID string, maxParts, partMarker int,
	customer *CustomerKey,
) (*AttributesResult, error) {
	res, err := s.attributes(ctx, &who, bucket, key, versionID, maxParts, partMarker, customer)
	if err != nil {
		return nil, failed("object.Attributes", key, err)
	}
	return res, nil
}

func (s *Service) attributes(
	ctx context.Context, who *iam.Principal, bucketName, key, version string, max, marker int, customer *CustomerKey,
) (*AttributesResult, error) {
	q := accessRequest{action: byVersion(version, actGetObject, actGetObjectVersion), key: key, version: version}
	b, err := s.access.authorizeBucketFor(ctx, who, bucketName, q)
	if err != nil {
		return nil, err
	}
	if err := s.access.allowVersion(ctx, who, byVersion(version, actGetObjectAttributes, actGetVersionAttributes), b,
		key, version); err != nil {
		return nil, err
	}
	// authorizeObject reports requestErr only to an authorized caller.
	var requestErr error
	if max < 0 || marker < 0 {
		requestErr = invalidArgument(
			"Argument max-parts and part-number-marker must be integers between 0 and 2147483647")
	}
	for moves := 0; ; moves++ {
		b, f, err := s.access.authorizeObject(ctx, who, bucketName, q, requestErr)
		if err != nil {
			return nil, err
		}
		if err := s.keyring.admitReader(&f.Detail, customer); err != nil {
			return nil, err
		}
		res := &AttributesResult{Info: s.reader.info(ctx, b, key, f)}
		res.Encryption = encryptionOf(&f.Detail, customer)
		if !f.Is(rows.FlagMultipart) {
			return res, nil
		}
		err = s.partsPage(ctx, b, key, f.ID, min(max, MaxListKeys), marker, res)
		// Retry only if the part list is missing because the object was concurrently replaced or deleted.
		if err == nil || !isMoved(err) || moves == maxMoves || !s.index.moved(ctx, b, key, f) {
			return res, err
		}
	}
}

// partsPage adds a page of the parts of a completed object to res.
func (s *Service) partsPage(
	ctx context.Context, b *bucket, key string, id rows.VersionID, max, marker int, res *AttributesResult,
) error {
	m, err := s.index.manifestOf(ctx, b, key, id)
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
