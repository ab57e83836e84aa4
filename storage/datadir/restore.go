package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

// restoreFile marks a directory to which a backup is being restored. No server starts on a directory that has this
// file.
const restoreFile = "aureole-restore.json"

// ErrNotEmpty means that a directory for a restore is not empty.
var ErrNotEmpty = errors.New("the directory is not empty; a backup can only be restored into empty directories")

// Restore is a set of data directories to which a backup is being restored.
type Restore struct {
	paths []string
	lock  *os.File
}

// BeginRestore prepares data directories for a restore. They must be missing or empty, or left by an interrupted
// restore, whose files it removes. The caller must call Close.
func BeginRestore(paths []string, backup string) (_ *Restore, err error) {
	for _, path := range paths {
		if err := checkRestorable(path); err != nil {
			return nil, err
		}
	}
	r := &Restore{paths: paths}
	mark, err := json.Marshal(map[string]any{"backup": backup, "began": time.Now().UTC().Truncate(time.Second)})
	if err != nil {
		return nil, err
	}
	for i, path := range paths {
		if err := makeDataDir(path); err != nil {
			return nil, errors.Join(fmt.Errorf("data directory: %w", err), r.Close())
		}
		if i == 0 {
			if r.lock, err = lockFile(filepath.Join(path, "LOCK")); err != nil {
				return nil, fmt.Errorf("%s: %w", path, err)
			}
		}
		// Write the mark first and remove it last, because it means that everything else in the directory may be
		// removed.
		err := WriteFile(filepath.Join(path, restoreFile), append(mark, '\n'), 0o600)
		if err == nil {
			err = removePartialRestore(path)
		}
		if err != nil {
			return nil, errors.Join(err, r.Close())
		}
	}
	return r, nil
}

// checkRestorable returns an error if a directory has content that no restore has written.
func checkRestorable(path string) error {
	entries, err := os.ReadDir(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	if _, err := os.Stat(filepath.Join(path, restoreFile)); err == nil {
		return nil
	}
	for _, e := range entries {
		switch e.Name() {
		case "LOCK", "lost+found", restoreFile + ".tmp":
		default:
			return fmt.Errorf("%s: %w: it holds %q", path, ErrNotEmpty, e.Name())
		}
	}
	return nil
}

// removePartialRestore removes the files of an interrupted restore.
func removePartialRestore(path string) error {
	entries, err := os.ReadDir(path)
	if err != nil {
		return err
	}
	for _, e := range entries {
		switch e.Name() {
		case "LOCK", "lost+found", restoreFile:
			continue
		}
		if err := os.RemoveAll(filepath.Join(path, e.Name())); err != nil {
			return err
		}
	}
	return nil
}

// Finish writes the manifest m to the first directory and ends the restore.
func (r *Restore) Finish(m Manifest) error {
	m.Started = true            // the devices exist and are required from now on
	m.Starts = 0                // unknown, because the original server may have been started again since the backup
	m.Disks = nil               // a restore writes one replica of the metadata store
	m.InstanceDevice = 0        // a backup has no volumes
	m.Served = nil              // the addresses and the hypervisor may be those of another machine
	m.Wrapping = nil            // a restore writes the keys in plaintext
	m.Membership = nil          // the backup of a cluster becomes a single server
	m.Schema = current().schema // this binary has written the directories
	d := Dir{path: r.paths[0], manifest: m}
	if err := d.writeManifest(); err != nil {
		return err
	}
	// Remove the mark of the first directory last, because a server can start after that.
	for i := len(r.paths) - 1; i >= 0; i-- {
		if err := errors.Join(os.Remove(filepath.Join(r.paths[i], restoreFile)), syncDir(r.paths[i])); err != nil {
			return err
		}
	}
	return nil
}

// Close unlocks the directories. If Finish was not called, they can only be used for another restore.
func (r *Restore) Close() error {
	if r.lock == nil {
		return nil
	}
	return r.lock.Close()
}

// ReadManifest reads aureole.json in the data directory path.
func ReadManifest(path string) (Manifest, error) {
	d := Dir{path: path}
	if err := d.readManifest(current()); err != nil {
		return Manifest{}, err
	}
	if d.fresh {
		return Manifest{}, fmt.Errorf("%s: %w: it has no aureole.json", path, ErrForeign)
	}
	return d.manifest, nil
}
