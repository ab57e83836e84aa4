package local_test

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/kvtest"
	"github.com/aureole-cloud/aureole/storage/kv/local"
	"github.com/aureole-cloud/aureole/storage/pebbledb"
)

// TestRepair damages logs, tables and blob files. A flipped bit in a log must be repaired without loss. All other
// damage must be reported before anything is changed. After the loss was accepted, rows of a damaged table or blob file
// may only be missing if the report lists them.
func TestRepair(t *testing.T) {
	disk, rows := damagedStore(t, false)
	t.Logf("%d rows", len(rows))
	files := readDir(t, disk)
	current := currentLog(files)
	blobs, _ := blobFiles(t, disk)
	for name, p := range files {
		// The newest blob file has no values that were overwritten, whose damage loses nothing.
		log, table := name == current, strings.HasSuffix(name, ".sst") || name == blobs[len(blobs)-1]
		if !log && !table {
			continue
		}
		if table {
			t.Run("loss "+name, func(t *testing.T) {
				clone := disk.CrashClone(vfs.CrashCloneCfg{})
				testutil.Must(t, clone.Remove(clone.PathJoin(damageDir, name)))
				checkLossy(t, clone, rows, table)
			})
		}
		for what, damage := range damages {
			t.Run(what+" "+name, func(t *testing.T) {
				clone := disk.CrashClone(vfs.CrashCloneCfg{})
				testutil.Must(t, rewrite(clone, clone.PathJoin(damageDir, name),
					damage(slices.Clone(p), len(p)/3)))
				if log && what == "flip" {
					if r, err := local.Repair(testConfig(clone), local.RepairOptions{}); err != nil || r.Lossy() ||
						len(r.Repaired) != 1 {
						t.Fatalf("report %+v, %v", r, err)
					}
					testutil.Must(t, readBack(clone, rows))
					return
				}
				checkLossy(t, clone, rows, table)
			})
		}
	}
}

// currentLog returns the name of the log with the rows that are not in tables yet.
func currentLog(files map[string][]byte) (current string) {
	for name := range files {
		if strings.HasSuffix(name, ".log") {
			current = max(current, name)
		}
	}
	return current
}

// A disk that has flipped a bit may also fail during the repair. Each operation on the log fails in turn.
func TestRepairLosesNothingByAnIOError(t *testing.T) {
	disk, rows := damagedStore(t, false)
	files := readDir(t, disk)
	name := currentLog(files)
	flipped := damages["flip"](slices.Clone(files[name]), len(files[name])/3)
	for n, failed := 1, true; failed; n++ {
		clone, ops := disk.CrashClone(vfs.CrashCloneCfg{}), 0
		testutil.Must(t, rewrite(clone, clone.PathJoin(damageDir, name), flipped))
		failing := errorfs.Wrap(clone, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if !strings.HasSuffix(op.Path, name) {
				return nil
			} else if ops++; ops != n {
				return nil
			}
			return errorfs.ErrInjected
		}))
		if r, err := pebbledb.Repair(failing, damageDir, true, slog.New(slog.DiscardHandler)); err == nil &&
			len(r.Lost) > 0 {
			t.Errorf("operation %d failed, and the repair gave up %+v", n, r.Lost)
			continue
		}
		if r, err := local.Repair(testConfig(clone), local.RepairOptions{}); err != nil || r.Lossy() {
			t.Fatalf("after operation %d failed, the second repair returned %+v, %v; want no loss", n, r, err)
		}
		testutil.Must(t, readBack(clone, rows))
		failed = ops >= n
	}
}

