package local_test

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/kvtest"
	"github.com/aureole-cloud/aureole/storage/kv/local"
	"github.com/aureole-cloud/aureole/storage/pebbledb"
)

const damageDir = "data/kv"

var damagePlaces = flag.Int("damage.places", 3, "places at which each file is damaged in each way")

// damagedStore creates a store with a log, with blob files and with tables on several levels. It returns the files that
// remain after a kill.
func damagedStore(t *testing.T, closed bool) (disk *vfs.MemFS, rows map[string]string) {
	t.Helper()
	disk = vfs.NewCrashableMem()
	rows = make(map[string]string)
	rng := rand.New(rand.NewPCG(7, 7))
	for life := range 3 {
		st := testutil.MustGet(openOn(disk))(t)
		for i := range 150 {
			k, v := fmt.Sprintf("%d/%03d", life%2, i), fmt.Sprint(life, strings.Repeat("x", rng.IntN(3000)))
			b := &kv.Batch{}
			b.Put([]byte(k), []byte(v))
			testutil.MustGet(st.Commit(t.Context(), kv.Shard(i%kvtest.Shards), b))(t)
			rows[k] = v
		}
		if life == 2 && !closed {
			// Let flushes and compactions end. Otherwise there may be tables that are no part of the store.
			for before := map[string][]byte(nil); ; time.Sleep(2 * time.Second) {
				now := readDir(t, disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rng}))
				if equalDirs(before, now) {
					break
				}
				before = now
			}
			killed := disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rng})
			testutil.Must(t, st.Close())
			removeObsoleteTables(t, killed)
			return killed, rows
		}
		testutil.Must(t, st.Close())
	}
	return disk, rows
}

// damages are functions that damage a file at a position.
var damages = map[string]func(p []byte, at int) []byte{
	"flip":  func(p []byte, at int) []byte { p[at] ^= 0x40; return p },
	"cut":   func(p []byte, at int) []byte { return p[:at] },
	"zeros": func(p []byte, at int) []byte { clear(p[at:min(at+600, len(p))]); return p },
}

// TestDamageNeverLosesRowsSilently damages each file of a store at many positions. The store must return all
// acknowledged rows or an error, but never fewer rows. If it does not open, the files must be unchanged.
func TestDamageNeverLosesRowsSilently(t *testing.T) {
	for _, closed := range []bool{true, false} {
		disk, rows := damagedStore(t, closed)
		names := testutil.MustGet(disk.List(damageDir))(t)
		slices.Sort(names)
		if blobs, _ := blobFiles(t, disk); len(blobs) == 0 {
			t.Fatalf("the store has the files %v, want blob files too", names)
		}
		served, refused := 0, 0
		check := func(what, name string, change func(fsys *vfs.MemFS, path string)) {
			clone := disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rand.New(rand.NewPCG(1, 1))})
			change(clone, clone.PathJoin(damageDir, name))
			before := readDir(t, clone)
			err := readBack(clone, rows)
			switch {
			case err == nil:
				served++
				return
			case errors.Is(err, errLost):
				t.Errorf("closed %v: %s of %s: %v", closed, what, name, err)
				return
			}
			refused++
			var d *pebbledb.DamageError
			if !errors.As(err, &d) {
				t.Errorf("%s of %s: the error names no file: %v", what, name, err)
			}
			if !pebbledb.Immutable(name) || errors.Is(err, fs.ErrNotExist) {
				if !strings.Contains(err.Error(), name) {
					t.Errorf("%s of %s: the error names another file: %v", what, name, err)
				}
				if after := readDir(t, clone); !equalDirs(before, after) {
					t.Errorf("%s of %s: the directory changed", what, name)
				}
			}
		}
		for _, name := range names {
			if name == "LOCK" {
				continue
			}
			check("loss", name, func(fsys *vfs.MemFS, path string) {
				testutil.Must(t, fsys.Remove(path))
			})
			size, places := len(readDir(t, disk)[name]), *damagePlaces
			if strings.HasSuffix(name, ".sst") {
				places = (places + 3) / 4 // slow, because Pebble searches for the flipped bit
			}
			for what, damage := range damages {
				for i := range min(size, places) {
					at := (2*i + 1) * size / (2 * places)
					check(fmt.Sprint(what, " at ", at), name, func(fsys *vfs.MemFS, path string) {
						p := damage(readDir(t, fsys)[name], at)
						testutil.Must(t, rewrite(fsys, path, p))
					})
				}
			}
		}
		t.Logf("closed %v: %d files, served %d times, refused %d times", closed, len(names), served, refused)
	}
}

