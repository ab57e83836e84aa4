package rows

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/tinylib/msgp/msgp"

	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/blobref"
)

var (
	ErrMalformed = controlstore.ErrMalformed
	ErrSchema    = controlstore.ErrSchema
)

// Schema is the first byte of every record of this package: the version of its format.
const Schema = 1

// Open checks the schema byte and returns the rest of the record. It is small enough for the compiler to inline.
func Open(data []byte) ([]byte, error) {
	if len(data) > 0 && data[0] == Schema {
		return data[1:], nil
	}
	return nil, badSchema(data)
}

//go:noinline
func badSchema(data []byte) error {
	_, err := controlstore.Schema(Schema).Open(data)
	return err
}

// Encode encodes a generated record, with the schema byte in front.
func Encode(r controlstore.Record) []byte { return controlstore.Schema(Schema).Encode(r) }

// Decode decodes the output of Encode.
func Decode(data []byte, r msgp.Unmarshaler) error {
	return controlstore.Schema(Schema).Decode(data, r)
}

// Decoder reads the binary formats of this package. After the first error it returns only zero values, so the caller
// checks err once at the end. Its methods are small enough for the compiler to inline, because a listing calls them ten
// thousand times per page.
type Decoder struct {
	Rest []byte
	Err  error
}

func (r *Decoder) Fail(what string) {
	if r.Err == nil {
		r.Err = fmt.Errorf("%w: %s", ErrMalformed, what)
	}
	r.Rest = nil
}

//go:noinline
func (r *Decoder) truncated() { r.Fail("cut off") }

func (r *Decoder) Byte() (b byte) {
	if len(r.Rest) > 0 {
		b, r.Rest = r.Rest[0], r.Rest[1:]
	} else {
		r.truncated()
	}
	return b
}

// Bytes returns the next n bytes. They share the memory of the record.
func (r *Decoder) Bytes(n int) (b []byte) {
	if uint(n) <= uint(len(r.Rest)) {
		b, r.Rest = r.Rest[:n:n], r.Rest[n:]
	} else {
		r.truncated()
	}
	return b
}

func (r *Decoder) uvarint() uint64 {
	if len(r.Rest) > 0 && r.Rest[0] < 0x80 {
		return uint64(r.Byte())
	}
	return r.longUvarint()
}

func (r *Decoder) longUvarint() uint64 {
	v, n := binary.Uvarint(r.Rest)
	if n <= 0 {
		r.Fail("bad number")
		return 0
	}
	r.Rest = r.Rest[n:]
	return v
}

// size reads a number that must fit into an int64.
func (r *Decoder) size() int64 {
	v := r.uvarint()
	if v > 1<<62 {
		r.Fail("number out of range")
		return 0
	}
	return int64(v)
}

// Count reads the number of following items, each of which has at least min bytes. So a damaged count cannot cause a
// huge allocation.
func (r *Decoder) Count(min int) int {
	v := r.uvarint()
	if v > uint64(len(r.Rest)/min) {
		r.Fail("count out of range")
		return 0
	}
	return int(v)
}

func (r *Decoder) id() (id VersionID) {
	copy(id[:], r.Bytes(len(id)))
	return id
}

// appendRef appends an encoded reference to a blob: ID, partition, and size.
func appendRef(b []byte, ref blobref.Ref) []byte {
	b = append(b, ref.ID[:]...)
	b = binary.AppendUvarint(b, uint64(ref.Partition))
	return binary.AppendUvarint(b, uint64(ref.Size))
}

// minRef is the minimum size of an encoded reference.
const minRef = 16 + 1 + 1

func (r *Decoder) ref() (ref blobref.Ref) {
	copy(ref.ID[:], r.Bytes(len(ref.ID)))
	partition := r.uvarint()
	if partition > math.MaxUint32 { // the higher bits are reserved
		r.Fail("the reference to a blob needs a newer version of Aureole")
	}
	ref.Partition, ref.Size = blobref.Partition(partition), r.size()
	return ref
}

func EncodeRefs(refs []blobref.Ref) []byte {
	b := make([]byte, 0, 28*len(refs))
	for _, ref := range refs {
		b = appendRef(b, ref)
	}
	return b
}

func DecodeRefs(data []byte) ([]blobref.Ref, error) {
	r := Decoder{Rest: data}
	refs := make([]blobref.Ref, 0, len(data)/minRef)
	for len(r.Rest) > 0 {
		refs = append(refs, r.ref())
	}
	return refs, r.Err
}
