package object

import (
	"cmp"
	"context"

	"github.com/aureole-cloud/aureole/core/base/checksum"
	"github.com/aureole-cloud/aureole/core/base/compat"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/core/s3/object/tagging"
)

// Copy copies an object. Copying an object onto itself replaces its metadata. A copy within a bucket shares the blobs
// of its source if it keeps the encryption and the checksums.
func (s *Service) Copy(ctx context.Context, who iam.Principal, in *CopyInput) (*CopyResult, error) {
	res, err := s.copy(ctx, &who, in)
	if err != nil {
		return nil, failed("object.Copy", in.Key, err)
	}
	return res, nil
}

func (s *Service) copy(ctx context.Context, who *iam.Principal, in *CopyInput) (*CopyResult, error) {
	b, err := s.access.authorizeBucket(ctx, who, actPutObject, in.Bucket, in.Key)
	if err != nil {
		return nil, err
	}
	class, err := s.writer.checkNewObject(in.Key, in.Metadata, in.Tags, in.StorageClass)
	if err != nil {
		return nil, err
	}
	switch {
	case in.SrcRange.Kind != RangeNone:
		return nil, invalidRequest("A copy source range is for UploadPartCopy only.")
	case in.isInvalidSelfCopy() && b.Encryption.Method == EncryptNone:
		return nil, invalidRequest("This copy request is illegal because it is trying to copy an object to itself " +
			"without changing " +
			"the object's metadata, storage class, website redirect location or encryption attributes.")
	}
	if err := s.writer.checkNewLock(ctx, who, b, in.Key, in.Lock); err != nil {
		return nil, err
	}
	if err := s.access.mayCompare(ctx, who, b, in.Key, "", in.Conditions); err != nil {
		return nil, err
	}
	ownership, err := s.access.resolveOwnerAndACL(ctx, who, b, in.Key, &in.ACL)
	if err != nil {
		return nil, err
	}
	if err := s.writer.checkEarly(ctx, b, in.Key, in.Conditions); err != nil {
		return nil, err
	}
	src, env, err := s.prepareCopy(ctx, who, b, in)
	if err != nil {
		return nil, err
	}
	defer src.body.Close()
	tags := in.Tags
	if !in.ReplaceTags {
		tags = tagging.FromPairs(src.f.Detail.Tags)
	}
	if len(tags) > 0 {
		if err := s.access.allowValues(ctx, who, b, in.Key, requestTags(tags), actPutObjectTagging); err != nil {
			return nil, err
		}
	}

	rec := &record{
		Version: rows.Version{Class: class, Owner: ownership.owner}, defaultClass: in.StorageClass == "",
		requestedLock: in.Lock, cause: eventCause{bucketconfig.EventCopy, who},
	}
	headers, meta := in.Headers, in.Metadata
	if !in.ReplaceMetadata {
		headers, meta = src.f.Detail.Headers, metadataOf(&src.f.Detail)
		// The website redirect is not copied, because it belongs to the key and not to the content.
		headers.WebsiteRedirect = in.Headers.WebsiteRedirect
	}
	setMetadata(&rec.Detail, headers, meta, tags)
	rec.Detail.ACL = ownership.acl
	annotations, err := s.copyAnnotations(ctx, who, in, src, b, rec, env)
	if err != nil {
		return nil, err
	}
	defer annotations.releaseLeases()
	var res *PutResult
	if src.shared != "" {
		res, err = s.writer.storeShared(ctx, b, in.Key, rec, src, env, in.Conditions)
	} else {
		res, err = s.writer.store(ctx, b, in.Key, rec, &bodySource{
			body: src.body, size: src.length, inline: s.bodies.inlineLimit,
			compute: src.algorithms(in.ChecksumAlgorithm),
		}, env, in.Conditions)
	}
	if err != nil {
		if outcomeKnown(err) {
			annotations.drop(ctx)
		}
		return nil, err
	}
	return &CopyResult{PutResult: *res, SrcVersionID: src.version, SrcSize: src.f.Size}, nil
}

