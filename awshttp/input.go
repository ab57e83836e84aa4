package awshttp

import (
	"encoding/json"
	"reflect"
	"strings"
	"time"
)

// Input is a request's decoded parameters, as its handler saw them. Observers never get the raw request, so they cannot
// interpret it differently from the handler.
type Input interface {
	// Members returns the parameters in a new map. A value is a map[string]any, an []any, nil for an absent field, or a
	// scalar that encoding/json can encode.
	Members() map[string]any
}

// Struct is the Input of a request that was decoded into a structure. Value points to the structure.
type Struct struct{ Value any }

// Members implements Input.
func (s Struct) Members() map[string]any {
	members, _ := Plain(s.Value).(map[string]any)
	return members
}

// Hidden is the placeholder that observers see instead of a secret.
const Hidden = "HIDDEN_DUE_TO_SECURITY_REASONS"

// Plain converts a structure of an API model to maps, lists and scalars. Members have the names of their fields, and
// times are Unix seconds. Absent members are nil. A field with the tag in:"body" holds data and is omitted. A field
// with the constraint "secret" is Hidden.
func Plain(structure any) any {
	if structure == nil {
		return nil
	}
	return plain(reflect.ValueOf(structure))
}

func plain(v reflect.Value) any {
	if v.IsZero() && v.Kind() != reflect.Struct {
		return nil
	}
	v = reflect.Indirect(v)
	switch value := v.Interface().(type) {
	case time.Time:
		return float64(value.UnixMilli()) / 1e3
	case json.Marshaler, []byte:
		return value
	}
	switch v.Kind() {
	case reflect.Struct:
		members := map[string]any{}
		for f, member := range v.Fields() {
			switch {
			case !f.IsExported() || f.Tag.Get("in") == "body":
			case strings.HasSuffix(f.Tag.Get("check"), "secret") && !member.IsZero():
				members[f.Name] = Hidden
			default:
				members[f.Name] = plain(member)
			}
		}
		return members
	case reflect.Map:
		members := make(map[string]any, v.Len())
		for key, member := range v.Seq2() {
			members[key.String()] = element(member)
		}
		return members
	case reflect.Slice:
		list := make([]any, v.Len())
		for i := range list {
			list[i] = element(v.Index(i))
		}
		return list
	}
	return v.Interface()
}

// element is like plain for a value in a list or a map, where a zero value is not absent.
func element(v reflect.Value) any {
	if v.IsZero() && v.Kind() != reflect.Struct {
		return v.Interface()
	}
	return plain(v)
}
