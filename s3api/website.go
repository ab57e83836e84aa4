package s3api

import (
	"html"
	"net/http"
	"strconv"
	"strings"

	"github.com/gofiber/fiber/v2"

	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/s3api/s3err"
)

// A website is a bucket that browsers read under its own host name. It has index documents for directories, error
// documents and redirects. All requests are anonymous, so only objects with public access are visible.

// websiteKey marks requests to the listener for websites.
const websiteKey = "s3api.website"

var opWebsite = operation{name: "WebsiteGet", auth: unsigned}

// Website reports whether a host name belongs to a website.
func (s *Server) Website(host string) bool { return bucketOfHost(host, s.websites) != "" }

// NamesBucket reports whether a host name belongs to a bucket or to its website.
func (s *Server) NamesBucket(host string) bool {
	return s.Website(host) || s.bucketInHost(host, true) != ""
}

// WebsiteHandler returns the handler for a listener that serves only websites. The bucket is the part of the host name
// before a website domain, or else the whole host name.
func (s *Server) WebsiteHandler() fiber.Handler {
	return func(c *fiber.Ctx) error {
		c.Context().SetUserValue(websiteKey, true)
		s.handle(c.Context())
		return nil
	}
}

// website sets the target of a request to a website. It returns false if the request is for the S3 API.
func (s *Server) website(r *request, path string) bool {
	bucket := bucketOfHost(r.host, s.websites)
	if bucket == "" {
		if r.fctx.UserValue(websiteKey) == nil {
			return false
		}
		bucket = strings.ToLower(hostname(r.host))
	}
	r.target = target{bucket: bucket, key: unescape(strings.TrimPrefix(path, "/")), rawPath: path, hostBucket: bucket}
	r.op = &opWebsite
	return true
}

// admitWebsite makes a request to a website anonymous.
func (r *request) admitWebsite() {
	r.query, r.rawQuery = nil, ""
	r.identify(iam.Anonymous())
}

// serveWebsite handles a request to a website.
func (r *request) serveWebsite() (*response, error) {
	if r.method == http.MethodOptions {
		return preflight(r)
	}
	if r.method != http.MethodGet && r.method != http.MethodHead {
		return r.errorPage(s3err.New(s3err.MethodNotAllowed).With("Method", r.method).With("ResourceType", "OBJECT"),
			nil), nil
	}
	w, err := r.srv.objects.Configs.WebsiteOf(r.ctx, r.bucket)
	if err != nil {
		return r.errorPage(r.explain(err), nil), nil
	}
	if w.RedirectAll != nil {
		return r.redirect(w.RedirectAll, r.key), nil
	}
	if rule := matchRule(w, r.key, ""); rule != nil {
		return r.redirect(&rule.Redirect, replaced(rule, r.key)), nil
	}
	key := r.key
	if key == "" || strings.HasSuffix(key, "/") {
		key += w.Index
	}
	if !validKeyText(key) {
		return r.errorPage(s3err.New(s3err.InvalidURI).With("URI", strings.ToValidUTF8(r.rawPath, "\uFFFD")), nil), nil
	}
	// Requester Pays buckets allow no anonymous access.
	if owner, pays := r.srv.objects.Configs.RequesterPays(r.ctx, r.bucket); pays && owner != "" {
		return r.websiteError(w, key, s3err.New(s3err.AccessDenied)), nil
	}
	resp, err := r.page(key, true)
	if err == nil {
		return resp, nil
	}
	e := r.explainKey(err, key)
	// Redirect /dir to /dir/ if that has an index document. key == r.key means that no index suffix was appended.
	if (e.Status == http.StatusNotFound || e.Status == http.StatusForbidden) && key == r.key &&
		r.hasIndexDocument(key+"/"+w.Index) {
		resp := r.ok()
		resp.status = http.StatusFound
		resp.set("Location", "/"+string(appendPathEscaped(nil, key))+"/")
		return resp, nil
	}
	if e.Status < http.StatusBadRequest { // Not Modified is not a failure
		return nil, e
	}
	return r.websiteError(w, key, e), nil
}

// page returns the response with an object. If requested is set, the range and the conditions of the request apply.
func (r *request) page(key string, requested bool) (*response, error) {
	in := object.GetInput{Bucket: r.bucket, Key: key}
	if requested {
		if v := r.header("Range"); v != "" {
			in.Range = parseRange(v)
		}
		in.Conditions = r.readConditions("")
	}
	read := r.srv.objects.Get
	if r.method == http.MethodHead {
		read = r.srv.objects.Head
	}
	res, err := r.read(read, &in)
	if err != nil {
		return nil, r.readFailure(err)
	}
	if to := res.Headers.WebsiteRedirect; to != "" && requested {
		if res.Body != nil {
			if err := res.Body.Close(); err != nil {
				return nil, err
			}
		}
		resp := r.ok()
		resp.status = http.StatusMovedPermanently
		resp.set("Location", to)
		return resp, nil
	}
	resp := r.describe(res, &in)
	resp.body, resp.length = res.Body, res.Length
	return resp, nil
}

