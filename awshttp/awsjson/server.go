// Package awsjson serves AWS's JSON protocol (versions 1.0 and 1.1), where the header X-Amz-Target of a signed POST
// names the action, and the REST JSON protocol, where the method and the path name the action. A [Compatible] service
// also has the Query protocol and CBOR. REST XML differs from REST JSON only in its bodies, and is served too.
//
// The command awshttp/gen generates the [Model] of a service and the types of its inputs and outputs. An action is an
// awshttp.Action. Its functions are called only if the signature is valid and the input meets the constraints of the
// model (see [Do]). The reason of an *errs.E that they return is the name of the exception.
//
// A request is parsed only once, so what is logged is what ran: the action and the audit log get the decoded input, and
// neither can reach the raw request.
//
// The package must not depend on a service.
package awsjson

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/valyala/fasthttp"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/httpd"
	"github.com/aureole-cloud/aureole/awshttp/query"
	"github.com/aureole-cloud/aureole/awshttp/queryauth"
	"github.com/aureole-cloud/aureole/awshttp/throttle"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/sigv4"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/budget"
)

// Model holds a service's metadata from AWS's API model.
type Model struct {
	SigningName string // also the prefix of the service's actions in policies: "kms"
	Target      string // the X-Amz-Target prefix, such as "TrentService"; empty in the REST protocol
	Operations  map[string]Operation
	Status      map[errs.Reason]int // REST protocol: HTTP status by exception, if it is not 400
}

// Operation is an implemented action of a [Model]. Its fields are zero except for REST actions.
type Operation struct {
	Route  string // method and path, with * for each part that varies: "GET /snapshots/*/blocks"
	Status int    // HTTP status of a successful response; 0 means 200
	Data   bool   // the request body is data, not parameters
	// Unsigned indicates that the action runs without authentication. It may set [Request.Who] for the audit log.
	Unsigned bool
	Event    string // name of the action in events, if it is not its own
}

// API defines a service: its model, its actions and its protocol options.
type API struct {
	Model
	PolicyName string            // the prefix of the actions in policies, if it is not the signing name
	Invalid    string            // exception for input that violates a constraint; "" means ValidationException
	Message    string            // name of an exception's message field; "" means "message"
	Paths      []string          // paths of requests without a signature; see awshttp.Route.UnsignedPaths
	Actions    map[string]Action // one for each of the model's Operations
	Tagging    awshttp.Tagging
	MaxBody    int  // see awshttp.Route
	Gzip       bool // requests may be compressed, as those of a Compatible service may

	// Own is set only for an Aureole-specific REST service, and is its name in audit events. Its responses are plain
	// JSON, and its errors have the fields "code" and "message".
	Own string
	// Namespace is set for a service of the REST XML protocol. Such a service is global at AWS, so it always takes
	// signatures for us-east-1. It also takes Version 3 signatures.
	Namespace string

	Compatible *Compatible // nil for most services
}

// Server handles the requests of a service. It implements awshttp.Service.
type Server struct {
	cfg  awshttp.Config
	api  API
	auth *queryauth.Authenticator
	// formAuth authenticates the Query protocol, where SigV2 covers all parameters.
	formAuth *queryauth.Authenticator
	// globalAuth authenticates requests signed for us-east-1.
	globalAuth *queryauth.Authenticator
}

// New returns the server of a service. It returns an error if the actions do not match the model.
func New(c awshttp.Config, api API) (*Server, error) {
	have, want := slices.Sorted(maps.Keys(api.Actions)), slices.Sorted(maps.Keys(api.Operations))
	if !slices.Equal(have, want) {
		return nil, fmt.Errorf("awsjson: %s has the actions %v, but its model has %v", api.SigningName, have, want)
	}
	// SigV2 signs neither the body nor the header that names the action.
	auth, err := queryauth.New(c.IAM, sigv4.Config{Region: c.Region, StrictRegion: c.StrictRegion, DisableV2: true},
		api.SigningName)
	if err != nil {
		return nil, fmt.Errorf("awsjson: %w", err)
	}
	s := &Server{cfg: c.WithDefaults(), api: api, auth: auth}
	if api.Namespace != "" {
		s.globalAuth, err = queryauth.New(c.IAM,
			sigv4.Config{Region: "us-east-1", StrictRegion: true, DisableV2: true}, api.SigningName)
	}
	if api.Compatible != nil {
		s.formAuth, err = queryauth.New(c.IAM,
			sigv4.Config{Region: c.Region, StrictRegion: c.StrictRegion, DisableV2: c.DisableV2}, api.SigningName)
	}
	return s, err
}

