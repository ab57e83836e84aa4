package s3api

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"github.com/gofiber/fiber/v2"
	"github.com/valyala/fasthttp"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/httpd"
	"github.com/aureole-cloud/aureole/awshttp/throttle"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/sigv4"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/budget"
	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/s3api/accesslog"
	"github.com/aureole-cloud/aureole/s3api/s3err"
	"github.com/aureole-cloud/aureole/s3api/s3xml"
)

// ServerName is the value of the Server header.
const ServerName = "Aureole"

// Server implements the S3 API. Call Serve to use its own listeners, or pass Handler, Expect and Broken to an
// httpd.Server that serves several front ends.
type Server struct {
	cfg      Config
	objects  *object.Service
	iam      *iam.Service
	verifier *sigv4.Verifier

	documents *throttle.Pool[string] // by account; see smallDocument
	domains   []string
	names     []string // the domains and Config.ServerNames
	websites  []string
	ids       *ids
	routes    routes
	observer  awshttp.Observer
	tally     *meter.Tally
	log       *slog.Logger
	buffers   sync.Pool // *requestBuffer
	listings  sync.Pool // *listBuffer
	selects   *selects

	onDocument func(s3xml.Element) // tells tests the type of each document that is decoded; nil otherwise

	accessLog *accesslog.Log
	metrics   requestMetrics
	http      *httpd.Server

	ctx    context.Context // context of requests; canceled when Shutdown stops waiting for them
	cancel context.CancelFunc
	slow   sync.WaitGroup // operations that continue after their response has begun
}

// New returns a server. It does not listen before Serve is called.
func New(cfg Config) (*Server, error) {
	cfg = cfg.withDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	v, err := sigv4.New(sigv4.Config{
		Protocol: sigv4.S3, Region: cfg.Region, StrictRegion: cfg.StrictRegion, DisableV2: cfg.DisableV2,
		DenyInvalidExpires: cfg.Dialect.InvalidExpiresDenied,
	})
	if err != nil {
		return nil, fmt.Errorf("s3api: %w", err)
	}
	domains := append([]string{localDomain}, cfg.Domains...)
	s := &Server{
		cfg: cfg, objects: cfg.Objects, iam: cfg.IAM, verifier: v,
		domains: cleanDomains(domains), names: cleanDomains(slices.Concat(domains, cfg.ServerNames)),
		websites: cleanDomains(cfg.WebsiteDomains),
		ids:      newIDs(), selects: newSelects(cfg.Limits.Selects), routes: newRoutes(operations()),
		documents: throttle.NewPool[string](cfg.Limits.Documents),
		observer:  cfg.Observer, tally: cfg.Tally, log: cfg.Logger,
		metrics: requestMetrics{recorder: cfg.Recorder, log: cfg.Logger},
	}
	s.accessLog = accesslog.New(accesslog.Config{
		Deliver: s.objects.DeliverLog, Interval: cfg.LogInterval, Logger: cfg.Logger,
	})
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.http, err = httpd.New(httpd.Config{
		Handler: s.Handler(), Expect: s.Expect, Broken: s.Broken, Busy: s.Busy(),
		ServerName: ServerName, Limits: cfg.HTTP, Clients: cfg.HTTPClients, Logger: cfg.Logger,
	})
	if err != nil {
		s.accessLog.Close(s.ctx)
		return nil, fmt.Errorf("s3api: %w", err)
	}
	s.objects.OnLifecycle(s.logLifecycle)
	cfg.Recorder.Collect(s.metrics.collect)
	return s, nil
}

// Serve accepts connections on ln until Shutdown is called.
func (s *Server) Serve(ln net.Listener) error { return s.http.Serve(ln) }

// ServeTLS is like Serve, but with TLS.
func (s *Server) ServeTLS(ln net.Listener, c *tls.Config) error { return s.http.ServeTLS(ln, c) }

// Shutdown stops accepting connections and waits for active requests. If ctx is done before they have ended, it cancels
// them and closes their connections.
func (s *Server) Shutdown(ctx context.Context) error {
	err := s.http.Shutdown(ctx)
	return errors.Join(err, s.Drain(ctx))
}

// finalLogTimeout is the timeout for delivering access logs during Shutdown.
const finalLogTimeout = 5 * time.Second

// Drain waits for operations that continue after their response has begun, and cancels them if ctx is done first. Then
// it delivers the access logs. Shutdown calls it. A server that is used with the listener of another one must call it
// instead of Shutdown.
func (s *Server) Drain(ctx context.Context) error {
	ended := make(chan struct{})
	go func() {
		s.slow.Wait()
		close(ended)
	}()
	defer s.cancel()
	// Deliver the records of completed requests even if ctx is done.
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), finalLogTimeout)
		defer cancel()
		s.accessLog.Close(ctx)
	}()
	select {
	case <-ended:
		return nil
	case <-ctx.Done():
		s.cancel()
		<-ended
		return ctx.Err()
	}
}

