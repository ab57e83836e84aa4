package queryserver

import (
	"errors"

	"github.com/aureole-cloud/aureole/awshttp/queryauth"
	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/sigv4"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/budget"
)

func failure(status int, code, message string, cause error) *queryerr.Error {
	return &queryerr.Error{Status: status, Code: code, Message: message, Cause: cause}
}

// ec2AuthError returns EC2's error for a request that could not be authenticated.
func ec2AuthError(err error) error {
	if m, ok := errors.AsType[*queryauth.Mismatch](err); ok {
		return queryerr.New(queryerr.AuthFailure, "%s", m.Message)
	}
	switch {
	case errors.Is(err, queryauth.ErrUnsigned):
		return queryerr.New(queryerr.MissingAuthenticationToken,
			"The request must contain valid AWS access credentials: it is not signed.")
	case errors.Is(err, iam.ErrToken):
		return queryerr.New(queryerr.AuthFailure, "AWS was not able to validate the provided access credentials")
	case errors.Is(err, iam.ErrExpired):
		return queryerr.New(queryerr.RequestExpired, "Request has expired.")
	case errs.ReasonOf(err) == sigv4.SignatureDoesNotMatch: // keep the cause, so that a trace shows the access key
		e := queryerr.From(err)
		return failure(e.Status, e.Code, e.Message, err)
	}
	return err
}

// authError returns the error for a request that could not be authenticated.
func authError(err error) *queryerr.Error {
	const badToken = "The security token included in the request is invalid."
	if m, ok := errors.AsType[*queryauth.Mismatch](err); ok {
		return failure(403, "SignatureDoesNotMatch", m.Message, nil)
	}
	switch {
	case errors.Is(err, queryauth.ErrUnsigned):
		return failure(403, "MissingAuthenticationToken", "Request is missing Authentication Token", nil)
	case errors.Is(err, iam.ErrToken):
		return failure(403, "InvalidClientTokenId", badToken, nil)
	case errors.Is(err, iam.ErrExpired):
		return failure(403, "ExpiredToken", "The security token included in the request is expired", nil)
	}
	var e *errs.E
	if !errors.As(err, &e) || errors.Is(err, iam.ErrUnreadable) {
		return failure(500, "InternalFailure", "An internal error has occurred.", err)
	}
	switch e.Reason {
	case iam.InvalidAccessKeyID:
		return failure(403, "InvalidClientTokenId", badToken, nil)
	case sigv4.SignatureDoesNotMatch:
		return failure(403, "SignatureDoesNotMatch",
			"The request signature we calculated does not match the signature you provided. "+
				"Check your AWS Secret Access Key and signing method. Consult the service documentation for details.",
			err)
	case sigv4.RequestTimeTooSkewed:
		return failure(403, "SignatureDoesNotMatch", "Signature expired: "+e.Msg, nil)
	}
	return failure(400, "IncompleteSignature", e.Msg, nil)
}

// statuses maps error kinds to HTTP statuses, for core errors whose reason is an AWS error code.
var statuses = map[errs.Kind]int{
	errs.Invalid: 400, errs.Denied: 403, errs.NotFound: 404, errs.Exists: 409, errs.Conflict: 409, errs.Limit: 409,
}

// actionError returns the error for an action that failed.
func actionError(err error) *queryerr.Error {
	if e, ok := errors.AsType[*queryerr.Error](err); ok {
		if e.Code == queryerr.UnknownParameter || e.Code == queryerr.InvalidParameterValue ||
			e.Code == queryerr.UnsupportedOperation {
			return failure(400, "InvalidInput", e.Message, nil) // the decoder has EC2's codes
		}
		return e
	}
	var e *errs.E
	if errors.As(err, &e) && e.Reason == budget.Exceeded {
		return failure(409, "LimitExceeded", e.Msg, nil)
	}
	if errors.As(err, &e) && e.Reason != "" && statuses[e.Kind] != 0 {
		return failure(statuses[e.Kind], string(e.Reason), e.Msg, e.Err)
	}
	switch errs.KindOf(err) {
	case errs.Conflict:
		return failure(409, "ConcurrentModification", "Too many concurrent changes; try again.", nil)
	case errs.Unavailable, errs.Canceled:
		return failure(503, "ServiceUnavailable", "The request has failed due to a temporary failure of the server.",
			err)
	}
	return failure(500, "ServiceFailure", "The request processing has failed because of an unknown error.", err)
}

// asBadRequest converts an error of actionError for a service with [Service.BadRequest].
func asBadRequest(e queryerr.Error) *queryerr.Error {
	if e.Status == 404 && e.Code != "ChangeSetNotFound" || e.Status == 409 {
		e.Status = 400
	}
	if e.Code == "InvalidInput" {
		e.Code = queryerr.ValidationError
	}
	return &e
}