// NewFallback returns a server without actions for the services that Aureole lacks, so that their clients get an error
// in their own protocol.
func NewFallback(c awshttp.Config) (*Server, error) {
	return New(c, API{Model: Model{Target: awshttp.Any}})
}

// Route implements awshttp.Service.
func (s *Server) Route() awshttp.Route {
	route := awshttp.Route{SigningName: s.api.SigningName, Target: s.api.Target, UnsignedPaths: s.api.Paths}
	route.Tagging, route.MaxBody = s.api.Tagging, s.api.MaxBody
	if c := s.api.Compatible; c != nil {
		route.Version, route.Paths = c.Version, c.Paths
	}
	return route
}

// policyName returns the name of the service in policies.
func (s *Server) policyName() string {
	if s.api.Compatible != nil {
		return s.api.Compatible.Name
	}
	return cmp.Or(s.api.PolicyName, s.api.SigningName)
}

// Handle implements awshttp.Service.
func (s *Server) Handle(fctx *fasthttp.RequestCtx, body []byte, tooLarge bool) {
	r := &Request{ID: uuid.NewString(), Start: time.Now(), server: s, fctx: fctx, body: string(body)}
	r.Origin, r.UserAgent = httpd.OriginOf(fctx), string(fctx.UserAgent())
	e := awshttp.Event{Service: cmp.Or(s.api.Own, s.api.SigningName, "json"), Operation: "Unknown"}
	out, err := s.run(r, &e, tooLarge)
	reply, ok := out.(*Reply)
	if ok && err == nil {
		out = reply.JSON
	}
	session, _ := out.(Session) // nil after an error
	if session != nil {
		out = None{}
	}
	if err == nil && s.api.Own == "" && !awshttp.ReserveResponse(fctx, out) {
		err = throttled()
	}
	if err == nil && out == nil && s.api.Own != "" {
		e.Status = fasthttp.StatusNoContent
	} else if err == nil {
		e.Output, err = r.encode(out)
	}
	if err != nil {
		x := s.exceptionOf(err)
		e.Output = s.write(fctx, r.ID, x)
		e.Status, e.Code, e.Message, e.Err = x.status, x.code, x.message, x.cause
	}
	s.respond(fctx, r.ID, e.Status, e.Output)
	if ok && err == nil {
		reply.write(fctx)
	}
	e.Input = r.input
	if r.protocol == cborProtocol {
		e.Output = nil // observers read only XML and JSON
	} else if r.protocol == xmlProtocol && err == nil && !fctx.IsGet() {
		e.Output, _ = json.Marshal(out) // observers cannot parse REST XML lists
	}
	awshttp.DelayResponse(fctx, r.Start)
	e.Method, e.BytesIn, e.BytesOut = string(fctx.Method()), int64(len(body)), int64(len(fctx.Response.Body()))
	s.observe(r, &e)
	if session != nil {
		s.runSession(r, session, e)
	}
}

func (s *Server) exceptionOf(err error) *exception {
	x := exceptionOf(err)
	if x.code == string(budget.Exceeded) {
		x.code = s.api.quotaException()
	}
	x.status = cmp.Or(s.api.Status[errs.Reason(x.code)], x.status)
	return x
}

func (s *Server) observe(r *Request, e *awshttp.Event) {
	e.RequestID, e.UserAgent, e.Remote, e.Start, e.Duration = r.ID, r.UserAgent, r.Origin.Addr, r.Start,
		time.Since(r.Start)
	e.Principal, e.AccessKey, e.Account, e.Resource = &r.Who, r.Who.AccessKeyID, r.Who.AccountID, r.resource
	s.cfg.Observer.Observe(e)
}

