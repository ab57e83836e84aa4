package balancer

import (
	"cmp"
	"errors"
	"slices"
	"strings"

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

// Refuse returns an error of kind errs.Invalid. Arguments that are strings are shortened.
func Refuse(reason errs.Reason, format string, args ...any) error {
	return errs.New(errs.Invalid, reason, format, clipped(args)...)
}

// Join returns one error with the reason of the first and the messages of all, or nil if all are nil.
func Join(all ...error) error {
	const maxMessages = 50
	var first *errs.E
	var messages []string
	for _, err := range all {
		if e, ok := errors.AsType[*errs.E](err); ok {
			first, messages = cmp.Or(first, e), append(messages, e.Msg)
		} else if err != nil {
			return err
		}
	}
	if first == nil {
		return nil
	}
	return errs.New(first.Kind, first.Reason, "%s", strings.Join(messages[:min(len(messages), maxMessages)], ". "))
}

// refuseIf returns an error with the reason InvalidConfiguration if settings conflict.
func refuseIf(conflict bool, message string) error {
	if conflict {
		return errs.New(errs.Invalid, InvalidConfiguration, "%s", message)
	}
	return nil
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
