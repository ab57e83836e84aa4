package s3api

import (
	"strings"

	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/s3api/s3err"
	"github.com/aureole-cloud/aureole/s3api/s3xml"
)

// copyObject handles PUT /bucket/key with x-amz-copy-source
func copyObject(r *request) (*response, error) {
	acl, err := r.objectOptions()
	if err != nil {
		return nil, err
	}
	in, err := r.copyInput()
	if err != nil {
		return nil, err
	}
	in.ACL = acl
	if r.hasHeader("x-amz-copy-source-range") || r.hasHeader("Range") {
		return nil, s3err.Newf(s3err.InvalidRequest, "The specified copy operation does not support a range")
	}
	if in.Conditions, err = r.writeConditions(); err != nil {
		return nil, err
	}
	if in.ReplaceMetadata, err = r.directive("x-amz-metadata-directive"); err != nil {
		return nil, err
	}
	if in.ReplaceTags, err = r.directive("x-amz-tagging-directive"); err != nil {
		return nil, err
	}
	if in.NoAnnotations, err = r.withoutAnnotations(); err != nil {
		return nil, err
	}
	if in.ReplaceMetadata {
		in.Headers, in.Metadata = r.contentHeaders(), r.userMetadata()
	}
	// the website redirect is never copied, so the directive does not apply to it
	in.Headers.WebsiteRedirect = r.header("x-amz-website-redirect-location")
	if in.ReplaceTags {
		if in.Tags, err = r.taggingHeader(); err != nil {
			return nil, err
		}
	}
	in.StorageClass = r.header("x-amz-storage-class")
	if in.Lock, err = r.lockHeaders(); err != nil {
		return nil, err
	}
	if in.ChecksumAlgorithm, _, err = r.uploadChecksum(); err != nil {
		return nil, err
	}
	in.Encryption = r.encryption()
	// If this is slow, withKeepAlive sends status 200 and whitespace until the result is ready.
	return r.withKeepAlive(func() (*response, error) {
		res, err := r.srv.objects.Copy(r.ctx, r.who, in)
		if err != nil {
			return nil, sourceFailure(err, in)
		}
		return r.copied("CopyObjectResult", in, res), nil
	})
}

// copied returns the response to CopyObject and UploadPartCopy.
func (r *request) copied(root string, in *object.CopyInput, res *object.CopyResult) *response {
	// Remember the source for its bucket's access log and request metrics.
	r.source.Store(&copiedFrom{bucket: in.SrcBucket, key: in.SrcKey, version: in.SrcVersionID, size: res.SrcSize})
	x := s3xml.New(root, 512)
	x.Time("LastModified", res.LastModified)
	x.ETag(res.ETag)
	for i := range res.Checksums {
		x.Text("Checksum"+res.Checksums[i].Algorithm.String(), res.Checksums[i].Value)
	}
	if len(res.Checksums) > 0 && root == "CopyObjectResult" {
		x.Text("ChecksumType", res.Checksums[0].Type.String())
	}
	resp := &response{xml: x.Bytes()}
	// Unlike PutObject, a copy returns the version ID of a null version that it has created, but not that of a null
	// source (LocalStack's test_s3_copy_object_in_place_versioned and …_suspended_only, recorded).
	resp.set("x-amz-version-id", res.VersionID)
	resp.setExpiry(res.Expires)
	resp.setEncryption(&res.Encryption)
	if res.SrcVersionID != "null" {
		resp.set("x-amz-copy-source-version-id", res.SrcVersionID)
	}
	return resp
}

// copyInput returns the source and its conditions, which CopyObject and UploadPartCopy have in common.
func (r *request) copyInput() (*object.CopyInput, error) {
	if err := r.refuseBody(); err != nil {
		return nil, err
	}
	in := &object.CopyInput{Bucket: r.bucket, Key: r.key, SrcConditions: r.readConditions("x-amz-copy-source-")}
	var err error
	if in.SrcBucket, in.SrcKey, in.SrcVersionID, err = r.copySource(); err != nil {
		return nil, err
	}
	if in.SrcCustomer, err = r.customerKey(sourceCustomerPrefix); err != nil {
		return nil, err
	}
	return in, r.srv.checkExpectedOwner(r, in.SrcBucket, "x-amz-source-expected-bucket-owner")
}

// copySource returns the object that x-amz-copy-source names.
func (r *request) copySource() (bucket, key, version string, err error) {
	bucket, key, version, err = parseCopySource(r.header(hdrCopySource))
	if r.srv.cfg.Dialect.NoTenantNamed {
		bucket = withoutTenant(bucket)
	}
	return bucket, key, version, err
}

// parseCopySource parses x-amz-copy-source: bucket/key, with or without a leading slash, percent-encoded or not, and
// optionally followed by ?versionId=. The ARN of an access point is not supported.
func parseCopySource(v string) (bucket, key, version string, err error) {
	bad := func() (string, string, string, error) {
		return "", "", "", s3err.Argument("x-amz-copy-source", "x-amz-copy-source", "Invalid copy source object key")
	}
	if strings.HasPrefix(v, "arn:") {
		return "", "", "", s3err.Argument("x-amz-copy-source", v, "Invalid copy source object ARN")
	}
	path := v
	// The version begins at the last "?versionId=". Some clients do not encode question marks in keys.
	if i := strings.LastIndex(v, "?"); i >= 0 {
		if name, value, ok := strings.Cut(v[i+1:], "="); ok && name == "versionId" {
			path, version = v[:i], unescape(value)
			if version == "" {
				return "", "", "", s3err.Argument("x-amz-copy-source", v, "Version id cannot be the empty string")
			}
		}
	}
	path = strings.TrimPrefix(unescape(path), "/")
	bucket, key, _ = strings.Cut(path, "/")
	if bucket == "" || key == "" || !validKeyText(key) || !validKeyText(bucket) {
		return bad()
	}
	return bucket, key, version, nil
}

// directive parses a header whose value is COPY or REPLACE.
func (r *request) directive(header string) (replace bool, err error) {
	switch v := r.header(header); v {
	case "", "COPY":
		return false, nil
	case "REPLACE":
		return true, nil
	default:
		return false, s3err.Argument(header, v,
			"Unknown "+strings.TrimSuffix(strings.TrimPrefix(header, "x-amz-"), "-directive")+" directive.")
	}
}

// withoutAnnotations reports whether a header or a query parameter asks not to copy annotations.
func (r *request) withoutAnnotations() (bool, error) {
	v := r.effective(hdrAnnotationDirective)
	if v == "" || v == "COPY" || v == "EXCLUDE" {
		return v == "EXCLUDE", nil
	}
	return false, s3err.Argument(hdrAnnotationDirective, v, "Unknown annotation directive.")
}

// sourceFailure replaces the names in an error by those of the source, if the error is about the source.
func sourceFailure(err error, in *object.CopyInput) error {
	// The source is a delete marker.
	if e := markerFailure(err); e != nil {
		return e.With("Key", in.SrcKey)
	}
	e := s3err.From(err)
	switch e.Code {
	case s3err.NoSuchKey, s3err.NoSuchVersion:
		// Resource is the key that was not found, which may be the destination of a conditional copy.
		if s3err.Resource(err) != in.Key || in.SrcKey == in.Key {
			return e.With("Key", in.SrcKey)
		}
	case s3err.NoSuchBucket:
		if s3err.Resource(err) == in.SrcBucket {
			return e.With("BucketName", in.SrcBucket)
		}
	}
	return err
}
