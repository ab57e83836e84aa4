// Package blobref defines the types that identify a blob. They are shared by the packages for a single device (blob),
// for several devices (blobpool) and for placement (ring), and by the records that refer to blobs. It depends on none
// of them.
package blobref

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
)

// ID identifies a blob. It consists of 16 random bytes and is never reused.
type ID [16]byte

// NewID returns a random ID.
func NewID() ID {
	var id ID
	rand.Read(id[:]) // never fails: crypto/rand crashes the program instead
	return id
}

// String returns the ID in hex.
func (id ID) String() string { return hex.EncodeToString(id[:]) }

// ParseID parses an ID in hex.
func ParseID(s string) (ID, error) {
	var id ID
	if len(s) != 2*len(id) {
		return id, fmt.Errorf("blobref: id %q: want %d hex digits", s, 2*len(id))
	}
	if _, err := hex.Decode(id[:], []byte(s)); err != nil {
		return id, fmt.Errorf("blobref: id %q: %w", s, err)
	}
	return id, nil
}

// Partition is a slot of the ring, 0 to 2^P-1.
type Partition uint32

// DeviceID identifies a device of the ring. IDs start at 1 and are never reused.
type DeviceID uint16

// Ref is what a record stores to find a blob: the ring maps Partition to devices, and the index of each device maps ID
// to a place.
type Ref struct {
	ID        ID
	Partition Partition
	Layout    Layout
	Fragment  Fragment
	Size      int64 // bytes of the body
}

// Layout says how the bytes of a blob are spread over the devices of its partition.
type Layout uint8

// Copies is the only layout: each device holds a complete replica. It is the zero value, so references that were
// stored without a layout have it.
const Copies Layout = 0

// ErrUnknownLayout means that a newer program has written a reference. Reading the blob as if its layout were Copies
// would return wrong bytes.
var ErrUnknownLayout = errors.New("the blob has a layout that needs a newer version of this program")

// Validate returns ErrUnknownLayout unless this program can read and write the layout.
func (l Layout) Validate() error {
	if l != Copies {
		return fmt.Errorf("%w: layout %d", ErrUnknownLayout, l)
	}
	return nil
}

// Placement returns the partition and the layout as the one number that records store. The layout is above the 32 bits
// of the partition, where programs that know no layouts accept only zeros.
func (r Ref) Placement() uint64 { return uint64(r.Layout)<<32 | uint64(r.Partition) }

// ParsePlacement reverses Ref.Placement. It returns ErrUnknownLayout for every layout but Copies.
func ParsePlacement(n uint64) (Partition, Layout, error) {
	layout := Layout(min(n>>32, math.MaxUint8))
	return Partition(n), layout, layout.Validate()
}

// MaxOwnerLen is the maximum length of a BackRef.
const MaxOwnerLen = 1400

// BackRef is an opaque back reference in the header of a blob. It names the record that refers to the blob. The
// collector passes it to the owner of the record to find out whether the blob is still needed. It has at most
// MaxOwnerLen bytes.
type BackRef []byte
