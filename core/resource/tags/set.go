package tags

import (
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

// AWS's limits.
const (
	MaxTags     = 50
	MaxKeyLen   = 128 // characters
	MaxValueLen = 256
)

// Error reasons: EC2's error codes.
const (
	InvalidParameterValue errs.Reason = "InvalidParameterValue"
	TagLimitExceeded      errs.Reason = "TagLimitExceeded"
)

// Tag is a key and its value.
type Tag struct{ Key, Value string }

// Set holds the tags of one resource, sorted by key, each key once.
type Set []Tag

// New returns a Set for a new resource. It returns an error if AWS would refuse the tags.
func New(list []Tag) (Set, error) {
	s := make(Set, 0, len(list))
	for _, t := range list {
		if err := check(t); err != nil {
			return nil, err
		}
		if _, double := s.Get(t.Key); double {
			return nil, errs.New(errs.Invalid, InvalidParameterValue, "Duplicate tag key '%s' specified.", t.Key)
		}
		s = s.with(t)
	}
	return s, s.checkCount()
}

func (s Set) checkCount() error {
	if len(s)-len(s.reserved()) > MaxTags {
		return errs.New(errs.Limit, TagLimitExceeded, "The maximum number of Tags for a resource has been reached.")
	}
	return nil
}

func check(t Tag) error {
	switch {
	case t.Key == "":
		return errs.New(errs.Invalid, InvalidParameterValue, "Tag key cannot be empty.")
	case utf8.RuneCountInString(t.Key) > MaxKeyLen:
		return errs.New(errs.Invalid, InvalidParameterValue, "Tag key exceeds the maximum length of %d characters",
			MaxKeyLen)
	case utf8.RuneCountInString(t.Value) > MaxValueLen:
		return errs.New(errs.Invalid, InvalidParameterValue, "Tag value exceeds the maximum length of %d characters",
			MaxValueLen)
	case IsReserved(t.Key):
		return errs.New(errs.Invalid, InvalidParameterValue,
			"Tag keys starting with 'aws:' are reserved for internal use")
	case !utf8.ValidString(t.Key), !utf8.ValidString(t.Value):
		return errs.New(errs.Invalid, InvalidParameterValue, "Tags must be valid UTF-8.")
	}
	return nil
}

// IsReserved reports whether only the server can give and remove the tags with the given key.
func IsReserved(key string) bool { return len(key) >= 4 && strings.EqualFold(key[:4], "aws:") }

// WithReserved returns s with tags that the server gives, whose keys begin with aws:. They do not count against MaxTags
// and cannot be removed. It may change s.
func (s Set) WithReserved(list []Tag) Set {
	for _, t := range list {
		s = s.with(t)
	}
	return s
}

func (s Set) reserved() Set {
	return slices.DeleteFunc(slices.Clone(s), func(t Tag) bool { return !IsReserved(t.Key) })
}

// Get returns the value of a key.
func (s Set) Get(key string) (string, bool) {
	i, ok := s.find(key)
	if !ok {
		return "", false
	}
	return s[i].Value, true
}

func (s Set) find(key string) (int, bool) {
	return slices.BinarySearchFunc(s, key, func(t Tag, k string) int { return strings.Compare(t.Key, k) })
}

// with returns s with the tag t, which replaces one of the same key. It may change s.
func (s Set) with(t Tag) Set {
	i, ok := s.find(t.Key)
	if ok {
		s[i].Value = t.Value
		return s
	}
	return slices.Insert(s, i, t)
}

// without returns s without the tag of that key. If value is not nil, the tag is removed only if it has that value. It
// may change s.
func (s Set) without(key string, value *string) Set {
	i, ok := s.find(key)
	if !ok || value != nil && *value != s[i].Value {
		return s
	}
	return slices.Delete(s, i, i+1)
}