// Handler returns the handler for requests whose headers have been read.
func (s *Server) Handler() fiber.Handler {
	return func(c *fiber.Ctx) error {
		s.handle(c.Context())
		return nil
	}
}

// Handle implements awshttp.S3.
func (s *Server) Handle(fctx *fasthttp.RequestCtx) { s.handle(fctx) }

// Expect handles the headers of a request that waits for "100 Continue", and returns the status. It authenticates the
// request. If it refuses the request, it has written the response. Otherwise Handler continues with the authenticated
// request.
func (s *Server) Expect(fctx *fasthttp.RequestCtx) int {
	status := fasthttp.StatusContinue
	s.withRecover(fctx, func() *request {
		r, err := s.admit(fctx)
		if err == nil {
			err = r.checkContentLength()
		}
		if err == nil {
			err = r.checkWriter()
		}
		if err != nil {
			r.respond(nil, err)
			status = fctx.Response.StatusCode()
			return r
		}
		fctx.SetUserValue(userKey, r)
		return r
	})
	return status
}

func (s *Server) handle(fctx *fasthttp.RequestCtx) {
	s.withRecover(fctx, func() *request {
		var err error
		// If the client waited for "100 Continue", Expect has already admitted and stored the request.
		r, admitted := fctx.UserValue(userKey).(*request)
		if !admitted {
			if r, err = s.admit(fctx); err != nil {
				r.respond(nil, err)
				return r
			}
		}
		resp, err := s.serve(r)
		// Reserve memory for the response. A write has already taken effect, so it is never refused here.
		if err == nil && !r.isWrite() && !httpd.Reserve(fctx, len(resp.xml), true) {
			resp.xml, err = nil, s3err.New(s3err.SlowDown)
		}
		r.respond(resp, err)
		return r
	})
}

// withRecover calls f and responds with InternalError if it panics. Without that, fasthttp would let the process crash.
func (s *Server) withRecover(fctx *fasthttp.RequestCtx, f func() *request) {
	defer func() {
		if p := recover(); p != nil {
			s.log.Error("panic", "value", p, "uri", string(fctx.RequestURI()), "stack", string(debug.Stack()))
			fctx.Response.Reset()
			s.newRequest(fctx, fctx.Time()).respond(nil, s3err.New(s3err.InternalError))
			httpd.WillClose(fctx)
		}
	}()
	f()
}

// recovered must be deferred by goroutines that work for r. It converts a panic to an InternalError.
func (s *Server) recovered(r *request, err *error) {
	if p := recover(); p != nil {
		s.log.Error("panic", "value", p, "req", r.id, "stack", string(debug.Stack()))
		*err = s3err.New(s3err.InternalError)
	}
}

// admit authenticates a request and waits until the account's admission control lets it start. The returned request is
// never nil.
func (s *Server) admit(fctx *fasthttp.RequestCtx) (*request, error) {
	r, err := s.recognize(fctx)
	if err == nil && r.op.auth == byForm {
		return r, nil // the handler authenticates the caller from the form
	}
	// Requests that failed authentication pass admission control too.
	return r, cmp.Or(r.awaitSlot(), err)
}

// awaitSlot waits for admission under the limits of the caller's account, and returns SlowDown if it is refused.
func (r *request) awaitSlot() error {
	if !httpd.AdmitTo(r.fctx, r.who.AccountID, r.bucket, throttle.Streamed) {
		return s3err.New(s3err.SlowDown)
	}
	return nil
}

// recognize reads a request, determines its operation and authenticates it. The request is never nil.
func (s *Server) recognize(fctx *fasthttp.RequestCtx) (*request, error) {
	r, err := s.receive(fctx)
	if err != nil {
		return r, err
	}
	if r.op == &opWebsite {
		r.admitWebsite()
		return r, nil
	}
	if err := s.route(r); err != nil {
		return r, err
	}
	switch r.op.auth {
	case byForm:
		return r, nil
	case unsigned:
		r.identify(iam.Anonymous())
		return r, nil
	}
	if err := s.authenticate(r); err != nil {
		return r, cmp.Or(r.refuseMinIOExtensions(), err) // "mc watch" repeats ?events, which the verifier refuses
	}
	return r, nil
}

