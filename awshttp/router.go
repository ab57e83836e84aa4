package awshttp

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gofiber/fiber/v2"
	"github.com/gofiber/fiber/v2/utils"
	"github.com/valyala/fasthttp"

	"github.com/aureole-cloud/aureole/awshttp/httpd"
	"github.com/aureole-cloud/aureole/awshttp/queryauth"
	"github.com/aureole-cloud/aureole/core/base/sigv4"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

// Router lets all services share one listener. It finds the service of a request from the request line and the headers.
// It checks, in this order: the signing name in a SigV4 signature, the path, the header X-Amz-Target, and an Action and
// a Version in the query or in a form that is posted to /. All other requests are for S3, unless they are signed for
// another service.
//
// The router verifies no signature: a service refuses a signature that was made for another service.
type Router struct {
	// RouteGuest chooses the VPC endpoint for an instance's request to a service, and returns the client address that
	// records it; see iam.VPCClient. If the instance has no route to the service, it returns the reason, and an address
	// that has an endpoint but no policy.
	RouteGuest func(guest iam.VPCClient, service string) (_ *iam.VPCClient, refusal string)

	s3      S3
	catchUp func(context.Context) error
	keys    *queryauth.Authenticator

	bySigningName, byPath, byTarget, byVersion, byLink map[string]Service

	versioned map[Service]bool     // shares its signing name with a service of another version
	tagging   map[string][]Service // keyed by the service in ARNs
}

// NewRouter returns a router that knows only S3. catchUp must return once this node knows every change that was made
// through other nodes. If catchUp fails, the request is refused before its signature is checked, because the access
// keys in memory may be outdated.
func NewRouter(c Config, s3 S3, catchUp func(context.Context) error) (*Router, error) {
	keys, err := queryauth.New(c.IAM, sigv4.Config{Region: c.Region}, "")
	if err != nil {
		return nil, fmt.Errorf("awshttp: %w", err)
	}
	return &Router{
		s3: s3, catchUp: catchUp, keys: keys, versioned: map[Service]bool{}, tagging: map[string][]Service{},
		bySigningName: map[string]Service{}, byPath: map[string]Service{},
		byTarget: map[string]Service{}, byVersion: map[string]Service{}, byLink: map[string]Service{},
	}, nil
}

// Add adds a service. It takes both results of the service's constructor, and returns err if err is not nil. It also
// returns an error if another service has a part of the same route, except that Query services of
// different versions may share a signing name. Call Add only before the first request.
func (r *Router) Add(s Service, err error) error {
	if err != nil {
		return err
	}
	claim := func(table map[string]Service, key string) {
		if table[key] != nil {
			err = fmt.Errorf("awshttp: two services have %q in their routes", key)
		} else if key != "" {
			table[key] = s
		}
	}
	route := s.Route()
	if first := r.bySigningName[route.SigningName]; first != nil && first.Route().Version != "" && route.Version != "" {
		r.versioned[first] = true
	} else {
		claim(r.bySigningName, route.SigningName)
	}
	if name := route.Tagging.Service; name != "" {
		r.tagging[name] = append(r.tagging[name], s)
	}
	claim(r.byTarget, route.Target)
	claim(r.byVersion, route.Version)
	for _, action := range route.Links {
		claim(r.byLink, action)
	}
	for _, path := range slices.Concat(route.Paths, route.UnsignedPaths) {
		claim(r.byPath, path)
	}
	return err
}

// Service returns the service that was added first with a SigV4 signing name, or nil if there is none.
func (r *Router) Service(signingName string) Service { return r.bySigningName[signingName] }

const noQuorum = "This server cannot reach a majority of its cluster. Try again, or try another server."

// Handle is the handler of the listener.
func (r *Router) Handle(c *fiber.Ctx) error {
	fctx := c.Context()
	s, byForm := r.find(fctx)
	switch {
	// On failure, caughtUp has already written the response.
	case !r.caughtUp(fctx, s):
	case s == nil || r.s3.Website(string(fctx.Host())):
		r.routeGuest(fctx, nil) // after a refusal, S3 denies access
		r.s3.Handle(fctx)
	default:
		r.serve(fctx, s, byForm)
	}
	return nil
}

// WhenCaughtUp returns a handler for another listener of S3. The handler calls next once this node has caught up.
func (r *Router) WhenCaughtUp(next fiber.Handler) fiber.Handler {
	return func(c *fiber.Ctx) error {
		if !r.caughtUp(c.Context(), nil) {
			return nil
		}
		return next(c)
	}
}

// caughtUp waits until this node has seen the changes made through other nodes. If that fails, it writes a 503 error in
// the format of s, or of S3 if s is nil, and returns false.
func (r *Router) caughtUp(fctx *fasthttp.RequestCtx, s Service) bool {
	if r.catchUp(context.Background()) == nil {
		return true
	}
	httpd.WillClose(fctx)
	if s == nil {
		r.s3.Unavailable(fctx, noQuorum)
	} else {
		s.Unavailable(fctx, noQuorum)
	}
	return false
}

