package awsjson

import (
	"cmp"
	"context"
	"encoding/json"
	"math"
	"net/netip"
	"reflect"
	"strconv"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/httpd"
	"github.com/aureole-cloud/aureole/awshttp/query"
	"github.com/aureole-cloud/aureole/awshttp/queryauth"
	"github.com/aureole-cloud/aureole/awshttp/throttle"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/table"
)

// Request is a request whose signature is valid, unless its [Operation] is unsigned.
type Request struct {
	awshttp.Caller
	awshttp.Needs
	ID     string
	Action string // as policies name it: "kms:Encrypt"
	Start  time.Time
	Tx     table.Tx // see [InTransaction]

	server   *Server
	tables   *table.Store
	fctx     *fasthttp.RequestCtx // nil for a call of Invoke
	invoked  any                  // the input of such a call
	body     string
	data     bool // the body is data, not JSON
	routed   bool // the method and the path name the action
	signed   func(header string) bool
	input    awshttp.Input
	resource string // ARN of the resource that the request was allowed to act on

	protocol   protocol
	compressed bool        // body has yet to be decompressed
	form       *query.Form // in the Query protocol
}

// Conditions implements iam.ContextKeys.
func (r *Request) Conditions() map[string][]string { return r.ConditionKeys(r.server.cfg.Region) }

// Source returns the address of the client.
func (r *Request) Source() netip.Addr { return r.Origin.IP() }

// FromGuest reports whether the request came through the listener inside a VPC.
func (r *Request) FromGuest() bool { return r.Origin.Guest }

// Host returns the host and the port by which the client has reached the server.
func (r *Request) Host() string { return string(r.fctx.Host()) }

// Endpoint returns the URL at which the client has reached the server, or "" for a call of Invoke.
func (r *Request) Endpoint() string {
	switch {
	case r.fctx == nil:
		return ""
	case r.Origin.Secure:
		return "https://" + r.Host()
	}
	return "http://" + r.Host()
}

// IsQuery reports whether the request has the Query protocol.
func (r *Request) IsQuery() bool { return r.protocol == queryProtocol }

// Park lets the other calls of the account continue while a long poll waits. The channel is closed when the server
// stops.
func (r *Request) Park() (stopping <-chan struct{}) {
	if r.fctx == nil {
		return nil
	}
	httpd.Park(r.fctx)
	return r.fctx.Done()
}

// Unpark reports whether a long poll may continue: its client is still there, has valid credentials, and has a
// concurrency slot.
func (r *Request) Unpark(ctx context.Context) bool {
	if r.fctx == nil {
		return true
	}
	live, err := r.server.cfg.IAM.TrackPrincipal(ctx, r.Who)
	if err == nil {
		_, err = live.Principal(ctx)
	}
	return err == nil && httpd.Admit(r.fctx, r.Who.AccountID, throttle.BufferedFor(r.Who.Root)) &&
		!httpd.ClientOf(r.fctx).Disconnected()
}

// Authorize returns AccessDeniedException unless the caller may perform q. The action defaults to the request's action,
// and the resource to "*".
func (r *Request) Authorize(ctx context.Context, q iam.Request) error {
	q.Principal, q.Action, q.Resource = r.Who, cmp.Or(q.Action, r.Action), cmp.Or(q.Resource, "*")
	err := r.server.cfg.IAM.Authorize(ctx, q)
	if errs.KindOf(err) == errs.Denied {
		e := errs.New(errs.Denied, AccessDenied, "User: %s is not authorized to perform: %s on resource: %s %s",
			r.Who.ARN, q.Action, q.Resource, queryauth.Why(err, q.Action))
		e.Err = err
		return e
	}
	if q.Resource != "*" {
		r.resource = q.Resource
	}
	return err
}

// Time is a time in the protocol: Unix seconds, with a fraction.
type Time struct{ time.Time }

// MarshalJSON implements json.Marshaler.
func (t Time) MarshalJSON() ([]byte, error) {
	return strconv.AppendFloat(nil, float64(t.UnixMilli())/1e3, 'f', -1, 64), nil
}

// UnmarshalJSON implements json.Unmarshaler.
func (t *Time) UnmarshalJSON(data []byte) error {
	var seconds *float64
	if err := json.Unmarshal(data, &seconds); err != nil || seconds == nil {
		return err
	}
	return t.setSeconds(*seconds)
}

func (t *Time) setSeconds(seconds float64) error {
	const year10000 = 253402300800
	if math.Abs(seconds) >= year10000 {
		return &json.UnmarshalTypeError{Value: "number", Type: reflect.TypeFor[Time]()} // the decoder adds the field
	}
	t.Time = time.UnixMilli(int64(math.Round(seconds * 1e3))).UTC()
	return nil
}

// Seconds returns t without the fraction of a second, as a field of an output.
func Seconds(t time.Time) *Time { return &Time{t.Truncate(time.Second)} }

// None is the input or the output of an action that has none.
type None struct{}
