package minio

import (
	"slices"
	"strings"
)

// The functions of this file turn one resource of MinIO into the resources that match the same in the target.

// objectsOf translates a resource for actions on objects. MinIO ignores a key's last slash when it compares with a
// literal resource.
func objectsOf(r string) list {
	if strings.Contains(r, "/") && !strings.ContainsAny(r, "*?") && !strings.HasSuffix(r, "/") {
		return list{r, r + "/"}
	}
	return list{r}
}

// bucketsOf translates a resource for actions on buckets. MinIO matches the bucket b as "b/", so "b/*" matches it and
// "*b" does not.
func bucketsOf(r string) (out list) {
	stem := strings.TrimRight(r, "*")
	if strings.HasSuffix(stem, "/") || strings.HasSuffix(stem, "?") {
		out = append(out, stem[:len(stem)-1])
	}
	if stem != r || !strings.ContainsAny(r, "*?") {
		out = append(out, r)
	}
	return slices.DeleteFunc(out, func(b string) bool { return strings.Contains(b, "/") || strings.HasSuffix(b, ":") })
}

// bothOf translates a resource for all actions, if the resource is not ambiguous.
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

// wholeBuckets reports whether the resources have all objects of each bucket that they mention.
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
