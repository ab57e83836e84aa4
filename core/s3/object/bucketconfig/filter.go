package bucketconfig

import (
	"crypto/rand"
	"encoding/hex"
	"time"

	"github.com/aureole-cloud/aureole/core/s3/object/tagging"
)

// Limits of S3, from the Amazon S3 API reference.
const (
	maxRuleID     = 255
	maxPrefix     = 1024     // bytes; the maximum key length
	maxObjectSize = 50 << 40 // bytes
)

// NewRuleID returns an ID for a rule without one.
func NewRuleID() string {
	var id [16]byte
	rand.Read(id[:]) // never returns an error
	return hex.EncodeToString(id[:])
}

// Version holds the attributes of an object version that rules match against.
type Version struct {
	Key         string
	Marker      bool // a delete marker, which has neither size nor tags
	Size        int64
	Modified    time.Time
	Class       uint8    // number of its storage class
	Tags        []string // alternating keys and values
	KMS         bool     // encrypted with SSE-KMS
	CustomerKey bool     // encrypted with SSE-C
}

// Filter selects versions. All of its conditions must hold. And records whether the client used the And element.
type Filter struct {
	And         bool          `json:",omitempty"`
	Prefix      *string       `json:",omitempty"`
	Tags        []tagging.Tag `json:",omitempty"`
	GreaterThan *int64        `json:",omitempty"` // bytes
	LessThan    *int64        `json:",omitempty"`
}

// prefixOf returns the prefix of the keys that a rule applies to. It has a filter or, in the old form, a prefix.
func prefixOf(old *string, f *Filter) string {
	switch {
	case old != nil:
		return *old
	case f != nil && f.Prefix != nil:
		return *f.Prefix
	}
	return ""
}

// selects reports whether a version has the size and the tags that the filter asks for. Filters that ask for any do not
// select delete markers.
func (f *Filter) selects(v *Version) bool {
	if f == nil {
		return true
	}
	if v.Marker {
		return len(f.Tags) == 0 && f.GreaterThan == nil && f.LessThan == nil
	}
	if f.GreaterThan != nil && v.Size <= *f.GreaterThan || f.LessThan != nil && v.Size >= *f.LessThan {
		return false
	}
	for _, t := range f.Tags {
		if !hasTag(v.Tags, t) {
			return false
		}
	}
	return true
}

func hasTag(flat []string, t tagging.Tag) bool {
	for i := 0; i+1 < len(flat); i += 2 {
		if flat[i] == t.Key {
			return flat[i+1] == t.Value
		}
	}
	return false
}

func (f *Filter) validate() error {
	n := len(f.Tags)
	for _, present := range [...]bool{f.Prefix != nil, f.GreaterThan != nil, f.LessThan != nil} {
		if present {
			n++
		}
	}
	switch {
	// Several conditions require the And element, and And requires several conditions.
	case !f.And && n > 1, f.And && n < 2:
		return Malformed()
	case f.GreaterThan != nil && (*f.GreaterThan < 0 || *f.GreaterThan > maxObjectSize):
		return Argument("ObjectSizeGreaterThan", *f.GreaterThan, "'ObjectSizeGreaterThan' should be between 0 and %d",
			int64(maxObjectSize))
	case f.LessThan != nil && (*f.LessThan < 1 || *f.LessThan > maxObjectSize):
		return Argument("ObjectSizeLessThan", *f.LessThan, "'ObjectSizeLessThan' should be between 1 and %d",
			int64(maxObjectSize))
	case f.GreaterThan != nil && f.LessThan != nil && *f.GreaterThan >= *f.LessThan:
		return invalidRequest("'ObjectSizeLessThan' has to be a value greater than 'ObjectSizeGreaterThan'")
	}
	for i, t := range f.Tags {
		for _, u := range f.Tags[:i] {
			if u.Key == t.Key {
				return invalidRequest("Duplicate Tag Keys are not allowed.")
			}
		}
		if err := t.CheckInFilter(); err != nil {
			return err
		}
	}
	return nil
}