// A repair ends before each rename and each sync of the parent directory in turn. Whatever happens next, a second
// repair must save as many rows as a repair that was not interrupted.
func TestInterruptedRepairCanBeRepeated(t *testing.T) {
	disk, _ := damagedStore(t, true)
	damageTable(t, disk)
	accept, parent := local.RepairOptions{Accept: true}, disk.PathDir(damageDir)
	want := testutil.MustGet(local.Repair(testConfig(disk.CrashClone(vfs.CrashCloneCfg{})), accept))(t)
	if want.Kept == "" || want.Rows == 0 {
		t.Fatalf("the report is %+v, want a store that was replaced by some of its rows", want)
	}
	for _, next := range []string{"nothing", "a power cut", "a start"} {
		for n, interrupted := 1, true; interrupted; n++ {
			clone, steps := disk.CrashClone(vfs.CrashCloneCfg{}), 0
			failing := errorfs.Wrap(clone, errorfs.InjectorFunc(func(op errorfs.Op) error {
				if op.Kind == errorfs.OpFileSync && op.Path == parent ||
					op.Kind == errorfs.OpRename && disk.PathDir(op.Path) == parent {
					if steps++; steps >= n {
						return errorfs.ErrInjected
					}
				}
				return nil
			}))
			_, err := local.Repair(testConfig(failing), accept)
			interrupted = errors.Is(err, errorfs.ErrInjected)
			switch next {
			case "a power cut":
				clone = clone.CrashClone(vfs.CrashCloneCfg{})
			case "a start":
				_ = readBack(clone, nil) // is refused while there is no store
			}
			if r, err := local.Repair(testConfig(clone), accept); err != nil || r.Rows != want.Rows {
				t.Fatalf("after step %d and %s, the second repair returned %+v, %v; want %d rows", n, next, r, err,
					want.Rows)
			}
			testutil.Must(t, readBack(clone, nil))
			if _, err := clone.Stat(want.Kept); err != nil {
				t.Errorf("after step %d and %s, the damaged store is gone: %v", n, next, err)
			}
		}
	}
}

// The server may have used the damaged store after a repair had copied that store and was killed.
func TestRepairUsesNoCopyThatIsOlderThanTheStore(t *testing.T) {
	disk, _ := damagedStore(t, true)
	damageTable(t, disk)
	failing := errorfs.Wrap(disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpRename && op.Path == damageDir {
			return errorfs.ErrInjected
		}
		return nil
	}))
	if _, err := local.Repair(testConfig(failing), local.RepairOptions{Accept: true}); err == nil {
		t.Fatal("the repair succeeded although the store could not be renamed")
	}
	st := testutil.MustGet(openOn(disk))(t)
	testutil.MustGet(st.Commit(t.Context(), 0, batchOf("9/000", "later")))(t)
	testutil.Must(t, st.Close())
	testutil.MustGet(local.Repair(testConfig(disk), local.RepairOptions{Accept: true}))(t)
	testutil.Must(t, readBack(disk, map[string]string{"9/000": "later"}))
}

// damageTable flips a bit in the middle of the largest table.
func damageTable(t *testing.T, disk *vfs.MemFS) {
	files, largest := readDir(t, disk), ""
	for name, p := range files {
		if strings.HasSuffix(name, ".sst") && len(p) > len(files[largest]) {
			largest = name
		}
	}
	p := files[largest]
	testutil.Must(t, rewrite(disk, disk.PathJoin(damageDir, largest), damages["flip"](p, len(p)/2)))
	testutil.Must(t, pebbledb.SyncDir(disk, damageDir))
}

func checkLossy(t *testing.T, disk *vfs.MemFS, rows map[string]string, table bool) {
	before := readDir(t, disk)
	r, err := local.Repair(testConfig(disk), local.RepairOptions{})
	if err != nil || !r.Lossy() {
		t.Fatalf("report %+v, %v, want a loss", r, err)
	}
	if !equalDirs(before, readDir(t, disk)) {
		t.Fatal("the store changed before the loss was accepted")
	}
	if r, err = local.Repair(testConfig(disk), local.RepairOptions{Accept: true}); err != nil {
		t.Fatal(err)
	}
	st := testutil.MustGet(openOn(disk))(t)
	defer st.Close()
	lost := 0
	for k, want := range rows {
		var i int
		_, _ = fmt.Sscanf(k[2:], "%d", &i)
		s := kv.Shard(i % kvtest.Shards)
		v, err := st.Get(t.Context(), s, []byte(k))
		if err == nil && string(v.Data) == want {
			continue
		}
		lost++
		listed := slices.ContainsFunc(r.Lost, func(l local.LostRange) bool {
			return l.Shard == s && k >= string(l.Lower) && (l.Upper == nil || k < string(l.Upper))
		})
		if table && (!listed || !errors.Is(err, kv.ErrNotFound)) {
			t.Errorf("%s is %.10q, %v, and the report does not name it: %+v", k, v.Data, err, r.Lost)
		}
	}
	if lost == 0 {
		t.Errorf("%d of %d rows are lost", lost, len(rows))
	}
	if _, err := st.Commit(t.Context(), 0, batchOf("after", "repair")); err != nil {
		t.Error(err)
	}
	t.Logf("%d of %d rows lost: %+v %v", lost, len(rows), r.Logs, len(r.Lost))
}

func batchOf(k, v string) *kv.Batch {
	b := &kv.Batch{}
	b.Put([]byte(k), []byte(v))
	return b
}