// Invoke implements awshttp.Invoker.
func (s *Server) Invoke(ctx context.Context, caller awshttp.Caller, name string, input any) (any, error) {
	if op, ok := s.api.Operations[name]; !ok || op.Unsigned || input == nil {
		return nil, &awshttp.Failure{Status: 400, Code: "UnknownOperationException",
			Message: "This server does not support the action " + errs.Clip(name) + "."}
	}
	r := &Request{Caller: caller, ID: uuid.NewString(), Start: time.Now(), server: s, invoked: input}
	e := awshttp.Event{Service: s.api.SigningName, Method: fasthttp.MethodPost}
	s.fillEvent(r, &e, name)
	out, err := s.perform(ctx, r, name)
	if err == nil {
		e.Output, err = r.encode(out)
	}
	e.Input = r.input
	if err != nil {
		x := s.exceptionOf(err)
		e.Status, e.Code, e.Message, e.Err = x.status, x.code, x.message, x.cause
		out, err = nil, &awshttp.Failure{Status: x.status, Code: x.code, Message: x.message}
	}
	s.observe(r, &e)
	return out, err
}

// Throttle implements awshttp.Service.
func (s *Server) Throttle(fctx *fasthttp.RequestCtx) { s.refuse(fctx, throttled()) }

// Unavailable implements awshttp.Service.
func (s *Server) Unavailable(fctx *fasthttp.RequestCtx, message string) {
	s.refuse(fctx, &exception{status: 503, code: "ServiceUnavailable", message: message})
}

// Forbid implements awshttp.Service.
func (s *Server) Forbid(fctx *fasthttp.RequestCtx, message string) {
	s.refuse(fctx, &exception{status: 403, code: "AccessDeniedException", message: message})
}

func (s *Server) refuse(fctx *fasthttp.RequestCtx, x *exception) {
	id := uuid.NewString()
	body := s.write(fctx, id, x)
	s.respond(fctx, id, x.status, body)
}

func (s *Server) respond(fctx *fasthttp.RequestCtx, id string, status int, body []byte) {
	fctx.SetStatusCode(status)
	switch protocol := s.protocolOf(fctx); {
	case protocol == queryProtocol, protocol == xmlProtocol:
		fctx.SetContentType("text/xml")
	case protocol == cborProtocol:
		fctx.SetContentType("application/cbor")
		fctx.Response.Header.Set("smithy-protocol", "rpc-v2-cbor")
	case s.api.Compatible != nil:
		fctx.SetContentType("application/x-amz-json-1.0")
	case s.api.Own == "":
		fctx.SetContentType("application/x-amz-json-1.1")
	default:
		fctx.SetContentType("application/json")
		fctx.Response.Header.Set("Cache-Control", "no-store")
	}
	fctx.Response.Header.SetCanonical([]byte("x-amzn-RequestId"), []byte(id)) // Fluent Bit looks for this spelling

	fctx.Response.SetBodyRaw(body) // a copy would stay in the pool of fasthttp
}

