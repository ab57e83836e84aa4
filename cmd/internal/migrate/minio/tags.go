package minio

import (
	"maps"
	"slices"
	"strconv"
	"strings"
)

// readsWithoutTags are the calls for which MinIO evaluates s3:GetObject without the object's tags. A rename counts as a
// copy.
var readsWithoutTags = [...]string{
	"CopyObject", "GetObjectAttributes", "RenameObject", "SelectObjectContent", "UploadPartCopy",
}

// translate returns statements that mean in the target what s means in MinIO, and their actions.
//
// In MinIO, s3:ExistingObjectTag has the object's tags only for GetObject and HeadObject, and for reading and deleting
// the tags. For uploads and PutObjectTagging it has the new tags, and otherwise none. The other calls that need
// s3:GetObject are therefore allowed only if the statement allows them both with the object's tags and without.
func (s *statement) translate(all []action, ofBucket bool) (out []statement, with []string) {
	if !s.hasKey(existingTag) {
		return s.translateFor(all, all, ofBucket)
	}
	left := slices.Clone(all)
	// take returns the actions that MinIO checks under the given names, and removes them from left.
	take := func(asked ...string) []action {
		has := func(a action) bool { return slices.Contains(asked, a.asked) }
		left = slices.DeleteFunc(left, has)
		return slices.DeleteFunc(slices.Clone(all), func(a action) bool { return !has(a) })
	}
	add := func(t statement, some []action) {
		statements, names := t.translateFor(some, all, ofBucket)
		out, with = append(out, statements...), append(with, names...)
	}
	add(*s, take("s3:GetObjectTagging", "s3:DeleteObjectTagging"))
	writes, reads := take("s3:PutObject", "s3:PutObjectTagging"), take("s3:GetObject")
	// A missing condition widens the statement, which is safe only for a Deny.
	if t, exact := s.onNewTags(); exact || s.Effect == deny {
		add(t, writes)
	}
	untagged, applies := s.withoutTags()
	if applies {
		add(untagged, left)
	}
	reading := *s
	switch {
	case s.Effect != deny && !applies:
		reading.require("StringNotEquals", operation, readsWithoutTags[:]...)
	case s.Effect == deny && applies:
		untagged.require("StringEquals", operation, readsWithoutTags[:]...)
		add(untagged, reads)
	}
	if ofBucket { // a bucket policy may not combine tags with these actions. They give an unsigned request nothing
		reads = slices.DeleteFunc(reads, func(a action) bool {
			return a.name == "s3:GetIncompleteUpload" || strings.HasSuffix(a.name, "ForReplication")
		})
	}
	add(reading, reads)
	return out, with
}

// onNewTags returns the statement with s3:RequestObjectTag in place of s3:ExistingObjectTag. If an operator has both
// for one tag, the result lacks a condition and is not exact.
func (s *statement) onNewTags() (_ statement, exact bool) {
	t := *s
	t.Condition, exact = map[string]map[string]list{}, true
	for operator, keys := range s.Condition {
		t.Condition[operator] = map[string]list{}
		for _, key := range slices.Sorted(maps.Keys(keys)) {
			t.Condition[operator][strings.Replace(key, existingTag, requestTag, 1)] = keys[key]
		}
		exact = exact && len(t.Condition[operator]) == len(keys)
	}
	return t, exact
}

// withoutTags returns the statement without its conditions on existing tags, and whether a request without tags meets
// those. If that is uncertain, a Deny applies and an Allow does not.
func (s *statement) withoutTags() (_ statement, applies bool) {
	t := *s
	t.Condition, applies = map[string]map[string]list{}, true
	for operator, keys := range s.Condition {
		others := map[string]list{}
		for key, values := range keys {
			switch {
			case !strings.HasPrefix(key, existingTag):
				others[key], t.Condition[operator] = values, others
			case operator == "Null" && len(values) == 1:
				absent, _ := strconv.ParseBool(values[0]) // already validated by MinIO
				applies = applies && absent
			case strings.HasPrefix(operator, "String") && !strings.HasSuffix(operator, "IfExists"):
				applies = applies && strings.HasPrefix(operator, "StringNot")
			default:
				applies = applies && s.Effect == deny
			}
		}
	}
	return t, applies
}
