package network

import (
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
)

// attachmentNotFound returns the error for an attachment that does not exist. Its message differs from that of other
// kinds, as in EC2.
func attachmentNotFound(id string) error {
	return errs.New(errs.NotFound, ids.InterfaceAttachment.Names().Absent, "Interface attachment '%s' does not exist.",
		id).On(id)
}

// checkID returns an error if id is not an id of kind k.
func checkID(k ids.Kind, id string) error {
	if ids.Check(k, id) == nil {
		return nil
	}
	const shown = 128
	id = id[:min(len(id), shown)]
	if k.Names().Malformed == "" {
		return ids.NotFound(k, id)
	}
	return errs.New(errs.Invalid, k.Names().Malformed, "Invalid id: \"%s\" (expecting \"%s-...\")", id, k).On(id)
}

// invalid returns an error with the code InvalidParameterValue.
func invalid(msg string, args ...any) error {
	return errs.New(errs.Invalid, InvalidValue, msg, args...)
}

// fail returns an error of kind Conflict: the state of a resource does not allow the request.
func fail(r errs.Reason, msg string, args ...any) *errs.E {
	return errs.New(errs.Conflict, r, msg, args...)
}

// exceeded returns an error of kind Limit.
func exceeded(r errs.Reason, msg string, args ...any) *errs.E {
	return errs.New(errs.Limit, r, msg, args...)
}

func dependency(id, noun string) error {
	return errs.New(errs.Conflict, DependencyViolation, "The %s '%s' has dependencies and cannot be deleted.", noun,
		id).On(id)
}

// unsupported returns an error with the code UnsupportedOperation.
func unsupported(msg string, args ...any) error {
	return errs.New(errs.NotImplemented, Unsupported, msg, args...)
}

// combination returns an error with the code InvalidParameterCombination.
func combination(msg string, args ...any) error {
	return errs.New(errs.Invalid, InvalidCombination, msg, args...)
}
