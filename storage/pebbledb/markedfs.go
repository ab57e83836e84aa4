package pebbledb

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// copySuffix is the suffix of the copy of a manifest. Pebble ignores files with such names.
const copySuffix = ".copy"

// MarkOptions are the options of OpenMarked.
type MarkOptions struct {
	Copy   bool         // keep a copy of the manifest, to restore a damaged one
	Logger *slog.Logger // nil discards all messages
}

// MarkedFS is a file system that records the synced size of Pebble's logs and manifests in the mark (see MarkFile), so
// that corruption can be told from a crash. Pebble must open the directory through it.
type MarkedFS struct {
	vfs.FS
	dir  string
	copy bool
	log  *slog.Logger
	mark *markFile

	exists bool
}

// OpenMarked checks the directory and returns the file system for pebble.Open. The caller must hold the lock of the
// directory, and must have synced its logs and manifests. It must call Opened after pebble.Open, and Close after it has
// closed the database.
func OpenMarked(fsys vfs.FS, dir string, o MarkOptions) (*MarkedFS, error) {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	dir = fsys.PathDir(fsys.PathJoin(dir, "x")) // in the form that Pebble uses
	c := checker{fs: fsys, dir: dir, log: o.Logger}
	m, err := c.check()
	if err != nil {
		return nil, err
	}
	k, err := openMark(fsys, dir, m)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", MarkFile, err)
	}
	return &MarkedFS{FS: fsys, dir: dir, copy: o.Copy, log: o.Logger, mark: k, exists: c.exists}, nil
}

// Opened records that Pebble has opened the directory. If the directory is empty later, this is damage.
func (f *MarkedFS) Opened() error {
	names, err := f.List(f.dir)
	if err != nil {
		return err
	}
	format := markerValue(names, formatMarker)
	if f.mark.m.Complete && f.mark.m.Format == format {
		return nil
	}
	return f.mark.change(true, func(m *mark) { m.Complete, m.Format = true, format })
}

// Exists reports whether the directory had a store when OpenMarked was called.
func (f *MarkedFS) Exists() bool { return f.exists }

// Durable describes which part of the logs was durable at some time.
type Durable struct{ logs []fileMark }

// Durable returns the current state of the mark.
func (f *MarkedFS) Durable() (Durable, error) {
	m, _, err := readMark(f.FS, f.PathJoin(f.dir, MarkFile))
	if m == nil {
		m = new(mark) // it was being written at the same time
	}
	return Durable{m.Logs}, err
}

// CheckManifest returns an error if the current manifest has lost synced data. Pebble itself reads it only at the start
// and to copy the directory.
func (f *MarkedFS) CheckManifest() error {
	m, _, err := readMark(f.FS, f.PathJoin(f.dir, MarkFile))
	if err != nil || m == nil || len(m.Manifests) == 0 {
		return err
	}
	c := checker{fs: f.FS, dir: f.dir, log: f.log}
	last := m.Manifests[len(m.Manifests)-1]
	name := fmt.Sprintf("MANIFEST-%06d", last.Number)
	if _, ok := c.intact(name, last); !ok {
		return c.damage(name, -1, "the next start restores it from its copy")
	}
	return nil
}

// Files returns the names of the tables and blob files that the current manifest has, in order. The directory may have
// others, which are being written or are about to be removed.
func (f *MarkedFS) Files() ([]string, error) {
	c := checker{fs: f.FS, dir: f.dir}
	for tries := 1; ; tries++ {
		names, err := f.List(f.dir)
		if err != nil {
			return nil, err
		}
		v, err := c.readVersion(markerValue(names, manifestMarker))
		if err == nil {
			return slices.Sorted(maps.Keys(v.Files())), nil
		} else if tries == 3 { // Pebble may have begun a new manifest in the meantime
			return nil, err
		}
	}
}

// readVersion decodes a manifest that may be growing, or its copy if the manifest is damaged.
func (c *checker) readVersion(name string) (*Version, error) {
	m, _, err := readMark(c.fs, c.path(MarkFile))
	if err != nil {
		return nil, err
	}
	p, err := c.read(name)
	number, _, _ := fileNumber(name)
	if m != nil {
		if known := findMark(m.Manifests, number); known != nil && !known.matches(p) {
			if p, err = c.read(name + copySuffix); !known.matches(p) {
				return nil, c.damage(name, -1, "neither it nor its copy verifies")
			}
		}
	}
	if err != nil {
		return nil, err
	}
	v := newVersion()
	s := scan{r: bytes.NewReader(p), record: v.apply}
	return v, s.run()
}

// CheckCopy compares a copy of the directory with what was durable before it was made. This is necessary because Pebble
// does not verify the logs that it copies.
func (f *MarkedFS) CheckCopy(dir string, before Durable) error {
	c := checker{fs: f.FS, dir: dir, log: f.log}
	names, err := f.List(dir)
	if err != nil {
		return err
	}
	v, err := c.checkManifest(new(mark), markerValue(names, manifestMarker))
	if err != nil || v == nil {
		return err
	}
	return c.checkLogs(&mark{Logs: before.logs}, v)
}

// Close closes the mark.
func (f *MarkedFS) Close() error { return f.mark.file.Close() }

// Unwrap implements vfs.FS.
func (f *MarkedFS) Unwrap() vfs.FS { return f.FS }

