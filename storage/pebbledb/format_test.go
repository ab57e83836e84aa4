package pebbledb

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// TestPebbleFormatIsKnown fails after an upgrade to a Pebble that has a new format. Compare records.go, manifest.go and
// repair.go with Pebble's packages record and internal/manifest, and only then raise Format. Older programs refuse a
// data directory in the new format, so the change must wait for a new cluster version.
func TestPebbleFormatIsKnown(t *testing.T) {
	if Format != 24 || pebble.FormatNewest != Format {
		t.Errorf("Pebble's newest format is %d and Format is %d; this package was written for format 24",
			pebble.FormatNewest, Format)
	}
}

// openPebble opens a database with no code of this package between Pebble and the file system.
func openPebble(t *testing.T, fsys vfs.FS, format pebble.FormatMajorVersion) (*pebble.DB, *checker) {
	t.Helper()
	db, err := pebble.Open("db", &pebble.Options{FS: fsys, FormatMajorVersion: format, DisableAutomaticCompactions: true})
	if err != nil {
		t.Fatal(err)
	}
	return db, &checker{fs: fsys, dir: "db", log: slog.New(slog.DiscardHandler)}
}

// formatsInUse returns the formats of the store and of the index of a device.
func formatsInUse() []pebble.FormatMajorVersion {
	return []pebble.FormatMajorVersion{Format, pebble.FormatWALSyncChunks}
}

func TestManifestDecodesToTheTablesThatPebbleReports(t *testing.T) {
	for _, format := range formatsInUse() {
		db, c := openPebble(t, vfs.NewMem(), format)
		for i := range 4 {
			err := errors.Join(db.Set(fmt.Append(nil, "a", i), nil, nil), db.Set(fmt.Append(nil, "z", i), nil, nil), db.Flush())
			if i == 1 { // so that the manifest also removes tables
				err = errors.Join(err, db.Compact(t.Context(), []byte("a"), []byte("zz"), false))
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		levels, err := db.SSTables()
		if err = errors.Join(err, db.Close()); err != nil {
			t.Fatal(err)
		}
		want := make(map[uint64]Table)
		for level, tables := range levels {
			for _, in := range tables {
				want[uint64(in.FileNum)] = Table{uint64(in.FileNum), level, int64(in.Size), in.Smallest.UserKey, in.Largest.UserKey}
			}
		}
		names, err := c.fs.List(c.dir)
		if err != nil {
			t.Fatal(err)
		}
		if got := markerValue(names, formatMarker); got != format.String() {
			t.Errorf("the format marker among %q says %q, want %q", names, got, format)
		}
		got, err := c.checkManifest(new(mark), markerValue(names, manifestMarker))
		if err != nil || got == nil {
			t.Fatalf("format %d: decoding the manifest gave %v, %v; want a version", format, got, err)
		}
		if !maps.EqualFunc(got.Tables, want, func(a, b Table) bool { return fmt.Sprint(a) == fmt.Sprint(b) }) {
			t.Errorf("format %d: the manifest decodes to %v, but Pebble reports %v", format, got.Tables, want)
		}
	}
}

func TestLogsAreDecodedAndEncodedAsPebbleDoes(t *testing.T) {
	values := [][]byte{[]byte("short"), bytes.Repeat([]byte("several blocks "), blockSize/4), []byte("last")}
	for _, format := range formatsInUse() {
		db, c := openPebble(t, vfs.NewMem(), format)
		for i, value := range values {
			if err := db.Set(fmt.Append(nil, "key-", i), value, pebble.Sync); err != nil {
				t.Fatal(err)
			}
		}
		err := db.Close()
		names, lerr := c.fs.List(c.dir)
		at := slices.IndexFunc(names, func(name string) bool { return strings.HasSuffix(name, ".log") })
		if err != nil || lerr != nil || at < 0 {
			t.Fatalf("closing the database left %q, %v, %v; want a log", names, err, lerr)
		}
		number, _, _ := fileNumber(names[at])
		s, err := c.scanLog(names[at], number)
		if err != nil || s.records != len(values) || !s.trailer {
			t.Fatalf("format %d: scanning the log gave %+v, %v; want %d records and a trailer", format, s, err, len(values))
		}
		log, err := c.read(names[at])
		if err != nil {
			t.Fatal(err)
		}
		if keys := keysAt(log, 0); len(keys) == 0 || string(keys[0]) != "key-0" {
			t.Errorf("format %d: the first batch decodes to the keys %q, want key-0", format, keys)
		}

		rewritten := encodeLog(records(log, uint32(number)), uint32(number))
		if err := writeFile(c.fs, c.path(names[at]), rewritten); err != nil {
			t.Fatal(err)
		}
		db, _ = openPebble(t, c.fs, format)
		for i, want := range values {
			got, closer, err := db.Get(fmt.Append(nil, "key-", i))
			if err != nil || !bytes.Equal(got, want) {
				t.Fatalf("format %d: from the rewritten log Pebble reads key-%d as %.20q, %v; want %.20q", format, i, got, err, want)
			}
			_ = closer.Close()
		}
		if err := db.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
