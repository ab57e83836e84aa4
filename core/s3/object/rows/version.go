package rows

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"strconv"
	"time"

	"github.com/aureole-cloud/aureole/core/base/checksum"
)

// Flags of a record.
const (
	FlagMarker    = 1 << iota // a delete marker
	FlagNull                  // the null version: written while versioning was off or suspended
	FlagInline                // the object data is in a FamBody row of its own
	FlagManifest              // the object data is in blobs that a manifest in FamBody rows lists
	FlagMultipart             // created by completing a multipart upload
	flagOwner                 // the record has an owner, who is not the bucket's
	flagNullBelow             // a noncurrent null version exists; the record has its version ID
	FlagEncrypted             // the object data is encrypted; the detail says how
	FlagInRecord              // the object data is in the record, because it is tiny
	FlagOverhead              // an annotation that is charged a fixed overhead on top of its payload
	flagImported              // the record has an Import
	flagShared                // the record has a SharedBody
	flagCold                  // the data is in a remote tier

	flagsKnown = 1<<iota - 1
)

// Version describes one version of an object. Its encoding begins with the fields that listings show, so that listings
// need not decode the rest:
//
//	schema | flags | ID | size | modified | class | MD5 | parts | owner | checksums | import | null below | upload | shared | cold | detail
//
// Numbers are varints. Parts and upload exist only with FlagMultipart, owner with flagOwner,
// import with flagImported, null below with flagNullBelow, shared with flagShared, and MD5 only without FlagMarker.
// Cold exists only with flagCold.
type Version struct {
	Flags     uint64
	ID        VersionID
	Size      int64
	Modified  int64 // Unix time in milliseconds
	Class     uint8
	MD5       [16]byte
	Parts     int              // number of parts it was uploaded in
	Owner     string           // account; "" is the owner of the bucket
	Sums      []checksum.Value // stored without their number of parts
	Import    *Import          // nil unless a migration has written the version
	NullBelow VersionID
	Upload    VersionID  // zero in a copy
	Shared    SharedBody // empty unless other versions may refer to the same blobs
	Cold      VersionID  // ID of the data in a remote tier; zero if the blobs are local
	Detail    Detail
}

func (r *Version) Is(flag uint64) bool { return r.Flags&flag != 0 }

// Encode returns the stored form of the record.
func (r *Version) Encode() []byte {
	b := make([]byte, 0, 128+r.Detail.Msgsize())
	// These flags mark optional fields, so derive them from the fields.
	flags := r.Flags &^ (flagOwner | flagNullBelow | flagImported | flagShared | flagCold)
	if !r.Cold.IsZero() {
		flags |= flagCold
	}
	if r.Shared != "" {
		flags |= flagShared
	}
	if r.Import != nil {
		flags |= flagImported
	}
	if r.Owner != "" {
		flags |= flagOwner
	}
	if !r.NullBelow.IsZero() {
		flags |= flagNullBelow
	}
	b = append(b, Schema)
	b = binary.AppendUvarint(b, flags)
	b = append(b, r.ID[:]...)
	b = binary.AppendUvarint(b, uint64(r.Size))
	b = binary.AppendUvarint(b, uint64(max(r.Modified, 0)))
	b = append(b, r.Class)
	if flags&FlagMarker == 0 {
		b = append(b, r.MD5[:]...)
	}
	if flags&FlagMultipart != 0 {
		b = binary.AppendUvarint(b, uint64(r.Parts))
	}
	if r.Owner != "" {
		b = binary.AppendUvarint(b, uint64(len(r.Owner)))
		b = append(b, r.Owner...)
	}
	b = appendSums(b, r.Sums)
	if r.Import != nil {
		b = r.Import.append(b)
	}
	if flags&flagNullBelow != 0 {
		b = append(b, r.NullBelow[:]...)
	}
	if flags&FlagMultipart != 0 {
		b = append(b, r.Upload[:]...)
	}
	if r.Shared != "" {
		b = append(binary.AppendUvarint(b, uint64(len(r.Shared))), r.Shared...)
	}
	if flags&flagCold != 0 {
		b = append(b, r.Cold[:]...)
	}
	b, err := r.Detail.MarshalMsg(b)
	if err != nil {
		// never happens: slices are shorter than the limits in records.go
		panic(fmt.Sprintf("object: encoding a record: %v", err))
	}
	return b
}

// DecodeFlags decodes only the flags.
func (r *Version) DecodeFlags(data []byte) error {
	w, err := r.openFlags(data)
	if err == nil {
		err = w.Err
	}
	return err
}

