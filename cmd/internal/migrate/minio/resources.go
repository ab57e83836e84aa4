package minio

import (
	"slices"
	"strings"
)

// This file translates a MinIO policy's resource pattern into patterns that match the same buckets and objects in the
// target.

// objectsOf translates r for object actions. MinIO ignores a key's trailing slash when it compares with a literal
// resource.
func objectsOf(r string) list {
	if strings.Contains(r, "/") && !strings.ContainsAny(r, "*?") && !strings.HasSuffix(r, "/") {
		return list{r, r + "/"}
	}
	return list{r}
}

// bucketsOf translates r for bucket actions. MinIO matches the bucket b as "b/", so "b/*" matches it and "*b" does not.
func bucketsOf(r string) (out list) {
	stem := strings.TrimRight(r, "*")
	if strings.HasSuffix(stem, "/") || strings.HasSuffix(stem, "?") {
		out = append(out, stem[:len(stem)-1])
	}
	if stem != r || !strings.ContainsAny(r, "*?") {
		out = append(out, r)
	}
	// Drop patterns that still name a key, or whose bucket part is now empty.
	return slices.DeleteFunc(out, func(b string) bool { return strings.Contains(b, "/") || strings.HasSuffix(b, ":") })
}

// bothOf translates r for both object and bucket actions. r must not be ambiguous.
func bothOf(r string) list { return append(objectsOf(r), bucketsOf(r)...) }

// contentsOf returns all objects of the buckets that a resource matches, if the resource is not ambiguous.
func contentsOf(r string) (out list) {
	for _, bucket := range bucketsOf(r) {
		out = append(out, bucket+"/*")
	}
	return out
}

// ambiguous reports whether the bucket of a resource, such as "*-logs", could match keys of other buckets.
func ambiguous(r string) bool {
	bucket, _, _ := strings.Cut(r, "/")
	return strings.ContainsAny(strings.TrimRight(bucket, "*"), "*?")
}

// wholeBuckets reports whether the resources cover all objects of each bucket that they mention.
func (l list) wholeBuckets() bool {
	return !slices.ContainsFunc(l, func(r string) bool {
		bucket, _, _ := strings.Cut(r, "/")
		return !slices.Contains(l, bucket+"/*") && !(bucket == r && strings.HasSuffix(r, "*"))
	})
}

func (l list) mapped(f func(string) list) (out list) {
	for _, r := range l {
		out = append(out, f(r)...)
	}
	slices.Sort(out)
	return slices.Compact(out)
}
