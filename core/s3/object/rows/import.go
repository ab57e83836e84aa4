package rows

import "encoding/binary"

// Import is the metadata that a version retains from a migration source.
type Import struct {
	ID   string // the version ID that clients see; "" for the null version
	ETag string // "" if the ETag can be computed from the record
	Stamp
}

// Stamp lets the next run of a migration tell whether a version has changed. The migration computes the hashes.
type Stamp struct {
	Source   uint64 `json:"source,omitzero"`   // hash of the source's identity; 0 if the version was not imported
	Content  uint64 `json:"content,omitzero"`  // hash of what identifies the object data
	Metadata uint64 `json:"metadata,omitzero"` // hash of the headers, the tags and the lock
	Verified bool   `json:"verified,omitzero"` // the object data has matched a checksum of the source
}

// AliasKey returns the key of the row that leads from Import.ID to the version ID.
func AliasKey(b BucketID, key, id string) []byte {
	return append(KeyPrefix(FamAlias, b, key, len(id)), id...)
}

// PublicID returns the version ID that clients see, unless the version is the null version.
func (r *Version) PublicID() string {
	if r.Import != nil && r.Import.ID != "" {
		return r.Import.ID
	}
	return r.ID.String()
}

func (m *Import) append(b []byte) []byte {
	for _, s := range [...]string{m.ID, m.ETag} {
		b = append(binary.AppendUvarint(b, uint64(len(s))), s...)
	}
	for _, n := range [...]uint64{m.Source, m.Content, m.Metadata} {
		b = binary.AppendUvarint(b, n)
	}
	if m.Verified {
		return append(b, 1)
	}
	return append(b, 0)
}

func (r *Decoder) imported() *Import {
	// Each string is prefixed with its length.
	m := &Import{ID: string(r.Bytes(r.Count(1))), ETag: string(r.Bytes(r.Count(1)))}
	m.Stamp = Stamp{r.uvarint(), r.uvarint(), r.uvarint(), r.Byte() != 0}
	return m
}
