package mirrorfs_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/kvtest"
	"github.com/aureole-cloud/aureole/storage/kv/local"
	"github.com/aureole-cloud/aureole/storage/pebbledb/mirrorfs"
)

var flags = kvtest.AddFlags(flag.CommandLine)

func openLocal(fsys vfs.FS, dir string) (*local.Store, error) {
	c := local.Default(dir)
	c.FS, c.Shards, c.CacheBytes, c.MemTableBytes, c.WatchBatches =
		fsys, kvtest.Shards, 2<<20, 256<<10, kvtest.KeptEvents
	_, err := fsys.Stat(mirrorfs.EpochFile(dir))
	c.MustExist = err == nil
	return local.Open(c)
}

// open opens a store on the disks whose names are the letters of disks.
func open(fsys vfs.FS, disks string) (kv.Store, error) {
	m, st, err := openMirror(fsys, disks)
	if err != nil {
		return nil, err
	}
	for dir := range strings.SplitSeq(disks, "") {
		err = errors.Join(err, m.Attach(context.Background(), dir), m.Shrink(mirrorfs.Replicas, nil))
	}
	return st, err
}

func openMirror(fsys vfs.FS, disks string) (*mirrorfs.FS, kv.Store, error) {
	dirs := strings.Split(disks, "")
	m, err := mirrorfs.Open(context.Background(), mirrorfs.Config{
		Dirs: dirs, FS: fsys, Logger: slog.New(slog.DiscardHandler),
		Verify: func(dir string) error {
			st, err := openLocal(fsys, dir)
			if err != nil {
				return err
			}
			return st.Close()
		}})
	if err != nil {
		return nil, nil, err
	}
	st, err := openLocal(m, dirs[0])
	return m, st, err
}

// After each power cut the disks come in another order, and one may be missing.
func TestCrash(t *testing.T) {
	orders := []string{"abc"}
	kvtest.RunCrash(t, func(fsys vfs.FS) (kv.Store, error) {
		disks := orders[rand.N(len(orders))]
		orders = []string{"abc", "cba", "ab", "bc", "ca", "ba", "cb", "ac"}
		return open(fsys, disks)
	}, flags)
}

func TestDisksFail(t *testing.T) {
	for _, order := range []string{"abc", "bca", "cab"} {
		disk := vfs.NewCrashableMem()
		var broken atomic.Int32 // number of broken disks, taken from order
		st, err := open(errorfs.Wrap(disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Path != "" && strings.Contains(order[:broken.Load()], op.Path[:1]) {
				return syscall.EIO
			}
			return nil
		})), "abc")
		testutil.Must(t, err)
		const rows = 200
		put := func(i int) error {
			b := new(kv.Batch)
			b.Put(fmt.Append(nil, i), make([]byte, 10_000))
			_, err := st.Commit(context.Background(), 1, b)
			return err
		}
		read := func(st kv.Store, when string) {
			for i := range rows {
				if _, err := st.Get(t.Context(), 1, fmt.Append(nil, i)); err != nil {
					t.Fatalf("row %d %s: %v", i, when, err)
				}
			}
		}
		for i := range rows {
			broken.Store(int32(2 * i / rows))
			if put(i) != nil {
				t.Fatalf("commit %d while disk %c fails: %v", i, order[0], put(i))
			}
		}
		read(st, "without disk "+order[:1])
		broken.Store(2)
		for i := 0; put(rows) == nil; i++ { // errorfs does not see the writes to a log that is reused
			if i == rows {
				t.Fatal("commits succeed on a single disk")
			}
		}
		_ = st.Close()
		if _, err := open(disk, order[:1]+"xy"); !errors.Is(err, mirrorfs.ErrNoQuorum) {
			t.Errorf("the outdated copy and two new disks: %v, want ErrNoQuorum", err)
		}
		after := disk.CrashClone(vfs.CrashCloneCfg{})
		for _, disks := range []string{order[:2] + "x", "x" + order[:1]} {
			if st, err = open(after, disks); err != nil {
				t.Fatal(err)
			}
			read(st, "from the disks "+disks)
			_ = st.Close()
		}
	}
}

