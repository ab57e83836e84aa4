package pebbledb

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"log/slog"
	"slices"
	"strconv"
	"strings"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// Pebble stores two values in the names of empty files, e.g. "marker.manifest.000003.MANIFEST-000012".
const (
	manifestMarker = "manifest"
	formatMarker   = "format-version"
)

// markerValue returns the latest value of a marker; "" if there is none.
func markerValue(names []string, marker string) (value string) {
	newest := uint64(0)
	for _, name := range names {
		rest, ok := strings.CutPrefix(name, "marker."+marker+".")
		if !ok {
			continue
		}
		text, v, ok := strings.Cut(rest, ".")
		if n, err := strconv.ParseUint(text, 10, 64); ok && err == nil && n >= newest {
			newest, value = n, v
		}
	}
	return value
}

// checker verifies a Pebble directory against its mark, the file that records how much of each log and manifest was
// synced. The mark is unrelated to Pebble's own marker files.
type checker struct {
	fs  vfs.FS
	dir string
	log *slog.Logger

	exists  bool // the directory has a store
	version *Version
	logs    []fileMark     // damaged or missing
	tables  []*DamageError // tables and blob files that are missing or truncated
}

func (c *checker) path(name string) string { return c.fs.PathJoin(c.dir, name) }

func (c *checker) damage(name string, offset int64, format string, args ...any) error {
	return &DamageError{Path: c.path(name), Offset: offset, Reason: fmt.Sprintf(format, args...)}
}

// check checks the directory and returns the mark to continue with.
func (c *checker) check() (mark, error) {
	names, err := c.fs.List(c.dir)
	if err != nil {
		return mark{}, err
	}
	m, damaged, err := readMark(c.fs, c.path(MarkFile))
	if err != nil {
		return mark{}, err
	}
	if damaged {
		c.log.Warn("cannot read the durability marker; recreating it", "file", c.path(MarkFile))
	}
	if m == nil {
		m = new(mark) // the directory is new, or has a store from before marks existed
	}
	if markerValue(names, manifestMarker) == "" {
		if !m.Complete && !hasData(c, names) {
			return *m, nil // the database is new, or its creation was interrupted
		}
		if err := c.restoreMarker(m); err != nil {
			return mark{}, err
		}
	}
	c.exists = true
	if markerValue(names, formatMarker) == "" && m.Complete {
		c.log.Error("format marker is missing; recreating it", "format", m.Format)
		if err := c.writeMarker(formatMarker, m.Format); err != nil {
			return mark{}, err
		}
	}
	if names, err = c.fs.List(c.dir); err != nil {
		return mark{}, err
	}
	v, err := c.checkManifest(m, markerValue(names, manifestMarker))
	if err == nil && v != nil {
		c.version = v
		err = errors.Join(c.checkLogs(m, v), c.checkTables(v))
	}
	return *m, err
}

// hasData reports whether a directory without a marker has files that only a complete store can have.
func hasData(c *checker, names []string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		if Immutable(name) {
			return true
		}
		st, err := c.fs.Stat(c.path(name))
		return err == nil && strings.HasSuffix(name, ".log") && st.Size() > 0
	})
}

// restoreMarker creates the marker again, with the newest intact manifest. A manifest is durable before Pebble sets the
// marker to it.
func (c *checker) restoreMarker(m *mark) error {
	for _, f := range slices.Backward(m.Manifests) {
		name := fmt.Sprintf("MANIFEST-%06d", f.Number)
		if _, ok := c.intact(name, f); !ok {
			if _, ok = c.intact(name+copySuffix, f); !ok {
				continue
			}
		}
		c.log.Error("manifest marker is missing; recreating it", "manifest", name)
		return c.writeMarker(manifestMarker, name)
	}
	return c.damage("marker."+manifestMarker, -1, "it is missing, and no manifest is left that it could name")
}

func (c *checker) writeMarker(marker, value string) error {
	name := fmt.Sprintf("marker.%s.%06d.%s", marker, 1, value)
	f, err := c.fs.Create(c.path(name), vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), SyncDir(c.fs, c.dir))
}

func (c *checker) read(name string) ([]byte, error) {
	f, err := c.fs.Open(c.path(name))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(f)
}

// intact returns the content of a manifest, and whether it matches the mark.
func (c *checker) intact(name string, f fileMark) ([]byte, bool) {
	p, err := c.read(name)
	return p, err == nil && f.matches(p)
}

// matches reports whether a manifest begins with the bytes that were synced.
func (f fileMark) matches(p []byte) bool {
	return int64(len(p)) >= f.Size && crc32.Checksum(p[:f.Size], castagnoli()) == f.Checksum
}

