package pebbledb

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// MakeDir creates dir and missing parents, and syncs the directories in which it has created an entry.
func MakeDir(fsys vfs.FS, dir string) error {
	var grown []string
	for d := dir; ; {
		_, err := fsys.Stat(d)
		if err == nil {
			break
		}
		if !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		parent := fsys.PathDir(d)
		if parent == d {
			break
		}
		grown = append(grown, parent)
		d = parent
	}
	if err := fsys.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	for _, d := range grown {
		if err := SyncDir(fsys, d); err != nil {
			return err
		}
	}
	return nil
}

// SyncFiles syncs the logs, the manifests and the directory before Pebble reads them. If the process was killed, they
// may have records that are in the page cache, but not on the device. Pebble would return these at once, and would
// delete files that are obsolete only according to a manifest that was not synced. A power failure could still undo
// both.
func SyncFiles(fsys vfs.FS, dir string) error {
	names, err := fsys.List(dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		if k := kindOf(name); k != logFile && k != manifestFile {
			continue
		}
		open := func(path string) (vfs.File, error) { return fsys.Open(path) }
		if err := syncPath(open, fsys.PathJoin(dir, name)); err != nil {
			return err
		}
	}
	return SyncDir(fsys, dir)
}

// SyncDir makes the entries of a directory durable.
func SyncDir(fsys vfs.FS, dir string) error { return syncPath(fsys.OpenDir, dir) }

func syncPath(open func(string) (vfs.File, error), path string) error {
	f, err := open(path)
	if err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		_ = f.Close()
		return fmt.Errorf("sync %s: %w", path, err)
	}
	return f.Close()
}

// SetOptionsAside renames the newest OPTIONS file if Pebble cannot read it. It only says how the database was opened
// the last time, which is always the same, so it is not needed.
func SetOptionsAside(fsys vfs.FS, dir string, opts *pebble.Options, log *slog.Logger) error {
	d, err := pebble.Peek(dir, fsys)
	if err != nil || d.OptionsFilename == "" {
		return err
	}
	f, err := fsys.Open(d.OptionsFilename)
	if err != nil {
		return err
	}
	text, err := io.ReadAll(f)
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	o := opts.Clone()
	o.EnsureDefaults()
	if err = o.CheckCompatibility(dir, string(text)); err == nil {
		return nil
	}
	aside := fsys.PathJoin(dir, "damaged."+fsys.PathBase(d.OptionsFilename))
	log.Error("store options are damaged; moving them aside", "file", d.OptionsFilename, "as", aside, "err", err)
	return fsys.Rename(d.OptionsFilename, aside)
}
