package s3err

import (
	"errors"
	"net/http"
	"sort"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/sigv4"
	"github.com/aureole-cloud/aureole/core/resource/budget"
	"github.com/aureole-cloud/aureole/core/s3/object"
)

// byReason maps the core error reasons whose S3 code has a different name. Every other reason is named after its code.
var byReason = map[errs.Reason]Code{
	budget.Exceeded:       QuotaExceeded,
	object.MarkerNotFound: NoSuchKey,
	object.PolicyOfOthers: MethodNotAllowed,
}

// byKind holds the codes for errors without a reason, or with one that is not an S3 code.
var byKind = map[errs.Kind]Code{
	errs.Internal:         InternalError,
	errs.Invalid:          InvalidRequest,
	errs.NotFound:         NoSuchKey,
	errs.Exists:           BucketAlreadyExists,
	errs.Conflict:         OperationAborted,
	errs.Precondition:     PreconditionFailed,
	errs.NotModified:      NotModified,
	errs.Denied:           AccessDenied,
	errs.Unauthenticated:  AccessDenied,
	errs.TooLarge:         EntityTooLarge,
	errs.Limit:            SlowDown,
	errs.RangeUnsatisfied: InvalidRange,
	errs.Unavailable:      ServiceUnavailable,
	errs.NoSpace:          ServiceUnavailable,
	errs.NotImplemented:   NotImplemented,
	errs.Corrupt:          InternalError,
	errs.Canceled:         ServiceUnavailable, // a server-side timeout; client timeouts have their own error
}

// From converts any error to the one that the client gets.
func From(err error) *Error {
	var own *Error
	if errors.As(err, &own) {
		return own
	}
	var sig *sigv4.Error
	if errors.As(err, &sig) {
		return fromSignature(sig)
	}
	var e *errs.E
	if !errors.As(err, &e) {
		return New(byKind[errs.KindOf(err)]).WithCause(err)
	}
	code, named := codeOf(e)
	out := New(code)
	// Do not reveal the messages of server errors to the client.
	if e.Msg != "" && out.Status < http.StatusInternalServerError {
		out.Message = e.Msg
	}
	// NotImplemented has a 5xx status, but its message may be shown if the error's reason names an S3 code.
	switch {
	case e.Kind != errs.NotImplemented:
	case !named:
		out.Message = "This functionality is not implemented"
	case e.Msg != "":
		out.Message = e.Msg
	}
	if out.Status >= http.StatusInternalServerError || e.Kind == errs.Denied {
		out.Cause = err
	}
	if e.Kind == errs.NoSpace {
		out.Message = "There is no space left to store this. Deletes and reads go on."
	}
	switch e.Kind {
	case errs.Denied, errs.NotModified: // these details are for the log and for headers
		return out
	}
	return out.details(e)
}

// Detail returns a detail of an error of core; "" if there is none.
func Detail(err error, name string) string {
	var e *errs.E
	if errors.As(err, &e) {
		return e.Detail[name]
	}
	return ""
}

// Resource returns the resource of an error of core; "" if there is none.
func Resource(err error) string {
	var e *errs.E
	if errors.As(err, &e) {
		return e.Resource
	}
	return ""
}

func codeOf(e *errs.E) (code Code, named bool) {
	if c, ok := byReason[e.Reason]; ok {
		return c, true
	}
	if c := Code(e.Reason); c != "" {
		if _, ok := table[c]; ok {
			return c, true
		}
	}
	// Callers can replace this code if they know better what was not found.
	return byKind[e.Kind], false
}

// details adds the details of a core error. Details with lower-case names become headers, all others elements.
func (e *Error) details(from *errs.E) *Error {
	names := make([]string, 0, len(from.Detail))
	for n := range from.Detail {
		names = append(names, n)
	}
	sort.Strings(names)
	out := e
	for _, n := range names {
		if n == strings.ToLower(n) {
			out = out.WithHeader(n, from.Detail[n])
		} else {
			out = out.With(n, from.Detail[n])
		}
	}
	return out
}

func fromSignature(sig *sigv4.Error) *Error {
	code := Code(sig.Reason)
	if _, ok := table[code]; !ok {
		code = AccessDenied
	}
	e := Newf(code, "%s", sig.Message)
	for _, d := range sig.Details {
		e = e.With(d.Name, d.Value)
	}
	if code == SignatureDoesNotMatch { // keep the cause, so that a trace shows the key
		return e.WithCause(sig)
	}
	return e
}
