package awsjson

import (
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/awshttp/query"
	"github.com/aureole-cloud/aureole/core/base/errs"
)

func unsupportedError(invalid errs.Reason, names []string) error {
	what := "parameter"
	if len(names) > 1 {
		what = "parameters"
	}
	return errs.New(errs.Invalid, invalid, "This server does not support the %s %s.", what, strings.Join(names, ", "))
}

// appendUnknown appends the names of the fields that a decoded value has and its type lacks. The decoders of JSON and
// CBOR stop at the first. same compares names as the decoder does.
func appendUnknown(names []string, value any, t reflect.Type, same func(a, b string) bool) []string {
	switch t.Kind() {
	case reflect.Pointer:
		return appendUnknown(names, value, t.Elem(), same)
	case reflect.Slice:
		items, _ := value.([]any)
		for _, item := range items {
			names = appendUnknown(names, item, t.Elem(), same)
		}
	case reflect.Struct:
		members, _ := value.(map[string]any)
		for _, name := range slices.Sorted(maps.Keys(members)) {
			if len(names) == query.MaxNamed {
				break
			}
			f, known := t.FieldByNameFunc(func(field string) bool { return same(field, name) })
			if known && f.Tag.Get("json") != "-" {
				names = appendUnknown(names, members[name], f.Type, same)
			} else if !slices.Contains(names, errs.Clip(name)) {
				names = append(names, errs.Clip(name))
			}
		}
	}
	return names
}
