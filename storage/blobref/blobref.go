// Package blobref names a blob: the vocabulary that the device store (blob), the view over devices
// (blobs), placement (ring) and the records of the domain share. It knows nothing of any of them.
package blobref

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
)

// ID names a blob for ever: 16 random bytes, never reused.
type ID [16]byte

// NewID makes a random ID.
func NewID() ID {
	var id ID
	rand.Read(id[:]) // never fails: crypto/rand crashes the program instead
	return id
}

// String is the ID in hex.
func (id ID) String() string { return hex.EncodeToString(id[:]) }

// ParseID reads the hex form.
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

// DeviceID numbers a device of the ring, from 1, never reused.
type DeviceID uint16

// Ref is what a record keeps to find a blob again: the ring maps Partition to devices, and each
// device's own index maps ID to a place.
type Ref struct {
	ID        ID
	Partition Partition
	Layout    Layout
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

// MaxOwnerLen bounds Owner.
const MaxOwnerLen = 1400

// BackRef is an opaque note written in the blob's header: which record refers to it. The collector hands it back
// to the domain to ask whether a blob is still referred to. At most MaxOwnerLen bytes.
type BackRef []byte
