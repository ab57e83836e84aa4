package elbv2

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/balancer"
)

// attributes maps the keys of a resource's attributes to the fields of its record.
type attributes map[string]field

// field reads and writes a field of a record as text. set does not validate: a value is invalid if get does not return
// it afterward.
type field struct {
	get func() string
	set func(string)
}

// fixed is an attribute that cannot be changed.
func fixed(value string) field { return field{func() string { return value }, func(string) {}} }

func boolean(p *bool) field { return choice(p, "false", "true") }

func choice(p *bool, off, on string) field {
	return field{
		get: func() string { return map[bool]string{false: off, true: on}[*p] },
		set: func(value string) { *p = strings.EqualFold(value, on) },
	}
}

// text is a string field in which "" means the default.
func text(p *string, byDefault string) field {
	return field{
		get: func() string { return cmp.Or(*p, byDefault) },
		set: func(value string) {
			*p = value
			if value == byDefault {
				*p = ""
			}
		},
	}
}

// number is a field in which 0 means the default.
func number(p *int, byDefault int) field {
	return field{
		get: func() string { return strconv.Itoa(cmp.Or(*p, byDefault)) },
		set: func(value string) { *p, _ = strconv.Atoi(value) },
	}
}

// orOff represents one value of a numeric field as "off".
func (f field) orOff(off int) field {
	rename := func(value, from, to string) string {
		if value == from {
			return to
		}
		return value
	}
	return field{
		get: func() string { return rename(f.get(), strconv.Itoa(off), "off") },
		set: func(value string) { f.set(rename(value, "off", strconv.Itoa(off))) },
	}
}

// header is a field backed by one entry of an HTTP header map. Underscores in name become hyphens.
func header(p *map[string]string, name string) field {
	name = strings.ReplaceAll(name, "_", "-")
	return field{
		get: func() string { return (*p)[name] },
		set: func(value string) {
			if *p == nil {
				*p = map[string]string{}
			}
			(*p)[name] = value
			if value == "" {
				delete(*p, name)
			}
		},
	}
}

// set assigns an attribute. If the key or the value is invalid, it returns an error and changes nothing.
func (all attributes) set(key, value string) error {
	f, known := all[key]
	if !known {
		return balancer.Invalid("The attribute key '%s' is not recognized for this resource", key)
	}
	old := f.get()
	f.set(value)
	if !strings.EqualFold(f.get(), value) {
		f.set(old)
		return unsupported(key, value)
	}
	return nil
}

type attribute = struct{ Key, Value *string }

// applyAndList sets the given attributes, and writes all attributes to out. The error lists every rejected attribute.
func applyAndList[A ~attribute](all attributes, given []A, out *[]A) error {
	var refusals []error
	seen := map[string]bool{}
	for _, a := range given {
		key := opt.Value(attribute(a).Key)
		if seen[key] {
			refusals = append(refusals, balancer.Invalid("The attribute key '%s' is specified more than once", key))
		}
		seen[key], refusals = true, append(refusals, all.set(key, opt.Value(attribute(a).Value)))
	}
	*out = opt.Map(slices.Sorted(maps.Keys(all)), func(key string) A { return A{&key, new(all[key].get())} })
	return balancer.Join(refusals...)
}
