package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/storage/platform"
)

// originalFile is used to detect that a data directory has been copied. It contains its own creation time. No program
// that copies files can preserve that time, but a snapshot of a disk does.
const originalFile = "original"

// birthTime returns the time at which a file was created, or its inode if the file system does not record that time.
func birthTime(name string) (string, error) {
	if t, known := platform.Birth(name); known {
		return fmt.Sprintf("born %d.%09d\n", t.Unix(), t.Nanosecond()), nil
	}
	var s unix.Stat_t
	if err := unix.Stat(name, &s); err != nil {
		return "", fmt.Errorf("stat %s: %w", name, err)
	}
	return fmt.Sprintf("inode %d\n", s.Ino), nil
}

// Copied reports whether the directory is a copy of the directory for which MarkOriginal was called last. If it cannot
// tell, it returns true.
func (d *Dir) Copied() bool {
	name := filepath.Join(d.storePath, originalFile)
	recorded, err := os.ReadFile(name)
	if errors.Is(err, fs.ErrNotExist) {
		return false
	}
	born, err := birthTime(name)
	return err != nil || born != string(recorded)
}

// Cloned reports whether all of the server's directories are copies. Unlike Copied, it needs evidence: a disk that is
// new or cannot be read does not count, and one original disk shows that the others were only replaced.
func (d *Dir) Cloned() bool {
	errCopied := errors.New("copied")
	results := onEach(d.working(), 1, func(k *disk) error {
		name := filepath.Join(k.path, originalFile)
		recorded, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		if len(recorded) == 0 { // see markCopied
			return fs.ErrNotExist
		}
		born, err := birthTime(name)
		if err == nil && born != string(recorded) {
			return errCopied
		}
		return err
	})
	return slices.Contains(results, errCopied) && !slices.Contains(results, nil)
}

// MarkOriginal makes Copied false for this directory, and true for its copies. An earlier copy is detected even if it
// is written over the existing files.
func (d *Dir) MarkOriginal() error { return d.save(markOriginal) }

// markCopied makes Copied true, for a node whose copy of the metadata store may be outdated.
func (d *Dir) markCopied() error {
	return WriteFile(filepath.Join(d.storePath, originalFile), nil, 0o600)
}

func markOriginal(path string) error {
	name := filepath.Join(path, originalFile)
	f, err := os.OpenFile(name+".tmp", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	born, err := birthTime(f.Name())
	if err := errors.Join(err, writeAndSync(f, []byte(born)), f.Close()); err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	return Rename(f.Name(), name)
}