var errLost = errors.New("lost without a word")

// readBack opens the store and reads all rows.
func readBack(fsys vfs.FS, rows map[string]string) error {
	cfg := testConfig(fsys)
	cfg.MustExist = true
	st, err := local.Open(cfg)
	if err != nil {
		return err
	}
	defer st.Close()
	for k, want := range rows {
		var i int
		_, _ = fmt.Sscanf(k[2:], "%d", &i)
		v, err := st.Get(context.Background(), kv.Shard(i%kvtest.Shards), []byte(k))
		if errors.Is(err, kv.ErrNotFound) || err == nil && string(v.Data) != want {
			return fmt.Errorf("%w: %s is %.20q, %v", errLost, k, v.Data, err)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// readDir returns the contents of all files.
func readDir(t *testing.T, fsys vfs.FS) map[string][]byte {
	t.Helper()
	names, err := fsys.List(damageDir)
	testutil.Must(t, err)
	all := make(map[string][]byte)
	for _, name := range names {
		f, err := fsys.Open(fsys.PathJoin(damageDir, name))
		testutil.Must(t, err)
		if all[name], err = io.ReadAll(f); err != nil {
			t.Fatal(err)
		}
		_ = f.Close()
	}
	return all
}

func equalDirs(a, b map[string][]byte) bool {
	if len(a) != len(b) {
		return false
	}
	for name := range a {
		if !bytes.Equal(a[name], b[name]) {
			return false
		}
	}
	return true
}

func rewrite(fsys vfs.FS, path string, p []byte) error {
	f, err := fsys.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = f.Write(slices.Clone(p)) // with the race detector, MemFS scrambles its argument
	return errors.Join(err, f.Sync(), f.Close())
}

// removeObsoleteTables removes the tables that the manifest does not list. Pebble may keep the inputs of a compaction
// for some time, and damage to those is rightly not noticed.
func removeObsoleteTables(t *testing.T, disk *vfs.MemFS) {
	t.Helper()
	clone := disk.CrashClone(vfs.CrashCloneCfg{})
	db := testutil.MustGet(pebble.Open(damageDir, &pebble.Options{FS: clone, ReadOnly: true}))(t)
	listed := map[string]bool{}
	for _, table := range slices.Concat(testutil.MustGet(db.SSTables())(t)...) {
		listed[table.BackingSSTNum.String()+".sst"] = true
	}
	testutil.Must(t, db.Close())
	if len(listed) == 0 {
		t.Fatal("the manifest lists no table")
	}
	for name := range readDir(t, disk) {
		if strings.HasSuffix(name, ".sst") && !listed[name] {
			testutil.Must(t, disk.Remove(disk.PathJoin(damageDir, name)))
		}
	}
	dir := testutil.MustGet(disk.OpenDir(damageDir))(t)
	testutil.Must(t, errors.Join(dir.Sync(), dir.Close()))
}

func TestSeekPastDamageDoesNotHideTheError(t *testing.T) {
	cfg := testConfig(vfs.NewMem())
	st := open(t, cfg)
	for n := range 100 { // several blocks
		put(t, st, fmt.Sprint("key", n), strings.Repeat("x", 1000))
	}
	testutil.MustGet(st.Compact(t.Context()))(t)
	testutil.Must(t, st.Close())
	for _, name := range testutil.MustGet(cfg.FS.List(cfg.Dir))(t) {
		if strings.HasSuffix(name, ".sst") {
			f := testutil.MustGet(cfg.FS.OpenReadWrite(cfg.FS.PathJoin(cfg.Dir, name), vfs.WriteCategoryUnspecified))(t)
			if size := testutil.MustGet(f.Stat())(t).Size(); size > 2000 {
				testutil.MustGet(f.WriteAt([]byte("damage"), size/4))(t)
			}
			testutil.Must(t, f.Close())
		}
	}
	v := testutil.MustGet(open(t, cfg).View(t.Context(), 0))(t)
	defer v.Close()
	it, rows := v.Scan(kv.ScanOptions{}), 0
	for ok := it.First(); ok; ok = it.Next() {
		rows++
	}
	it.SeekGE([]byte("key99"))
	if !errors.Is(it.Close(), local.ErrDamaged) {
		t.Errorf("a scan has skipped %d rows without an error", 100-rows)
	}
}