// The store moves over many disks under writes. After each step the power is cut, and the oldest disk is lost.
func TestReplicaThatJoinsUnderWritesHasEveryCommit(t *testing.T) {
	const disks = "abcdefgh"
	disk := vfs.NewCrashableMem()
	m, st, err := openMirror(disk, "a")
	testutil.Must(t, err)
	defer st.Close()
	rows := 0
	for i := 1; i < len(disks); i++ {
		attached := make(chan error, 1)
		go func() { attached <- m.Attach(t.Context(), disks[i:i+1]) }()
		for after := 0; after < 20; after, rows = after+len(attached), rows+1 {
			b := new(kv.Batch)
			b.Put(fmt.Append(nil, rows), make([]byte, 5000))
			testutil.MustGet(st.Commit(t.Context(), 1, b))(t)
		}
		testutil.Must(t, <-attached)
		if i < 2 {
			continue
		}
		testutil.Must(t, m.Shrink(mirrorfs.Replicas, strings.Split(disks[i-2:i+1], "")))
		after := testutil.MustGet(open(disk.CrashClone(vfs.CrashCloneCfg{}), disks[i:i+1]+disks[i-1:i]))(t)
		for row := range rows {
			if _, err := after.Get(t.Context(), 1, fmt.Append(nil, row)); err != nil {
				t.Fatalf("row %d of %d on disk %c: %v", row, rows, disks[i], err)
			}
		}
		testutil.Must(t, after.Close())
	}
	if _, err := open(disk.CrashClone(vfs.CrashCloneCfg{}), "ad"); !errors.Is(err, mirrorfs.ErrNoQuorum) {
		t.Errorf("two disks that were given up long ago: %v, want ErrNoQuorum", err)
	}
}

func TestOnlyADiskThatIsSlowerThanTheOthersIsLeftOut(t *testing.T) {
	for slow, want := range map[string]string{"a": "bc", "c": "ab", "ab": "abc", "abc": "abc"} {
		synctest.Test(t, func(t *testing.T) {
			var hangs atomic.Bool
			disk := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
				if hangs.Load() && strings.Contains(slow, op.Path[:1]) {
					time.Sleep(time.Minute)
				}
				return nil
			}))
			m := testutil.MustGet(mirrorfs.Open(t.Context(), mirrorfs.Config{
				Dirs: []string{"a"}, FS: disk, Logger: slog.New(slog.DiscardHandler),
			}))(t)
			testutil.Must(t, m.MkdirAll("a", 0o700))
			f := testutil.MustGet(m.Create("a/f", vfs.WriteCategoryUnspecified))(t)
			testutil.Must(t, errors.Join(m.Attach(t.Context(), "b"), m.Attach(t.Context(), "c")))
			testutil.Must(t, f.Sync()) // opens the file everywhere
			hangs.Store(true)
			testutil.MustGet(f.Stat())(t)
			testutil.MustGet(f.Write([]byte("x")))(t)
			if got := strings.Join(m.InUse(), ""); got != want {
				t.Errorf("with the slow disks %s, %s are in use, want %s", slow, got, want)
			}
			hangs.Store(false)
			if err := m.Attach(t.Context(), slow[:1]); len(slow) == 1 && !errors.Is(err, mirrorfs.ErrHangs) {
				t.Errorf("attaching disk %s while a call to it hangs: %v, want ErrHangs", slow, err)
			}
			time.Sleep(time.Hour)
			if err := m.Attach(t.Context(), slow[:1]); err != nil || !slices.Contains(m.InUse(), slow[:1]) {
				t.Errorf("attaching disk %s when it works again: %v, and %v are in use", slow, err, m.InUse())
			}
		})
	}
}
