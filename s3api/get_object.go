package s3api

import (
	"context"
	"net/http"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/s3api/s3err"
)

// defaultContentType is the Content-Type of objects that were stored without one.
const defaultContentType = "binary/octet-stream"

// getObject handles GET /bucket/key
func getObject(r *request) (*response, error) {
	in, err := r.readInput()
	if err != nil {
		return nil, err
	}
	res, err := r.read(r.srv.objects.Get, &in)
	if err != nil {
		// orSOSAPI may substitute a generated document of Veeam's Smart Object Storage API.
		return r.orSOSAPI(r.readFailure(err))
	}
	resp := r.describe(res, &in)
	resp.body, resp.length = res.Body, res.Length
	return resp, nil
}

// headObject handles HEAD /bucket/key
func headObject(r *request) (*response, error) {
	in, err := r.readInput()
	if err != nil {
		return nil, err
	}
	res, err := r.read(r.srv.objects.Head, &in)
	if err != nil {
		return r.orSOSAPI(r.readFailure(err))
	}
	resp := r.describe(res, &in)
	resp.length = res.Length
	return resp, nil
}

type reader func(context.Context, iam.Principal, *object.GetInput) (*object.GetResult, error)

// read calls f and implements If-Range: if the object has changed since the client got another part of it, the range is
// ignored, and the response has the whole object.
func (r *request) read(f reader, in *object.GetInput) (*object.GetResult, error) {
	v := r.header("If-Range")
	// If-Range is implemented with If-Match or If-Unmodified-Since, so it is ignored if the client sent either.
	if v == "" || in.Range.Kind == object.RangeNone || len(in.Conditions.IfMatch) > 0 ||
		!in.Conditions.IfUnmodifiedSince.IsZero() {
		return f(r.ctx, r.who, in)
	}
	requested := *in
	if t, ok := parseTime(v); ok {
		requested.Conditions.IfUnmodifiedSince = t
	} else {
		requested.Conditions.IfMatch = []string{bareETag(v)}
	}
	res, err := f(r.ctx, r.who, &requested)
	if errs.KindOf(err) == errs.Precondition {
		in.Range = object.Range{}
		return f(r.ctx, r.who, in)
	}
	return res, err
}

func (r *request) readInput() (object.GetInput, error) {
	in := object.GetInput{Bucket: r.bucket, Key: r.key, VersionID: r.query.get("versionId")}
	if err := r.checkChecksumMode(); err != nil {
		return in, err
	}
	if v := r.header("Range"); v != "" {
		in.Range = parseRange(v)
	}
	if v, ok := r.query.lookup("partNumber"); ok {
		n, err := parsePartNumber(v)
		if err != nil {
			return in, err
		}
		if in.Range.Kind != object.RangeNone {
			return in, s3err.Newf(s3err.InvalidRequest,
				"Cannot specify both Range header and partNumber query parameter")
		}
		in.PartNumber = n
	}
	in.Conditions = r.readConditions("")
	var err error
	if in.Customer, err = r.customerKeyForRead(); err != nil {
		return in, err
	}
	return in, r.checkOverrides()
}

// checkOverrides returns an error for response-* parameters in anonymous requests, and for those of headers that cannot
// be overridden.
func (r *request) checkOverrides() error {
	for i := range r.query {
		p := &r.query[i]
		switch {
		case !strings.HasPrefix(p.Name, "response-"):
			continue
		case r.who.Anonymous:
			return s3err.Newf(s3err.InvalidRequest,
				"Request specific response headers cannot be used for anonymous GET requests.")
		}
		switch p.Name[len("response-"):] {
		case "content-type", "content-language", "expires", "cache-control", "content-disposition", "content-encoding":
		default:
			return s3err.Argument(p.Name, p.Value, p.Name+" is not in the set of overridable response headers. "+
				"Please refer to the S3 API documentation for a complete list of overridable response headers.")
		}
	}
	return nil
}

