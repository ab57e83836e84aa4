// Package queryserver is the request path of all Query services. It parses a request, verifies its signature, calls the
// service, writes the result or the error in the service's dialect, and calls the observer, even after a panic. Actions
// and their permissions are left to the services.
package queryserver

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"maps"
	"reflect"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/valyala/fasthttp"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/httpd"
	"github.com/aureole-cloud/aureole/awshttp/query"
	"github.com/aureole-cloud/aureole/awshttp/queryauth"
	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/awshttp/queryxml"
	"github.com/aureole-cloud/aureole/awshttp/throttle"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/sigv4"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/budget"
)

// maxDuration is the maximum duration of a request.
const maxDuration = 2 * time.Minute

// Service describes a service.
type Service struct {
	Name     string // "IAM"
	Dialect  query.Dialect
	Version  string
	Actions  []string                                        // every action in the API model, sorted
	Paths    []string                                        // see awshttp.Route
	Unsigned []string                                        // actions that need no signature
	Run      func(context.Context, *Request) (Result, error) // must call Request.Decode

	HideValues bool // see query.Decoder

	Namespace string // XML namespace of responses; "" means the form that IAM has
	// BadRequest gives client errors the status 400 instead of IAM's 404 and 409, and invalid parameters the code
	// ValidationError instead of InvalidInput.
	BadRequest bool

	// Links are actions that need neither a version nor a signature. Without a signature, the principal is zero.
	Links []string
	// Files returns public documents by path.
	Files map[string]func(context.Context) ([]byte, error)
	// Put handles PUT requests below Paths, as the action Put. Nothing but the path authenticates them.
	Put func(ctx context.Context, path, body string) error
	// Identify authenticates requests whose Authorization header uses the custom scheme named by Scheme. It receives
	// the rest of the header.
	Scheme   string
	Identify func(ctx context.Context, from httpd.Origin, action, credentials string) (iam.Principal, error)

	MaxBody int // see awshttp.Route
	Tagging awshttp.Tagging
}

// Result is the content of a successful response. It is nil if the action has none.
type Result interface{ EncodeXML(*queryxml.Writer) }

// Request is an authenticated request.
type Request struct {
	awshttp.Caller
	awshttp.Needs
	Action    string
	RequestID string
	Version   string // API version in the request
	Time      time.Time
	SignedV2  bool   // with Signature Version 2
	Operator  bool   // made by [Server.InvokeForm]
	Path      string // URL path; empty for an internal call from another service

	// Finally, if Service.Run sets it, is called once the response is encoded.
	Finally func()

	server  *Server
	form    *query.Form
	decoder *query.Decoder
}

// Decode calls read, which decodes the parameters into the structure of the action. It returns an error if they do not
// conform to the API model. Call it once.
func (r *Request) Decode(read func(*query.Decoder, *query.Node)) error {
	read(r.decoder, r.decoder.Root())
	return r.decoder.Err()
}

// DecodeInput implements awshttp.Call.
func (r *Request) DecodeInput(in any) error { return r.Decode(in.(query.Decodable).DecodeQuery) }

// Within implements awshttp.Call, without a transaction.
func (r *Request) Within(_ context.Context, attempt func() error) error { return attempt() }

// Authorize implements awshttp.Call.
func (r *Request) Authorize(ctx context.Context, q iam.Request) error {
	q.Principal, q.Resource = r.Who, cmp.Or(q.Resource, "*")
	q.Action = cmp.Or(q.Action, r.server.route.SigningName+":"+r.Action)
	return r.server.cfg.IAM.Authorize(ctx, q)
}

// Translate changes the parameters before Decode, as [query.Form.Translate] describes.
func (r *Request) Translate(f func(name, value string) (string, string)) error {
	return r.form.Translate(f)
}

// Input returns the values that Decode has put into the structure. The audit log records the same values.
func (r *Request) Input() query.Input { return r.decoder.Input() }

// Hash returns the hash of the parameters, for client tokens.
func (r *Request) Hash() [32]byte { return r.form.Hash() }

// Account returns the account of the principal. A request only sees the resources of this account.
func (r *Request) Account() string { return r.Who.AccountID }

// Server handles the requests of a service. It implements awshttp.Service.
type Server struct {
	cfg         awshttp.Config
	route       awshttp.Route
	buffers     sync.Pool // holds *buffer
	compressors sync.Pool // holds *gzip.Writer
	service     Service
	auth        *queryauth.Authenticator
}

// New returns a Server.
func New(c awshttp.Config, s Service) (*Server, error) {
	route := awshttp.Route{SigningName: strings.ToLower(s.Name), Paths: s.Paths, Version: s.Version, Tagging: s.Tagging}
	route.Links, route.MaxBody, route.UnsignedPaths = s.Links, s.MaxBody, slices.Collect(maps.Keys(s.Files))
	if s.Name == "EC2" { // EC2 has had many versions
		route.Version = awshttp.Any
	}
	auth, err := queryauth.New(c.IAM, sigv4.Config{
		Region: c.Region, StrictRegion: c.StrictRegion, DisableV2: c.DisableV2,
	}, route.SigningName)
	return &Server{cfg: c.WithDefaults(), route: route, service: s, auth: auth}, err
}

