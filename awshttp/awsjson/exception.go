package awsjson

import (
	"cmp"
	"encoding/json"
	"errors"
	"maps"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/aureole-cloud/aureole/awshttp/queryauth"
	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/sigv4"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

// AccessDenied is the exception for a request that the policies do not allow.
const AccessDenied errs.Reason = "AccessDeniedException"

// exception is an error response.
type exception struct {
	status        int
	code, message string
	detail        map[string]string // further fields
	cause         error             // for the log
}

func (x *exception) Error() string { return x.code + ": " + x.message }

// write encodes x in the service's format: it sets the status of x and the header of the response, and returns the
// body.
func (s *Server) write(fctx *fasthttp.RequestCtx, id string, x *exception) []byte {
	// Only REST XML services set Namespace, and only Aureole's own APIs set Own.
	if s.api.Namespace != "" {
		return s.writeXML(id, x)
	}
	if s.api.Compatible != nil {
		return s.writeCompatible(fctx, id, x)
	}
	fctx.Response.Header.Set("x-amzn-ErrorType", x.code)
	code := "__type"
	if s.api.Own != "" {
		code, x.status = "code", ownStatus(x)
	}
	members := map[string]string{code: x.code, cmp.Or(s.api.Message, "message"): x.message}
	maps.Copy(members, x.detail)
	body, _ := json.Marshal(members) // encoding strings cannot fail
	return body
}

// throttled returns the exception on which the SDKs back off.
func throttled() *exception {
	return &exception{status: 400, code: "ThrottlingException", message: "Rate exceeded"}
}

func bodyTooLarge() *exception {
	return &exception{
		status: 413, code: "RequestEntityTooLargeException", message: "The request is larger than this server accepts.",
	}
}

// quotaException returns the name of the service's exception for an exceeded quota.
func (m *Model) quotaException() string {
	if m.Target == "" { // the services of the REST protocol are newer
		return "ServiceQuotaExceededException"
	}
	return "LimitExceededException"
}

// exceptionOf returns the response for an error. In this protocol all faults of the caller have the status 400.
func exceptionOf(err error) *exception {
	if x, ok := errors.AsType[*exception](err); ok {
		return x
	}
	if e, ok := errors.AsType[*queryerr.Error](err); ok {
		return &exception{status: 400, code: e.Code, message: e.Message}
	}
	e, _ := errors.AsType[*errs.E](err)
	switch errs.KindOf(err) {
	case errs.Internal, errs.Corrupt:
	case errs.Unavailable, errs.Canceled, errs.NoSpace:
		return &exception{
			status: 503, code: "ServiceUnavailable",
			message: "The request has failed due to a temporary failure of the server.", cause: err,
		}
	default:
		if reason := string(e.Reason); reason != "" { // S3 puts the service before the name: KMS.DisabledException
			return &exception{400, reason[strings.LastIndexByte(reason, '.')+1:], e.Msg, e.Detail, e.Err}
		}
	}
	return &exception{status: 500, code: "InternalFailure", message: "An internal error has occurred.", cause: err}
}

// unauthenticated converts an authentication error from package queryauth to an exception.
func unauthenticated(err error) error {
	if m, ok := errors.AsType[*queryauth.Mismatch](err); ok {
		return &exception{status: 400, code: "InvalidSignatureException", message: m.Message}
	}
	x := &exception{status: 400}
	e, ok := errors.AsType[*errs.E](err)
	switch {
	case errors.Is(err, queryauth.ErrUnsigned):
		x.code, x.message = "MissingAuthenticationTokenException", "Missing Authentication Token"
	case errors.Is(err, iam.ErrToken), errs.ReasonOf(err) == iam.InvalidAccessKeyID:
		x.code, x.message = "UnrecognizedClientException", "The security token included in the request is invalid."
	case errors.Is(err, iam.ErrExpired):
		x.code, x.message = "ExpiredTokenException", "The security token included in the request is expired"
	case !ok, errors.Is(err, iam.ErrUnreadable):
		return err
	case e.Reason == sigv4.SignatureDoesNotMatch:
		x.cause, x.code, x.message = err, "InvalidSignatureException",
			"The request signature we calculated does not match the signature you provided. "+
				"Check your AWS Secret Access Key and signing method. Consult the service documentation for details."
	case e.Reason == sigv4.RequestTimeTooSkewed:
		x.code, x.message = "InvalidSignatureException", "Signature expired: "+e.Msg
	default:
		x.code, x.message = "IncompleteSignatureException", e.Msg
	}
	return x
}
