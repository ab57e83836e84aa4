package errs

import (
	"context"
	"errors"
	"slices"
)

// OfServer reports whether err is a fault of the server, of its hardware or of a service that the operator has
// configured. That is false for nil, and for all that a tenant can cause: refusals, quotas, throttling, and requests
// for more instances or addresses than there are. One such fault among joined errors is enough.
func OfServer(err error) bool {
	e, classified := errors.AsType[*E](err)
	if !classified {
		return err != nil && !errors.Is(err, context.Canceled)
	}
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		return slices.ContainsFunc(joined.Unwrap(), OfServer)
	}
	switch e.Kind {
	case Internal, Corrupt, NoSpace:
		return true
	// The kind also covers an exceeded deadline, which does count as a fault.
	case Canceled:
		return !errors.Is(err, context.Canceled)
	case Unavailable: // other reasons indicate capacity or rate limits
		return e.Reason == "" && e.Err != nil || e.Reason == "Unavailable"
	}
	return false
}
