package rows

import (
	"cmp"

	"github.com/aureole-cloud/aureole/storage/keys"
)

// VersionID returns the version ID that is part of the keys of the set's rows.
func (t *AnnotationSet) VersionID() (id VersionID) {
	copy(id[:], t.ID)
	return id
}

// Renamed returns the set for an object that is renamed. The rows keep their keys.
func (t *AnnotationSet) Renamed(from, to string) *AnnotationSet {
	if t == nil {
		return nil
	}
	n := *t
	// Key is the object key under which the rows are stored; "" means the object's current key.
	if n.Key == "" {
		n.Key = from
	}
	if n.Key == to {
		n.Key = ""
	}
	return &n
}

// AnnotationSet returns the annotation set of a version. If the version never had annotations, it returns the empty set
// that the first one would be added to.
func (r *Version) AnnotationSet() AnnotationSet {
	if r.Detail.Annotations != nil {
		return *r.Detail.Annotations
	}
	return AnnotationSet{ID: r.ID[:]}
}

// AnnotationSpan returns the bounds of all rows of the annotations of r.
func (r *Version) AnnotationSpan(b BucketID, key string) (lower, upper []byte) {
	set := r.AnnotationSet()
	lower = annotationsKey(b, cmp.Or(set.Key, key), set.VersionID())
	return lower, keys.PrefixEnd(lower)
}

// AnnotationRow returns the row key of the named annotation's record.
func (r *Version) AnnotationRow(b BucketID, key, name string) []byte {
	lower, _ := r.AnnotationSpan(b, key)
	return append(append(lower, annotationRecord), name...)
}

// PayloadRow returns the key of the row that holds an annotation's payload or lists its blobs.
func (r *Version) PayloadRow(b BucketID, key string, id VersionID) []byte {
	set := r.AnnotationSet()
	return PayloadKey(b, cmp.Or(set.Key, key), set.VersionID(), id)
}
