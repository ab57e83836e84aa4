package ec2api

import (
	"errors"
	"reflect"
	"testing"
	"time"

	"github.com/aws/smithy-go"
)

// The server's model has everything that the SDK can send. Each action is called with all its parameters at once. It
// may be refused for many reasons, but not because the action or a parameter is unknown. If this fails after an update
// of the SDK, update the model: "go run ./awshttp/gen -service ec2 -update ec2api/model".
func TestModelCoversTheSDK(t *testing.T) {
	s := start(t)
	client := reflect.ValueOf(root(s))
	actions := 0
	for i := range client.NumMethod() {
		name, call := client.Type().Method(i).Name, client.Method(i)
		if call.Type().NumIn() != 3 || call.Type().NumOut() != 2 {
			continue
		}
		actions++
		in := reflect.New(call.Type().In(1).Elem())
		fill(in.Elem(), 0)
		err, _ := call.Call([]reflect.Value{reflect.ValueOf(t.Context()), in})[1].Interface().(error)
		var refusal smithy.APIError
		if errors.As(err, &refusal) {
			switch refusal.ErrorCode() {
			case "InvalidAction", "UnknownParameter", "InternalError", "MalformedQueryString":
				t.Errorf("%s returned %s: %s; want the server to know the action and all its parameters", name,
					refusal.ErrorCode(), refusal.ErrorMessage())
			}
		} else if err != nil {
			t.Errorf("%s returned %v, want success or an API error", name, err)
		}
	}
	if actions < 750 {
		t.Errorf("the SDK has %d actions", actions)
	}
}

// fill gives every member of a request a value.
func fill(v reflect.Value, depth int) {
	const deepest = 8 // limits the depth of recursive structures
	switch v.Kind() {
	case reflect.Pointer:
		if depth < deepest {
			v.Set(reflect.New(v.Type().Elem()))
			fill(v.Elem(), depth)
		}
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			v.SetBytes([]byte("x"))
		} else if depth < deepest {
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
			fill(v.Index(0), depth+1)
		}
	case reflect.Struct:
		if v.Type() == reflect.TypeFor[time.Time]() {
			v.Set(reflect.ValueOf(time.Unix(1e9, 0)))
			return
		}
		for i := range v.NumField() {
			if v.Type().Field(i).IsExported() {
				fill(v.Field(i), depth+1)
			}
		}
	case reflect.String:
		v.SetString("x")
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Int32, reflect.Int64:
		v.SetInt(10)
	case reflect.Float32, reflect.Float64:
		v.SetFloat(1)
	}
}