// isInvalidSelfCopy reports whether the copy would change nothing. Copying an old version makes it the current one,
// which is a change. If the bucket has a default encryption of its own, Amazon accepts every copy, since the copy may
// change the encryption; the server's default does not count. An object encrypted with SSE-C is decrypted by a copy
// without a new customer key, which is a change, too.
func (in *CopyInput) isInvalidSelfCopy() bool {
	return in.SrcBucket == in.Bucket && in.SrcKey == in.Key && in.SrcVersionID == "" &&
		!in.ReplaceMetadata && in.StorageClass == "" && in.Headers.WebsiteRedirect == "" &&
		in.Encryption == (Encryption{}) && in.SrcCustomer == nil
}

// copySource is the opened source of a copy.
type copySource struct {
	bucket  *bucket
	f       found
	body    Body
	length  int64
	version string
	probed  bool // body has only the first byte

	shared   rows.SharedBody // set if the copy is to share the object data
	manifest [][]byte        // the chunks of the manifest of shared object data, if it has one
}

// algorithms returns the checksum algorithms for the copy: the requested one, else those of the source, else the
// default.
func (src *copySource) algorithms(requested checksum.Algorithm) []checksum.Algorithm {
	switch {
	case requested != checksum.None:
		return []checksum.Algorithm{requested}
	case len(src.f.Sums) == 0:
		return defaultChecksums
	}
	return algorithmsOf(src.f.Sums)
}

// checkSourceRange checks the range and the size that are to be copied.
func (in *CopyInput) checkSourceRange(d *compat.Dialect, size int64) error {
	n := size
	if in.SrcRange.Kind != RangeNone {
		off, length, ok := in.SrcRange.resolve(size)
		switch {
		// Unlike a GET range, a copy range needs both ends, and both must lie within the object.
		case ok && in.SrcRange.Kind == RangeFromTo && in.SrcRange.Last < size && off >= 0:
		case d.CopyRangeUnsatisfied:
			return errs.New(errs.RangeUnsatisfied, InvalidRange, "The requested range is not satisfiable")
		case !ok:
			return invalidRequest("The specified copy range is invalid for the source object size")
		default:
			e := errs.New(errs.Invalid, InvalidRange, "")
			e.Detail = map[string]string{"ActualObjectSize": itoa(size)}
			return e
		}
		n = length
	}
	if n > MaxPutSize {
		return invalidRequest("The specified copy source is larger than the maximum allowable size for a copy "+
			"source: %d", int64(MaxPutSize))
	}
	return nil
}

// UploadPartCopy copies an object, or a range of it, to a part of an upload. in.UploadID and in.PartNumber name the
// part.
func (s *UploadService) UploadPartCopy(ctx context.Context, who iam.Principal, in *CopyInput) (*CopyResult, error) {
	res, err := s.uploadPartCopy(ctx, &who, in)
	if err != nil {
		return nil, failed("object.UploadPartCopy", in.Key, err)
	}
	return res, nil
}

func (s *UploadService) uploadPartCopy(ctx context.Context, who *iam.Principal, in *CopyInput) (*CopyResult, error) {
	b, u, err := s.authorizeUpload(ctx, who, in.Bucket, in.Key, in.UploadID)
	if err != nil {
		return nil, err
	}
	if err := checkPartNumber(in.PartNumber); err != nil {
		return nil, err
	}
	if u == nil {
		return nil, cmp.Or(s.catalog.checkBucketExists(ctx, b), error(noSuchUpload(in.Key, in.UploadID)))
	}
	key, err := s.keyring.uploadKey(ctx, who, objectName{b.Name, in.Key}, u, in.Encryption.Customer)
	if err != nil {
		return nil, err
	}
	src, err := s.reader.openSource(ctx, who, in)
	if err != nil {
		return nil, err
	}
	defer src.body.Close()
	// -1 disables inline storage: parts are always stored in blobs.
	body := bodySource{body: src.body, size: src.length, inline: -1}
	res, err := s.storePart(ctx, b, in.Key, u, in.PartNumber, &body, key)
	if err != nil {
		return nil, err
	}
	if in.Encryption.Customer != nil {
		res.Encryption.CustomerMD5 = in.Encryption.Customer.MD5()
	}
	if !u.Requested { // the default checksum is stored, but the response has it only if the client asked for one
		res.Checksums = nil
	}
	return &CopyResult{PutResult: *res, SrcVersionID: src.version, SrcSize: src.f.Size}, nil
}
