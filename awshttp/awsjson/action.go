package awsjson

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/errs"
)

// Action decodes the body of a request and performs it.
type Action func(ctx context.Context, r *Request, body string) (any, error)

// Do makes an Action of a function. The fields of In are the members of the input. A member that In does not have is
// refused, because it would have no effect. The generated tag "check" of a field lists its constraints, with commas
// between:
//
//	required     the member is present and not empty
//	min=N max=N  bounds of a number, or of the length of anything else
//	enum=A|B     the allowed values of a string, or of the strings in a list
//
// A zero value counts as absent; a pointer tells the two apart.
func Do[In, Out any](f func(context.Context, *Request, *In) (Out, error)) Action {
	return func(ctx context.Context, r *Request, body string) (any, error) {
		invalid := errs.Reason(cmp.Or(r.server.api.Invalid, "ValidationException"))
		in := new(In)
		if err := json.Unmarshal([]byte(cmp.Or(body, "{}")), in); err != nil {
			if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
				return nil, errs.New(errs.Invalid, "SerializationException", "The value at '%s' has the wrong type.",
					errs.Clip(wrong.Field))
			}
			return nil, errs.New(errs.Invalid, "SerializationException",
				"The request is not valid JSON, or a blob is not valid base64.")
		}
		strict := json.NewDecoder(strings.NewReader(cmp.Or(body, "{}")))
		strict.DisallowUnknownFields()
		if err := strict.Decode(new(In)); err != nil {
			return nil, errs.New(errs.Invalid, invalid, "This server does not support the parameter %s.",
				errs.Clip(strings.TrimPrefix(err.Error(), "json: unknown field ")))
		}
		if at, must := check(reflect.ValueOf(in), ""); must != "" { // the value is not shown: it may be a secret
			return nil, errs.New(errs.Invalid, invalid,
				"1 validation error detected: Value at '%s' failed to satisfy constraint: Member must %s", at[1:], must)
		}
		return f(ctx, r, in)
	}
}

// check returns the first constraint that v or a value in it violates, and the path to that value.
func check(v reflect.Value, tag string) (at, must string) {
	if v.IsZero() && v.Kind() != reflect.Struct {
		if strings.Contains(tag, "required") {
			must = "not be null"
		}
		return "", must
	}
	v = reflect.Indirect(v)
	for constraint := range strings.SplitSeq(tag, ",") {
		if must = violated(v, constraint); must != "" {
			return "", must
		}
	}
	switch {
	case v.Kind() == reflect.Struct && v.Type() != reflect.TypeFor[Time]():
		for f, member := range v.Fields() {
			if at, must = check(member, f.Tag.Get("check")); must == "" {
				continue
			}
			return "." + queryerr.Name(f.Name) + at, must
		}
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct:
		for i := range v.Len() {
			if at, must = check(v.Index(i), ""); must != "" {
				return fmt.Sprintf(".%d.member%s", i+1, at), must
			}
		}
	}
	return "", ""
}

// violated returns AWS's words for a constraint if v violates it.
func violated(v reflect.Value, constraint string) string {
	switch name, arg, _ := strings.Cut(constraint, "="); name {
	case "enum":
		allowed := strings.Split(arg, "|")
		values, ok := reflect.TypeAssert[[]string](v)
		if !ok {
			values = []string{v.String()}
		}
		if slices.ContainsFunc(values, func(s string) bool { return !slices.Contains(allowed, s) }) {
			return "satisfy enum value set: [" + strings.Join(allowed, ", ") + "]"
		}
	case "min", "max":
		bound, _ := strconv.Atoi(arg) // a constant of the program
		what, n := measure(v)
		if name == "min" && n < bound {
			return "have " + what + " greater than or equal to " + arg
		}
		if name == "max" && n > bound {
			return "have " + what + " less than or equal to " + arg
		}
	}
	return ""
}

func measure(v reflect.Value) (what string, n int) {
	switch {
	case v.CanInt():
		return "value", int(v.Int())
	case v.Kind() == reflect.String:
		return "length", utf8.RuneCountInString(v.String())
	}
	return "length", v.Len()
}
