package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// StoreDir returns the directory of the store, or of its replica, in a data directory.
func StoreDir(path string) string { return filepath.Join(path, "store") }

// identityFiles returns the files that another directory needs, in addition to a replica of the store, to take the
// place of the first directory. The manifest is last.
func identityFiles() []string {
	return append(sharedFiles(), copyName(identityFile), identityFile, "node.key.copy", "node.key", "aureole.json.copy",
		"aureole.json")
}

// StoreReplicas returns the directories that have or had a replica of the store; none if it has only one.
func (d *Dir) StoreReplicas() []string { return d.manifest.StoreReplicas }

// OtherStoreReplicas returns the other directories of StoreReplicas that still belong to this server. If this directory
// is not in StoreReplicas, it may be a copy, and the directories belong to the original.
func (d *Dir) OtherStoreReplicas() []string {
	own, err := filepath.Abs(d.path)
	if err != nil || !slices.Contains(d.StoreReplicas(), own) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(d.StoreReplicas()), func(path string) bool {
		return path == own || d.checkReplicaDir(path) != nil
	})
}

// setStoreReplicas records the directories that have a replica of the store.
func (d *Dir) setStoreReplicas(paths []string) error {
	d.manifest.StoreReplicas = paths
	return d.writeManifest()
}

// checkReplicaDir returns an error if a directory belongs to another server.
func (d *Dir) checkReplicaDir(path string) error {
	m, err := ReadManifest(path)
	dev, derr := ReadDevice(path)
	if err == nil && m.ID != d.ID() || derr == nil && dev.Region != d.ID() {
		return fmt.Errorf("%s: %w: it belongs to another server's data", path, ErrForeign)
	}
	return nil
}

// checkNewReplicaDir returns an error if a replica of the store and the keys would overwrite foreign files in a
// directory.
func (d *Dir) checkNewReplicaDir(path string) error {
	if _, err := ReadManifest(path); err == nil || slices.Contains(d.StoreReplicas(), path) {
		return nil
	}
	for _, name := range append(identityFiles(), "store", "store.old", "store.next") {
		if _, err := os.Lstat(filepath.Join(path, name)); err == nil {
			return fmt.Errorf("%s: %w: a replica of the store would replace its %s", path, ErrForeign, name)
		}
	}
	return nil
}

// copyIdentityTo gives a directory the keys and the identity of this one.
func (d *Dir) copyIdentityTo(path string) error {
	for _, name := range identityFiles() {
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

// removeIdentity undoes copyIdentityTo.
func removeIdentity(path string) (err error) {
	for _, name := range slices.Backward(identityFiles()) {
		err = errors.Join(err, os.RemoveAll(filepath.Join(path, name)))
	}
	return err
}

// Home returns the directory that serves as the first data directory. If paths[0] is empty or cannot be read, this is a
// directory with another replica of the store.
func Home(paths []string) string {
	// A cluster may have been founded while the first directory was unmounted.
	first, _ := ReadManifest(paths[0])
	for _, path := range paths[1:] {
		if m, err := ReadManifest(path); err == nil && m.Membership != nil && (first.ID == "" || first.ID == m.ID) {
			if _, err := os.Stat((&Dir{path: path}).Log()); err == nil {
				return path
			}
		}
	}
	for i, path := range paths {
		if m, err := ReadManifest(path); err == nil && (i == 0 || len(m.StoreReplicas) > 0) ||
			errors.Is(err, ErrNewerSchema) {
			return path
		}
	}
	return paths[0]
}
