package pebbledb_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/pebbledb"
)

func TestGetFilteredAgreesWithGet(t *testing.T) {
	o := &pebble.Options{FS: vfs.NewMem()}
	o.Levels[0].FilterPolicy = bloom.FilterPolicy(10)
	db, err := pebble.Open("db", o)
	testutil.Must(t, err)
	defer db.Close()
	for i := 1000; i < 2000; i += 2 {
		err = errors.Join(err, db.Set(fmt.Append(nil, i), fmt.Append(nil, "old ", i), pebble.NoSync))
	}
	err = errors.Join(err, db.Compact(t.Context(), []byte("0"), []byte("9"), false),
		db.Set([]byte("1002"), []byte("new"), nil),
		db.Delete([]byte("1004"), nil), db.DeleteRange([]byte("1006"), []byte("1010"), nil))
	testutil.Must(t, err)
	check := func(key, want string) {
		t.Helper()
		value, closer, err := pebbledb.NewCache(new(pebble.Options), 1<<20, 0).GetFiltered(db, []byte(key))
		if err == nil {
			defer closer.Close()
		}
		if string(value) != want || (want == "") != errors.Is(err, pebble.ErrNotFound) {
			t.Errorf("%s: %q, %v; want %q", key, value, err, want)
		}
	}
	for key, want := range map[string]string{
		"1000": "old 1000", "1002": "new", "1004": "", "1008": "", "1010": "old 1010", "100": "", "3": "",
	} {
		check(key, want)
	}
	for i := 1001; i < 2000; i += 2 {
		check(fmt.Sprint(i), "")
	}
	if spared := db.Metrics().Filter.Hits; spared < 450 {
		t.Errorf("the filter has ruled out %d of 500 absent keys", spared)
	}
}

// A table that cannot be read is an error for its keys, but not for those that were written again.
func TestGetFilteredFailsOnlyForKeysOfABadTable(t *testing.T) {
	disk := &errorfs.Toggle{Injector: errorfs.ErrInjected.If(errorfs.Reads)}
	db := testutil.MustGet(pebble.Open("db", &pebble.Options{FS: errorfs.Wrap(vfs.NewMem(), disk)}))(t)
	defer db.Close()
	lost, again := []byte("a"), []byte("b")
	testutil.Must(t, errors.Join(db.Set(lost, nil, nil), db.Set(again, nil, nil), db.Flush(),
		db.Set(again, []byte("new"), nil)))
	disk.On()
	defer disk.Off()
	cache := pebbledb.NewCache(new(pebble.Options), 1<<20, 0)
	if _, _, err := cache.GetFiltered(db, lost); err == nil || errors.Is(err, pebble.ErrNotFound) {
		t.Errorf("a key of the table: %v", err)
	}
	value, closer, err := pebbledb.NewCache(new(pebble.Options), 1<<20, 0).GetFiltered(db, again)
	if err != nil {
		t.Fatalf("a key that was written again: %v", err)
	}
	defer closer.Close()
	if string(value) != "new" {
		t.Errorf("a key that was written again: %q", value)
	}
}