// Expect returns the status for the headers of a request that waits for "100 Continue".
func (r *Router) Expect(fctx *fasthttp.RequestCtx) int {
	// Only S3 decides from the headers. Handle reports a failure to catch up.
	if s, _ := r.find(fctx); s != nil || r.catchUp(context.Background()) != nil {
		return fasthttp.StatusContinue
	}
	r.routeGuest(fctx, nil)
	return r.s3.Expect(fctx)
}

// routeGuest chooses the VPC endpoint for a request to s, or to S3 if s is nil.
func (r *Router) routeGuest(fctx *fasthttp.RequestCtx, s Service) (refusal string) {
	guest, service := httpd.GuestOf(fctx), "s3"
	if guest == nil {
		return ""
	}
	if s != nil {
		service = s.Route().SigningName
	}
	guest, refusal = r.RouteGuest(*guest, service)
	httpd.SetGuest(fctx, guest)
	return refusal
}

// pass dispatches a request to its service, unless it comes from a guest that has no route to that service.
func (r *Router) pass(fctx *fasthttp.RequestCtx, s Service, body []byte, incomplete bool) {
	if refusal := r.routeGuest(fctx, s); refusal != "" {
		s.Forbid(fctx, refusal)
		return
	}
	s.Handle(fctx, body, incomplete)
}

// serve reads a request body and passes the request to s, or to the service that the form names if byForm is set.
func (r *Router) serve(fctx *fasthttp.RequestCtx, s Service, byForm bool) {
	if r.keys.CheckKey(context.Background(), fctx, time.Now()) != nil {
		httpd.WillClose(fctx)
		r.pass(fctx, s, nil, false) // refuses the unknown access key, so the body need not be read
		return
	}
	body, tooLarge, err := readBody(fctx, cmp.Or(s.Route().MaxBody, defaultMaxBody))
	incomplete := tooLarge || err != nil
	if incomplete {
		httpd.WillClose(fctx)
	}
	if errors.Is(err, errBusy) {
		s.Throttle(fctx)
		return
	}
	if byForm {
		s = lookup(r.byVersion, formVersion(body))
	} else if r.versioned[s] {
		other := r.byVersion[cmp.Or(string(fctx.QueryArgs().Peek("Version")), formVersion(body))]
		if other != nil && other.Route().SigningName == s.Route().SigningName {
			s = other
		}
	}
	r.pass(fctx, s, body, incomplete)
}

// find returns the service of a request, or nil for S3. byForm indicates that the version in the body may name another
// service.
func (r *Router) find(fctx *fasthttp.RequestCtx) (s Service, byForm bool) {
	name := scope(fctx)
	// Version 3 signatures name no service, and only Route 53 accepts them.
	if name == "" && queryauth.IsV3(fctx) {
		name = "route53"
	}
	if name == "s3" {
		return nil, false
	}
	if s := r.bySigningName[name]; s != nil {
		return s, false
	}
	if s := absentXMLService(fctx, name); s != nil {
		return s, false
	}
	// The request has no SigV4 signature, or comes from an old tool with a signing name of its own.
	path := fctx.Path()
	for prefix, s := range r.byPath {
		if rest, ok := bytes.CutPrefix(path, []byte(prefix)); ok && (len(rest) == 0 || rest[0] == '/') {
			if slices.Contains(s.Route().UnsignedPaths, prefix) && r.s3.NamesBucket(string(fctx.Host())) {
				return nil, false
			}
			return s, false
		}
	}
	if len(path) != 1 { // the Query and JSON protocols use only the path /, and S3 has few operations there
		return absentOrS3(name), false
	}
	if target := fctx.Request.Header.Peek("X-Amz-Target"); fctx.IsPost() && len(target) > 0 {
		target = target[:max(0, bytes.LastIndexByte(target, '.'))]
		// some clients put a namespace first
		return lookup(r.byTarget, string(target[bytes.LastIndexByte(target, '.')+1:])), false
	}
	if raw := fctx.URI().QueryString(); bytes.Contains(raw, []byte("Action=")) && fctx.QueryArgs().Has("Action") {
		if s := r.byLink[string(fctx.QueryArgs().Peek("Action"))]; s != nil {
			return s, false
		}
		return lookup(r.byVersion, string(fctx.QueryArgs().Peek("Version"))), false
	}
	if fctx.IsPost() &&
		bytes.HasPrefix(fctx.Request.Header.ContentType(), []byte("application/x-www-form-urlencoded")) {
		return r.byVersion[Any], true
	}
	return absentOrS3(name), false
}

func lookup(table map[string]Service, key string) Service {
	if s := table[key]; s != nil {
		return s
	}
	return table[Any]
}

// formVersion returns the parameter Version of a form, or "".
func formVersion(body []byte) string { return sigv4.FirstParam(utils.UnsafeString(body), "Version") }

// scope returns the service in the credential scope of a SigV4 signature, or "". The result shares the memory of the
// request.
func scope(fctx *fasthttp.RequestCtx) string {
	h := &fctx.Request.Header
	_, rawQuery, _ := bytes.Cut(h.RequestURI(), []byte("?"))
	return sigv4.ServiceOf(utils.UnsafeString(h.Peek("Authorization")), utils.UnsafeString(rawQuery))
}
