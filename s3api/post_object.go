package s3api

import (
	"cmp"
	"encoding/base64"
	"errors"
	"io"
	"math"
	"mime"
	"mime/multipart"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/awshttp/httpd"
	"github.com/aureole-cloud/aureole/core/base/checksum"
	"github.com/aureole-cloud/aureole/core/base/sigv4"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/s3api/postpolicy"
	"github.com/aureole-cloud/aureole/s3api/s3err"
	"github.com/aureole-cloud/aureole/s3api/s3xml"
)

// postForm is a browser-based upload: the fields before the file, with names in lower case, and the file, which is
// streamed.
type postForm struct {
	fields   map[string]string
	filename string
	file     io.Reader
	finish   func() error // called after the end of the file; checks that the form is complete
}

// postObject handles POST /bucket with multipart/form-data
func postObject(r *request) (*response, error) {
	up, form, err := r.openForm()
	if err != nil {
		return nil, err
	}
	r.form = form.fields
	if err := r.refuseMinIOExtensions(); err != nil {
		return nil, err
	}
	policy, err := r.authenticateForm(form)
	// A form waits for its concurrency slot only now, because the caller was unknown before.
	if err := cmp.Or(r.awaitSlot(), err); err != nil {
		return nil, err
	}
	if err := r.acceptsCharges(func(name string) string { return form.fields[name] }); err != nil {
		return nil, err
	}
	// Release the reservation that openForm made for reading the fields.
	httpd.Release(r.fctx)
	if r.who.Anonymous {
		if err := r.reserveMemory(uploadMemory, 0); err != nil {
			return nil, err
		}
	}
	in, err := r.formInput(form)
	if err != nil {
		return nil, err
	}
	in.MaxSize = object.MaxPutSize
	body := &sizedFile{src: form.file, finish: form.finish}
	if policy != nil {
		in.MaxSize = min(policy.MaxSize, in.MaxSize)
		body.minimum = policy.MinSize
	}
	body.limit = in.MaxSize
	in.Body = body
	res, err := r.srv.objects.Put(r.ctx, r.who, in)
	if err != nil {
		if body.failed != nil {
			err = body.failed
		}
		return nil, up.explain(err)
	}
	r.key = in.Key // for the access log
	return r.formResponse(form, in, res), nil
}

// openForm reads the fields before the file.
func (r *request) openForm() (*upload, *postForm, error) {
	media, params, err := mime.ParseMediaType(r.header("Content-Type"))
	if err != nil || media != "multipart/form-data" || params["boundary"] == "" {
		return nil, nil, s3err.New(s3err.PreconditionFailed).
			With("Condition", "Bucket POST must be of the enclosure-type multipart/form-data")
	}
	up, err := r.openBody(math.MaxInt64)
	if err != nil {
		return nil, nil, err
	}
	limit := r.srv.cfg.Limits.PostFields
	// Boundaries, part headers and data that is read ahead may need as much memory as the values, and a buffer.
	budget := &budgeted{src: up.body, left: 2*limit + 16<<10}
	// The principal is not known before the fields have been read.
	if err := r.reserveMemory(budget.left, r.srv.cfg.Limits.UnknownTime); err != nil {
		return nil, nil, err
	}
	parts := multipart.NewReader(budget, params["boundary"])
	form := &postForm{fields: make(map[string]string)}
	for {
		part, err := parts.NextRawPart()
		if err != nil {
			return nil, nil, up.explain(formFailure(err, budget))
		}
		name := strings.ToLower(part.FormName())
		if name == "" {
			return nil, nil, s3err.New(s3err.MalformedPOSTRequest)
		}
		if name == "file" {
			// The budget covers only the fields before the file.
			budget.left = math.MaxInt64
			form.filename = part.FileName()
			form.file = part
			form.finish = func() error { return endOfForm(parts, up) }
			return up, form, nil
		}
		value, err := io.ReadAll(io.LimitReader(part, limit+1))
		if err != nil {
			return nil, nil, up.explain(formFailure(err, budget))
		}
		if limit -= int64(len(name) + len(value)); limit < 0 {
			return nil, nil, s3err.New(s3err.MaxPostPreDataLengthExceeded)
		}
		if _, twice := form.fields[name]; !twice {
			form.fields[name] = string(value)
		}
	}
}

// maxEpilogue is the maximum size of the data after the file: the last boundary, and fields that S3 ignores.
const maxEpilogue = 64 << 10

// endOfForm returns an error if the form is truncated. It must end with its closing boundary, and the body must have
// its full length.
func endOfForm(parts *multipart.Reader, up *upload) error {
	for {
		part, err := parts.NextRawPart()
		if err == io.EOF {
			// a bare io.EOF means that the closing boundary was found; a wrapped one, that the form is truncated
			break
		}
		if err != nil {
			return s3err.New(s3err.MalformedPOSTRequest).WithCause(err)
		}
		if strings.EqualFold(part.FormName(), "file") {
			return s3err.New(s3err.IncorrectNumberOfFilesInPost)
		}
		if n, err := io.CopyN(io.Discard, part, maxEpilogue); err == nil || n == maxEpilogue {
			return s3err.New(s3err.MaxPostPreDataLengthExceeded)
		}
	}
	switch n, err := io.CopyN(io.Discard, up.body, maxEpilogue); {
	case n == maxEpilogue:
		return s3err.New(s3err.MalformedPOSTRequest)
	case !errors.Is(err, io.EOF):
		return err
	}
	return nil
}