// checkManifest reads the whole manifest. The result is nil if the manifest has fields that this binary does not know.
func (c *checker) checkManifest(m *mark, name string) (*Version, error) {
	// ok reports whether name is that of a manifest.
	number, ok, parsed := fileNumber(name)
	if !ok || !parsed {
		return nil, c.damage("marker."+manifestMarker, -1, "it names %q", name)
	}
	known := findMark(m.Manifests, number)
	var p []byte
	if known != nil {
		if p, ok = c.intact(name, *known); !ok {
			var err error
			if p, err = c.restoreManifest(name, *known); err != nil {
				return nil, err
			}
		}
	} else {
		var err error
		if p, err = c.read(name); oserror.IsNotExist(err) {
			return nil, c.damage(name, -1, "it is missing")
		} else if err != nil {
			return nil, err
		}
	}
	v := newVersion()
	s := scan{r: bytes.NewReader(p), record: v.apply}
	err := s.run()
	if errors.Is(err, errEdit) {
		c.log.Warn("manifest has unknown fields; skipping the check of its tables and logs", "file",
			name, "err", err)
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if known == nil {
		// The mark does not have this manifest. An incomplete record at its end is normal after a power failure.
		// A valid record after the bad one proves corruption, as opposed to a torn final write.
		if s.records == 0 || s.end < int64(len(p)) && validBehind(p[s.end:], int(s.end%blockSize)) {
			return nil, c.damage(name, s.end, "a record does not verify")
		}
		size := min(s.end, int64(len(p)))
		m.Manifests = append(m.Manifests, fileMark{number, size, crc32.Checksum(p[:size], castagnoli())})
	}
	return v, nil
}

// restoreManifest replaces a damaged manifest by its copy. The damaged file is renamed and kept.
func (c *checker) restoreManifest(name string, f fileMark) ([]byte, error) {
	damaged, err := c.read(name)
	reason := "it is missing"
	offset := int64(-1)
	if err == nil {
		s := scan{r: bytes.NewReader(damaged)}
		_ = s.run()
		offset, reason = min(s.end, f.Size), fmt.Sprintf("%d bytes were durable and do not verify", f.Size)
	}
	p, ok := c.intact(name+copySuffix, f)
	if !ok {
		return nil, c.damage(name, offset, "%s", reason)
	}
	c.log.Error("manifest is damaged; restoring it from its copy", "file", c.path(name), "offset", offset, "kept",
		"damaged."+name)
	p = p[:f.Size]
	tmp := c.path("restored." + name)
	if err := writeFile(c.fs, tmp, p); err != nil {
		return nil, err
	}
	if err := c.fs.Rename(c.path(name), c.path("damaged."+name)); err != nil && !oserror.IsNotExist(err) {
		return nil, err
	}
	if err := c.fs.Rename(tmp, c.path(name)); err != nil {
		return nil, err
	}
	return p, SyncDir(c.fs, c.dir)
}

func writeFile(fsys vfs.FS, name string, p []byte) error {
	f, err := fsys.Create(name, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = f.Write(slices.Clone(p))
	return errors.Join(err, f.Sync(), f.Close())
}

// checkLogs checks the synced part of all logs whose data is not in tables yet.
func (c *checker) checkLogs(m *mark, v *Version) error {
	var errs []error
	for _, l := range m.Logs {
		if l.Number < v.MinLog || l.Size == 0 {
			continue
		}
		name := fmt.Sprintf("%06d.log", l.Number)
		s, err := c.scanLog(name, l.Number)
		switch {
		case oserror.IsNotExist(err):
			errs, c.logs = append(errs, c.damage(name, -1, "it is missing")), append(c.logs, l)
		case err != nil:
			errs = append(errs, err)
		case s.end < l.Size:
			errs, c.logs = append(errs, c.damage(name, s.end, "%d bytes were durable", l.Size)), append(c.logs, l)
		}
	}
	return errors.Join(errs...)
}

func (c *checker) scanLog(name string, number uint64) (*scan, error) {
	f, err := c.fs.Open(c.path(name))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	s := &scan{r: f, number: uint32(number)}
	return s, s.run()
}

// checkTables checks that all tables and blob files of the manifest exist. Their content is verified when it is read.
func (c *checker) checkTables(v *Version) error {
	var errs []error
	for name, size := range v.Files() {
		d := DamageError{Path: c.path(name), Offset: -1, Reason: "it is missing"}
		st, err := c.fs.Stat(d.Path)
		switch {
		case err == nil && (size < 0 || st.Size() == size):
			continue
		case err == nil:
			d.Offset, d.Reason = min(st.Size(), size),
				fmt.Sprintf("it has %d bytes, but %d were written", st.Size(), size)
		case !oserror.IsNotExist(err):
			return err
		}
		errs, c.tables = append(errs, &d), append(c.tables, &d)
	}
	return errors.Join(errs...)
}
