package s3api

import (
	"cmp"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/s3api/s3err"
	"github.com/aureole-cloud/aureole/s3api/s3xml"
)

// refuseMinIOExtensions returns an error that names the extensions of MinIO that a request asks for. Otherwise the
// request would succeed as an operation that the client has not meant. Sources: MinIO's routes, and minio-go 7.
func (r *request) refuseMinIOExtensions() error {
	var names []string
	for _, h := range r.headers {
		unpack := r.op.name == "PutObject" && strings.EqualFold(h.Name, "x-amz-meta-snowball-auto-extract") &&
			!r.isReplica()
		if (unpack || hasPrefixFold(h.Name, "x-minio-")) && h.Value != "" && h.Value != "false" {
			names = append(names, h.Name)
		}
	}
	for name := range r.form {
		if strings.HasPrefix(name, "x-minio-") {
			names = append(names, name)
		}
	}
	for _, p := range r.query {
		switch p.Name {
		case "events", "minio-inventory", "qos", "qos-metrics", "replication-check", "replication-metrics",
			"replication-reset", "replication-reset-cancel", "replication-reset-status":
			if r.key == "" {
				names = append(names, "?"+p.Name)
			}
		case "lambdaArn":
			names = append(names, "?"+p.Name)
		case "metadata":
			// SigV2 does not sign it, so a presigned URL's holder could add it.
			if r.op.usesParam(p.Name) && r.verified.Version == 2 {
				names = append(names, "?metadata with Signature Version 2")
			}
		}
	}
	if len(names) == 0 || r.method == http.MethodOptions {
		return nil
	}
	return s3err.Newf(s3err.NotImplemented, "These extensions of MinIO are not implemented: %s",
		strings.Join(slices.Compact(names), ", "))
}

// maxListedMetadata limits the entries of a page with metadata, each of which costs a read and may have 20 KiB.
const maxListedMetadata = 100

func (r *request) listsMetadata() bool { return r.query.get("metadata") == "true" }

// elementName matches the names of metadata that can be part of the name of an XML element.
var elementName = regexp.MustCompile(`^[\w.-]+$`)

// writeListedMetadata writes the user metadata and tags for MinIO's metadata=true listing extension. It includes only
// what HeadObject and GetObjectTagging would show the caller.
func (r *request) writeListedMetadata(x *s3xml.Doc, key, version, etag string) error {
	res, err := r.srv.objects.Head(r.ctx, r.who, &object.GetInput{
		Bucket: r.bucket, Key: key, VersionID: version,
	})
	switch kind := errs.KindOf(err); {
	case kind == errs.Denied, kind == errs.NotFound, kind == errs.Invalid:
		// Invalid means that the object needs an SSE-C key.
		return nil
	case err != nil:
		return err
	case res.ETag != etag: // replaced since it was listed
		return nil
	}
	x.Open("UserMetadata")
	x.Text("content-type", cmp.Or(res.Headers.ContentType, defaultContentType))
	x.Optional("cache-control", res.Headers.CacheControl)
	x.Optional("content-disposition", res.Headers.ContentDisposition)
	x.Optional("content-encoding", res.Headers.ContentEncoding)
	x.Optional("content-language", res.Headers.ContentLanguage)
	x.Optional("expires", res.Headers.Expires)
	for _, m := range res.Metadata {
		if elementName.MatchString(m.Name) {
			x.Text(http.CanonicalHeaderKey("x-amz-meta-"+m.Name), m.Value)
		}
	}
	x.Close("UserMetadata")
	tags := url.Values{}
	for _, t := range res.Tags {
		tags.Set(t.Key, t.Value)
	}
	x.Optional("UserTags", tags.Encode())
	return nil
}
