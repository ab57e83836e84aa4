package controlstore

import (
	"errors"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Failed classifies a metadata store error with an errs.Kind. It returns nil for nil, and returns an error
// unchanged if it already has a kind.
func Failed(op string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, kv.ErrNoSpace):
		return errs.Wrap(op, errs.NoSpace, err)
	case errors.Is(err, kv.ErrClosed), errors.Is(err, kv.ErrUnavailable), errors.Is(err, kv.ErrUnknownOutcome):
		return errs.Wrap(op, errs.Unavailable, err)
	}
	return errs.Wrap(op, errs.Internal, err)
}
