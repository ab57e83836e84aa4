package filter

import (
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/awshttp/queryxml"
)

// Fields returns functions for filters that are named after fields of T: attachment.vpc-id is Attachments.VpcId. paths
// maps the other filters, or parts of their names between dots, to the field names. Fields panics if there is no field
// for a name, because this is a bug.
func Fields[T any](names []string, paths map[string]string) map[string]func(*T) []string {
	fields := make(map[string]func(*T) []string, len(names))
	for _, name := range names {
		if strings.HasPrefix(name, "tag") { // handled by Set.Tags
			continue
		}
		steps, ok := resolve(reflect.TypeFor[T](), pathOf(name, paths))
		if !ok {
			panic(fmt.Sprintf("filter: %T has no field for %s", *new(T), name))
		}
		fields[name] = func(t *T) []string { return collect(nil, reflect.ValueOf(t), steps) }
	}
	return fields
}

// pathOf converts a filter name to a dotted field path, applying the overrides in paths.
func pathOf(name string, paths map[string]string) string {
	if path, ok := paths[name]; ok {
		return path
	}
	if i := strings.LastIndexByte(name, '.'); i >= 0 {
		return pathOf(name[:i], paths) + "." + pathOf(name[i+1:], paths)
	}
	return strings.ReplaceAll(name, "-", "")
}

// resolve returns the struct field indexes along a dotted path, which must end at a scalar or a time. A singular path
// element also matches a plural field name.
func resolve(t reflect.Type, path string) (steps []int, ok bool) {
	for part := range strings.SplitSeq(path, ".") {
		if t = item(t); t.Kind() != reflect.Struct {
			return nil, false
		}
		ok = false
		for _, plural := range [...]string{"", "s", "es", "Set"} {
			f, found := t.FieldByNameFunc(func(name string) bool { return strings.EqualFold(name, part+plural) })
			if found {
				steps, t, ok = append(steps, f.Index[0]), f.Type, true
				break
			}
		}
		if !ok {
			return nil, false
		}
	}
	t = item(t)
	return steps, t.Kind() != reflect.Struct || t == reflect.TypeFor[time.Time]()
}

// item returns the element type of pointers and slices.
func item(t reflect.Type) reflect.Type {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
		t = t.Elem()
	}
	return t
}

// collect appends the values at the end of a path to all. Missing and empty strings have no value. A missing bool has
// the value "false".
func collect(all []string, v reflect.Value, steps []int) []string {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			return collect(all, v.Elem(), steps)
		}
		if v.Type().Elem().Kind() == reflect.Bool {
			return append(all, "false")
		}
		return all
	case reflect.Slice:
		for i := range v.Len() {
			all = collect(all, v.Index(i), steps)
		}
		return all
	case reflect.Struct:
		if len(steps) > 0 {
			return collect(all, v.Field(steps[0]), steps[1:])
		}
	case reflect.String:
		if v.Len() == 0 {
			return all
		}
		return append(all, v.String())
	}
	if t, ok := v.Interface().(time.Time); ok {
		return append(all, t.UTC().Format(queryxml.TimeFormat))
	}
	return append(all, fmt.Sprint(v.Interface()))
}
