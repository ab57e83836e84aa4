// Package tagging contains the tags of objects and buckets, and checks them as S3 does. It is pure.
package tagging

import (
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

// Limits of S3, from the Amazon S3 User Guide.
const (
	MaxOfObject = 10  // tags of one object
	MaxOfBucket = 50  // tags of one bucket
	maxKeyLen   = 128 // UTF-16 code units of a tag's key
	maxValueLen = 256 // UTF-16 code units of a tag's value
)

// The reasons for errors.
const (
	InvalidTag errs.Reason = "InvalidTag"
	TooMany    errs.Reason = "BadRequest"
)

// Tag is a tag of an object or a bucket. The order of tags is preserved.
type Tag struct{ Key, Value string }

// ValidKey reports whether the length and the characters of the key are allowed.
func (t Tag) ValidKey() bool { return t.Key != "" && utf16Len(t.Key) <= maxKeyLen && allowed(t.Key) }

// ValidValue reports whether the length and the characters of the value are allowed.
func (t Tag) ValidValue() bool { return utf16Len(t.Value) <= maxValueLen && allowed(t.Value) }

// CheckInFilter checks a tag by which a configuration selects objects.
func (t Tag) CheckInFilter() error {
	switch {
	case !t.ValidKey():
		return errs.New(errs.Invalid, InvalidTag, "The TagKey you have provided is invalid")
	case !t.ValidValue():
		return errs.New(errs.Invalid, InvalidTag, "The TagValue you have provided is invalid")
	}
	return nil
}

// Check checks the tags of an object (limit MaxOfObject) or of a bucket (limit MaxOfBucket).
func Check(tags []Tag, limit int) error {
	if len(tags) > limit {
		what := "Object tags"
		if limit == MaxOfBucket {
			what = "Bucket tag count"
		}
		return errs.New(errs.Invalid, TooMany, "%s cannot be greater than %d", what, limit)
	}
	for i, t := range tags {
		switch {
		case !t.ValidKey():
			return invalidTag("The TagKey you have provided is invalid", t.Key, "")
		case strings.HasPrefix(strings.ToLower(t.Key), "aws:"):
			if limit == MaxOfObject {
				return invalidTag("Your TagKey cannot be prefixed with aws:", t.Key, "")
			}
			return invalidTag("System tags cannot be added/updated by requester", t.Key, "")
		case !t.ValidValue():
			return invalidTag("The TagValue you have provided is invalid", t.Key, t.Value)
		}
		for _, u := range tags[:i] {
			if u.Key == t.Key {
				return invalidTag("Cannot provide multiple Tags with the same key", t.Key, "")
			}
		}
	}
	return nil
}

func invalidTag(why, key, value string) error {
	e := errs.New(errs.Invalid, InvalidTag, "%s", why)
	e.Detail = map[string]string{"TagKey": key}
	if value != "" {
		e.Detail["TagValue"] = value
	}
	return e
}

// allowed reports whether s has only characters that are allowed in tags: letters, digits, space and _ . : / = + - @.
func allowed(s string) bool {
	if !utf8.ValidString(s) {
		return false
	}
	for _, c := range s {
		if !unicode.IsLetter(c) && !unicode.IsDigit(c) && !unicode.IsMark(c) && !unicode.Is(unicode.Zs, c) &&
			!strings.ContainsRune("_.:/=+-@", c) {
			return false
		}
	}
	return true
}

func utf16Len(s string) int {
	n := 0
	for _, c := range s {
		n += max(utf16.RuneLen(c), 1)
	}
	return n
}

// Pairs returns the keys and values of tags, alternating, which is how records store them.
func Pairs(tags []Tag) []string {
	if len(tags) == 0 {
		return nil
	}
	flat := make([]string, 0, 2*len(tags))
	for _, t := range tags {
		flat = append(flat, t.Key, t.Value)
	}
	return flat
}

// FromPairs is the inverse of Pairs.
func FromPairs(flat []string) []Tag {
	if len(flat) == 0 {
		return nil
	}
	out := make([]Tag, 0, len(flat)/2)
	for i := 0; i+1 < len(flat); i += 2 {
		out = append(out, Tag{Key: flat[i], Value: flat[i+1]})
	}
	return out
}