// formFailure returns the error for a form that could not be read up to its file.
func formFailure(err error, b *budgeted) error {
	switch {
	case b.left <= 0:
		return s3err.New(s3err.MaxPostPreDataLengthExceeded)
	case err == io.EOF: // a bare io.EOF: the form has ended without a file
		return s3err.New(s3err.IncorrectNumberOfFilesInPost)
	}
	var known *s3err.Error
	if e := s3err.From(err); errors.As(err, &known) || e.Status < http.StatusInternalServerError {
		return e
	}
	return s3err.New(s3err.MalformedPOSTRequest)
}

// authenticateForm verifies the signature of the form's policy, and that the fields match the policy. A form without a
// policy is anonymous.
func (r *request) authenticateForm(form *postForm) (*postpolicy.Policy, error) {
	auth, err := r.srv.verifier.ParsePost(func(name string) string { return form.fields[name] }, r.start)
	if err != nil {
		return nil, err
	}
	r.auth = auth
	if !auth.Signed() {
		r.identify(iam.Anonymous())
		return nil, nil
	}
	cred, err := r.srv.credential(r.ctx, &auth, r.start)
	if err != nil {
		return nil, err
	}
	if r.verified, err = r.srv.verifier.Verify(&sigv4.Request{Now: r.start}, &auth, cred.Secret.Reveal()); err != nil {
		return nil, err
	}
	r.identify(cred.Principal)
	httpd.TrackCredentials(r.fctx, r.srv.iam.Live(&cred))
	policy, err := postpolicy.Parse(form.fields["policy"])
	if err != nil {
		return nil, s3err.Newf(s3err.InvalidPolicyDocument, "Invalid Policy: %s",
			strings.TrimPrefix(err.Error(), postpolicy.ErrDocument.Error()+": "))
	}
	if err := policy.Check(r.policyFields(form), r.start); err != nil {
		return nil, s3err.Newf(s3err.AccessDenied, "%s", err.Error())
	}
	return policy, nil
}

// policyFields returns the fields that the policy is compared with. They include the bucket, which is in the URL.
func (r *request) policyFields(form *postForm) map[string]string {
	fields := make(map[string]string, len(form.fields)+1)
	for name, value := range form.fields {
		fields[name] = value
	}
	fields["bucket"] = r.bucket
	if key, ok := fields["key"]; ok { // the policy applies to the final key
		fields["key"] = strings.ReplaceAll(key, "${filename}", form.filename)
	}
	return fields
}

// formInput converts the fields to the input of a PutObject.
func (r *request) formInput(form *postForm) (*object.PutInput, error) {
	f := form.fields
	key, ok := f["key"]
	if !ok {
		return nil, s3err.Argument("key", "",
			"Bucket POST must contain a field named 'key'.  If it is specified, please check the order of the fields.")
	}
	key = strings.ReplaceAll(key, "${filename}", form.filename)
	switch {
	case key == "":
		return nil, s3err.Newf(s3err.InvalidArgument,
			"User key must have a length greater than 0.").With("ArgumentName", "key").With("ArgumentValue", "")
	case !validKeyText(key):
		return nil, s3err.New(s3err.InvalidURI).With("URI", key)
	}
	// Size is -1 because a form does not announce the length of its file.
	in := &object.PutInput{
		Bucket: r.bucket, Key: key, Size: -1,
		Headers: object.Headers{
			ContentType: f["content-type"], CacheControl: f["cache-control"],
			ContentDisposition: f["content-disposition"], ContentEncoding: f["content-encoding"],
			ContentLanguage: f["content-language"], Expires: f["expires"],
			WebsiteRedirect: f["x-amz-website-redirect-location"],
		},
		Form:         true,
		StorageClass: f["x-amz-storage-class"],
	}
	err := checkRedirect(in.Headers.WebsiteRedirect)
	if err != nil {
		return nil, err
	}
	if in.Lock, err = parseLock(f[hdrLockMode], f[hdrLockUntil], f[hdrLockHold]); err != nil {
		return nil, err
	}
	for _, name := range [...]string{hdrEventHold, hdrEventHoldDays, hdrEventHoldYears} {
		if v, ok := f[name]; ok {
			if err := refuseEventHold(name, v); err != nil {
				return nil, err
			}
		}
	}
	in.Encryption = r.encryptionOf(func(name string) string { return f[strings.ToLower(name)] })
	if acl, ok := f["acl"]; ok {
		if !cannedObjectACL(acl) {
			return nil, s3err.Argument("acl", acl, "Unknown canned ACL")
		}
		in.ACL.Canned = currentACLName(acl)
	}
	for name, value := range f {
		switch {
		case strings.HasPrefix(name, metaPrefix) && len(name) > len(metaPrefix):
			in.Metadata = append(in.Metadata, object.Meta{Name: name[len(metaPrefix):], Value: value})
		case strings.HasPrefix(name, checksum.HeaderPrefix):
			alg := checksum.FromHeader(name)
			if alg == checksum.None {
				continue
			}
			if len(in.Checksums) > 0 {
				return nil, s3err.Newf(s3err.InvalidRequest,
					"Expecting a single x-amz-checksum- header. Multiple checksum Types are not allowed.")
			}
			if _, err := checksum.Decode(alg, value); err != nil {
				return nil, r.invalidChecksum(alg, "header")
			}
			in.Checksums = append(in.Checksums, object.ChecksumSpec{Algorithm: alg, Value: value})
		}
	}
	if v, ok := f["content-md5"]; ok {
		sum, err := base64.StdEncoding.DecodeString(v)
		if err != nil || len(sum) != 16 {
			return nil, s3err.New(s3err.InvalidDigest).With("Content-MD5", v)
		}
		in.ContentMD5 = sum
	}
	if v := f["tagging"]; v != "" {
		var doc s3xml.Tagging
		if err := r.decodeXML([]byte(v), "Tagging", &doc); err != nil || doc.TagSet == nil {
			return nil, s3err.New(s3err.MalformedXML)
		}
		tags, err := tagList(doc.TagSet.Tags)
		if err != nil {
			return nil, err
		}
		in.Tags, r.formTags = tags, tags
	}
	return in, nil
}

