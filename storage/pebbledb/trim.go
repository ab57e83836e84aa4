package pebbledb

import (
	"fmt"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// TrimCopy truncates the last log of a checkpoint after its valid records. Pebble v2.1.7 copies the whole file while it
// is written. If commits overtake the copy, the copy has stale bytes between new records, and Pebble refuses to open it
// (Pebble's issue 5142).
func TrimCopy(fsys vfs.FS, dir string) error {
	names, err := fsys.List(dir)
	if err != nil {
		return err
	}
	name, last := "", uint64(0)
	for _, n := range names {
		if number, manifest, ok := fileNumber(n); ok && !manifest && number > last {
			name, last = n, number
		}
	}
	if name == "" {
		return nil
	}
	c := checker{fs: fsys, dir: dir}
	tmp := c.path("trimmed")
	s, err := c.scanLog(name, last)
	if err == nil {
		err = vfs.LimitedCopy(fsys, c.path(name), tmp, s.end)
	}
	if err == nil {
		err = fsys.Rename(tmp, c.path(name))
	}
	if err != nil {
		return fmt.Errorf("trim %s: %w", c.path(name), err)
	}
	return SyncDir(fsys, dir)
}
