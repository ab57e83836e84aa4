package s3api

import (
	"cmp"
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/httpd"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/s3api/s3err"
)

// field is a header of a response.
type field struct{ name, value string }

// response is the result of a handler. Only respond writes it to the client.
type response struct {
	status int // 0 is 200
	fields []field
	xml    []byte // complete XML body
	text   []byte // small non-XML body; its Content-Type is in fields

	listing *listBuffer // the memory of xml, if it is reused

	body   object.Body // streamed; respond makes sure that it is closed
	length int64       // length of body; for HEAD the value of Content-Length

	slow     io.ReadCloser // body that is still being generated; sent with chunked encoding
	slowType string        // Content-Type of slow; "" is XML
}

// ok returns an empty response with status 200.
func (r *request) ok() *response {
	if r.out.fields == nil {
		r.out.fields = r.acquireBuffer().fields[:0]
	}
	return &r.out
}

// requestBuffer is reusable memory that is needed until a response was sent.
type requestBuffer struct {
	fields [16]field
	event  awshttp.Event
}

// acquireBuffer returns the buffer of r. It must be called only by the goroutine of the connection, and only before
// releaseBuffer.
func (r *request) acquireBuffer() *requestBuffer {
	if r.buffer == nil {
		var used bool
		if r.buffer, used = r.srv.buffers.Get().(*requestBuffer); !used {
			r.buffer = new(requestBuffer)
		}
	}
	return r.buffer
}

// releaseBuffer makes the buffer of r available to other requests. It must be called after the response was sent.
func (r *request) releaseBuffer() {
	r.out.fields = nil
	*r.buffer = requestBuffer{} // do not keep anything reachable
	r.srv.buffers.Put(r.buffer)
	r.buffer = nil
}

// noContent returns a response with status 204.
func (r *request) noContent() *response {
	resp := r.ok()
	resp.status = http.StatusNoContent
	return resp
}

// set adds a header, unless its value is empty.
func (p *response) set(name, value string) {
	if value != "" {
		p.fields = append(p.fields, field{name, value})
	}
}

// respond writes a response or an error to fasthttp's response.
func (r *request) respond(resp *response, err error) {
	h := &r.fctx.Response.Header
	h.DisableNormalizing()
	h.SetCanonical(hdrRequestID, []byte(r.id))
	h.SetCanonical(hdrID2, r.srv.ids.host)
	if r.charged {
		h.Add("x-amz-request-charged", "requester")
	}
	for _, f := range r.corsFields() {
		h.Add(f.name, f.value)
	}
	if err != nil {
		r.respondError(err)
		return
	}
	for i := range resp.fields {
		h.Add(resp.fields[i].name, resp.fields[i].value)
	}
	status := resp.status
	if status == 0 {
		status = http.StatusOK
	}
	r.fctx.SetStatusCode(status)
	if resp.slow != nil || resp.body != nil {
		r.responded = max(time.Since(r.start), time.Nanosecond) // zero would mean that nothing was streamed
	}
	switch {
	case resp.slow != nil:
		// A short delay avoids a race in the AWS SDK for Go. -1 means that the size is unknown.
		r.delayResponse(-1)
		h.SetContentType(cmp.Or(resp.slowType, xmlType))
		r.fctx.Response.SetBodyStream(&trackedBody{r: r, slow: resp.slow}, -1)
		return // the stream calls finish when it ends
	case resp.body != nil:
		r.fctx.Response.SetBodyStream(&trackedBody{r: r, body: resp.body, size: resp.length}, int(resp.length))
		return
	case r.method == http.MethodHead:
		h.SetContentLength(int(resp.length))
	case resp.xml != nil:
		r.delayResponse(len(resp.xml))
		h.SetContentType(xmlType)
		if resp.listing != nil {
			resp.listing.Reset(resp.xml)
			r.fctx.Response.SetBodyStream(resp.listing, len(resp.xml))
		} else {
			r.fctx.Response.SetBodyRaw(resp.xml)
		}
		r.bytesOut = int64(len(resp.xml))
	case resp.text != nil:
		r.fctx.Response.SetBodyRaw(resp.text)
		r.bytesOut = int64(len(resp.text))
	}
	r.finish()
}

const xmlType = "application/xml"

var (
	hdrRequestID = []byte("x-amz-request-id")
	hdrID2       = []byte("x-amz-id-2")
)

// respondError writes the XML document of an error. Responses to HEAD and those with status 304 have no body.
func (r *request) respondError(err error) {
	e := r.explain(err)
	r.failure = e
	h := &r.fctx.Response.Header
	for _, f := range e.Headers {
		h.Add(f.Name, f.Value)
	}
	r.fctx.SetStatusCode(e.Status)
	if mustClose(e) {
		httpd.WillClose(r.fctx)
	}
	if r.method != http.MethodHead && e.Status != http.StatusNotModified && e.Status != http.StatusNoContent {
		h.SetContentType(xmlType)
		body := r.errorBody(e)
		r.fctx.Response.SetBodyRaw(body)
		r.bytesOut = int64(len(body))
	}
	r.finish()
}

func (r *request) errorBody(e *s3err.Error) []byte {
	if r.control {
		return r.controlError(e)
	}
	return e.AppendXML(make([]byte, 0, 512), r.id, r.srv.ids.hostID)
}

// mustClose reports whether the connection must be closed after an error: the body was incomplete or missing, or was
// not the announced one, so that its length may be wrong, too. Amazon also closes it.
func mustClose(e *s3err.Error) bool {
	switch e.Code {
	case s3err.BadDigest, s3err.XAmzContentSHA256Mismatch, s3err.RequestTimeout, s3err.IncompleteBody, s3err.BadRequest,
		s3err.RequestHeaderSectionTooLarge:
		return true
	}
	return false
}

