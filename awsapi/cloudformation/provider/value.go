package provider

import (
	"encoding/base64"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/core/services/stack/template"
)

type object = template.Object

func text(v any) string { return template.Text(v) }
func list(v any) []any  { return template.List(v) }

// words splits a list that has spaces or commas between its items.
func words(s string) []string { return strings.Fields(strings.ReplaceAll(s, ",", " ")) }

func among(s, list string) bool { return slices.Contains(words(list), s) }

func isEmpty(v any) bool { return v == "" || len(list(v)) == 0 }

// isSet reports whether a value is present and not false.
func isSet(v any) bool {
	s, _ := template.Scalar(v)
	return !isEmpty(v) && !strings.EqualFold(s, "false")
}

// first returns the first item of a list, or nil.
func first(v any) any {
	if items := list(v); len(items) > 0 {
		return items[0]
	}
	return nil
}

// firstNonEmpty returns the first value that is not empty.
func firstNonEmpty(values ...any) any { return first(slices.DeleteFunc(values, isEmpty)) }

// copyOf returns a shallow copy of an object. The copy of any other value is empty.
func copyOf(v any) object {
	o, _ := v.(object)
	return maps.Collect(maps.All(o))
}

// mapItems applies f to a copy of each object in a list, and returns the non-nil results, or nil if there are none.
func mapItems(v any, f func(object) any) any {
	var out []any
	for _, item := range list(v) {
		if result := f(copyOf(item)); result != nil {
			out = append(out, result)
		}
	}
	return firstNonEmpty(out)
}

// compact removes the empty fields of an object.
func compact(o object) object {
	maps.DeleteFunc(o, func(_ string, v any) bool { return isEmpty(v) })
	return o
}

// get returns the value at a path without expressions.
func get(v any, path string) any { return walk(v, strings.Split(path, ".")) }

// walk follows a path through v. The segment "0" takes a list's first item, and "A=B" keeps the items whose field A is
// B. Any other segment selects a field, from every item if the value is a list.
func walk(v any, path []string) any {
	for _, part := range path {
		name, want, isFilter := strings.Cut(part, "=")
		items, isList := v.([]any)
		switch {
		case part == "0":
			v = first(v)
		case isFilter:
			v = firstNonEmpty(slices.DeleteFunc(slices.Clone(list(v)), func(item any) bool {
				return text(template.Member(item, name)) != want
			}))
		case isList:
			var all []any
			for _, item := range items {
				all = append(all, list(template.Member(item, name))...)
			}
			v = firstNonEmpty(all)
		default:
			v = template.Member(v, name)
		}
	}
	return v
}

// set puts a value at a path, unless the value is nil. It changes only o, and copies the objects on the way.
func set(o object, path string, v any) {
	if name, rest, nested := strings.Cut(path, "."); v != nil && nested {
		inner := copyOf(o[name])
		set(inner, rest, v)
		o[name] = inner
	} else if v != nil {
		o[name] = v
	}
}

// rename moves fields of an object. Each word of moves is MEMBER=PATH. An empty path drops the field.
func rename(o object, moves string) object {
	for _, move := range words(moves) {
		from, to, _ := strings.Cut(move, "=")
		v := o[from]
		delete(o, from)
		if to != "" {
			set(o, to, v)
		}
	}
	return o
}

// without returns the items of a list that another list lacks. If key is not empty, only that field is compared.
func without(items, others any, key string) []any {
	identity := func(v any) string {
		if key != "" {
			v = get(v, key)
		}
		return text(v)
	}
	seen := map[string]bool{}
	for _, other := range list(others) {
		seen[identity(other)] = true
	}
	return slices.DeleteFunc(slices.Clone(list(items)), func(item any) bool { return seen[identity(item)] })
}

// pairs converts an object to a sorted list of {Key, Value} objects. Any other value is returned as a list.
func pairs(v any) (out []any) {
	o, ok := v.(object)
	if !ok {
		return list(v)
	}
	for _, key := range template.Names(o) {
		out = append(out, object{"Key": key, "Value": o[key]})
	}
	return out
}

// document parses a string that holds a JSON object. Any other value is returned unchanged.
func document(v any) any {
	s, _ := v.(string)
	d := json.NewDecoder(strings.NewReader(s))
	d.UseNumber()
	var o object
	if d.Decode(&o) != nil || o == nil || d.More() {
		return v
	}
	return o
}

func renaming(moves string) func(object) any { return func(o object) any { return rename(o, moves) } }

// edit replaces the objects at a path by the results of f. It changes only o, and gives f copies.
func edit(o object, path string, f func(object) any) {
	name, rest, nested := strings.Cut(path, ".")
	change := f
	if nested {
		change = func(inner object) any {
			edit(inner, rest, f)
			return inner
		}
	}
	if _, isObject := o[name].(object); isObject {
		o[name] = change(copyOf(o[name]))
	} else {
		set(o, name, mapItems(o[name], change))
	}
}

// number returns an integer, or 0.
func number(v any) (n int) {
	assignScalar(&n, text(v))
	return n
}

// canonicalNumber returns a positive integer as responses spell it, and any other value as it is.
func canonicalNumber(v any) any {
	if n := number(v); n > 0 {
		return strconv.Itoa(n)
	}
	return v
}

// after returns the text after the last separator, or all of it.
func after(v any, separator string) string {
	parts := strings.Split(text(v), separator)
	return parts[len(parts)-1]
}

func encode(v any) string { return base64.StdEncoding.EncodeToString([]byte(text(v))) }
