package mirrorfs_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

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
	dirs := strings.Split(disks, "")
	m, err := mirrorfs.Open(mirrorfs.Config{Dirs: dirs, FS: fsys, Logger: slog.New(slog.DiscardHandler),
		Verify: func(dir string) error {
			st, err := openLocal(fsys, dir)
			if err != nil {
				return err
			}
			return st.Close()
		}})
	if err != nil {
		return nil, err
	}
	return openLocal(m, dirs[0])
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
		if err != nil {
			t.Fatal(err)
		}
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
			if broken.Store(int32(2 * i / rows)); put(i) != nil {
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
