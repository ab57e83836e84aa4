package balancer

import (
	"slices"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

// Reasons that callers test for or return. The reason of every error of this package is AWS's code.
const (
	ValidationError      errs.Reason = "ValidationError"
	InvalidConfiguration errs.Reason = "InvalidConfigurationRequest"
	BalancerNotFound     errs.Reason = "LoadBalancerNotFound"
	GroupNotFound        errs.Reason = "TargetGroupNotFound"
	ListenerNotFound     errs.Reason = "ListenerNotFound"
	PolicyNotFound       errs.Reason = "PolicyNotFound"
	NotPermitted         errs.Reason = "OperationNotPermitted"
)

// Invalid returns an error with the reason ValidationError. Arguments that are strings are shortened.
func Invalid(format string, args ...any) error { return Refuse(ValidationError, format, args...) }

// Refuse returns an error of the kind errs.Invalid. Arguments that are strings are shortened.
func Refuse(reason errs.Reason, format string, args ...any) error {
	return errs.New(errs.Invalid, reason, format, clipped(args)...)
}

func notFound(reason errs.Reason, format string, args ...any) error {
	return errs.New(errs.NotFound, reason, format, clipped(args)...)
}

func clipped(args []any) []any {
	args = slices.Clone(args)
	for i, a := range args {
		if s, ok := a.(string); ok {
			args[i] = errs.Clip(s)
		}
	}
	return args
}

func checkRange(what string, n, least, most int) error {
	if n < least || n > most {
		return Invalid("%s '%d' must be between '%d' and '%d' inclusive", what, n, least, most)
	}
	return nil
}

func checkCount(reason errs.Reason, what string, n, most int) error {
	if n > most {
		return errs.New(errs.Limit, reason, "The maximum number of %s is %d", what, most)
	}
	return nil
}

func checkOneOf[T ~string](what string, value T, allowed ...T) error {
	if !slices.Contains(allowed, value) {
		return Invalid("%s '%s' must be one of %v", what, string(value), allowed)
	}
	return nil
}