// Route implements awshttp.Service.
func (s *Server) Route() awshttp.Route { return s.route }

// Throttle implements awshttp.Service.
func (s *Server) Throttle(fctx *fasthttp.RequestCtx) { s.refuse(fctx, s.throttled()) }

// throttled returns the error on which the SDKs of the service back off.
func (s *Server) throttled() *queryerr.Error {
	if s.isEC2() {
		return queryerr.New(queryerr.RequestLimitExceeded, "Request limit exceeded.")
	}
	return failure(fasthttp.StatusBadRequest, "Throttling", "Rate exceeded", nil)
}

// Unavailable implements awshttp.Service.
func (s *Server) Unavailable(fctx *fasthttp.RequestCtx, message string) {
	code := "ServiceUnavailable"
	if s.isEC2() {
		code = queryerr.Unavailable
	}
	s.refuse(fctx, failure(fasthttp.StatusServiceUnavailable, code, message, nil))
}

// Forbid implements awshttp.Service.
func (s *Server) Forbid(fctx *fasthttp.RequestCtx, message string) {
	code := "AccessDenied"
	if s.isEC2() {
		code = queryerr.UnauthorizedOperation
	}
	s.refuse(fctx, failure(fasthttp.StatusForbidden, code, message, nil))
}

// refuse writes an error for a request that has not been read.
func (s *Server) refuse(fctx *fasthttp.RequestCtx, e *queryerr.Error) {
	r := exchange{Server: s, Request: Request{RequestID: uuid.NewString()}}
	fctx.SetStatusCode(e.Status)
	fctx.SetContentType(s.contentType())
	if s.isEC2() {
		fctx.SetBody(e.AppendXML(nil, r.RequestID))
	} else {
		fctx.SetBody(r.errorDocument(e))
	}
}

// exchange is a request that is being handled.
type exchange struct {
	*Server
	Request
	fctx    *fasthttp.RequestCtx
	scheme  string
	bytesIn int
}

func (s *Server) newExchange(caller awshttp.Caller) *exchange {
	return &exchange{Server: s, Request: Request{
		Caller: caller, Action: "Unknown", RequestID: uuid.NewString(), Time: time.Now(), server: s,
	}}
}

// Handle implements awshttp.Service.
func (s *Server) Handle(fctx *fasthttp.RequestCtx, body []byte, tooLarge bool) {
	r := s.newExchange(awshttp.Caller{Origin: httpd.OriginOf(fctx), UserAgent: string(fctx.UserAgent())})
	r.fctx, r.bytesIn, r.Path = fctx, len(body), string(fctx.Path())
	defer r.onPanic(func(err error) {
		fctx.Response.Reset()
		r.respond(nil, err)
	})
	// a change that was allowed is committed even if the client disconnects
	ctx, cancel := context.WithTimeout(context.Background(), maxDuration)
	defer cancel()
	if read := s.service.Files[string(fctx.Path())]; read != nil {
		s.serveFile(ctx, fctx, read)
		return
	}
	// copied, because decoded strings may be used longer than the connection's buffer
	out, err := r.run(ctx, string(body), tooLarge)
	// Skip EC2's mutating actions, such as RunInstances: their output can be large, and a change that has been made
	// must not be reported as throttled.
	if err == nil && (!r.isEC2() || strings.HasPrefix(r.Action, "Describe")) && !awshttp.ReserveResponse(fctx, out) {
		err = s.throttled()
	}
	r.respond(out, err)
}

func (s *Server) serveFile(ctx context.Context, fctx *fasthttp.RequestCtx, read func(context.Context) ([]byte, error)) {
	if !httpd.Admit(fctx, throttle.Anonymous, throttle.Streamed) {
		s.Throttle(fctx)
	} else if text, err := read(ctx); err != nil {
		s.refuse(fctx, actionError(err))
	} else {
		fctx.Success("text/plain", text)
	}
}

// onPanic must be deferred. It turns a panic into a call of failed.
func (r *exchange) onPanic(failed func(error)) {
	if p := recover(); p != nil {
		r.cfg.Logger.Error("panic", "value", p, "req", r.RequestID, "op", r.Action, "stack", string(debug.Stack()))
		failed(errors.New("the handler panicked"))
	}
}

// accept attaches a parsed form to the request, and reports whether the service has its action.
func (r *exchange) accept(form *query.Form) bool {
	r.Version, r.form, r.decoder = form.Version, form, query.NewDecoder(form)
	r.decoder.HideValues = r.service.HideValues
	i, known := slices.BinarySearch(r.service.Actions, form.Action)
	if known {
		// Otherwise Action stays "Unknown", so observers never see arbitrary client text as the operation.
		r.Action = r.service.Actions[i]
	}
	return known
}

