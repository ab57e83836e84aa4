// Package hostfs names the files that the agent keeps on a host, and replaces files durably.
//
// It guarantees that a file renamed by RenameDurably is complete or absent after a power failure. It needs callers to
// check a name from outside with IsInstanceID, IsVolumeID or IsImageID before the name becomes part of a path. It must
// not depend on what the files contain.
package hostfs

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// Dir is the absolute path of the agent's directory.
type Dir string

// Instances returns the directory that has a subdirectory for each instance.
func (d Dir) Instances() string { return filepath.Join(string(d), "instances") }

// Instance returns the directory of an instance.
func (d Dir) Instance(id string) string { return filepath.Join(d.Instances(), id) }

// Console returns the path of the console log of an instance.
func (d Dir) Console(id string) string { return filepath.Join(d.Instance(id), "console.log") }

// Consoles returns the directory for the saved consoles of terminated instances.
func (d Dir) Consoles() string { return filepath.Join(string(d), "consoles") }

// Volumes returns the directory for the layers of all volumes.
func (d Dir) Volumes() string { return filepath.Join(string(d), "volumes") }

// IntentLogs returns the directory for the write-intent bitmaps of mirrored volumes.
func (d Dir) IntentLogs() string { return filepath.Join(string(d), "intent-logs") }

// Images returns the directory of the image cache.
func (d Dir) Images() string { return filepath.Join(string(d), "images") }

// Warm returns the directory of the warm images.
func (d Dir) Warm() string { return filepath.Join(string(d), "warm") }

// Fence returns the directory for the socket of the process that runs fence.Keep.
func (d Dir) Fence() string { return filepath.Join(string(d), "fence") }

// VolumeIO returns the directory for the socket of the process that serves mirrored volumes.
func (d Dir) VolumeIO() string { return filepath.Join(string(d), "volume-io") }

// ExportSocket returns the path of the socket at which the agent serves NBD.
func (d Dir) ExportSocket() string { return filepath.Join(string(d), "nbd") }

// IsInstanceID reports whether name is an instance id that is safe to use in a path.
func IsInstanceID(name string) bool { return isID(name, "i-") }

// IsVolumeID reports whether name is a volume id that is safe to use in a path.
func IsVolumeID(name string) bool { return isID(name, "vol-") }

// IsImageID reports whether name is an image id that is safe to use in a path.
func IsImageID(name string) bool { return isID(name, "ami-") }

func isID(name, prefix string) bool {
	return strings.HasPrefix(name, prefix) && !strings.ContainsAny(name, "/.")
}

// Partial is the suffix of files that are not complete yet.
const Partial = ".new"

// RemovePartial removes the incomplete files of a directory.
func RemovePartial(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), Partial) {
			err = errors.Join(err, Remove(filepath.Join(dir, e.Name())))
		}
	}
	return err
}

// Exists reports whether there is a file at path.
func Exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// Remove removes a file. It is not an error if the file does not exist.
func Remove(path string) error {
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// RenameDurably renames a complete file. After a power failure, the destination is complete or does not exist.
func RenameDurably(from, to string) error {
	if err := Sync(from); err != nil {
		return err
	}
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return Sync(filepath.Dir(to))
}

// Sync makes the content of a file or a directory durable.
func Sync(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// MakePrivate makes the files below dir unreadable for other users of the host. Older versions gave them wider
// permissions.
func MakePrivate(dir string) error {
	return filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err == nil && e.Type().IsRegular() {
			err = os.Chmod(path, 0o600)
		}
		if errors.Is(err, fs.ErrNotExist) { // the console log of a running guest is rotated
			return nil
		}
		return err
	})
}