// serve executes the operation of an authenticated request.
func (s *Server) serve(r *request) (*response, error) {
	if r.op == &opWebsite {
		return r.serveWebsite()
	}
	if r.op.handler == nil {
		return nil, r.op.refusal(r)
	}
	if v, ok := r.query.lookup("versionId"); ok && v == "" && r.key != "" {
		return nil, s3err.Argument("versionId", v, "Version id cannot be the empty string")
	}
	if r.key == "" && r.op.auth != byForm && (r.method == http.MethodPut || r.method == http.MethodPost) {
		r.ctx = budget.For(r.ctx, r.op.name) // only these requests add control plane records
	} else if r.isWrite() {
		r.ctx = budget.WithReserve(r.ctx, r.op.name)
	}
	if err := r.refuseMinIOExtensions(); err != nil {
		return nil, err
	}
	if err := r.checkIntendedOperation(); err != nil {
		return nil, err
	}
	if err := r.checkAddressing(); err != nil {
		return nil, err
	}
	r.dropUnusedParams()
	r.recordEncryption()
	if err := s.checkExpectedOwner(r, r.bucket, "x-amz-expected-bucket-owner"); err != nil {
		return nil, err
	}
	if err := r.checkPayer(); err != nil {
		return nil, err
	}
	if r.method == http.MethodDelete && r.key != "" { // match now, while the object's tags still exist
		r.filters = r.matchFilters(r.bucket, r.key, r.query.get("versionId"))
	}
	resp, err := r.op.handler(r)
	// r.document is set once an XML or JSON body has been read completely.
	if err != nil && r.document {
		err = s.orNoBucket(r, err)
	}
	if err != nil && r.op.sub == "uploadId" {
		err = s.orNoUpload(r, err)
	}
	return resp, err
}

// orNoUpload replaces an error in the part or the document by NoSuchUpload if the upload does not exist and the
// principal may list its parts. Amazon checks the upload first (faiscadev/fakecloud).
func (s *Server) orNoUpload(r *request, err error) error {
	var e *s3err.Error
	// Replace only InvalidArgument and, unless a compatibility option keeps it, MalformedXML.
	if !errors.As(err, &e) ||
		e.Code != s3err.InvalidArgument && (e.Code != s3err.MalformedXML || s.cfg.Dialect.EmptyCompletionMalformed) {
		return err
	}
	_, none := s.objects.Uploads.ListParts(r.ctx, r.who, &object.ListPartsInput{
		Bucket: r.bucket, Key: r.key, UploadID: r.query.get("uploadId"), Max: 1,
	})
	if errs.ReasonOf(none) == object.NoSuchUpload {
		return none
	}
	return err
}

// orNoBucket replaces an error in a document by NoSuchBucket if the bucket does not exist. Amazon checks the bucket
// first. Here only the operation does, after the document was read.
func (s *Server) orNoBucket(r *request, err error) error {
	var e *s3err.Error
	if !errors.As(err, &e) || r.bucket == "" || r.op.name == "CreateBucket" {
		return err // the error is from package object, which has checked the bucket
	}
	if _, none := s.objects.Buckets.Owner(r.ctx, r.bucket); none != nil {
		return none
	}
	return err
}

// Broken responds to a request that could not be read.
func (s *Server) Broken(fctx *fasthttp.RequestCtx, f httpd.Fault) {
	r := s.newRequest(fctx, fctx.ConnTime())
	fctx.Response.Reset()
	var e *s3err.Error
	switch f {
	case httpd.HeadersTooLarge:
		e = s3err.New(s3err.RequestHeaderSectionTooLarge)
	case httpd.TimedOut:
		e = s3err.New(s3err.RequestTimeout)
	case httpd.Truncated:
		e = s3err.New(s3err.IncompleteBody)
	case httpd.BadTransferCoding:
		e = s3err.Header("Transfer-Encoding")
	case httpd.BodyTooLarge:
		e = s3err.New(s3err.EntityTooLarge)
	default:
		e = s3err.New(s3err.BadRequest)
	}
	if f == httpd.Disconnected {
		r.done = true // there was no request to report
	}
	r.respond(nil, e)
}

// Busy returns the response for connections beyond the limit.
func (s *Server) Busy() []byte { return s.refusal(s3err.SlowDown, "Slow Down") }

// Unreachable returns the response for connections that no node of the cluster takes.
func (s *Server) Unreachable() []byte {
	return s.refusal(s3err.ServiceUnavailable, "Service Unavailable")
}

// refusal returns a whole response with the status 503.
func (s *Server) refusal(code s3err.Code, reason string) []byte {
	body := s3err.New(code).AppendXML(nil, s.ids.next(), s.ids.hostID)
	return fmt.Appendf(nil, "HTTP/1.1 %d %s\r\nServer: %s\r\nConnection: close\r\nRetry-After: 1\r\n"+
		"x-amz-retry-after: 1000\r\nContent-Type: %s\r\nContent-Length: %d\r\n\r\n%s",
		http.StatusServiceUnavailable, reason, ServerName, xmlType, len(body), body)
}

// Unavailable refuses a request without looking at it.
func (s *Server) Unavailable(fctx *fasthttp.RequestCtx, why string) {
	r := s.newRequest(fctx, fctx.Time())
	e := s3err.New(s3err.ServiceUnavailable)
	e.Message = why
	r.respond(nil, e)
}
