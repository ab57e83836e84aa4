package minio

import (
	"maps"
	"slices"
	"strings"
)

const (
	everything  = "arn:aws:s3:::*"
	existingTag = "s3:ExistingObjectTag/"
	requestTag  = "s3:RequestObjectTag/"
	// inUpload is a condition key that only uploads and copies have.
	inUpload = "s3:ObjectCreationOperation"
	// operation is the target's own condition key for the name of the call.
	operation = "aureole:S3Operation"
)

// uploadTagging holds the actions on tags that uploads and copies need in the target, but not in MinIO.
var uploadTagging = [...]string{"s3:GetObjectTagging", "s3:GetObjectVersionTagging", "s3:PutObjectTagging"}

// A part is a set of actions that need resources or conditions of their own, and so a statement of their own.
type part int

const (
	onBoth part = iota
	onObjects
	onBuckets
	onContents     // object ACL actions
	onEverything   // object ACL actions in a Deny with ambiguous resources
	outsideUploads // a Deny of actions on tags
	leftOut
)

// partOf decides which of the statements that s is split into gets action a, or returns leftOut.
func (s *statement) partOf(a action, ofBucket bool) part {
	// A resource is ambiguous if its bucket name has a wildcard before the end, as in "*-logs".
	resources := slices.Concat(s.Resource, s.NotResource)
	unclear := slices.ContainsFunc(resources, ambiguous)
	switch {
	case !s.needs(a, ofBucket):
		return leftOut
	case ofBucket: // MinIO matches the resources of such a policy as AWS does
		return onObjects
	case a.isObjectACL() && unclear && s.Effect == deny:
		return onEverything
	case a.isObjectACL() && unclear:
		return leftOut
	case a.isObjectACL() && !resources.wholeBuckets():
		return onContents
	// The Deny covers tagging but not the read or write itself, so it must not block uploads and copies.
	case s.Effect == deny && slices.Contains(uploadTagging[:], a.name) &&
		!s.covers(strings.TrimSuffix(a.asked, "Tagging")):
		return outsideUploads
	case !unclear && (s.covers("s3:ListBucket") || a.onBucket):
		return onBoth
	case a.onBucket:
		return onBuckets
	}
	return onObjects
}

// translateFor is like translate, for some of the actions, and leaves conditions on tags as they are.
func (s *statement) translateFor(some, all []action, ofBucket bool) (out []statement, with []string) {
	var parts [leftOut + 1][]string
	for _, a := range some {
		p := s.partOf(a, ofBucket)
		parts[p] = append(parts[p], a.name)
	}
	for p, names := range parts[:leftOut] {
		if len(names) == 0 {
			continue
		}
		t, resources := *s, objectsOf
		t.Action, t.NotAction = s.Action.exactly(names, all), nil
		switch part(p) {
		case onBoth:
			resources = bothOf
		case onBuckets:
			resources = bucketsOf
		case onContents:
			resources = contentsOf
		case onEverything:
			t.Resource, t.NotResource = list{everything}, nil
		case outsideUploads:
			t.requireAbsent(inUpload)
		}
		t.Resource, t.NotResource = t.Resource.mapped(resources), t.NotResource.mapped(resources)
		// If no Resource is left, the statement matches nothing. If no NotResource is left, it matches everything.
		if len(s.Resource) > 0 && len(t.Resource) == 0 {
			continue
		} else if len(s.NotResource) > 0 && len(t.Resource)+len(t.NotResource) == 0 {
			t.Resource = list{everything}
		}
		out, with = append(out, t), append(with, names...)
	}
	return out, with
}

// requireAbsent restricts the statement to requests without a condition key.
func (s *statement) requireAbsent(key string) { s.require("Null", key, "true") }

// require adds a condition. It copies the maps, which other copies of the statement share.
func (s *statement) require(operator, key string, values ...string) {
	condition := map[string]map[string]list{}
	maps.Copy(condition, s.Condition)
	condition[operator] = map[string]list{key: values}
	maps.Copy(condition[operator], s.Condition[operator])
	s.Condition = condition
}