// formResponse returns the response that the form asks for: a redirect or a status.
func (r *request) formResponse(form *postForm, in *object.PutInput, res *object.PutResult) *response {
	resp := r.ok()
	etag := quoted(res.ETag)
	location := strings.TrimSuffix(r.location(), "/")
	resp.set("ETag", etag)
	resp.setNewVersionID(res.VersionID)
	resp.setExpiry(res.Expires)
	resp.setChecksums(res.Checksums, true)
	resp.setEncryption(&res.Encryption)
	target := form.fields["success_action_redirect"]
	if target == "" {
		target = form.fields["redirect"]
	}
	if u, err := url.Parse(target); err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Host != "" {
		q := "bucket=" + url.QueryEscape(in.Bucket) + "&key=" + url.QueryEscape(in.Key) + "&etag=" +
			url.QueryEscape(etag)
		if u.RawQuery != "" {
			q = u.RawQuery + "&" + q
		}
		u.RawQuery = q
		resp.set("Location", u.String())
		resp.status = http.StatusSeeOther
		return resp
	}
	resp.set("Location", location)
	switch status, _ := strconv.Atoi(form.fields["success_action_status"]); status {
	case http.StatusOK:
	case http.StatusCreated:
		x := s3xml.Bare("PostResponse", 512)
		x.Text("Location", location)
		x.Text("Bucket", in.Bucket)
		x.Text("Key", in.Key)
		x.ETag(res.ETag)
		resp.status, resp.xml = http.StatusCreated, x.Bytes()
	default:
		resp.status = http.StatusNoContent
	}
	return resp
}

// budgeted limits how many bytes of a form may be read before its file part begins.
type budgeted struct {
	src  io.Reader
	left int64
}

func (b *budgeted) Read(p []byte) (int, error) {
	if b.left <= 0 {
		return 0, io.ErrUnexpectedEOF
	}
	n, err := b.src.Read(p[:min(int64(len(p)), b.left)])
	if b.left != math.MaxInt64 {
		b.left -= int64(n)
	}
	return n, err
}

// sizedFile is the file of a form. While it is read, its size is compared with the content-length-range of the policy.
// If it is too short, it returns an error instead of io.EOF.
type sizedFile struct {
	src            io.Reader
	n              int64
	minimum, limit int64
	finish         func() error
	ended          bool // finish was called, which must happen only once, even if Read is called again at the end
	failed         error
}

func (f *sizedFile) Read(p []byte) (int, error) {
	if f.ended {
		return 0, cmp.Or(f.failed, io.EOF)
	}
	n, err := f.src.Read(p)
	f.n += int64(n)
	switch {
	case f.n > f.limit:
		f.failed = s3err.New(s3err.EntityTooLarge).With("ProposedSize", strconv.FormatInt(f.n, 10)).
			With("MaxSizeAllowed", strconv.FormatInt(f.limit, 10))
		return 0, f.failed
	case errors.Is(err, io.EOF) && f.n < f.minimum:
		f.failed = s3err.New(s3err.EntityTooSmall).With("ProposedSize", strconv.FormatInt(f.n, 10)).
			With("MinSizeAllowed", strconv.FormatInt(f.minimum, 10))
		return 0, f.failed
	case errors.Is(err, io.EOF):
		f.ended = true
		if f.failed = f.finish(); f.failed != nil {
			return 0, f.failed
		}
	case err != nil:
		f.failed = s3err.New(s3err.MalformedPOSTRequest)
		if e := s3err.From(err); e.Status < http.StatusInternalServerError {
			f.failed = e
		}
		return 0, f.failed // never a bare io.ErrUnexpectedEOF, which io.ReadFull returns for a short but complete file
	}
	return n, err
}
