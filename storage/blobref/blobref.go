// Package blobref defines the types that identify a blob. They are shared by the packages for a single device (blob),
// for several devices (blobpool) and for placement (ring), and by the records that refer to blobs. It depends on none
// of them.
package blobref

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
)

// ID identifies a blob. It consists of 16 random bytes and is never reused.
type ID [16]byte

// NewID returns a random ID.
func NewID() ID {
	var id ID
	rand.Read(id[:]) // never fails: crypto/rand crashes the process instead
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

// Ref is the reference to a blob that records store: the ring maps Partition to devices, and the index of each device
// maps ID to a location.
//
// A record always refers to the whole blob, and does not say whether the devices hold replicas or fragments. So a blob
// can be converted without a change of its record. Fragment is set only in calls to a device.
type Ref struct {
	ID        ID
	Partition Partition
	Fragment  Fragment
	Size      int64 // bytes of the blob, or of the fragment
}

// MaxOwnerLen is the maximum length of a BackRef.
const MaxOwnerLen = 1400

// BackRef is an opaque back reference in the header of a blob. It names the record that refers to the blob. Garbage
// collection passes it to the owner of the record to find out whether the blob is still needed. It has at most
// MaxOwnerLen bytes.
type BackRef []byte