func parsePartNumber(v string) (int, error) {
	n, err := strconv.ParseInt(v, 10, 32)
	if err != nil || n < 1 || n > object.MaxParts {
		return 0, s3err.Argument("partNumber", v, "Part number must be an integer between 1 and 10000, inclusive")
	}
	return int(n), nil
}

// describe returns the response with the headers of an object.
func (r *request) describe(res *object.GetResult, in *object.GetInput) *response {
	resp := r.ok()
	h := &res.Headers
	// These are for the access log.
	r.size, r.version = res.Size, res.VersionID
	resp.set("Last-Modified", httpTime(res.LastModified))
	resp.set("ETag", quoted(res.ETag))
	resp.set("Accept-Ranges", "bytes")
	if res.Partial {
		resp.status = http.StatusPartialContent
		if res.Length > 0 {
			resp.set("Content-Range", contentRange(res.Offset, res.Length, res.Size))
		}
	}
	contentType := h.ContentType
	if contentType == "" {
		contentType = defaultContentType
	}
	overridden := r.overrides()
	resp.set("Content-Type", overridden("response-content-type", contentType))
	resp.set("Cache-Control", overridden("response-cache-control", h.CacheControl))
	resp.set("Content-Disposition", overridden("response-content-disposition", h.ContentDisposition))
	resp.set("Content-Encoding", overridden("response-content-encoding", h.ContentEncoding))
	resp.set("Content-Language", overridden("response-content-language", h.ContentLanguage))
	resp.set("Expires", overridden("response-expires", h.Expires))
	resp.set("x-amz-website-redirect-location", h.WebsiteRedirect)
	resp.set("x-amz-version-id", res.VersionID)
	resp.setLock(res.Lock)
	resp.setExpiry(res.Expires)
	resp.setRestore(res.Restore)
	resp.set("x-amz-replication-status", res.Replication.String())
	resp.setEncryption(&res.Encryption)
	if res.StorageClass != "STANDARD" {
		resp.set("x-amz-storage-class", res.StorageClass)
		// Billing uses readClass for retrieval charges.
		r.readClass = res.StorageClass
	}
	if in.PartNumber > 0 && res.PartsCount > 0 {
		resp.set("x-amz-mp-parts-count", strconv.Itoa(res.PartsCount))
	}
	if len(res.Tags) > 0 {
		resp.set("x-amz-tagging-count", strconv.Itoa(len(res.Tags)))
	}
	if len(res.Checksums) > 0 && r.checksumMode() {
		// true also sends x-amz-checksum-type.
		resp.setChecksums(res.Checksums, true)
	}
	resp.setMetadata(res.Metadata)
	return resp
}

// overrides returns a function that returns the value of a response-* parameter, or the stored one if there is no such
// parameter.
func (r *request) overrides() func(name, stored string) string {
	if len(r.query) == 0 {
		return func(_, stored string) string { return stored }
	}
	return func(name, stored string) string {
		if v := r.query.get(name); v != "" {
			return v
		}
		return stored
	}
}

// readFailure adds headers to the error of a read: those of the version if it was not modified, and the size if the
// range was not satisfiable.
func (r *request) readFailure(err error) error {
	switch errs.KindOf(err) {
	case errs.NotModified:
		e := s3err.New(s3err.NotModified)
		if etag := s3err.Detail(err, "ETag"); etag != "" {
			e = e.WithHeader("ETag", quoted(etag))
		}
		if t, ok := parseTime(s3err.Detail(err, "LastModified")); ok {
			e = e.WithHeader("Last-Modified", httpTime(t))
		}
		return e
	case errs.RangeUnsatisfied:
		e := s3err.From(err)
		if e.Code == s3err.InvalidRange {
			e = e.With("RangeRequested", r.header("Range"))
			if size := s3err.Detail(err, "ActualObjectSize"); size != "" {
				e = e.WithHeader("Content-Range", "bytes */"+size)
			}
		}
		return e
	}
	return err
}
