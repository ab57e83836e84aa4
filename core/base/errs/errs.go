// Package errs defines the errors of core: the operation (Op), the class of failure (Kind), the specific rule that
// failed (Reason) and the affected resource (Resource).
//
// The package knows no protocol. Only the front ends translate Kind and Reason into their own codes and statuses. Lower
// layers (storage, hypervisor, netfw) export their own sentinel errors, which core wraps in an E.
package errs

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"
)

// Kind is the class of a failure. It determines the status of the response and whether a retry can help.
type Kind uint8

// The kinds.
const (
	Internal         Kind = iota // a bug or a broken invariant
	Invalid                      // the request is invalid, and a retry will not help
	NotFound                     // the named resource does not exist
	Exists                       // the resource to create already exists
	Conflict                     // the state of the resource forbids the operation now, or a concurrent change won
	Precondition                 // a condition the caller set does not hold
	NotModified                  // a condition of a read says the caller's copy is current
	Denied                       // the principal lacks permission
	Unauthenticated              // no principal could be established
	TooLarge                     // a size limit is exceeded
	Limit                        // a count limit or a quota is exceeded
	RangeUnsatisfied             // the requested range is out of bounds
	Unavailable                  // a retry may succeed later: overload, no quorum, shutting down
	NoSpace                      // the devices are full
	NotImplemented               // known, but not implemented
	Corrupt                      // stored bytes do not match their checksum on any replica
	Canceled                     // the caller cancelled or the deadline passed
)

var kindNames = [...]string{"internal", "invalid", "not found", "exists", "conflict", "precondition failed",
	"not modified", "denied", "unauthenticated", "too large", "limit exceeded", "range not satisfiable", "unavailable",
	"no space", "not implemented", "corrupt", "canceled"}

// String returns the name of the kind.
func (k Kind) String() string {
	if int(k) < len(kindNames) {
		return kindNames[k]
	}
	return fmt.Sprintf("kind(%d)", k)
}

// Reason identifies the rule that failed, and is more specific than Kind. Each service defines its own constants
// ("NoSuchUpload"); if it is empty, the error code is derived from the kind.
type Reason string

// E is the error type of the core packages.
type E struct {
	Op       string // the operation: "object.Put"
	Kind     Kind
	Reason   Reason
	Resource string // the affected resource: bucket, key, instance id
	Msg      string // a sentence for the person who sent the request; may be empty
	// additional named values that a protocol may show (the expected region, the actual size)
	Detail map[string]string
	Err    error // the cause, never shown to clients
}

// Error formats the failure for logs.
func (e *E) Error() string {
	var b strings.Builder
	if e.Op != "" {
		b.WriteString(e.Op + ": ")
	}
	b.WriteString(e.Kind.String())
	if e.Reason != "" {
		b.WriteString(" (" + string(e.Reason) + ")")
	}
	if e.Resource != "" {
		b.WriteString(" " + e.Resource)
	}
	if e.Msg != "" {
		b.WriteString(": " + e.Msg)
	}
	if e.Err != nil {
		b.WriteString(": " + e.Err.Error())
	}
	return b.String()
}

// Unwrap returns the cause.
func (e *E) Unwrap() error { return e.Err }

// New returns an error of kind k with the reason r and a message for the client.
func New(k Kind, r Reason, msg string, args ...any) *E {
	if len(args) > 0 {
		msg = fmt.Sprintf(msg, args...)
	}
	return &E{Kind: k, Reason: r, Msg: msg}
}

// Wrap gives err the kind k, unless err is already an E or a cancellation by the caller.
func Wrap(op string, k Kind, err error) error {
	if err == nil {
		return nil
	}
	var e *E
	if errors.As(err, &e) {
		return err
	}
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		k = Canceled
	}
	return &E{Op: op, Kind: k, Err: err}
}

// On returns a copy of e with its resource set.
func (e *E) On(resource string) *E {
	c := *e
	c.Resource = resource
	return &c
}

// KindOf returns the kind of err. That is Canceled for the error of a context, and Internal for any other error that is
// not an E.
func KindOf(err error) Kind {
	var e *E
	switch {
	case errors.As(err, &e):
		return e.Kind
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return Canceled
	}
	return Internal
}

// ReasonOf returns the reason of err, or "".
func ReasonOf(err error) Reason {
	var e *E
	if errors.As(err, &e) {
		return e.Reason
	}
	return ""
}

// Clip shortens text that came from a client and makes it printable, for use in a message.
func Clip(s string) string {
	const most = 256
	if len(s) > most {
		s = s[:most] + "..."
	}
	for i := range len(s) {
		if s[i] < ' ' || s[i] >= 0x7f {
			return url.PathEscape(s)
		}
	}
	return s
}
