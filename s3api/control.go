package s3api

import (
	"strings"

	"github.com/aureole-cloud/aureole/core/s3/object/tagging"
	"github.com/aureole-cloud/aureole/s3api/s3err"
	"github.com/aureole-cloud/aureole/s3api/s3xml"
)

// S3 Control is the S3 API for accounts. Its requests have paths of their own, and may have the account in front of the
// host name. Neither names a bucket. This server implements the bucket tags, which Terraform's provider reads and
// writes with this API, and the public access block of the account. Errors are enclosed in an additional element.
const (
	controlPrefix  = "/v20180820/"
	hdrAccountID   = "x-amz-account-id"
	controlSpace   = "http://awss3control.amazonaws.com/doc/2018-08-20/"
	bucketResource = "arn:aws:s3:::"

	accountAccessPath = controlPrefix + "configuration/publicAccessBlock"
)

// isControl reports whether a request is for S3 Control. A request for an object in a bucket named v20180820 is not:
// only those for S3 Control name the account.
func (r *request) isControl(path string) bool {
	return r.hasHeader(hdrAccountID) && strings.HasPrefix(unescape(path), controlPrefix)
}

// bucketInARN returns the bucket with the ARN in the path.
func (r *request) bucketInARN() (string, error) {
	kind, arn, _ := strings.Cut(strings.TrimPrefix(unescape(r.rawPath), controlPrefix), "/")
	if kind != "tags" {
		return "", s3err.New(s3err.NotImplemented)
	}
	bucket, ok := strings.CutPrefix(arn, bucketResource)
	if !ok || bucket == "" || strings.Contains(bucket, "/") {
		return "", s3err.Newf(s3err.InvalidRequest, "The ARN %.256q is not a bucket ARN", arn)
	}
	return bucket, nil
}

// taggedBucket is like bucketInARN, but returns an error unless the account in the request owns the bucket.
func (r *request) taggedBucket() (string, error) {
	bucket, err := r.bucketInARN()
	if err != nil {
		return "", err
	}
	owner, err := r.srv.objects.Buckets.Owner(r.ctx, bucket)
	if err != nil {
		return "", err
	}
	if owner.AccountID != r.header(hdrAccountID) {
		return "", s3err.New(s3err.AccessDenied)
	}
	return bucket, nil
}

// listTagsForResource handles GET /v20180820/tags/arn
func listTagsForResource(r *request) (*response, error) {
	bucket, err := r.taggedBucket()
	if err != nil {
		return nil, err
	}
	tags, err := r.srv.objects.Buckets.ResourceTags(r.ctx, r.who, bucket)
	if err != nil {
		return nil, err
	}
	x := s3xml.NewIn(controlSpace, "ListTagsForResourceResult", 256+len(tags)*96)
	x.Open("Tags")
	for i := range tags {
		x.Open("Tag")
		x.Text("Key", tags[i].Key)
		x.Text("Value", tags[i].Value)
		x.Close("Tag")
	}
	x.Close("Tags")
	resp := r.ok()
	resp.xml = x.Bytes()
	return resp, nil
}

// tagResource handles POST /v20180820/tags/arn
func tagResource(r *request) (*response, error) {
	bucket, err := r.taggedBucket()
	if err != nil {
		return nil, err
	}
	var in s3xml.TagResourceRequest
	if err := r.readXML("TagResourceRequest", r.srv.cfg.Limits.XMLBody, optionalDigest, &in); err != nil {
		return nil, err
	}
	tags, err := tagList(in.Tags)
	if err != nil {
		return nil, err
	}
	if err := r.srv.objects.Buckets.TagResource(r.ctx, r.who, bucket, tags); err != nil {
		return nil, err
	}
	return r.noContent(), nil
}

// untagResource handles DELETE /v20180820/tags/arn?tagKeys=
func untagResource(r *request) (*response, error) {
	bucket, err := r.taggedBucket()
	if err != nil {
		return nil, err
	}
	var names []string
	for i := range r.query {
		if r.query[i].Name == "tagKeys" {
			names = append(names, r.query[i].Value)
		}
	}
	if len(names) == 0 || len(names) > tagging.MaxOfBucket {
		return nil, s3err.Newf(s3err.InvalidRequest, "Between 1 and %d tag keys must be given", tagging.MaxOfBucket)
	}
	if err := r.srv.objects.Buckets.UntagResource(r.ctx, r.who, bucket, names); err != nil {
		return nil, err
	}
	return r.noContent(), nil
}

// getAccountAccess handles GET /v20180820/configuration/publicAccessBlock
func getAccountAccess(r *request) (*response, error) {
	p, err := r.srv.objects.Configs.AccountPublicAccess(r.ctx, r.who, r.header(hdrAccountID))
	if err != nil {
		return nil, err
	}
	resp := r.ok()
	resp.xml = accessBlockXML(s3xml.NewIn(controlSpace, "PublicAccessBlockConfiguration", 512), p)
	return resp, nil
}

// putAccountAccess handles PUT /v20180820/configuration/publicAccessBlock
func putAccountAccess(r *request) (*response, error) {
	in, err := r.readAccessBlock()
	if err != nil {
		return nil, err
	}
	if err := r.srv.objects.Configs.PutAccountPublicAccess(r.ctx, r.who, r.header(hdrAccountID), &in); err != nil {
		return nil, err
	}
	return r.ok(), nil
}

// deleteAccountAccess handles DELETE /v20180820/configuration/publicAccessBlock
func deleteAccountAccess(r *request) (*response, error) {
	// A nil configuration deletes the setting.
	if err := r.srv.objects.Configs.PutAccountPublicAccess(r.ctx, r.who, r.header(hdrAccountID), nil); err != nil {
		return nil, err
	}
	return r.noContent(), nil
}

// controlError returns the body of an error response of S3 Control.
func (r *request) controlError(e *s3err.Error) []byte {
	b := append(make([]byte, 0, 512), s3xml.Header...)
	b = append(b, `<ErrorResponse xmlns="`+controlSpace+`">`...)
	b = e.AppendElement(b, r.id, r.srv.ids.hostID)
	b = s3xml.AppendElement(b, "RequestId", r.id)
	return append(b, "</ErrorResponse>"...)
}
