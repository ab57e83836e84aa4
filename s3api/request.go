package s3api

import (
	"context"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/httpd"
	"github.com/aureole-cloud/aureole/core/base/sigv4"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/tagging"
	"github.com/aureole-cloud/aureole/s3api/s3err"
	"github.com/aureole-cloud/aureole/s3api/s3xml"
)

// request is a request that is being processed. All of its strings are copies, so it may be used after fasthttp has
// reused its buffers.
type request struct {
	target
	srv   *Server
	fctx  *fasthttp.RequestCtx
	ctx   context.Context
	id    string
	start time.Time

	origin   httpd.Origin
	method   string
	rawQuery string
	host     string
	query    query
	headers  []sigv4.Field // as sent, in order and with repeated headers
	op       *operation

	form     map[string]string // fields of a POST form, with names in lower case
	formTags []tagging.Tag

	// For the audit log.
	settings []byte // a request body that configures a bucket or an object
	toDelete []s3xml.DeleteObject

	who      iam.Principal
	caller   *awshttp.Caller // nil unless the request comes by Invoke
	owners   iam.Owners
	work     iam.Budget
	auth     sigv4.Auth
	verified sigv4.Verified // zero for an anonymous request

	out           response // the response of most handlers, to save an allocation
	buffer        *requestBuffer
	bytesIn       int64
	bytesOut      int64
	failure       *s3err.Error
	truncated     bool  // the failure happened after the status was sent
	disconnectErr error // error that shows that the client disconnected before the end of the response
	partErr       error // see awshttp.Event
	done          bool  // the observer was called
	encrypts      bool  // the request has encryption headers
	charged       bool  // the requester pays
	document      bool  // the body is a document that was read completely

	size    int64  // size of the object, for the access log
	version string // version ID of the object, for the access log

	// For the request metrics. The times are since start.
	received  time.Duration // when the body was last read
	responded time.Duration // when a streamed response began
	filters   *matchedFilters
	selected  *selectStream
	readClass string // the storage class of the object in the response

	source atomic.Pointer[copiedFrom] // source of a successful copy, for the access log of its bucket
}

// userKey is the key under which Expect stores the request for Handler.
const userKey = "s3api.request"

// newRequest returns a request of which only the origin and the method are known.
func (s *Server) newRequest(fctx *fasthttp.RequestCtx, start time.Time) *request {
	return &request{
		srv: s, fctx: fctx, ctx: s.ctx, id: s.ids.next(), start: start, op: &opUnknown,
		origin: httpd.OriginOf(fctx), method: methodName(fctx.Method()),
	}
}

// receive copies a request from fasthttp's buffers.
func (s *Server) receive(fctx *fasthttp.RequestCtx) (*request, error) {
	r := s.newRequest(fctx, time.Now())
	uri := string(fctx.Request.Header.RequestURI())
	r.headers = parseHeaders(string(fctx.Request.Header.RawHeaders()))
	r.host = r.header("Host")
	var path string
	path, r.rawQuery = splitURI(uri)
	var ok bool
	if r.query, ok = parseQuery(r.rawQuery); !ok {
		return r, s3err.Newf(s3err.InvalidURI, "The query has too many parameters.")
	}
	// If the host is a website endpoint, website fills in r.
	if s.website(r, path) {
		return r, nil
	}
	if r.isControl(path) {
		r.target = target{rawPath: path, control: true, account: unescape(path) == accountAccessPath}
		return r, nil
	}
	var err error
	// Eucalyptus clients put a service prefix before the bucket.
	service, path := r.cutServicePath(path)
	r.target, err = parseTarget(r.bucketInHost(), path)
	r.servicePath = service
	if s.cfg.Dialect.NoTenantNamed {
		r.bucket = withoutTenant(r.bucket)
	}
	return r, err
}

// methodName returns the method as a string, without an allocation for common methods.
func methodName(m []byte) string {
	switch string(m) {
	case fasthttp.MethodGet:
		return fasthttp.MethodGet
	case fasthttp.MethodHead:
		return fasthttp.MethodHead
	case fasthttp.MethodPut:
		return fasthttp.MethodPut
	case fasthttp.MethodPost:
		return fasthttp.MethodPost
	case fasthttp.MethodDelete:
		return fasthttp.MethodDelete
	}
	return string(m)
}

// parseHeaders splits the header section of a request. fasthttp has checked its syntax, but its own list of headers is
// reordered and incomplete, and signatures cover the headers as sent. Repeated x-amz-* headers are joined to one, as
// for the signature. Otherwise a signed value could be sent in two headers, and only the first one would be used.
func parseHeaders(raw string) []sigv4.Field {
	fields := make([]sigv4.Field, 0, strings.Count(raw, "\n"))
	for raw != "" {
		var line string
		line, raw, _ = strings.Cut(raw, "\n")
		line = strings.TrimSuffix(line, "\r")
		if line == "" {
			continue
		}
		if line[0] == ' ' || line[0] == '\t' { // a folded line continues the previous one
			if n := len(fields); n > 0 {
				fields[n-1].Value += " " + strings.Trim(line, " \t")
			}
			continue
		}
		name, value, _ := strings.Cut(line, ":")
		f := sigv4.Field{Name: strings.TrimRight(name, " \t"), Value: strings.Trim(value, " \t")}
		if hasPrefixFold(f.Name, "x-amz-") {
			fields = sigv4.Join(fields, 0, f)
		} else {
			fields = append(fields, f)
		}
	}
	return fields
}

// header returns the value of the first header with a name, ignoring case.
func (r *request) header(name string) string {
	v, _ := r.lookupHeader(name)
	return v
}

func (r *request) lookupHeader(name string) (string, bool) {
	for i := range r.headers {
		if h := &r.headers[i]; len(h.Name) == len(name) && strings.EqualFold(h.Name, name) {
			return h.Value, true
		}
	}
	return "", false
}

func (r *request) hasHeader(name string) bool {
	_, ok := r.lookupHeader(name)
	return ok
}

// headerList returns all values of a header, joined by commas.
func (r *request) headerList(name string) string {
	var out string
	n := 0
	for i := range r.headers {
		if h := &r.headers[i]; len(h.Name) == len(name) && strings.EqualFold(h.Name, name) {
			if n++; n == 1 {
				out = h.Value
			} else {
				out += "," + h.Value
			}
		}
	}
	return out
}

// hasPrefixFold is strings.HasPrefix, ignoring case.
func hasPrefixFold(s, prefix string) bool {
	return len(s) >= len(prefix) && strings.EqualFold(s[:len(prefix)], prefix)
}

// contentLength returns the Content-Length: -1 for a chunked body, -2 if the request has neither.
func (r *request) contentLength() int64 {
	n := int64(r.fctx.Request.Header.ContentLength())
	if n == 0 && !r.hasHeader("Content-Length") {
		return -2
	}
	return n
}

// intParam parses a decimal query parameter. It returns def if the parameter is missing or empty.
func (r *request) intParam(name string, def int) (int, error) {
	v := r.query.get(name)
	if v == "" {
		return def, nil
	}
	n, err := strconv.ParseInt(v, 10, 32)
	switch {
	case err != nil:
		return 0, s3err.Argument(name, v, "Provided "+name+" not an integer or within integer range")
	case n < 0:
		return 0, s3err.Argument(name, v, "Argument "+name+" must be an integer between 0 and 2147483647")
	}
	return int(n), nil
}
