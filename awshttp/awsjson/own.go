package awsjson

import (
	"context"
	"math"
	"net/url"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/httpd"
	"github.com/aureole-cloud/aureole/awshttp/queryauth"
	"github.com/aureole-cloud/aureole/core/base/sigv4"
)

// Message is the request of an action that has no API model. The signature covers all of it.
type Message struct {
	Path  string // decoded; the action's route matches this text
	Query url.Values
	Body  string
}

// Untyped builds an Action from a function that decodes the request itself. The function returns what it has decoded,
// for the audit log. A nil output gives the status 204.
//
// The function's writes are not charged to the metadata budget of the caller's account. Its context is cancelled when
// the server stops.
func Untyped(f func(context.Context, *Request, Message) (out any, in awshttp.Input, err error)) Action {
	return func(_ context.Context, r *Request) (out any, err error) {
		m := Message{Path: string(r.fctx.Path()), Query: url.Values{}, Body: r.body}
		_, rawQuery := queryauth.Parts(r.fctx)
		params, _ := sigv4.ParseQuery(nil, rawQuery, math.MaxInt) // the size of the headers is limited
		for _, p := range params {
			m.Query.Add(p.Name, p.Value)
		}
		ctx, cancel := r.untilStop()
		defer cancel()
		out, r.input, err = f(ctx, r, m)
		return out, err
	}
}

// ReleaseSlot releases the account's concurrency slot while this call waits for background work.
func (r *Request) ReleaseSlot() { httpd.ReleaseSlot(r.fctx) }

// Exception returns an error that becomes a response as it is. cause, which may be nil, is for the log.
func Exception(status int, code, message string, cause error) error {
	return &exception{status: status, code: code, message: message, cause: cause}
}

// ownStatus returns the HTTP status of an exception in an Aureole-specific service (see API.Own). Unlike AWS, such a
// service uses 400 only for invalid input.
func ownStatus(x *exception) int {
	switch x.code {
	case string(AccessDenied), "MissingAuthenticationTokenException", "UnrecognizedClientException",
		"ExpiredTokenException", "InvalidSignatureException", "IncompleteSignatureException":
		return 403
	case "UnknownOperationException":
		return 404
	case "ThrottlingException":
		return 429
	}
	return x.status
}
