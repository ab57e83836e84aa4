// Package template reads and evaluates the templates of CloudFormation (CloudFormation Template Reference).
//
// A template is hostile input. Its size, its depth, and the work and the results of its functions are limited. Errors
// have the kind errs.Invalid, the reason ValidationError, and AWS's message where AWS has one.
//
// The package does no I/O: a [Scope] gets everything that is not in the template from its caller. The package knows no
// resource type.
//
// # Values
//
// A value is an [Object], an []any, a string, a bool, a json.Number or an [Opaque]. A scalar keeps its spelling, so
// 2010-09-09 and 000644 are strings, and 1.10 stays 1.10. nil stands for AWS::NoValue.
package template

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"unicode/utf8"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

// Object is a JSON object or a YAML mapping.
type Object = map[string]any

// Opaque represents a value that is not yet known, or is masked as a secret. A function of an opaque value is opaque.
type Opaque string

// The opaque values, as AWS spells them.
const (
	Unknown Opaque = "{{changeSet:KNOWN_AFTER_APPLY}}"
	Hidden  Opaque = "****"
)

// Invalid returns CloudFormation's ValidationError.
func Invalid(format string, args ...any) error {
	return errs.New(errs.Invalid, "ValidationError", format, args...)
}

func formatError(format string, args ...any) error {
	return Invalid("Template format error: "+format, args...)
}

// Scalar returns the text of a string, a number or a boolean.
func Scalar(v any) (text string, ok bool) {
	switch v := v.(type) {
	case string:
		return v, true
	case json.Number:
		return string(v), true
	case bool:
		return strconv.FormatBool(v), true
	}
	return "", false
}

// Text returns the text of a scalar, "" for nil, and JSON for any other value.
func Text(v any) string {
	if text, ok := Scalar(v); ok || v == nil {
		return text
	}
	if o, ok := v.(Opaque); ok {
		return string(o)
	}
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	_ = e.Encode(v) // values can always be encoded
	return string(bytes.TrimSpace(b.Bytes()))
}

// List returns the items of a list. Any other value but nil counts as a list of one item.
func List(v any) []any {
	if list, ok := v.([]any); ok || v == nil {
		return list
	}
	return []any{v}
}

// Member returns the value at a path of field names, or nil.
func Member(v any, path ...string) any {
	for _, name := range path {
		o, _ := v.(Object)
		v = o[name]
	}
	return v
}

// Equal reports whether two values mean the same. 80 equals "80". An opaque value equals nothing.
func Equal(a, b any) bool {
	switch a := a.(type) {
	case nil:
		return b == nil
	case Object:
		b, ok := b.(Object)
		return ok && maps.EqualFunc(a, b, Equal)
	case []any:
		b, ok := b.([]any)
		return ok && slices.EqualFunc(a, b, Equal)
	}
	x, isScalar := Scalar(a)
	y, ok := Scalar(b)
	return isScalar && ok && x == y
}

// OpaqueIn returns an opaque value that v is or contains, or "". Unknown takes precedence over Hidden.
func OpaqueIn(v any) (found Opaque) {
	switch v := v.(type) {
	case Opaque:
		return v
	case Object:
		for _, member := range v {
			found = max(found, OpaqueIn(member))
		}
	case []any:
		for _, item := range v {
			found = max(found, OpaqueIn(item))
		}
	}
	return found
}

// Size estimates the length of a value's JSON encoding.
func Size(v any) int {
	size := 4
	switch v := v.(type) {
	case Object:
		for name, member := range v {
			size += escapedLength(name) + Size(member)
		}
	case []any:
		for _, item := range v {
			size += Size(item)
		}
	case string:
		size += escapedLength(v)
	default:
		size += len(Text(v))
	}
	return size
}

func escapedLength(text string) int {
	n := len(text)
	for _, c := range text {
		if c == '"' || c == '\\' || c == '\n' || c == '\t' {
			n++
		} else if c < ' ' || c == '\u2028' || c == '\u2029' || c == utf8.RuneError {
			n += len("u0000")
		}
	}
	return n
}

// Names returns the sorted keys of the given maps, each once.
func Names[V any](all ...map[string]V) (names []string) {
	for _, m := range all {
		names = slices.AppendSeq(names, maps.Keys(m))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// mapChildren returns a copy of an object or a list with f applied to each child. It omits results that are nil, and
// returns a scalar unchanged.
func mapChildren(v any, f func(any) (any, error)) (any, error) {
	switch v := v.(type) {
	case Object:
		out := make(Object, len(v))
		for _, name := range Names(v) {
			if member, err := f(v[name]); err != nil {
				return nil, err
			} else if member != nil {
				out[name] = member
			}
		}
		return out, nil
	case []any:
		out := make([]any, 0, len(v))
		for _, item := range v {
			if item, err := f(item); err != nil {
				return nil, err
			} else if item != nil {
				out = append(out, item)
			}
		}
		return out, nil
	}
	return v, nil
}
