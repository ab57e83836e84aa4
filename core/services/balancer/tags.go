package balancer

import (
	"maps"
	"slices"
	"strings"
)

// Tags holds the tags of a resource.
type Tags map[string]string

// Add adds or replaces tags. The reason of the error is DuplicateTagKeys, TooManyTags or ValidationError.
func (t *Tags) Add(given []Pair) error {
	all := Tags{}
	for _, p := range given {
		if _, twice := all[p.Key]; twice {
			return Refuse("DuplicateTagKeys", "The tag key '%s' is specified more than once", p.Key)
		}
		if strings.HasPrefix(strings.ToLower(p.Key), "aws:") {
			return Invalid("Tag keys starting with 'aws:' are reserved for internal use")
		}
		all[p.Key] = p.Value
	}
	if *t == nil {
		*t = Tags{}
	}
	maps.Copy(*t, all)
	return checkCount("TooManyTags", "tags of a resource", len(*t), MaxTags)
}

// Sorted returns the tags in the order of their keys.
func (t Tags) Sorted() (all []Pair) {
	for _, key := range slices.Sorted(maps.Keys(t)) {
		all = append(all, Pair{key, t[key]})
	}
	return all
}
