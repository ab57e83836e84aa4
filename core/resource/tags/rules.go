package tags

import (
	"maps"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

// Rules specify how a service refuses tags. They are for services whose records hold their tags as a map, and whose API
// models limit the lengths.
type Rules struct {
	Duplicate Refusal // a request has a key twice
	Reserved  Refusal // a key begins with aws:
	TooMany   Refusal // a resource would have more than MaxTags
}

// Refusal is a service-specific tag validation error. {key} in the message is replaced by the tag key.
type Refusal struct {
	Reason  errs.Reason
	Message string
}

func (r Refusal) of(key string) error {
	return errs.New(errs.Invalid, r.Reason, "%s", strings.ReplaceAll(r.Message, "{key}", errs.Clip(key)))
}

// Add returns the tags of a resource after those of a request are added. It does not change have.
func (r *Rules) Add(have map[string]string, given []Tag) (map[string]string, error) {
	all := make(map[string]string, len(have)+len(given))
	for _, t := range given {
		if _, twice := all[t.Key]; twice {
			return have, r.Duplicate.of(t.Key)
		}
		if IsReserved(t.Key) {
			return have, r.Reserved.of(t.Key)
		}
		all[t.Key] = t.Value
	}
	for key, value := range have {
		if _, replaced := all[key]; !replaced {
			all[key] = value
		}
	}
	if FromMap(all).checkCount() != nil {
		return have, r.TooMany.of("")
	}
	return all, nil
}

// Remove removes a tag from a map, unless its key is reserved.
func Remove(have map[string]string, key string) {
	if !IsReserved(key) {
		delete(have, key)
	}
}

// FromMap returns the tags in a map.
func FromMap(tags map[string]string) Set {
	var s Set
	for _, key := range slices.Sorted(maps.Keys(tags)) {
		s = append(s, Tag{key, tags[key]})
	}
	return s
}
