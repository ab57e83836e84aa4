package s3err

import (
	"fmt"
	"net/http"
)

// Field is an additional element in the document of an error, or an additional header of its response.
type Field struct{ Name, Value string }

// Error is an error response of S3. Its With methods return modified copies.
type Error struct {
	Code    Code
	Status  int
	Message string
	Details []Field // elements after Message, in this order
	Headers []Field // additional headers of the response
	Cause   error   // only for the log
}

// New returns the error with a code and its usual message.
func New(code Code) *Error {
	r, ok := table[code]
	if !ok {
		r = row{http.StatusInternalServerError, string(code)}
	}
	return &Error{Code: code, Status: r.status, Message: r.message}
}

// Newf returns the error with a code and a formatted message.
func Newf(code Code, format string, args ...any) *Error {
	e := New(code)
	e.Message = format
	if len(args) > 0 {
		e.Message = fmt.Sprintf(format, args...)
	}
	return e
}

// Argument returns an InvalidArgument error for an argument with a value.
func Argument(name, value, message string) *Error {
	return Newf(InvalidArgument, "%s", message).With("ArgumentName", name).With("ArgumentValue", value)
}

// Header returns a NotImplemented error for a header that asks for something that is not supported.
func Header(name string) *Error {
	return New(NotImplemented).With("Header", name)
}

// Error formats the error for logs.
func (e *Error) Error() string {
	s := string(e.Code) + ": " + e.Message
	if e.Cause != nil {
		s += ": " + e.Cause.Error()
	}
	return s
}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Cause }

// With adds an element to the document. If the element exists already, it keeps its value.
func (e *Error) With(name, value string) *Error {
	for _, d := range e.Details {
		if d.Name == name {
			return e
		}
	}
	c := *e
	// Capping the capacity forces a copy, so e is not affected.
	c.Details = append(c.Details[:len(c.Details):len(c.Details)], Field{name, value})
	return &c
}

// WithHeader adds a header to the response.
func (e *Error) WithHeader(name, value string) *Error {
	c := *e
	c.Headers = append(c.Headers[:len(c.Headers):len(c.Headers)], Field{name, value})
	return &c
}

// WithCause sets the cause for the log.
func (e *Error) WithCause(err error) *Error {
	c := *e
	c.Cause = err
	return &c
}

// WithStatus replaces the usual status of the code.
func (e *Error) WithStatus(status int) *Error {
	c := *e
	c.Status = status
	return &c
}
