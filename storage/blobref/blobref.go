// Package blobref defines the types that identify a blob. They are shared by the packages for a single device (blob),
// for several devices (blobpool) and for placement (ring), and by the records that refer to blobs. It depends on none
// of them.
package blobref

import (
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"fmt"
)

// ID identifies a blob. It is random, except as NewPieceID and NewJournalID describe, and is never reused.
type ID [16]byte

// NewID returns a random ID.
func NewID() ID {
	var id ID
	rand.Read(id[:]) // never fails: crypto/rand crashes the process instead
	return id
}

// NewPieceID returns an ID for the nth blob of a write. It has 96 random bits. The number lets the blobs be put in
// order after their record was lost.
func NewPieceID(n uint32) ID {
	id := NewID()
	binary.BigEndian.PutUint32(id[8:], n)
	return id
}

// Piece returns the number that was passed to NewPieceID.
func (id ID) Piece() uint32 { return binary.BigEndian.Uint32(id[8:]) }

const journalMark = "journal\xff"

// NewJournalID returns an ID for a blob of the metadata journal. It is marked, so that the journal can be found in the
// index of a device without the metadata store.
func NewJournalID() ID {
	id := NewID()
	copy(id[1:], journalMark)
	return id
}

// IsJournal reports whether NewJournalID made the ID.
func (id ID) IsJournal() bool { return string(id[1:1+len(journalMark)]) == journalMark }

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