func (r *Version) openFlags(data []byte) (Decoder, error) {
	body, err := Open(data)
	w := Decoder{Rest: body}
	if err != nil {
		return w, err
	}
	r.Flags = w.uvarint()
	if r.Flags > flagsKnown {
		w.Fail("unknown flags")
	}
	return w, nil
}

// DecodeSummary decodes the fields that listings show, and returns the reader for the rest. The record refers to data.
func (r *Version) DecodeSummary(data []byte) (Decoder, error) {
	w, err := r.openFlags(data)
	if err != nil {
		return w, err
	}
	r.ID = w.id()
	r.Size = w.size()
	r.Modified = w.size()
	r.Class = w.Byte()
	if !r.Is(FlagMarker) {
		copy(r.MD5[:], w.Bytes(len(r.MD5)))
	}
	r.Parts = 0
	if r.Is(FlagMultipart) {
		n := w.uvarint()
		if n > checksum.MaxParts {
			w.Fail("too many parts")
		}
		r.Parts = int(n)
	}
	r.Owner = ""
	if r.Is(flagOwner) {
		r.Owner = string(w.Bytes(w.Count(1)))
		if r.Owner == "" {
			w.Fail("empty owner")
		}
	}
	r.Sums = w.sums(r.Sums[:0])
	r.Import = nil
	if r.Is(flagImported) {
		r.Import = w.imported()
	}
	return w, w.Err
}

// Decode decodes the whole record. The record refers to data.
func (r *Version) Decode(data []byte) error {
	w, err := r.DecodeSummary(data)
	if err != nil {
		return err
	}
	r.NullBelow = VersionID{}
	if r.Is(flagNullBelow) {
		r.NullBelow = w.id()
	}
	r.Upload = VersionID{}
	if r.Is(FlagMultipart) {
		r.Upload = w.id()
	}
	r.Shared = ""
	if r.Is(flagShared) {
		r.Shared = w.sharedBody()
	}
	r.Cold = VersionID{}
	if r.Is(flagCold) {
		r.Cold = w.id()
	}
	if w.Err != nil {
		return w.Err
	}
	r.Detail = Detail{}
	rest, err := r.Detail.UnmarshalMsg(w.Rest)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	if len(rest) != 0 || len(r.Detail.Meta)%2 != 0 || len(r.Detail.Tags)%2 != 0 {
		return fmt.Errorf("%w: odd detail", ErrMalformed)
	}
	return nil
}

func appendSums(b []byte, sums []checksum.Value) []byte {
	b = append(b, byte(len(sums)))
	for _, s := range sums {
		b = append(b, byte(s.Algorithm), byte(s.Type))
		b = append(b, s.Sum...)
	}
	return b
}

// sums decodes the output of appendSums, and appends it to dst.
func (r *Decoder) sums(dst []checksum.Value) []checksum.Value {
	for n := r.Byte(); n > 0 && r.Err == nil; n-- {
		s := checksum.Value{Algorithm: checksum.Algorithm(r.Byte()), Type: checksum.Type(r.Byte())}
		if !s.Algorithm.Valid() || s.Type > checksum.FullObject {
			r.Fail("unknown checksum")
			return dst
		}
		s.Sum = r.Bytes(s.Algorithm.Size())
		dst = append(dst, s)
	}
	return dst
}

// AppendETag appends the ETag without quotes to b: the MD5 in hex, followed by a dash and the number of parts if there
// are any.
func (r *Version) AppendETag(b []byte) []byte {
	if r.Is(FlagMarker) {
		return b
	}
	if r.Import != nil && r.Import.ETag != "" {
		return append(b, r.Import.ETag...)
	}
	b = hex.AppendEncode(b, r.MD5[:])
	if r.Is(FlagMultipart) {
		b = append(b, '-')
		b = strconv.AppendInt(b, int64(r.Parts), 10)
	}
	return b
}

func (r *Version) ETag() string {
	var buf [48]byte
	return string(r.AppendETag(buf[:0]))
}

func (r *Version) ModifiedTime() time.Time { return time.UnixMilli(r.Modified).UTC() }

// MovedRow returns the key of the row that leads from the original key of a renamed object's blobs to its current key.
// The blobs are identified by their upload, or else by the ID of their write. That is the version ID, unless the
// version got a new one.
func (r *Version) MovedRow(b BucketID) []byte {
	id := r.Upload
	if id.IsZero() {
		id = r.ID
	}
	return MovedKey(b, r.Detail.OriginalKey, id)
}

// OriginalKey returns the key that the blobs of r were written for. key is its current one.
func (r *Version) OriginalKey(key string) string {
	if r.Detail.OriginalKey != "" {
		return r.Detail.OriginalKey
	}
	return key
}
