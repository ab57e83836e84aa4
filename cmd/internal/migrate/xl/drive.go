package xl

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

const (
	systemDir   = ".minio.sys"
	journalFile = "xl.meta"
	maxDocument = 4 << 20 // bytes of a file of MinIO's configuration
)

var errSpecialFile = errors.New("not a regular file")

// drive is a directory that MinIO has formatted.
type drive struct {
	name string
	root *os.File
	set  *set
}

// set is an erasure set. All shards of a version are in one set.
type set struct {
	ids    []string // IDs of all its drives
	drives []*drive // only those that are present
}

func (d *drive) path(name string) string { return filepath.Join(d.name, name) }

// openBelow opens a path below dir for reading. Unlike os.Root it follows no symbolic link at all, so that a walk
// cannot loop.
func openBelow(dir *os.File, name string, flags int) (*os.File, error) {
	first, rest, more := strings.Cut(name, "/")
	if more {
		sub, err := openDir(dir, first)
		if err != nil {
			return nil, err
		}
		defer sub.Close()
		return openBelow(sub, rest, flags)
	}
	if name == ".." {
		return nil, fs.ErrInvalid
	}
	for {
		fd, err := unix.Openat(int(dir.Fd()), name, flags|unix.O_RDONLY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
		if err == nil {
			return os.NewFile(uintptr(fd), dir.Name()+"/"+name), nil
		} else if !errors.Is(err, unix.EINTR) {
			return nil, err
		}
	}
}

func openDir(dir *os.File, name string) (*os.File, error) {
	return openBelow(dir, name, unix.O_DIRECTORY)
}

// openFile opens a regular file. A named pipe does not block it.
func openFile(dir *os.File, name string) (*os.File, fs.FileInfo, error) {
	var s unix.Stat_t // merely opening a device can have an effect, such as starting the host's watchdog
	if unix.Fstatat(int(dir.Fd()), name, &s, unix.AT_SYMLINK_NOFOLLOW) == nil &&
		s.Mode&unix.S_IFMT != unix.S_IFREG && s.Mode&unix.S_IFMT != unix.S_IFDIR {
		return nil, nil, errSpecialFile
	}
	f, err := openBelow(dir, name, unix.O_NONBLOCK|unix.O_NOCTTY)
	if err != nil {
		return nil, nil, err
	}
	info, err := f.Stat()
	switch {
	case err != nil:
	case info.IsDir(): // a part of a key can have any name
		err = fs.ErrNotExist
	case !info.Mode().IsRegular():
		err = errSpecialFile
	default:
		return f, info, nil
	}
	f.Close()
	return nil, nil, err
}

func readFile(dir *os.File, name string) ([]byte, error) {
	f, _, err := openFile(dir, name)
	if err != nil {
		return nil, err
	}
	return readDocument(f)
}

// readDocument reads and closes r.
func readDocument(r io.ReadCloser) ([]byte, error) {
	defer r.Close()
	data, err := io.ReadAll(io.LimitReader(r, maxDocument+1))
	if len(data) > maxDocument {
		return nil, errors.New("larger than 4 MiB")
	}
	return data, err
}

// eachEntry calls visit for the entries of a directory of any size, until visit returns false.
func eachEntry(dir *os.File, visit func(fs.DirEntry) bool) error {
	for {
		entries, err := dir.ReadDir(128)
		for _, e := range entries {
			if !visit(e) {
				return nil
			}
		}
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
	}
}

// format is the content of format.json.
type format struct {
	Format, ID string
	XL         struct {
		This string
		Sets [][]string
	}
}

func parseFormat(data []byte) (f format, err error) {
	if len(data) > 1<<20 || json.Unmarshal(data, &f) != nil {
		return f, errors.New("damaged")
	}
	switch {
	case f.Format == "fs":
		f.XL.This, f.XL.Sets = f.ID, [][]string{{f.ID}}
	case f.Format != "xl" && f.Format != "xl-single":
		return f, fmt.Errorf("unknown format %.20q", f.Format)
	case slices.ContainsFunc(f.XL.Sets, func(s []string) bool { return len(s) == 0 || len(s) > maxSetSize }),
		!slices.Contains(slices.Concat(f.XL.Sets...), f.XL.This):
		return f, errors.New("impossible erasure sets")
	}
	return f, nil
}

func openDrive(name string) (*drive, format, error) {
	root, err := os.OpenFile(name, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return nil, format{}, err
	}
	var f format
	data, err := readFile(root, systemDir+"/format.json")
	if err == nil {
		f, err = parseFormat(data)
	}
	if err != nil {
		root.Close()
		return nil, f, fmt.Errorf("%s/%s/format.json: %w", name, systemDir, err)
	}
	return &drive{name: name, root: root}, f, nil
}
