//go:build !linux || portable

package blob

import (
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func lockFile(fsys vfs.FS, name string) (io.Closer, error) { return fsys.Lock(name) }
