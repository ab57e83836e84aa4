package local_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local"
)

// blobFiles returns the names of the blob files of the store in damageDir, in order, and their total size.
func blobFiles(t *testing.T, fsys vfs.FS) (names []string, size int64) {
	for _, name := range testutil.MustGet(fsys.List(damageDir))(t) {
		if info, err := fsys.Stat(fsys.PathJoin(damageDir, name)); err == nil && strings.HasSuffix(name, ".blob") {
			names, size = append(names, name), size+info.Size()
		}
	}
	slices.Sort(names)
	return names, size
}

// putLarge puts 200 values of 4,000 bytes into shard 0, and writes them to blob files.
func putLarge(t *testing.T, st *local.Store) map[string]string {
	rows := make(map[string]string)
	for i := range 200 {
		k := fmt.Sprintf("%03d", i)
		rows[k] = string(random(4000))
		put(t, st, k, rows[k])
	}
	testutil.MustGet(st.Compact(t.Context()))(t)
	return rows
}

// deleteMost deletes three of four rows, so that every blob file has both garbage and values that are needed.
func deleteMost(t *testing.T, st *local.Store, rows map[string]string) {
	b := new(kv.Batch)
	for i := range len(rows) {
		if i%4 != 0 {
			k := fmt.Sprintf("%03d", i)
			b.Delete([]byte(k))
			delete(rows, k)
		}
	}
	testutil.MustGet(st.Commit(t.Context(), 0, b))(t)
}

func wantAll(t *testing.T, st *local.Store, rows map[string]string) {
	t.Helper()
	for k, v := range rows {
		want(t, st, k, v)
	}
}

// lockedReuse lets the test serialize ReuseForWrite with its own calls.
type lockedReuse struct {
	vfs.FS
	mu *sync.Mutex
}

func (f lockedReuse) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.FS.ReuseForWrite(from, to, c)
}

// The power fails before each change of a file while blob files are rewritten.
func TestRewriteOfBlobFilesSurvivesPowerCuts(t *testing.T) {
	disk, rng := vfs.NewCrashableMem(), rand.New(rand.NewPCG(1, 2))
	var mu sync.Mutex
	var cuts []*vfs.MemFS
	var armed atomic.Bool
	st := open(t, testConfig(errorfs.Wrap(lockedReuse{disk, &mu}, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if armed.Load() && op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
			mu.Lock()
			defer mu.Unlock()
			cuts = append(cuts, disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50 * rng.IntN(3), RNG: rng}))
		}
		return nil
	}))))
	rows := putLarge(t, st)
	deleteMost(t, st, rows)
	armed.Store(true)
	if freed, err := st.Compact(t.Context()); err != nil || freed < 140*4000 {
		t.Fatalf("Compact freed %d bytes (%v), want the 150 deleted values", freed, err)
	}
	testutil.Must(t, st.Close())
	for _, cut := range cuts {
		st := open(t, testConfig(cut))
		wantAll(t, st, rows)
		if _, damaged, err := st.Verify(t.Context()); damaged > 0 || err != nil {
			t.Fatalf("after a power cut, Verify found %v, %v", st.Damaged(), err)
		}
		testutil.Must(t, st.Close())
	}
}

func TestDamagedBlobFileIsReportedWithItsName(t *testing.T) {
	for what, damage := range map[string]func(p []byte) []byte{
		"value": func(p []byte) []byte { p[100] ^= 1; return p },
		"index": func(p []byte) []byte { p[len(p)-50] ^= 1; return p },
	} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { testDamagedBlobFile(t, damage) })
		})
	}
}

func testDamagedBlobFile(t *testing.T, damage func([]byte) []byte) {
	disk := vfs.NewMem()
	st := open(t, testConfig(disk))
	putLarge(t, st)
	synctest.Wait()
	names, _ := blobFiles(t, disk)
	path := disk.PathJoin(damageDir, names[0]) // has the first row
	testutil.Must(t, rewrite(disk, path, damage(readDir(t, disk)[names[0]])))
	if _, damaged, err := st.Verify(t.Context()); damaged != 1 || err != nil || st.Damaged()[0].Path != path {
		t.Errorf("Verify found %v, %v; want %s", st.Damaged(), err, path)
	}
	view := testutil.MustGet(st.View(t.Context(), 0))(t)
	_, viewErr := view.Get([]byte("000"))
	testutil.Must(t, view.Close())
	_, getErr := st.Get(t.Context(), 0, []byte("000"))
	b := batchOf("other", "")
	b.IfValue([]byte("000"), nil)
	_, applyErr := st.Apply(t.Context(), 0, b, 1)
	for _, err := range []error{viewErr, getErr, applyErr} {
		if !errors.Is(err, local.ErrDamaged) || !strings.Contains(err.Error(), path) {
			t.Errorf("reading a damaged value gave %v, want ErrDamaged with the name of the file", err)
		}
	}
	// The file is removed with its last row.
	b = new(kv.Batch)
	b.DeleteRange([]byte("0"), []byte("2"))
	testutil.MustGet(st.Commit(t.Context(), 0, b))(t)
	testutil.MustGet(st.Compact(t.Context()))(t)
	time.Sleep(time.Minute)
	if names, _ := blobFiles(t, disk); len(names) > 0 {
		t.Errorf("the store has no rows, but still the files %v", names)
	}
	testutil.Must(t, st.Close())
}

