// Package queryerr holds the errors of the EC2 API: their codes, messages and HTTP statuses, and the XML document that
// contains them.
//
// EC2's model declares no errors, but clients compare the codes, so these must be exact. Errors of core are of type
// errs.E, with EC2's code as the reason if there is one. [From] converts them. Only this package assigns a status to a
// code.
package queryerr

import (
	"fmt"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

// Error is an error response.
type Error struct {
	Code    string
	Message string
	Status  int
	Cause   error // for the log, never for the client
}

// Error returns the error as text for the log.
func (e *Error) Error() string {
	s := "ec2: " + e.Code + ": " + e.Message
	if e.Cause != nil {
		s += ": " + e.Cause.Error()
	}
	return s
}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Cause }

// New returns an error with a code and the status that belongs to it.
func New(code, format string, args ...any) *Error {
	if len(args) > 0 {
		format = fmt.Sprintf(format, args...)
	}
	return &Error{Code: code, Message: format, Status: StatusOf(code)}
}

// Missing returns the error for a missing required parameter.
func Missing(param string) *Error {
	return New(MissingParameter, "The request must contain the parameter %s", param)
}

// Value returns the error for an invalid value of a parameter.
func Value(param, value string) *Error {
	return New(InvalidParameterValue, "Value (%s) for parameter %s is invalid.", errs.Clip(value), Name(param))
}

// Low returns the error for a number that is too small. Like EC2, the message names the minimum, although that is
// allowed: "Value ( 1 ) for parameter maxResults is invalid. Expecting a value greater than 5."
func Low(param string, value, least int) *Error {
	return New(InvalidParameterValue, "Value ( %d ) for parameter %s is invalid. Expecting a value greater than %d.",
		value, Name(param), least)
}

// High returns the error for a number that is too large.
func High(param string, value, most int) *Error {
	return New(InvalidParameterValue, "Value ( %d ) for parameter %s is invalid. Expecting a value less than %d.",
		value, Name(param), most)
}

// Name returns the name of a parameter as EC2 writes it in errors for invalid values: with a lower case first letter.
func Name(param string) string {
	if param == "" {
		return ""
	}
	return strings.ToLower(param[:1]) + param[1:]
}

// Combination returns the error for parameters that exclude each other.
func Combination(format string, args ...any) *Error {
	return New(InvalidParameterCombination, format, args...)
}

// Unsupported returns the error for a feature of EC2 that this server does not have.
func Unsupported(format string, args ...any) *Error {
	return New(UnsupportedOperation, format, args...)
}

// Refusals collects the unsupported settings of a call, so that one error names all.
type Refusals []string

// Add adds a sentence if refused is true.
func (r *Refusals) Add(refused bool, format string, args ...any) {
	if refused {
		*r = append(*r, fmt.Sprintf(format, args...))
	}
}

// Err returns the error of [Unsupported] with all sentences, or nil if there are none.
func (r Refusals) Err() error {
	if len(r) == 0 {
		return nil
	}
	return Unsupported("%s", strings.Join(r, " "))
}
