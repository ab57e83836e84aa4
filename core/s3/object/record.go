package object

import (
	"github.com/aureole-cloud/aureole/core/base/checksum"
	"github.com/aureole-cloud/aureole/core/s3/object/bloblease"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/core/s3/object/tagging"
)

// record is a version, together with the state that only the request that writes it knows.
type record struct {
	rows.Version

	requestedLock ObjectLock // lock that the request asks for

	defaultClass bool       // the request has no storage class, so the bucket's default applies
	cause        eventCause // event to report for the write

	copied []namedAnnotation // annotations that are copied with the object
	salt   rows.VersionID    // salt of an encrypted annotation; zero for the data of a version
}

// toVersion returns the version attributes that bucket configuration rules match against. key is the key of the object.
func (r *record) toVersion(key string) bucketconfig.Version {
	m := EncryptionMethod(r.Detail.Enc)
	return bucketconfig.Version{Key: key, Marker: r.Is(rows.FlagMarker), Size: r.Size, Modified: r.ModifiedTime(),
		Class: r.Class, Tags: r.Detail.Tags, KMS: m.usesKMS(), CustomerKey: m == EncryptCustomer}
}

// versionID returns the version ID that clients see in a bucket with versioning state v.
func (r *record) versionID(v Versioning) string {
	switch {
	case !r.Is(rows.FlagNull):
		return r.PublicID()
	case v == VersioningOff:
		return ""
	}
	return rows.NullVersion
}

// toChecksum returns s in the form that callers see.
func toChecksum(s checksum.Value, parts int) Checksum {
	if s.Type == checksum.Composite {
		s.Parts = parts
	}
	return Checksum{Algorithm: s.Algorithm, Type: s.Type, Value: s.String()}
}

func toChecksums(sums []checksum.Value, parts int) []Checksum {
	if len(sums) == 0 {
		return nil
	}
	out := make([]Checksum, len(sums))
	for i, s := range sums {
		out[i] = toChecksum(s, parts)
	}
	return out
}

// setMetadata sets the headers, metadata and tags of an object.
func setMetadata(d *rows.Detail, h Headers, meta []Meta, tags []tagging.Tag) {
	d.Headers = h
	d.Meta = nil
	for _, m := range meta {
		d.Meta = append(d.Meta, m.Name, m.Value)
	}
	d.Tags = tagging.Pairs(tags)
}

func metadataOf(d *rows.Detail) []Meta {
	if len(d.Meta) == 0 {
		return nil
	}
	out := make([]Meta, 0, len(d.Meta)/2)
	// Meta holds alternating names and values.
	for i := 0; i+1 < len(d.Meta); i += 2 {
		out = append(out, Meta{Name: d.Meta[i], Value: d.Meta[i+1]})
	}
	return out
}

// read identifies a read of the version for its blob leases.
func (r *record) read(b *bucket, key string) bloblease.Read {
	return bloblease.Read{Bucket: b.ID, Key: r.OriginalKey(key), ID: r.ID}
}
