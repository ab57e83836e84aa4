package iam

import (
	"context"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

// Tag limits.
const (
	MaxTags     = 50 // per entity
	MaxTagKey   = 128
	MaxTagValue = 256
)

// InvalidInput is the error reason for a value that has the right form and cannot be used.
const InvalidInput errs.Reason = "InvalidInput"

var tagText = regexp.MustCompile(`^[\p{L}\p{Z}\p{N}_.:/=+\-@]*$`)

// tagsHaveCase reports whether an entity can have tags whose keys differ only in case. Users, roles and sessions
// cannot.
func tagsHaveCase(k Kind) bool { return k != KindUser && k != KindRole }

func checkTags(tags []Tag, exact bool) error {
	if len(tags) > MaxTags {
		return errs.New(errs.Limit, LimitExceeded, "The number of tags has reached the maximum limit: %d", MaxTags)
	}
	for i, t := range tags {
		switch {
		case t.Key == "" || utf8.RuneCountInString(t.Key) > MaxTagKey || utf8.RuneCountInString(t.Value) > MaxTagValue:
			return invalid("The key of a tag must have 1 to %d characters, and the value at most %d.",
				MaxTagKey, MaxTagValue)
		case !tagText.MatchString(t.Key) || !tagText.MatchString(t.Value):
			return invalid("Tags must consist of letters, digits, spaces and the characters _.:/=+-@")
		case strings.HasPrefix(strings.ToLower(t.Key), "aws:"):
			return invalidInput("Tag keys beginning with aws: are reserved for system use.")
		case exact && findTagAs(tags[:i], t.Key, true) >= 0:
			return invalidInput("Duplicate tag keys found.")
		case !exact && findTag(tags[:i], t.Key) >= 0:
			return errs.New(errs.Invalid, InvalidInput,
				"Duplicate tag keys found. Please note that Tag keys are case insensitive.")
		}
	}
	return nil
}

// sameTagKey reports whether two tag keys map to the same condition key, which is in lower case. strings.EqualFold
// gives other results for letters such as İ and ſ, so that policies would evaluate one tag while another is set.
func sameTagKey(a, b string) bool {
	a, b = strings.ToLower(a), strings.ToLower(b)
	return a == b
}

// findTag returns the index of a tag, or -1. It ignores the case of the key.
func findTag(tags []Tag, key string) int { return findTagAs(tags, key, false) }

// findTagAs is like findTag. If exact is true, the case of the key counts.
func findTagAs(tags []Tag, key string, exact bool) int {
	return slices.IndexFunc(tags, func(t Tag) bool { return t.hasKey(key, exact) })
}

func (t Tag) hasKey(key string, exact bool) bool {
	return t.Key == key || !exact && sameTagKey(t.Key, key)
}

// mergeTags returns a new list of tags, in which the tags in add replace existing tags with the same keys.
func mergeTags(have, add []Tag, exact bool) []Tag {
	have = slices.Clone(have)
	for _, t := range add {
		if i := findTagAs(have, t.Key, exact); i >= 0 {
			have[i] = t
		} else {
			have = append(have, t)
		}
	}
	return have
}

// Tag adds tags to an entity. They replace those with the same keys.
func (s *Service) Tag(ctx context.Context, h Holder, tags []Tag) error {
	exact := tagsHaveCase(h.Kind)
	if err := checkTags(tags, exact); err != nil {
		return err
	}
	return updateMetadata(ctx, s, h, func(r record) error {
		e := r.common()
		if e.Tags = mergeTags(e.Tags, tags, exact); len(e.Tags) > MaxTags {
			// This returns the error for too many tags.
			return checkTags(e.Tags, exact)
		}
		return nil
	})
}

// Untag removes tags from an entity. It is not an error if it does not have them.
func (s *Service) Untag(ctx context.Context, h Holder, keys []string) error {
	exact := tagsHaveCase(h.Kind)
	return updateMetadata(ctx, s, h, func(r record) error {
		r.common().Tags = slices.DeleteFunc(r.common().Tags, func(t Tag) bool {
			return slices.ContainsFunc(keys, func(k string) bool { return t.hasKey(k, exact) })
		})
		return nil
	})
}

// AddRequestTags adds the condition keys for the tags of a new session to keys.
func AddRequestTags(keys map[string][]string, tags []Tag) {
	for _, t := range tags {
		keys["aws:requesttag/"+strings.ToLower(t.Key)] = []string{t.Value}
		keys["aws:tagkeys"] = append(keys["aws:tagkeys"], t.Key)
	}
}

// AddResourceTags adds the condition keys for the tags of an entity to keys.
func AddResourceTags(keys map[string][]string, tags []Tag) {
	own := map[string][]string{}
	for _, t := range tags {
		AddTagCondition(own, "aws:resourcetag/", t.Key, t.Value)
		AddTagCondition(own, "iam:resourcetag/", t.Key, t.Value)
	}
	maps.Copy(keys, own)
}

// AddTagCondition adds a tag to the condition keys of a request. Condition keys ignore case, but the tags of most
// services do not. Tags that differ only in case give one key several values, so that none of them hides another.
func AddTagCondition(keys map[string][]string, prefix, key, value string) {
	key = prefix + strings.ToLower(key)
	keys[key] = append(slices.Clip(keys[key]), value)
}
