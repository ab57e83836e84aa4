package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// StoreDir returns the folder of the store, or of its copy, in a data folder.
func StoreDir(path string) string { return filepath.Join(path, "store") }

// spareFiles are what a further folder needs beside a copy of the store to take the place of the first. The manifest is last.
func spareFiles() []string {
	return append(sharedFiles(), "node.key.copy", "node.key", "aureole.json.copy", "aureole.json")
}

// Spares returns the folders that have or had a copy of the store; none if it has only one.
func (d *Dir) Spares() []string { return d.manifest.Spares }

// OtherSpares returns the other folders of Spares that still belong to this server. If this folder is not among them, it may
// be a copy, and they are the original's.
func (d *Dir) OtherSpares() []string {
	own, err := filepath.Abs(d.path)
	if err != nil || !slices.Contains(d.Spares(), own) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(d.Spares()), func(path string) bool { return path == own || d.CheckSpare(path) != nil })
}

// SetSpares records the folders that have a copy of the store.
func (d *Dir) SetSpares(paths []string) error {
	d.manifest.Spares = paths
	return d.writeManifest()
}

// CheckSpare returns an error if a folder belongs to another server.
func (d *Dir) CheckSpare(path string) error {
	m, err := ReadManifest(path)
	dev, derr := ReadDevice(path)
	if err == nil && m.ID != d.ID() || derr == nil && dev.Region != d.ID() {
		return fmt.Errorf("%s: %w: it belongs to another server's data", path, ErrForeign)
	}
	return nil
}

// CheckNewSpare returns an error if a copy of the store and the keys would replace files of somebody else in a folder.
func (d *Dir) CheckNewSpare(path string) error {
	if _, err := ReadManifest(path); err == nil || slices.Contains(d.Spares(), path) {
		return nil
	}
	for _, name := range append(spareFiles(), "store", "store.old", "store.next") {
		if _, err := os.Lstat(filepath.Join(path, name)); err == nil {
			return fmt.Errorf("%s: %w: a copy of the store would replace its %s", path, ErrForeign, name)
		}
	}
	return nil
}

// WriteSpare gives a folder the keys and the identity of this one.
func (d *Dir) WriteSpare(path string) error {
	for _, name := range spareFiles() {
		data, err := os.ReadFile(filepath.Join(d.path, name))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		to := filepath.Join(path, name)
		if err = errors.Join(err, os.MkdirAll(filepath.Dir(to), 0o700)); err == nil {
			err = WriteFile(to, data, 0o600)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// RemoveSpare undoes WriteSpare.
func RemoveSpare(path string) (err error) {
	for _, name := range slices.Backward(spareFiles()) {
		err = errors.Join(err, os.RemoveAll(filepath.Join(path, name)))
	}
	return err
}

// Home returns the folder that serves as the first one. That is a spare if the first one is empty or cannot be read.
func Home(paths []string) string {
	// A cluster may have been founded while the first folder was away.
	first, _ := ReadManifest(paths[0])
	for _, path := range paths[1:] {
		if m, err := ReadManifest(path); err == nil && m.Member != nil && (first.ID == "" || first.ID == m.ID) {
			if _, err := os.Stat((&Dir{path: path}).Log()); err == nil {
				return path
			}
		}
	}
	for i, path := range paths {
		if m, err := ReadManifest(path); err == nil && (i == 0 || len(m.Spares) > 0) || errors.Is(err, ErrNewerSchema) {
			return path
		}
	}
	return paths[0]
}