// run authenticates a request and performs its action.
func (s *Server) run(r *Request, e *awshttp.Event, tooLarge bool) (out any, err error) {
	defer s.recoverPanic(r, &err)
	r.protocol = s.protocolOf(r.fctx)
	r.compressed = (s.api.Gzip || s.api.Compatible != nil) && string(r.fctx.Request.Header.ContentEncoding()) == "gzip"
	name, err := s.identify(r, e)
	if tooLarge {
		return nil, bodyTooLarge()
	} else if err != nil {
		return nil, err
	}
	action, op := s.api.Actions[name], s.api.Operations[name]
	ctx := context.Background() // a change is committed even if the client disconnects
	body := queryauth.Body{Text: r.body}
	r.routed = op.Route != ""
	if r.data = op.Data; r.data {
		body.Kind = queryauth.Data
	}
	if op.Unsigned {
		r.signed = func(string) bool { return true }
		if !httpd.Admit(r.fctx, throttle.Anonymous, throttle.Streamed) {
			return nil, throttled()
		}
		return action(ctx, r)
	}
	auth := s.auth
	if r.form != nil {
		auth, body.Kind = s.formAuth, queryauth.Form
	}
	caller, err := s.authenticate(ctx, auth, r, body)
	r.Who, e.Scheme, r.signed = caller.Principal, caller.Scheme, caller.Signed
	r.Who.Budget = &iam.Budget{Client: httpd.ClientOf(r.fctx)}
	if !httpd.Admit(r.fctx, r.Who.AccountID, throttle.BufferedFor(r.Who.Root)) {
		return nil, throttled()
	}
	// For an unsupported service, UnknownOperationException is more helpful than a signature error.
	if m, ok := errors.AsType[*queryauth.Mismatch](err); err != nil && !(ok && m.OtherService && action == nil) {
		return nil, unauthenticated(err)
	}
	// A compressed form hides its Action, so identify the request again after decompression.
	if err == nil && r.compressed {
		if err = r.inflate(); err == nil {
			name, err = s.identify(r, e)
		}
		action = s.api.Actions[name]
		if err != nil {
			return nil, err
		}
	}
	if action == nil {
		target := cmp.Or(string(r.fctx.Request.Header.Peek("X-Amz-Target")), name)
		if s.api.Own != "" || r.protocol == xmlProtocol {
			target = string(r.fctx.Method()) + " " + string(r.fctx.Path())
		}
		missing := "action"
		if err != nil { // the signature names another service
			missing = "service of the action"
		}
		return nil, errs.New(errs.Invalid, "UnknownOperationException", "This server does not support the %s %s.",
			missing, errs.Clip(target))
	}
	return s.perform(ctx, r, name)
}

// perform runs an action for an authenticated caller.
func (s *Server) perform(ctx context.Context, r *Request, name string) (out any, err error) {
	defer s.recoverPanic(r, &err)
	r.Who.ContextKeys, r.Who.Owners = r, &iam.Owners{Service: s.policyName()}
	r.Who.EndpointPolicy = r.Origin.EndpointPolicy()
	r.Who.MarkUsed(s.policyName(), r.Start)
	return s.api.Actions[name](budget.For(ctx, name), r)
}

// recoverPanic must be deferred. It turns a panic into an error.
func (s *Server) recoverPanic(r *Request, err *error) {
	if p := recover(); p != nil {
		s.cfg.Logger.Error("panic", "value", p, "req", r.ID, "op", r.Action, "stack", string(debug.Stack()))
		*err = errors.New("awsjson: panic")
	}
}

// identify returns the name of the action that a request asks for. If the service has that action, identify notes the
// action in r and e.
func (s *Server) identify(r *Request, e *awshttp.Event) (name string, err error) {
	switch {
	case r.protocol == jsonProtocol, r.protocol == xmlProtocol:
		name = s.actionName(r.fctx, string(r.fctx.Request.Header.Peek("X-Amz-Target")))
	case r.protocol == cborProtocol:
		_, name, _ = strings.Cut(string(r.fctx.Path()), s.cborPath())
	// The Query protocol. A compressed form is parsed only after authentication.
	case !r.compressed:
		_, rawQuery := queryauth.Parts(r.fctx)
		if r.form, err = query.AWS.Parse(rawQuery, r.body); err != nil {
			return "", err
		}
		name = r.form.Action
	}
	s.fillEvent(r, e, name)
	return name, nil
}

func (s *Server) fillEvent(r *Request, e *awshttp.Event, name string) {
	if op, ok := s.api.Operations[name]; ok {
		r.Action = s.policyName() + ":" + name
		e.Operation, e.Status = s.policyName()+":"+cmp.Or(op.Event, name), cmp.Or(op.Status, fasthttp.StatusOK)
	}
}

// actionName returns the name of the action that a request asks for, or an empty string.
func (s *Server) actionName(fctx *fasthttp.RequestCtx, target string) string {
	if name := s.api.route(fctx); name != "" || s.api.Target == "" {
		return name
	}
	dot := strings.LastIndexByte(target, '.')
	if !strings.HasSuffix("."+target[:dot+1], "."+s.api.Target+".") { // some clients put a namespace before the service
		return ""
	}
	return target[dot+1:]
}