// number returns the number of a manifest or log. ok is false for other files and for those in other directories.
func (f *MarkedFS) number(name string) (n uint64, manifest, ok bool) {
	if f.PathDir(name) != f.dir {
		return 0, false, false
	}
	return fileNumber(f.PathBase(name))
}

func fileNumber(base string) (n uint64, manifest, ok bool) {
	text, manifest := strings.CutPrefix(base, "MANIFEST-")
	if !manifest {
		if text, ok = strings.CutSuffix(base, ".log"); !ok {
			return 0, false, false
		}
	}
	n, err := strconv.ParseUint(text, 10, 64)
	return n, manifest, err == nil
}

// Create implements vfs.FS.
func (f *MarkedFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	file, err := f.FS.Create(name, c)
	if err != nil {
		return nil, err
	}
	number, manifest, ok := f.number(name)
	switch {
	case !ok:
		return file, nil
	case !manifest:
		return f.newLog(file, number), nil
	}
	m := &markedManifest{File: file, fs: f, number: number}
	if f.copy {
		if m.copy, err = f.FS.Create(name+copySuffix, c); err != nil {
			m.dropCopy(err)
		}
	}
	return m, nil
}

// ReuseForWrite implements vfs.FS. Pebble reuses old logs with it.
func (f *MarkedFS) ReuseForWrite(oldname, newname string, c vfs.DiskWriteCategory) (vfs.File, error) {
	file, err := f.FS.ReuseForWrite(oldname, newname, c)
	if err != nil {
		return nil, err
	}
	if number, manifest, ok := f.number(newname); ok && !manifest {
		return f.newLog(file, number), nil
	}
	return file, nil
}

// Remove implements vfs.FS.
func (f *MarkedFS) Remove(name string) error {
	if _, manifest, ok := f.number(name); ok && manifest {
		if err := f.FS.Remove(name + copySuffix); err != nil && !oserror.IsNotExist(err) {
			f.log.Warn("cannot remove the copy of an old manifest", "file", name+copySuffix, "err", err)
		}
	}
	return f.FS.Remove(name)
}

// newLog starts a new log. It moves the size of the previous one from the page of the current log to the page with the
// others.
func (f *MarkedFS) newLog(file vfs.File, number uint64) vfs.File {
	err := f.mark.change(false, func(m *mark) {
		if last, ok := decodeCurrent(f.mark.current[:]); ok && findMark(m.Logs, last.Number) == nil {
			m.Logs = append(m.Logs, last)
		}
	})
	if err != nil {
		f.log.Warn("cannot record the size of a log", "err", err)
	}
	return &markedLog{File: file, mark: f.mark, number: number}
}

// markedLog is a log that Pebble writes to.
type markedLog struct {
	vfs.File
	mark   *markFile
	number uint64
	size   int64
}

func (l *markedLog) Write(p []byte) (int, error) {
	n, err := l.File.Write(p)
	l.size += int64(n)
	return n, err
}

func (l *markedLog) Sync() error     { return l.sync(l.File.Sync) }
func (l *markedLog) SyncData() error { return l.sync(l.File.SyncData) }

func (l *markedLog) sync(call func() error) error {
	size := l.size // Pebble does not write during a sync
	if err := call(); err != nil {
		return err
	}
	l.mark.synced(l.number, size)
	return nil
}

// markedManifest is a manifest that Pebble writes to, with its copy.
type markedManifest struct {
	vfs.File
	fs     *MarkedFS
	number uint64
	size   int64
	sum    uint32
	copy   vfs.File // nil if there is none
}

func (m *markedManifest) Write(p []byte) (int, error) {
	own := bytes.Clone(p) // Write of a vfs.File may modify its argument
	n, err := m.File.Write(p)
	m.size += int64(n)
	m.sum = crc32.Update(m.sum, castagnoli(), own[:n])
	if m.copy != nil {
		if _, cerr := m.copy.Write(own[:n]); cerr != nil {
			m.dropCopy(cerr)
		}
	}
	return n, err
}

func (m *markedManifest) Sync() error     { return m.sync(m.File.Sync) }
func (m *markedManifest) SyncData() error { return m.sync(m.File.SyncData) }

// sync syncs the manifest and its copy. It returns only after the mark is durable, too. After it, Pebble deletes files
// that only the previous version of the manifest needs.
func (m *markedManifest) sync(call func() error) error {
	if err := call(); err != nil {
		return err
	}
	if m.copy != nil {
		if err := m.copy.Sync(); err != nil {
			m.dropCopy(err)
		}
	}
	err := m.fs.mark.change(true, func(k *mark) {
		now := fileMark{m.number, m.size, m.sum}
		if known := findMark(k.Manifests, m.number); known != nil {
			*known = now
		} else {
			k.Manifests = append(k.Manifests, now)
		}
	})
	if err != nil {
		// The mark still has the size of the previous sync, which remains right.
		m.fs.log.Warn("cannot record the size of the manifest", "err", err)
	}
	return nil
}

// dropCopy continues without a copy after an error. The copy is needed only if the manifest gets damaged.
func (m *markedManifest) dropCopy(err error) {
	m.fs.log.Warn("no copy of the manifest is kept", "err", err)
	if m.copy != nil {
		_ = m.copy.Close()
		m.copy = nil
	}
}

func (m *markedManifest) Close() error {
	err := m.File.Close()
	if m.copy != nil {
		err = errors.Join(err, m.copy.Close())
		m.copy = nil
	}
	return err
}
