package awsjson

import (
	"errors"
	"reflect"
	"strings"

	"github.com/fxamacker/cbor/v2"

	"github.com/aureole-cloud/aureole/awshttp/query"
	"github.com/aureole-cloud/aureole/core/base/errs"
)

// epochTag marks a number as Unix seconds.
const epochTag = 1

// MarshalCBOR implements cbor.Marshaler.
func (t Time) MarshalCBOR() ([]byte, error) {
	return cbor.Marshal(cbor.Tag{Number: epochTag, Content: float64(t.UnixMilli()) / 1e3})
}

// UnmarshalCBOR implements cbor.Unmarshaler.
func (t *Time) UnmarshalCBOR(data []byte) error {
	var seconds float64
	if err := cbor.Unmarshal(data, &seconds); err != nil {
		return err
	}
	return t.setSeconds(seconds)
}

// decodeCBOR is like decodeJSON.
func decodeCBOR(body string, in any, invalid errs.Reason) error {
	mode, err := cbor.DecOptions{
		DupMapKey: cbor.DupMapKeyEnforcedAPF, ExtraReturnErrors: cbor.ExtraDecErrorUnknownField,
		FieldNameMatching: cbor.FieldNameMatchingCaseSensitive, MaxArrayElements: 2 * query.MaxList, MaxMapPairs: 64,
		NaN: cbor.NaNDecodeForbidden, Inf: cbor.InfDecodeForbidden, DefaultMapType: reflect.TypeFor[map[string]any](),
	}.DecMode()
	if err != nil || body == "" {
		return err
	}
	if err = mode.Unmarshal([]byte(body), in); err == nil {
		return nil
	}
	if _, ok := errors.AsType[*cbor.UnknownFieldError](err); ok {
		var plain any
		if err = mode.Unmarshal([]byte(body), &plain); err == nil {
			same := func(a, b string) bool { return a == b }
			return unsupportedError(invalid, appendUnknown(nil, plain, reflect.TypeOf(in), same))
		}
	}
	if _, ok := errors.AsType[*cbor.UnacceptableDataItemError](err); ok {
		return errs.New(errs.Invalid, "InvalidParameterValue", "A number must not be NaN or infinite.")
	}
	if wrong, ok := errors.AsType[*cbor.UnmarshalTypeError](err); ok {
		return errs.New(errs.Invalid, "SerializationException", "The value at '%s' has the wrong type.",
			wrong.StructFieldName[strings.LastIndexByte(wrong.StructFieldName, '.')+1:])
	}
	return errs.New(errs.Invalid, "SerializationException",
		"The request is not valid CBOR, or has a list or a time that is out of range.")
}