// run authenticates a request and performs its action.
func (r *exchange) run(ctx context.Context, body string, tooLarge bool) (Result, error) {
	if tooLarge {
		return nil, queryerr.New(queryerr.RequestEntityTooLarge, "The request is larger than this server accepts.")
	}
	if r.fctx.IsPut() && r.service.Put != nil {
		r.Action = "Put"
		if !httpd.Admit(r.fctx, throttle.Anonymous, throttle.BufferedFor(false)) {
			return nil, r.throttled()
		}
		return nil, r.service.Put(ctx, string(r.fctx.Path()), body)
	}
	if !r.fctx.IsGet() && !r.fctx.IsPost() {
		return nil, queryerr.New("InvalidRequest", "The %s API must be called with GET or POST.", r.service.Name)
	}
	_, rawQuery := queryauth.Parts(r.fctx)
	form, err := r.service.Dialect.Parse(rawQuery, body)
	if err != nil {
		return nil, err
	}
	known := r.accept(form)
	scheme, credentials, _ := bytes.Cut(r.fctx.Request.Header.Peek("Authorization"), []byte(" "))
	ownScheme := r.service.Identify != nil && string(scheme) == r.service.Scheme
	if ownScheme {
		r.scheme = r.service.Scheme
		r.Who, err = r.service.Identify(ctx, r.Origin, r.Action, string(credentials))
	} else if !slices.Contains(r.service.Unsigned, r.Action) {
		var caller queryauth.Caller
		caller, err = r.auth.Who(ctx, r.fctx, queryauth.Body{Text: body, Kind: queryauth.Form}, r.Time)
		r.Who, r.scheme, r.SignedV2 = caller.Principal, caller.Scheme, caller.Scheme == sigv4.V2Query.String()
		r.Who.Owners = &iam.Owners{Service: r.route.SigningName}
		r.Who.Budget = &iam.Budget{Client: httpd.ClientOf(r.fctx)}
		r.Who.MarkUsed(r.route.SigningName, r.Time)
	}
	if errors.Is(err, queryauth.ErrUnsigned) && slices.Contains(r.service.Links, r.Action) {
		err = nil
	}
	if m, ok := errors.AsType[*queryauth.Mismatch](err); ok && m.OtherService && !known {
		err = nil // for an unsupported service, InvalidAction is more helpful than a signature error
	}
	switch {
	// Failed authentications are throttled too: their empty account ID is throttle.Anonymous.
	case !httpd.Admit(r.fctx, r.Who.AccountID, throttle.BufferedFor(r.Who.Root)):
		return nil, r.throttled()
	case err != nil && ownScheme:
		return nil, err
	case err != nil && r.isEC2():
		return nil, ec2AuthError(err)
	case err != nil:
		return nil, authError(err)
	}
	return r.perform(ctx, known)
}

// perform performs the action of an accepted form for an authenticated caller.
func (r *exchange) perform(ctx context.Context, known bool) (Result, error) {
	switch {
	case r.form.Action == "":
		return nil, queryerr.New(queryerr.MissingAction, "The request must contain the parameter Action")
	case !known:
		return nil, queryerr.New(queryerr.InvalidAction, "The action %s is not valid for this web service.",
			errs.Clip(r.form.Action))
	}
	r.Who.EndpointPolicy = r.Origin.EndpointPolicy()
	r.Who.ContextKeys = r // for whatever the action does in the caller's name: reading S3, using a key, passing a role
	return r.service.Run(budget.For(ctx, r.Action), &r.Request)
}

// Conditions implements iam.ContextKeys.
func (r *exchange) Conditions() map[string][]string { return r.ConditionKeys(r.cfg.Region) }

func (s *Server) isEC2() bool { return s.service.Dialect == query.EC2 }

// Call is a [Request], or a type that embeds one.
type Call interface {
	Decode(func(*query.Decoder, *query.Node)) error
}

// Handler returns a function that decodes a request, calls admit, and then h. If h returns nil, the action has no
// result. It is the form of [awshttp.NewAction] for EC2, IAM and STS, where admit authorizes the request from a
// table. Handler is not inlined, because a copy for each action would slow the build down.
//
//go:noinline
func Handler[C Call, In query.Decodable, Out Result](
	admit func(context.Context, C) error, h func(context.Context, C, In) (Out, error),
) func(context.Context, C) (Result, error) {
	return func(ctx context.Context, call C) (Result, error) {
		in := awshttp.NewStruct[In]()
		if err := call.Decode(in.DecodeQuery); err != nil {
			return nil, err
		}
		if err := admit(ctx, call); err != nil {
			return nil, err
		}
		out, err := h(ctx, call, in)
		// A nil pointer in a Result would not compare equal to nil.
		if reflect.ValueOf(out).IsNil() {
			return nil, err
		}
		return out, err
	}
}

// ResultOf converts the results of an awshttp.Action. A nil pointer means that the action has no result.
func ResultOf(out any, err error) (Result, error) {
	if err != nil || reflect.ValueOf(out).IsNil() {
		return nil, err
	}
	return out.(Result), nil
}
