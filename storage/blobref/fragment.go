package blobref

import "fmt"

// Limits of an erasure code.
const (
	MaxData   = 16
	MaxParity = 4
)

// MinCoded is the size in bytes from which a blob may be stored as fragments. Each fragment takes a page for its header
// and a sync, so smaller blobs are always stored as replicas. Readers rely on this value: it must never be raised.
const MinCoded = 512 << 10

// Code is a Reed-Solomon erasure code. A blob is stored as Data+Parity fragments, and any Data of them suffice to
// reconstruct it. The zero value means replicas. Package erasure defines the bytes of the fragments.
type Code struct{ Data, Parity uint8 }

// IsZero reports whether c means replicas.
func (c Code) IsZero() bool { return c == Code{} }

// Valid reports whether c is an erasure code within the limits.
func (c Code) Valid() bool {
	return c.Data >= 2 && c.Data <= MaxData && c.Parity >= 1 && c.Parity <= MaxParity
}

// Width returns the number of fragments of a blob.
func (c Code) Width() int { return int(c.Data) + int(c.Parity) }

// String returns the usual notation, such as "4+2", and "" for the zero value.
func (c Code) String() string {
	if c.IsZero() {
		return ""
	}
	return fmt.Sprintf("%d+%d", c.Data, c.Parity)
}

// Fragment describes which fragment of a blob a device holds. The zero value means a complete replica.
type Fragment struct {
	Code    Code
	Index   uint8 // data fragments come before parity fragments
	Padding uint8 // zero bytes that make the size of the blob a multiple of Code.Data
}

// IsZero reports whether f means a complete replica.
func (f Fragment) IsZero() bool { return f == Fragment{} }

// Append appends the encoding of f to b: four bytes, or nothing for a replica.
func (f Fragment) Append(b []byte) []byte {
	if f.IsZero() {
		return b
	}
	return append(b, f.Code.Data, f.Code.Parity, f.Index, f.Padding)
}

// DecodeFragment reverses Fragment.Append. ok is false unless b is empty or exactly one valid fragment.
func DecodeFragment(b []byte) (f Fragment, ok bool) {
	if len(b) != 4 {
		return f, len(b) == 0
	}
	f = Fragment{Code{b[0], b[1]}, b[2], b[3]}
	return f, f.Code.Valid() && int(f.Index) < f.Code.Width() && f.Padding < f.Code.Data
}

// FragmentRef returns the reference to a fragment of the blob r.
func (r Ref) FragmentRef(c Code, index int) Ref {
	data := int64(c.Data)
	size := (r.Size + data - 1) / data
	r.Size, r.Fragment = size, Fragment{c, uint8(index), uint8(size*data - r.Size)}
	return r
}

// Blob returns the reference to the whole blob, given a reference to one of its fragments or replicas.
func (r Ref) Blob() Ref {
	if f := r.Fragment; !f.IsZero() {
		r.Size, r.Fragment = r.Size*int64(f.Code.Data)-int64(f.Padding), Fragment{}
	}
	return r
}
