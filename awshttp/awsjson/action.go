package awsjson

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/query"
	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/table"
)

// Action is an action of a JSON service. [Do] makes an Action.
type Action = awshttp.Action[*Request]

// Do builds an Action; see [awshttp.NewAction]. In points to the input struct. A request with any other field is
// rejected, because it would have no effect. The generated tag "check" of a field lists its constraints, separated by
// commas:
//
//	required     the member is present and not empty
//	min=N max=N  bounds of a number, or of the length of anything else
//	enum=A|B     the allowed values of a string, or of the strings in a list
//	large        the limits below do not apply, because the action checks the size
//	secret       as the last constraint: the audit log does not get the value
//
// A zero value counts as absent; a pointer tells the two apart. Without max, a string or a blob may have query.MaxText
// characters or bytes, and a list query.MaxList items. All keys and values of a map together may have query.MaxText
// bytes.
//
// In the REST protocol, the tag "in" locates a field that is outside the JSON body:
//
//	path=N       the part of the path after its Nth slash
//	rest=N       all of the path after its Nth slash
//	query=NAME   a parameter of the query
//	header=NAME  a header, which must be signed
//	body         the whole body
func Do[In, Found, Out any](
	find func(context.Context, *Request, In) (Found, error), perform func(context.Context, Found, In) (Out, error),
) Action {
	return awshttp.NewAction(find, perform)
}

// OnAccount is the find function of an action without resource-level permissions.
func OnAccount[In any](_ context.Context, r *Request, _ In) (*Request, error) {
	r.Require(iam.Request{})
	return r, nil
}

// InTransaction returns an action whose two functions run in one transaction for the caller's account: [Request.Tx].
func InTransaction(store table.Store, action Action) Action {
	return func(ctx context.Context, r *Request) (any, error) {
		r.tables = &store
		return action(ctx, r)
	}
}

// Within implements awshttp.Call.
func (r *Request) Within(ctx context.Context, attempt func() error) error {
	if r.tables == nil {
		return attempt()
	}
	return r.tables.Update(ctx, r.Who.AccountID, func(tx table.Tx) error {
		r.Tx = tx
		return attempt()
	})
}

// DecodeInput implements awshttp.Call.
func (r *Request) DecodeInput(in any) error {
	invalid := errs.Reason(cmp.Or(r.server.api.Invalid, "ValidationException"))
	switch {
	// invoked is the ready-made input of an internal call from another service.
	case r.invoked != nil && reflect.TypeOf(r.invoked) != reflect.TypeOf(in):
		return fmt.Errorf("awsjson: %s was invoked with a %T, want a %T", r.Action, r.invoked, in)
	case r.invoked != nil:
		reflect.ValueOf(in).Elem().Set(reflect.ValueOf(r.invoked).Elem())
	// A raw data body, such as a snapshot block, has no parameters to decode.
	case !r.data:
		if err := r.decode(in, invalid); err != nil {
			return err
		}
	}
	r.input = awshttp.Struct{Value: in}
	var at, must string
	// REST actions also take fields from the path, query and headers.
	if r.routed {
		at, must = r.decodeLocated(reflect.ValueOf(in).Elem())
		at = "." + queryerr.Name(at)
	}
	if must == "" {
		at, must = check(reflect.ValueOf(in), "")
	}
	if must != "" { // the value is not shown: it may be a secret
		return errs.New(errs.Invalid, invalid,
			"1 validation error detected: Value at '%s' failed to satisfy constraint: Member must %s", at[1:], must)
	}
	return nil
}

// decodeJSON decodes a body that has only fields of in. invalid is the exception for any other field.
func decodeJSON(body string, in any, invalid errs.Reason) error {
	d := json.NewDecoder(strings.NewReader(body))
	d.DisallowUnknownFields()
	refusal := d.Decode(in)
	if refusal == nil && strings.Trim(body[d.InputOffset():], " \t\r\n") == "" {
		return nil
	}
	// Only a decoder that allows unknown fields can tell them from other errors.
	err := json.Unmarshal([]byte(body), in)
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return errs.New(errs.Invalid, "SerializationException", "The value at '%s' has the wrong type.",
			errs.Clip(wrong.Field))
	}
	if err != nil || refusal == nil {
		return errs.New(errs.Invalid, "SerializationException",
			"The request is not valid JSON, or a blob is not valid base64.")
	}
	var plain any
	_ = json.Unmarshal([]byte(body), &plain) // the body is valid, and only its names matter
	return unsupportedError(invalid, appendUnknown(nil, plain, reflect.TypeOf(in), strings.EqualFold))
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
	if must = exceedsDefault(v, strings.Contains(tag, "max=")); must != "" && !isLarge(tag) {
		return "", must
	}
	switch {
	case v.Kind() == reflect.Struct && v.Type() != reflect.TypeFor[Time]():
		for f, member := range v.Fields() {
			if at, must = check(member, f.Tag.Get("check")); must == "" {
				continue
			}
			return "." + queryerr.Name(f.Name) + at, must
		}
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() != reflect.Uint8:
		for i := range v.Len() {
			if at, must = check(v.Index(i), ""); must != "" {
				return fmt.Sprintf(".%d.member%s", i+1, at), must
			}
		}
	}
	return "", ""
}

func isLarge(tag string) bool { return slices.Contains(strings.Split(tag, ","), "large") }

// exceedsDefault checks v against the server's default limits, which apply where the API model has none. It returns the
// violated constraint in AWS's wording, or "".
func exceedsDefault(v reflect.Value, hasMax bool) string {
	switch kind := v.Kind(); {
	case kind == reflect.Map:
		size := 0
		for key, value := range v.Seq2() {
			size += key.Len()
			if value.Kind() == reflect.String {
				size += value.Len()
			}
		}
		if size > query.MaxText {
			return fmt.Sprintf("have keys and values of a total length less than or equal to %d", query.MaxText)
		}
	case kind == reflect.Int && v.Int() < 0:
		return violated(v, "min="+strconv.Itoa(math.MinInt32))
	case hasMax:
	case kind == reflect.Int: // the model's integer has 32 bits
		return violated(v, "max="+strconv.Itoa(math.MaxInt32))
	case kind == reflect.String, kind == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8:
		return violated(v, "max="+strconv.Itoa(query.MaxText))
	case kind == reflect.Slice:
		return violated(v, "max="+strconv.Itoa(query.MaxList))
	}
	return ""
}

// violated returns the constraint in AWS's wording if v violates it, and "" otherwise.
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
		bound, _ := strconv.Atoi(arg) // a compile-time constant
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
