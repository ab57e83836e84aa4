package audit

import (
	"path/filepath"
	"slices"
	"strings"
)

// Disks are the data directories of a server. A log writes to the first one that accepts the write, and may have files
// in all of them. *datadir.Dir implements Disks.
type Disks interface {
	// Paths returns the directories on healthy disks. It always returns at least one.
	Paths() []string
	// Call calls f, which uses the file at path. If the disk hangs, Call returns an error while f is still running.
	Call(path string, f func() error) error
}

// plainDisk implements Disks for a log with a single, fully specified directory and no I/O timeouts.
type plainDisk struct{}

func (plainDisk) Paths() []string                     { return []string{""} }
func (plainDisk) Call(_ string, f func() error) error { return f() }

// oneDisk is like plainDisk, but keeps the I/O timeouts of the embedded Disks.
type oneDisk struct{ Disks }

func (oneDisk) Paths() []string { return []string{""} }

// get is Disks.Call for a function with a result.
func get[T any](disks Disks, path string, f func(path string) (T, error)) (zero T, _ error) {
	var v T
	if err := disks.Call(path, func() (err error) { v, err = f(path); return err }); err != nil {
		return zero, err
	}
	return v, nil
}

// dirs returns the directories of the log on the disks that work.
func (l *Log) dirs() (dirs []string) {
	for _, path := range l.disks.Paths() {
		dirs = append(dirs, filepath.Join(path, l.dir))
	}
	return dirs
}

// reachable reports whether a file is on a disk that works. Other files wait until their disk is back.
func (l *Log) reachable(path string) bool {
	return slices.ContainsFunc(l.dirs(), func(dir string) bool { return strings.HasPrefix(path, dir) })
}

// onAnyDisk calls f with the directories of the log until it succeeds.
func (l *Log) onAnyDisk(f func(dir string) error) (err error) {
	for _, dir := range l.dirs() {
		if err = f(dir); err == nil {
			break
		}
	}
	return err
}
