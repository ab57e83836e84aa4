package rows

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// VersionID identifies a version of an object, an upload, or the write of a part. It consists of the Unix time in
// nanoseconds (8 bytes) and 8 random bytes. The version IDs of a key are in the order in which its versions were
// committed, because a new one is always greater than that of the version it replaces.
type VersionID [16]byte

// NewVersionID returns a version ID whose time is not before now, and which is greater than after.
func NewVersionID(now time.Time, after VersionID) VersionID {
	var id VersionID
	t := uint64(now.UnixNano())
	if last := binary.BigEndian.Uint64(after[:8]); t <= last {
		t = last + 1
	}
	binary.BigEndian.PutUint64(id[:8], t)
	rand.Read(id[8:]) // never returns an error: crypto/rand crashes the process instead
	return id
}

func (id VersionID) IsZero() bool { return id == VersionID{} }

func (id VersionID) Time() time.Time { return time.Unix(0, int64(binary.BigEndian.Uint64(id[:8]))) }

// String returns the form that clients see, as version ID or upload ID.
func (id VersionID) String() string { return hex.EncodeToString(id[:]) }

// ParseVersionID parses the form that clients see.
func ParseVersionID(s string) (VersionID, bool) {
	var id VersionID
	if len(s) != 2*len(id) {
		return id, false
	}
	if _, err := hex.Decode(id[:], []byte(s)); err != nil {
		return id, false
	}
	// Every ID has only one spelling. The upper-case spelling is a different ID, which does not exist.
	return id, id.String() == s && !id.IsZero()
}

// descending returns id with all bits inverted, so that newer ones sort first.
func (id VersionID) descending() (d VersionID) {
	for i, b := range id {
		d[i] = ^b
	}
	return d
}

func (id VersionID) Before(other VersionID) bool { return bytes.Compare(id[:], other[:]) < 0 }

// NullVersion is the version ID that clients see of a null version.
const NullVersion = "null"

// OrderTime returns the time for values that order writes, such as version IDs. It ignores a clock that has jumped
// ahead: all later writes of a key would have to follow it into the future, where the paired region does not accept
// them. Retention and lifecycle periods begin at now.Latest instead, because they must not end early.
func OrderTime(now kv.Time) time.Time {
	if now.Untrusted != nil && !now.Steady.IsZero() && now.Steady.Before(now.Latest) {
		return now.Steady
	}
	return now.Latest
}