// hasIndexDocument reports whether the index document with a key can be read.
func (r *request) hasIndexDocument(key string) bool {
	_, err := r.srv.objects.Head(r.ctx, r.who, &object.GetInput{Bucket: r.bucket, Key: key})
	return err == nil
}

// websiteError returns the response to a request that failed: a redirect by a rule, the error document, or a generated
// page.
func (r *request) websiteError(w *bucketconfig.Website, key string, e *s3err.Error) *response {
	if rule := matchRule(w, key, strconv.Itoa(e.Status)); rule != nil {
		return r.redirect(&rule.Redirect, replaced(rule, r.key))
	}
	if w.Error == "" {
		return r.errorPage(e, nil)
	}
	resp, err := r.page(w.Error, false)
	if err != nil {
		return r.errorPage(e, r.explainKey(err, w.Error))
	}
	resp.status = e.Status
	r.describeError(resp, e)
	return resp
}

// explainKey is like explain, but for a key other than the request's.
func (r *request) explainKey(err error, key string) *s3err.Error {
	e := s3err.From(err)
	if e.Code == s3err.NoSuchKey {
		e = e.With("Key", key)
	}
	if e.Code == s3err.MethodNotAllowed {
		e = s3err.New(s3err.NoSuchKey).With("Key", key)
	}
	return e
}

// describeError adds the headers that describe an error.
func (r *request) describeError(resp *response, e *s3err.Error) {
	resp.set("x-amz-error-code", string(e.Code))
	resp.set("x-amz-error-message", e.Message)
	for _, d := range e.Details {
		resp.set("x-amz-error-detail-"+d.Name, encodeMeta(d.Value))
	}
	r.failure = e
}

// errorPage generates a page about an error. document is the error of reading the error document, or nil.
func (r *request) errorPage(e, document *s3err.Error) *response {
	title := strconv.Itoa(e.Status) + " " + http.StatusText(e.Status)
	var b strings.Builder
	item := func(name, value string) {
		b.WriteString("<li>" + html.EscapeString(name) + ": " + html.EscapeString(value) + "</li>\n")
	}
	b.WriteString("<html>\n<head><title>" + title + "</title></head>\n<body>\n<h1>" + title + "</h1>\n<ul>\n")
	item("Code", string(e.Code))
	item("Message", e.Message)
	for _, d := range e.Details {
		item(d.Name, d.Value)
	}
	item("RequestId", r.id)
	item("HostId", r.srv.ids.hostID)
	b.WriteString("</ul>\n")
	if document != nil {
		b.WriteString("<h3>An Error Occurred While Attempting to Retrieve a Custom Error Document</h3>\n<ul>\n")
		item("Code", string(document.Code))
		item("Message", document.Message)
		for _, d := range document.Details {
			item(d.Name, d.Value)
		}
		b.WriteString("</ul>\n")
	}
	b.WriteString("<hr/>\n</body>\n</html>\n")
	resp := &response{status: e.Status}
	r.describeError(resp, e)
	resp.set("Content-Type", "text/html; charset=utf-8")
	resp.text, resp.length = []byte(b.String()), int64(b.Len())
	return resp
}

// matchRule returns the first rule that applies to a key and to the status of the response. status is "" before an
// error has occurred.
func matchRule(w *bucketconfig.Website, key, status string) *bucketconfig.RoutingRule {
	for i := range w.Rules {
		rule := &w.Rules[i]
		if rule.Status == status && (rule.Prefix == nil || strings.HasPrefix(key, *rule.Prefix)) {
			return rule
		}
	}
	return nil
}

// replaced returns the key that a rule redirects to.
func replaced(rule *bucketconfig.RoutingRule, key string) string {
	switch to := &rule.Redirect; {
	case to.Key != nil:
		return *to.Key
	case to.Prefix != nil && rule.Prefix != nil:
		return *to.Prefix + strings.TrimPrefix(key, *rule.Prefix)
	case to.Prefix != nil:
		return *to.Prefix + key
	}
	return key
}

// redirect returns a redirect to a key. The host and the protocol are those of to, or else those of the request.
func (r *request) redirect(to *bucketconfig.Redirect, key string) *response {
	protocol, host := to.Protocol, to.Host
	if protocol == "" {
		protocol = r.origin.Scheme()
	}
	if host == "" {
		host = r.host
	}
	status := http.StatusMovedPermanently
	if n, err := strconv.Atoi(to.Status); err == nil {
		status = n
	}
	resp := r.ok()
	resp.status = status
	resp.set("Location", protocol+"://"+host+"/"+string(appendPathEscaped(nil, key)))
	return resp
}