// explain converts an error to an S3 error, and adds details from the request.
func (r *request) explain(err error) *s3err.Error {
	// The request found a delete marker.
	if e := markerFailure(err); e != nil {
		if e.Code == s3err.NoSuchKey {
			return e.With("Key", r.key)
		}
		return e.With("Method", r.method)
	}
	e := s3err.From(err)
	if (e.Code == s3err.NoSuchKey || e.Code == s3err.NoSuchVersion) && (r.method == "GET" || r.method == "HEAD") &&
		r.srv.cfg.Dialect.AbsenceTellsMarker {
		e = e.WithHeader("x-amz-delete-marker", "false")
	}
	if e.Code == s3err.NoSuchBucket && s3err.Resource(err) == r.bucket && r.op != &opWebsite && !r.couldBeBucket() {
		e = s3err.New(s3err.InvalidBucketName)
	}
	// If an error does not say what was not found, it is the most specific resource in the request.
	switch e.Code {
	case s3err.NoSuchBucket, s3err.BucketNotEmpty, s3err.NoSuchBucketPolicy, s3err.NoSuchCORSConfiguration,
		s3err.NoSuchLifecycleConfiguration, s3err.NoSuchWebsiteConfiguration, s3err.NoSuchTagSet,
		s3err.InvalidBucketName,
		s3err.BucketAlreadyExists, s3err.BucketAlreadyOwnedByYou, s3err.SSEConfigurationNotFound,
		s3err.ReplicationConfigurationNotFound, s3err.ObjectLockConfigurationNotFound, s3err.OwnershipControlsNotFound,
		s3err.NoSuchPublicAccessBlock:
		if r.control && r.bucket == "" {
			return e
		}
		e = e.With("BucketName", r.bucket)
	case s3err.NoSuchKey:
		e = e.With("Key", r.key)
	case s3err.NoSuchVersion:
		e = e.With("Key", r.key).With("VersionId", r.query.get("versionId"))
	case s3err.NoSuchUpload:
		e = e.With("UploadId", r.query.get("uploadId"))
	case s3err.MethodNotAllowed:
		e = e.With("Method", r.method).With("ResourceType", r.resourceType())
	}
	return r.adviseDomain(e)
}

// resourceType returns the type of the request's resource, as in access logs.
func (r *request) resourceType() string {
	if r.bucket == "" && r.op.sub == "" {
		return "SERVICE"
	}
	return logResource(r)
}

// trackedBody wraps a streamed response body to count its bytes and record errors. Closing it finishes the request, and
// fasthttp always closes it.
type trackedBody struct {
	r    *request
	body object.Body
	size int64 // size of body
	to   clientWriter
	slow io.ReadCloser
	err  error
}

func (t *trackedBody) Read(p []byte) (int, error) {
	var n int
	var err error
	if t.body != nil {
		n, err = t.body.Read(p)
	} else {
		n, err = t.slow.Read(p)
	}
	t.r.bytesOut += int64(n)
	if err != nil && !errors.Is(err, io.EOF) {
		t.err = err
	}
	return n, err
}

// WriteTo passes the connection to the body, which can then write its blocks without an additional copy.
func (t *trackedBody) WriteTo(w io.Writer) (n int64, err error) {
	if t.body == nil {
		// fasthttp sends this body with chunked encoding and calls Read. This code is only a fallback in case fasthttp
		// changes.
		// The wrapper hides WriteTo, which io.Copy would call again.
		return io.Copy(w, struct{ io.Reader }{t})
	}
	t.to = clientWriter{w: w}
	if from, ok := w.(io.ReaderFrom); ok && httpd.TakesPipes(t.r.fctx) {
		t.to.pipes = from
	}
	flushErr := httpd.Coalesce(t.r.fctx, t.size, func() { n, err = t.body.WriteTo(&t.to) })
	t.r.bytesOut += n
	if err == nil && flushErr != nil {
		err, t.to.err = flushErr, flushErr
	}
	if t.to.err != nil {
		t.r.disconnectErr = t.to.err
	} else {
		t.err = err
	}
	return n, err
}

// clientWriter is the client's connection. It remembers write errors, to distinguish a client that disconnected from an
// error of the server.
type clientWriter struct {
	w     io.Writer
	pipes io.ReaderFrom // w, if the connection can read from pipes without copying the data
	err   error
}

// TakesPipes reports whether WritePipe can be used.
func (t *clientWriter) TakesPipes() bool { return t.pipes != nil }

// WritePipe sends n bytes from a pipe.
func (t *clientWriter) WritePipe(fd, n int) (int, error) {
	k, err := t.pipes.ReadFrom(&httpd.Pipe{FD: fd, Left: n})
	if err != nil {
		t.err = err
	}
	return int(k), err
}

func (t *clientWriter) Write(p []byte) (int, error) {
	n, err := t.w.Write(p)
	if err != nil {
		t.err = err
	}
	return n, err
}

// Close closes the body and ends the request.
func (t *trackedBody) Close() error {
	var err error
	if t.body != nil {
		err = t.body.Close()
	} else {
		err = t.slow.Close()
	}
	if t.r.failure == nil {
		if e := errors.Join(t.err, err); e != nil {
			// The status was already sent. fasthttp closes the connection, and the log shows the error.
			t.r.truncated = true
			t.r.failure = s3err.From(e)
			if t.r.failure.Cause == nil {
				t.r.failure = t.r.failure.WithCause(e)
			}
		}
	}
	t.r.finish()
	return err
}
