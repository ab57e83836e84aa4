package pebbledb

import (
	"errors"
	"fmt"
	"strconv"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// Format is the newest format of Pebble whose logs and manifests this package can decode. It is named here instead of
// pebble.FormatNewest, so that an upgrade of the library does not silently rewrite data directories.
const Format = pebble.FormatValueSeparation

// ErrNewerFormat means that a newer release has written the database.
var ErrNewerFormat = errors.New("store has a newer format than this binary supports")

// CheckFormat returns ErrNewerFormat if the database in dir has a format above Format.
func CheckFormat(fsys vfs.FS, dir string) error {
	names, err := fsys.List(dir)
	if err != nil {
		return err
	}
	if v, err := strconv.ParseUint(markerValue(names, formatMarker), 10, 64); err == nil && v > uint64(Format) {
		return fmt.Errorf("%w: Pebble format %d, this binary supports up to %d", ErrNewerFormat, v, Format)
	}
	return nil
}
