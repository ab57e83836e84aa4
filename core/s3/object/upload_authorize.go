package object

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Only the request that creates an upload says how the object is stored, but every later request that writes to the
// upload needs s3:PutObject too. So the upload keeps the condition keys that describe the object, and those requests
// are authorized with them. As in Amazon S3, tags and grants are not among them.
var uploadKeys = [...]string{
	"s3:x-amz-acl", "s3:x-amz-storage-class", "s3:x-amz-website-redirect-location",
	"s3:x-amz-server-side-encryption", "s3:x-amz-server-side-encryption-aws-kms-key-id",
	"s3:x-amz-server-side-encryption-customer-algorithm",
	"s3:object-lock-mode", "s3:object-lock-retain-until-date", "s3:object-lock-remaining-retention-days",
	"s3:object-lock-legal-hold", "s3:object-lock-event-hold",
}

// keptConditions returns the condition keys that a new upload keeps: key, value, key, value …
func keptConditions(who *iam.Principal) (pairs []string) {
	if who.ContextKeys == nil {
		return nil
	}
	all := who.ContextKeys.Conditions()
	for _, key := range uploadKeys {
		if values := all[key]; len(values) > 0 {
			pairs = append(pairs, key, values[0])
		}
	}
	return pairs
}

// uploadContextKeys adds the condition keys that were saved with an upload to the current request's condition keys.
type uploadContextKeys struct {
	request iam.ContextKeys
	kept    []string
}

// Conditions implements iam.ContextKeys.
func (f uploadContextKeys) Conditions() map[string][]string {
	c := map[string][]string{}
	if f.request != nil {
		maps.Copy(c, f.request.Conditions())
	}
	for pair := range slices.Chunk(f.kept, 2) {
		c[pair[0]] = pair[1:]
	}
	return c
}

// Origin implements Origin.
func (f uploadContextKeys) Origin() (address, request, host string) {
	if o, ok := f.request.(Origin); ok {
		return o.Origin()
	}
	return "", "", ""
}

// authorizeUpload checks that a principal may write to an upload, and adds the upload's condition keys to
// who.ContextKeys. The upload is nil if it does not exist: the caller reports that after the errors in the request.
func (s *UploadService) authorizeUpload(
	ctx context.Context, who *iam.Principal, name, key, id string,
) (*bucket, *upload, error) {
	var u *upload
	var in rows.BucketID // ID of the upload's bucket
	// Look up the upload before authorizing, to get its condition keys. Not-found errors must wait until after
	// authorization.
	if b, err := s.catalog.bucket(ctx, name); err == nil && checkKey(key) == nil {
		var kept []string
		if u, err = s.index.findUpload(ctx, b, key, id); err == nil {
			kept, in = u.Conditions, b.ID
		} else if errs.ReasonOf(err) == NoSuchUpload {
			var done rows.CompletedUpload // a client may repeat the completion
			done, _, err = s.index.completedUpload(ctx, b, key, id)
			kept = done.Conditions
		}
		if err != nil && errs.KindOf(err) != errs.NotFound {
			return nil, nil, err
		}
		if len(kept) > 0 {
			who.ContextKeys = uploadContextKeys{who.ContextKeys, kept}
		}
	} else if err != nil && errs.KindOf(err) != errs.NotFound {
		return nil, nil, err
	}
	b, err := s.access.authorizeBucket(ctx, who, actPutObject, name, key)
	if err == nil {
		err = checkKey(key)
	}
	if err != nil || u == nil || in != b.ID { // the bucket may have been replaced between the two lookups
		return b, nil, err
	}
	return b, u, s.access.allowUpload(ctx, who, actPutObject, b, key, u)
}

// MayUploadPart returns the error that UploadPart would return for a principal without permission. Front ends call it
// before they have a body.
func (s *UploadService) MayUploadPart(ctx context.Context, who iam.Principal, bucket, key, uploadID string) error {
	_, _, err := s.authorizeUpload(ctx, &who, bucket, key, uploadID)
	return failed("object.UploadPart", key, err)
}

// completedUpload returns the stored record of a completed upload. ok is false if there is none.
func (ix *index) completedUpload(
	ctx context.Context, b *bucket, key, uploadID string,
) (done rows.CompletedUpload, ok bool, err error) {
	id, ok := rows.ParseVersionID(uploadID)
	if !ok {
		return done, false, nil
	}
	v, err := ix.kv.Get(ctx, b.shards.Of(key), rows.DoneKey(b.ID, key, id))
	if errors.Is(err, kv.ErrNotFound) {
		return done, false, nil
	} else if err != nil {
		return done, false, err
	}
	err = rows.Decode(v.Data, &done)
	return done, err == nil, err
}