// failingBlobFiles returns a file system on which an operation on blob files fails while failure is set.
func failingBlobFiles(disk vfs.FS, kind errorfs.OpKind, failure *atomic.Pointer[error]) vfs.FS {
	return errorfs.Wrap(disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if err := failure.Load(); err != nil && op.Kind == kind && strings.HasSuffix(op.Path, ".blob") {
			return *err
		}
		return nil
	}))
}

func TestFailedFlushesLeaveNoBlobFiles(t *testing.T) {
	for _, kind := range []errorfs.OpKind{errorfs.OpFileWrite, errorfs.OpFileSyncData} {
		synctest.Test(t, func(t *testing.T) {
			var failure atomic.Pointer[error]
			disk, rows := vfs.NewMem(), make(map[string]string)
			st := open(t, testConfig(failingBlobFiles(disk, kind, &failure)))
			failure.Store(new(error(syscall.ENOSPC)))
			for i := range 80 { // more than a memtable
				rows[fmt.Sprint(i)] = string(random(4000))
				put(t, st, fmt.Sprint(i), rows[fmt.Sprint(i)])
			}
			time.Sleep(time.Minute)
			synctest.Wait() // an attempt may have ended at this very moment
			if names, _ := blobFiles(t, disk); len(names) > 1 || st.Size(0, nil, nil) > 0 {
				t.Errorf("flushes have failed for a minute, and have left %v, and %d bytes of rows in files", names,
					st.Size(0, nil, nil))
			}
			failure.Store(nil)
			testutil.MustGet(st.Compact(t.Context()))(t)
			wantAll(t, st, rows)
		})
	}
}

func TestFailedRewriteLosesNothing(t *testing.T) {
	for _, kind := range []errorfs.OpKind{errorfs.OpCreate, errorfs.OpFileWrite, errorfs.OpFileSyncData} {
		for _, cause := range []error{syscall.ENOSPC, syscall.EIO} {
			synctest.Test(t, func(t *testing.T) {
				var failure atomic.Pointer[error]
				disk := vfs.NewMem()
				st := open(t, testConfig(failingBlobFiles(disk, kind, &failure)))
				rows := putLarge(t, st)
				deleteMost(t, st, rows)
				failure.Store(&cause)
				time.AfterFunc(5*time.Second, func() { failure.Store(nil) })
				_, _ = st.Compact(t.Context())
				time.Sleep(2 * time.Minute)
				// Only errors with a known result let the store continue.
				if kind == errorfs.OpFileSyncData || kind == errorfs.OpFileWrite && cause == syscall.EIO {
					if !errors.Is(st.Err(), cause) {
						t.Errorf("after %v in operation %d, the error of the store is %v", cause, kind, st.Err())
					}
					wantAll(t, st, rows)
					testutil.Must(t, st.Close())
					st = open(t, testConfig(disk))
				}
				testutil.MustGet(st.Compact(t.Context()))(t)
				time.Sleep(time.Minute)
				wantAll(t, st, rows)
				if _, size := blobFiles(t, disk); size > 60*4000 {
					t.Errorf("after %v in operation %d, the blob files have %d bytes for 50 values", cause, kind, size)
				}
			})
		}
	}
}

// No read meets damage in a value that was deleted, but each scrub would report it.
func TestRepairRemovesDamagedGarbageWithoutLoss(t *testing.T) {
	disk := vfs.NewMem()
	st := open(t, testConfig(disk))
	rows := putLarge(t, st)
	b := new(kv.Batch)
	for _, k := range []string{"000", "001", "002"} { // the first block
		b.Delete([]byte(k))
		delete(rows, k)
	}
	testutil.MustGet(st.Commit(t.Context(), 0, b))(t)
	testutil.Must(t, st.Close())
	names, _ := blobFiles(t, disk)
	testutil.Must(t, rewrite(disk, disk.PathJoin(damageDir, names[0]), damages["flip"](readDir(t, disk)[names[0]], 99)))
	if r, err := local.Repair(testConfig(disk), local.RepairOptions{}); err != nil || r.Lossy() || len(r.Damaged) != 1 {
		t.Fatalf("the report is %+v, %v; want one damaged file and no loss", r, err)
	}
	st = open(t, testConfig(disk))
	wantAll(t, st, rows)
	if _, damaged, err := st.Verify(t.Context()); damaged > 0 || err != nil {
		t.Errorf("after the repair, Verify found %v, %v", st.Damaged(), err)
	}
}

func TestVerifyBlamesNoTableForADamagedManifest(t *testing.T) {
	disk := vfs.NewMem()
	st := open(t, testConfig(disk))
	deleteMost(t, st, putLarge(t, st))
	testutil.MustGet(st.Compact(t.Context()))(t)
	for _, name := range testutil.MustGet(disk.List(damageDir))(t) {
		if strings.HasPrefix(name, "MANIFEST") && !strings.HasSuffix(name, ".copy") {
			f := testutil.MustGet(disk.OpenReadWrite(disk.PathJoin(damageDir, name), vfs.WriteCategoryUnspecified))(t)
			testutil.MustGet(f.WriteAt([]byte("damage"), testutil.MustGet(f.Stat())(t).Size()/2))(t)
			testutil.Must(t, f.Close())
		}
	}
	if files, damaged, err := st.Verify(t.Context()); files == 0 || damaged > 0 || err != nil {
		t.Errorf("Verify read %d files, and found %v, %v", files, st.Damaged(), err)
	}
}