// forAnonymous restricts a translated bucket policy to unsigned requests, as MinIO does. It also denies the object ACL
// and retention actions that MinIO never grants to such requests through an object permission.
func forAnonymous(all []statement) []statement {
	never := list{
		"s3:GetObjectAcl", "s3:GetObjectVersionAcl", "s3:PutObjectAcl", "s3:PutObjectVersionAcl",
		"s3:PutObjectRetention",
	}
	for _, s := range all {
		onObjects := len(s.NotResource) > 0 || strings.ContainsAny(strings.Join(s.Resource, ""), "/*")
		if s.Effect != deny && onObjects && slices.ContainsFunc(never, s.Action.inTarget) {
			s.Effect, s.Action, s.Condition = deny, never, nil
			all = append(all, s)
		}
	}
	for i := range all {
		// Only signed requests have this key.
		all[i].requireAbsent("s3:authType")
	}
	return all
}

// hasKey reports whether a condition has a key with a prefix.
func (s *statement) hasKey(prefix string) bool {
	for _, keys := range s.Condition {
		for key := range keys {
			if strings.HasPrefix(key, prefix) {
				return true
			}
		}
	}
	return false
}

// separates reports whether the statement can leave a caller with the action has but without the action lacks.
func (s *statement) separates(has, lacks string) bool {
	if s.Effect == deny {
		has, lacks = lacks, has
	}
	return s.covers(has) && !s.covers(lacks)
}

// needsUploadTagging reports whether the statement allows uploads or copies, and not the actions on their tags.
func (s *statement) needsUploadTagging() bool {
	return s.Effect != deny &&
		(s.separates("s3:PutObject", "s3:PutObjectTagging") || s.separates("s3:GetObject", "s3:GetObjectTagging"))
}

// differences describes the calls that the translated statement may authorize differently from MinIO. Another statement
// may still allow such a call.
func (s *statement) differences(ofBucket bool) (notes []string) {
	note := func(applies bool, text string) {
		if applies {
			notes = append(notes, text)
		}
	}
	denies, listsBuckets := s.Effect == deny, s.covers("s3:ListAllMyBuckets")
	everywhere := slices.Contains(s.Resource.mapped(bucketsOf), everything) || len(s.NotResource) > 0
	note(!ofBucket && (denies && listsBuckets && everywhere ||
		!denies && !(listsBuckets && everywhere) && (s.covers("s3:ListBucket") || s.covers("s3:GetBucketLocation"))),
		"ListBuckets needs s3:ListAllMyBuckets on all buckets; MinIO showed those that the key may list")
	note(s.separates("s3:PutObject", "s3:GetObject"), "a write with If-Match also needs s3:GetObject")
	note(denies && s.covers("s3:ListBucket") != s.covers("s3:ListBucketVersions"),
		"ListObjectVersions is denied; MinIO accepted either s3:ListBucket or s3:ListBucketVersions")
	const attributes = "s3:GetObjectVersionAttributes"
	note(s.separates(attributes, "s3:GetObject") || !denies && s.separates(attributes, "s3:GetObjectVersion"),
		"GetObjectAttributes of a version also needs s3:GetObject, and s3:GetObjectVersion in the same statement")
	note(!ofBucket && slices.ContainsFunc(slices.Concat(s.Resource, s.NotResource), ambiguous) &&
		(s.covers("s3:GetBucketPolicy") || s.covers("s3:PutBucketPolicy")),
		"GetObjectAcl and PutObjectAcl are lost, because the name of a bucket has a wildcard before its end")
	note(s.hasKey(existingTag), "a copy, a write with If-Match, SelectObjectContent and GetObjectAttributes are "+
		"lost where s3:ExistingObjectTag refuses GetObject; MinIO saw no tags of the object there")
	note(ofBucket && (s.separates("s3:PutObject", "s3:PutObjectTagging") ||
		denies && s.separates("s3:GetObject", "s3:GetObjectTagging")),
		"an upload or a copy with tags also needs the tagging permissions")
	note(ofBucket && !denies && (s.covers("s3:GetBucketPolicy") || s.covers("s3:PutBucketPolicy")),
		"anonymous calls on the bucket's policy, GetObjectAcl and PutObjectAcl are refused")
	note(ofBucket && !denies && s.covers("s3:PutObject"),
		"anonymous multipart uploads, and anonymous uploads with a retention, are refused")
	return notes
}
