// Package pebbledb holds all code that depends on the internals of Pebble: the formats of its logs and manifests, the
// names of its files, and how it reacts to errors. The database (kv/local) and the index of a device (blob) build on
// it. After an upgrade of Pebble, this is the package to review; TestPebbleFormatIsKnown fails if the format has
// changed.
//
//   - [MarkedFS] records what Pebble has made durable, and [OpenMarked] compares that mark with the files.
//   - [Repair] repairs flipped bits in logs, and reports what is lost.
//   - [Guard] keeps Pebble from ending the process when a write fails, and verifies blob files.
//   - [Guard.SeparateValues] keeps large values out of compactions.
//   - [Scheduler] starts compactions, but none while the database is being opened.
//   - [Get] reads a key, and [Cache.GetFiltered] one that probably does not exist.
//   - [Cache] grows with the number of rows.
//
// # The mark
//
// If a record of a manifest or log has a wrong checksum, Pebble assumes that the file ends there, because this is
// normal after a crash. So after a flipped bit it opens an older store, or an empty one, without an error, and deletes
// the tables that this store does not have. The mark distinguishes the two cases: everything before the recorded size
// was synced, so it must exist.
//
// # Guarantees
//
//   - If a file that the database needs is missing, truncated, or damaged in its synced part, [OpenMarked] returns a
//     [*DamageError] and changes nothing. The normal state after a crash or power failure is never reported as damage.
//   - OpenMarked repairs what it can repair without loss: a missing marker, and a damaged manifest of which there is a
//     copy. The damaged file is renamed and kept.
//   - After each sync of a log, its size is written to the mark without another sync. This survives if the process is
//     killed, and after a power failure the mark may have an older size. A commit waits only for that additional write.
//
// The package must not depend on what is stored.
package pebbledb

import (
	"errors"
	"fmt"
)

// ErrDamaged matches every DamageError.
var ErrDamaged = errors.New("damaged")

// DamageError means that a file has lost data that was synced to it.
type DamageError struct {
	Path   string
	Offset int64 // offset of the first byte with a wrong checksum; -1 for the whole file
	Reason string
}

func (e *DamageError) Error() string {
	if e.Offset < 0 {
		return fmt.Sprintf("%s is damaged: %s", e.Path, e.Reason)
	}
	return fmt.Sprintf("%s is damaged at byte %d: %s", e.Path, e.Offset, e.Reason)
}

// Is reports whether target is ErrDamaged.
func (e *DamageError) Is(target error) bool { return target == ErrDamaged }
