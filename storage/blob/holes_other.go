//go:build !linux || portable

package blob

import (
	"errors"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// links returns 0, which means that the hard link count is unknown.
func links(vfs.File) int { return 0 }

func punchHole(vfs.File, extent) error { return errors.ErrUnsupported }
