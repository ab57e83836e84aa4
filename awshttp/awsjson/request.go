package awsjson

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"math"
	"net/netip"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/httpd"
	"github.com/aureole-cloud/aureole/awshttp/query"
	"github.com/aureole-cloud/aureole/awshttp/queryauth"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

// Request is a request whose signature is valid, unless its [Operation] is unsigned.
type Request struct {
	ID     string
	Action string // as policies name it: "kms:Encrypt"
	Who    iam.Principal
	Start  time.Time

	server   *Server
	fctx     *fasthttp.RequestCtx
	body     string
	data     bool // the body is data, not JSON
	routed   bool // the method and the path name the action
	signed   func(header string) bool
	input    awshttp.Input
	resource string // ARN of what the request was allowed to act on

	protocol   protocol
	compressed bool        // body has yet to be decompressed
	form       *query.Form // in the Query protocol
}

// Conditions implements iam.Facts.
func (r *Request) Conditions() map[string][]string {
	from := httpd.OriginOf(r.fctx)
	c := map[string][]string{
		"aws:requestedregion": {r.server.cfg.Region},
		"aws:securetransport": {strconv.FormatBool(from.Secure)},
	}
	if ip := from.IP(); ip.IsValid() {
		c["aws:sourceip"] = []string{ip.String()}
	}
	if agent := string(r.fctx.UserAgent()); agent != "" {
		c["aws:useragent"] = []string{agent}
	}
	return c
}

// Source returns the address of the client.
func (r *Request) Source() netip.Addr { return httpd.OriginOf(r.fctx).IP() }

// FromGuest reports whether the request came through the listener inside a VPC.
func (r *Request) FromGuest() bool { return httpd.OriginOf(r.fctx).Guest }

// Host returns the host and the port by which the client has reached the server.
func (r *Request) Host() string { return string(r.fctx.Host()) }

// Authorize returns AccessDeniedException unless the caller may do what q asks. The action of q is by default that of
// the request, and its resource "*".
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

// Time is a time in the protocol: seconds since 1970, with a fraction.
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
		return &json.UnmarshalTypeError{Value: "number", Type: reflect.TypeFor[Time]()} // the decoder adds the member
	}
	t.Time = time.UnixMilli(int64(math.Round(seconds * 1e3))).UTC()
	return nil
}

// Seconds returns t without the fraction of a second, as a member of an output.
func Seconds(t time.Time) *Time { return &Time{t.Truncate(time.Second)} }

// None is the input or the output of an action that has none.
type None struct{}

// Page sorts items by their unique names, and returns at most limit of those after token. next is the token for the
// rest, or empty. ok is false if token does not come from Page.
func Page[T any](items []T, name func(T) string, token string, limit int) (page []T, next string, ok bool) {
	after, ok := PageStart(token)
	if !ok {
		return nil, "", false
	}
	page = slices.DeleteFunc(append([]T{}, items...), func(item T) bool { return name(item) <= after })
	slices.SortFunc(page, func(a, b T) int { return strings.Compare(name(a), name(b)) })
	if len(page) > limit {
		page, next = page[:limit], base64.RawURLEncoding.EncodeToString([]byte(pagePrefix+name(page[limit-1])))
	}
	return page, next, true
}

const pagePrefix = "after:"

// PageStart returns the name after which the page of a token begins, and false if [Page] has not made the token.
func PageStart(token string) (after string, ok bool) {
	text, err := base64.RawURLEncoding.DecodeString(token)
	after, ok = strings.CutPrefix(string(text), pagePrefix)
	return after, token == "" || err == nil && ok
}

// Value returns the value of an optional member, or the zero value.
func Value[T any](member *T) T { return Or(member, *new(T)) }

// Optional returns v as a member of an output, which is left out if v is the zero value.
func Optional[T comparable](v T) *T {
	if v == *new(T) {
		return nil
	}
	return &v
}

// Or returns the value of an optional member, or its default.
func Or[T any](member *T, byDefault T) T {
	if member == nil {
		return byDefault
	}
	return *member
}
