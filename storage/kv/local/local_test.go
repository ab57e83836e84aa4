package local_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local"
)

func open(t *testing.T, cfg local.Config) *local.Store {
	t.Helper()
	st := testutil.MustGet(local.Open(cfg))(t)
	t.Cleanup(func() {
		if err := st.Close(); err != nil {
			t.Error(err)
		}
	})
	return st
}

func put(t *testing.T, st kv.Store, key, value string) {
	t.Helper()
	testutil.Must(t, tryPut(context.Background(), st, key, value))
}

func tryPut(ctx context.Context, st kv.Store, key, value string) error {
	var b kv.Batch
	b.Put([]byte(key), []byte(value))
	_, err := st.Commit(ctx, 0, &b)
	return err
}

func want(t *testing.T, st kv.Store, key, value string) {
	t.Helper()
	v, err := st.Get(context.Background(), 0, []byte(key))
	if err != nil || string(v.Data) != value {
		t.Fatalf("%s is %q, %v, want %q", key, v.Data, err, value)
	}
}

func TestOpenStoreIsLocked(t *testing.T) {
	mem := testConfig(vfs.NewMem())
	disk := testConfig(nil)
	disk.Dir = filepath.Join(t.TempDir(), "deep", "kv")
	for _, cfg := range []local.Config{mem, disk} {
		st := testutil.MustGet(local.Open(cfg))(t)
		if _, err := local.Open(cfg); !errors.Is(err, local.ErrLocked) {
			t.Errorf("second open: %v, want ErrLocked", err)
		}
		put(t, st, "a", "still works")
		testutil.Must(t, st.Close())
		want(t, open(t, cfg), "a", "still works")
	}
}

func TestOpenFailsInAnUnwritableDirectory(t *testing.T) {
	cfg := testConfig(nil)
	file := filepath.Join(t.TempDir(), "file")
	testutil.Must(t, os.WriteFile(file, nil, 0o600))
	cfg.Dir = filepath.Join(file, "kv")
	var pe *fs.PathError
	if _, err := local.Open(cfg); !errors.As(err, &pe) || errors.Is(err, local.ErrLocked) {
		t.Errorf("got %v, want a path error", err)
	}
}

func TestNewerFormatIsRefused(t *testing.T) {
	fsys := vfs.NewMem()
	cfg := testConfig(fsys)
	st, err := local.Open(cfg)
	testutil.Must(t, err)
	testutil.Must(t, st.Close())
	setFormat := func(json string) {
		db, err := pebble.Open(cfg.Dir, &pebble.Options{FS: fsys, FormatMajorVersion: pebble.FormatNewest})
		testutil.Must(t, err)
		testutil.Must(t, db.Set([]byte("\xff\xff\x00format"), []byte(json), pebble.Sync))
		testutil.Must(t, db.Close())
	}
	setFormat(`{"version":99,"shards":4}`)
	if _, err := local.Open(cfg); !errors.Is(err, local.ErrNewerFormat) {
		t.Errorf("newer format: %v", err)
	}
	setFormat(`{"version":1,"shards":5}`)
	if _, err := local.Open(cfg); !errors.Is(err, local.ErrShardMismatch) {
		t.Errorf("other number of shards: %v", err)
	}
	cfg.Shards = 0
	if st, err = local.Open(cfg); err != nil || st.Shards() != 5 {
		t.Fatalf("open with the shards that are there: %v", err)
	}
	testutil.Must(t, st.Close())

	names, err := fsys.List(cfg.Dir)
	testutil.Must(t, err)
	for _, name := range names {
		if strings.HasPrefix(name, "marker.format-version.") {
			newer := name[:strings.LastIndex(name, ".")] + ".999"
			testutil.Must(t, fsys.Rename(fsys.PathJoin(cfg.Dir, name), fsys.PathJoin(cfg.Dir, newer)))
		}
	}
	if _, err := local.Open(cfg); !errors.Is(err, local.ErrNewerFormat) {
		t.Errorf("newer Pebble: %v", err)
	}
}

func TestConfigValidate(t *testing.T) {
	for name, change := range map[string]func(*local.Config){
		"no dir":     func(c *local.Config) { c.Dir = "" },
		"shards":     func(c *local.Config) { c.Shards = 1 << 20 },
		"cache":      func(c *local.Config) { c.CacheBytes = 0 },
		"memtable":   func(c *local.Config) { c.MemTableBytes = 1 },
		"interval":   func(c *local.Config) { c.SpaceInterval = 0 },
		"watch":      func(c *local.Config) { c.WatchBatches = 0 },
		"close time": func(c *local.Config) { c.CloseTimeout = 0 },
	} {
		cfg := testConfig(vfs.NewMem())
		change(&cfg)
		if st, err := local.Open(cfg); err == nil {
			_ = st.Close()
			t.Errorf("%s: accepted", name)
		}
	}
	cfg := testConfig(vfs.NewMem())
	cfg.Shards = 0
	if _, err := local.Open(cfg); err == nil {
		t.Error("a new store with 0 shards was made")
	}
}

// TestPutsAreRefusedBelowTheReserve lets the free space fall below the reserve and rise again.
func TestPutsAreRefusedBelowTheReserve(t *testing.T) {
	fsys := vfs.NewMem()
	space := func(free uint64) { fsys.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: free, TotalBytes: 1 << 40}) }
	space(10 << 20)
	cfg := testConfig(fsys)
	cfg.ReserveBytes = 8 << 20
	cfg.SpaceInterval = time.Millisecond
	st := open(t, cfg)
	ctx := context.Background()
	put(t, st, "a", "1")
	space(7 << 20)
	testutil.Eventually(t, "puts are refused", func() bool {
		return errors.Is(tryPut(ctx, st, "b", "1"), kv.ErrNoSpace)
	})
	want(t, st, "a", "1")
	commit := func(build func(*kv.Batch)) error {
		var b kv.Batch
		build(&b)
		_, err := st.Commit(ctx, 0, &b)
		return err
	}
	if err := commit(func(b *kv.Batch) {
		b.Delete([]byte("a"))
		b.Put([]byte("gc/a"), []byte("collect"))
	}); err != nil {
		t.Errorf("a delete with a small put: %v", err)
	}
	if err := commit(func(b *kv.Batch) {
		b.DeleteRange([]byte("x"), []byte("y"))
		b.Add([]byte("n"), -1)
	}); err != nil {
		t.Errorf("a range delete: %v", err)
	}
	if err := commit(func(b *kv.Batch) {
		b.Delete([]byte("a"))
		b.Put([]byte("big"), make([]byte, 1<<20))
	}); !errors.Is(err, kv.ErrNoSpace) {
		t.Errorf("a delete with a large put: %v", err)
	}
	if u := st.Usage(); u.Refused == 0 || u.FreeBytes != 7<<20 {
		t.Errorf("usage %+v", u)
	}
	for free, lowest := range map[uint64]kv.Reserve{7 << 20: kv.ReserveHalf, 3 << 20: kv.ReserveAll} {
		space(free)
		testutil.Eventually(t, "the store measures the space", func() bool { return st.Usage().FreeBytes == free })
		for level := range kv.ReserveAll + 1 {
			if err := tryPut(kv.WithReserve(ctx, level), st, "state", "1"); (err == nil) != (level >= lowest) {
				t.Errorf("a put at level %d with %d bytes free: %v, want success from level %d", level, free, err, lowest)
			}
		}
	}
	space(8<<20 + 1) // still refused: the free space must be clearly above the reserve
	time.Sleep(10 * time.Millisecond)
	if err := tryPut(ctx, st, "b", "1"); !errors.Is(err, kv.ErrNoSpace) {
		t.Errorf("just above the reserve: %v", err)
	}
	space(20 << 20)
	testutil.Eventually(t, "puts go on", func() bool { return tryPut(ctx, st, "b", "1") == nil })
	if st.Err() != nil {
		t.Errorf("lack of space is a failure: %v", st.Err())
	}
}

func TestCheckpoint(t *testing.T) {
	fsys := vfs.NewMem()
	cfg := testConfig(fsys)
	st := open(t, cfg)
	put(t, st, "a", "1")
	testutil.Must(t, st.Checkpoint("copy"))
	put(t, st, "a", "2")
	if err := st.Checkpoint("copy"); err == nil {
		t.Error("a checkpoint was written over another")
	}
	cfg.Dir = "copy"
	copied := open(t, cfg)
	want(t, copied, "a", "1")
	put(t, copied, "b", "only here")
	want(t, st, "a", "2")
	if _, err := st.Get(context.Background(), 0, []byte("b")); !errors.Is(err, kv.ErrNotFound) {
		t.Errorf("the store has what was put into its copy: %v", err)
	}
}

// TestCheckpointOfDamagedStore damages files while the store is open. Only a copy can notice this. Rows that a damaged
// log has lost are still in memory. For a damaged manifest, the error contains its name.
func TestCheckpointOfDamagedStore(t *testing.T) {
	fsys := vfs.NewMem()
	cfg := testConfig(fsys)
	st := open(t, cfg)
	for i := range 20 {
		put(t, st, fmt.Sprint("key", i), "value")
	}
	hurt := func(kind string, at int64) {
		names := testutil.MustGet(fsys.List(cfg.Dir))(t)
		for _, name := range names {
			if !strings.Contains(name, kind) || strings.HasPrefix(name, "marker.") || strings.HasSuffix(name, ".copy") {
				continue
			}
			f := testutil.MustGet(fsys.OpenReadWrite(fsys.PathJoin(cfg.Dir, name), vfs.WriteCategoryUnspecified))(t)
			testutil.MustGet(f.WriteAt([]byte{0xff, 0xff}, at))(t)
			_ = f.Close()
		}
	}
	hurt(".log", 300)
	testutil.Must(t, st.Checkpoint("copy"))
	copied := cfg
	copied.Dir = "copy"
	c := open(t, copied)
	for i := range 20 {
		want(t, c, fmt.Sprint("key", i), "value")
	}
	hurt("MANIFEST", 20)
	if err := st.Checkpoint("copy2"); !errors.Is(err, local.ErrDamaged) || !strings.Contains(err.Error(), "MANIFEST-") {
		t.Errorf("checkpoint with a damaged manifest: %v", err)
	}
}

// stubborn is a file system on which no table can be created while broken is set.
type stubborn struct {
	vfs.FS
	broken atomic.Bool
}

func (s *stubborn) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if s.broken.Load() && strings.HasSuffix(name, ".sst") {
		return nil, &fs.PathError{Op: "create", Path: name, Err: syscall.EIO}
	}
	return s.FS.Create(name, c)
}

// TestCommitsWaitWhileFlushesFail checks commits while flushes fail. They must wait without filling the memory, stop
// when their context is done, and continue after flushes succeed again. Close must not block.
func TestCommitsWaitWhileFlushesFail(t *testing.T) {
	fsys := &stubborn{FS: vfs.NewMem()}
	cfg := testConfig(fsys)
	st := open(t, cfg)
	fsys.broken.Store(true)
	value := strings.Repeat("v", 16<<10)
	// The store measures the pressure in the background, so any of these commits may be the first to wait.
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	wg.Go(func() {
		for range 16 * int(cfg.MemTableBytes) / len(value) {
			if err := tryPut(ctx, st, "k", value); err != nil {
				if !errors.Is(err, context.Canceled) {
					t.Errorf("commit while flushes fail: %v", err)
				}
				return
			}
		}
	})
	// The first stall is that of the index shards, and the second that of the control shard, which the test writes.
	testutil.Eventually(t, "commits wait before 16 memtables are full", func() bool { return st.Usage().Stalls > 1 })
	cancel()
	wg.Wait()
	short, cancelShort := context.WithTimeout(context.Background(), 20*time.Millisecond)
	defer cancelShort()
	if err := tryPut(short, st, "k", value); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("commit under pressure: %v", err)
	}
	want(t, st, "k", value)
	fsys.broken.Store(false)
	put(t, st, "k", "after")
	want(t, st, "k", "after")

	fsys.broken.Store(true)
	wg.Go(func() {
		for {
			if err := tryPut(context.Background(), st, "k", value); err != nil {
				if !errors.Is(err, kv.ErrClosed) {
					t.Errorf("commit while the store closes: %v", err)
				}
				return
			}
		}
	})
	testutil.Eventually(t, "commits wait again", func() bool {
		short, cancel := context.WithTimeout(context.Background(), 20*time.Millisecond)
		defer cancel()
		err := tryPut(short, st, "k", value)
		return errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, kv.ErrUnknownOutcome)
	})
	if err := st.Close(); err != nil {
		t.Error(err)
	}
}

// TestCloseKeepsTheFilesOfAnOpenView checks that Close does not close files that a view still uses.
func TestCloseKeepsTheFilesOfAnOpenView(t *testing.T) {
	cfg := testConfig(vfs.NewMem())
	cfg.CloseTimeout = 20 * time.Millisecond
	st := testutil.MustGet(local.Open(cfg))(t)
	put(t, st, "a", "1")
	v := testutil.MustGet(st.View(context.Background(), 0))(t)
	if err := st.Close(); err == nil {
		t.Fatal("closed under an open view")
	}
	if got, err := v.Get([]byte("a")); err != nil || string(got.Data) != "1" {
		t.Errorf("the view reads %q, %v", got.Data, err)
	}
	if err := v.Close(); err != nil {
		t.Error(err)
	}
	if err := st.Close(); err != nil {
		t.Errorf("closing again: %v", err)
	}
	want(t, open(t, cfg), "a", "1")
}

// unsyncedCopy copies a store as a killed process leaves it. All files exist, but the data of logs and manifests was
// not synced.
func unsyncedCopy(t *testing.T, from vfs.FS, dir string) *vfs.MemFS {
	t.Helper()
	to := vfs.NewCrashableMem()
	testutil.Must(t, to.MkdirAll(dir, 0o700))
	names := testutil.MustGet(from.List(dir))(t)
	for _, name := range names {
		if name == "LOCK" {
			continue
		}
		path := from.PathJoin(dir, name)
		in := testutil.MustGet(from.Open(path))(t)
		var data bytes.Buffer
		testutil.MustGet(data.ReadFrom(in))(t)
		_ = in.Close()
		out := testutil.MustGet(to.Create(path, vfs.WriteCategoryUnspecified))(t)
		sync := !strings.HasSuffix(name, ".log")
		testutil.MustGet(out.Write(data.Bytes()))(t)
		if sync {
			testutil.Must(t, out.Sync())
		}
		_ = out.Close()
	}
	for d := dir; ; d = to.PathDir(d) {
		f := testutil.MustGet(to.OpenDir(d))(t)
		testutil.Must(t, f.Sync())
		_ = f.Close()
		if d == to.PathDir(d) {
			return to
		}
	}
}

// TestOpenMakesReplayedRowsDurable kills a process, reads rows from its log with a new one, and then cuts the power.
// The rows that were read must still exist.
func TestOpenMakesReplayedRowsDurable(t *testing.T) {
	first := vfs.NewMem()
	st := open(t, testConfig(first))
	put(t, st, "a", "1")
	disk := unsyncedCopy(t, first, testConfig(nil).Dir)

	second := testutil.MustGet(local.Open(testConfig(disk)))(t)
	want(t, second, "a", "1")
	cut := disk.CrashClone(vfs.CrashCloneCfg{})
	testutil.Must(t, second.Close())
	want(t, open(t, testConfig(cut)), "a", "1")
}

// TestOpenSyncsBeforeReading cuts the power while the second process opens the store. It must sync the files that it
// found before it changes anything.
func TestOpenSyncsBeforeReading(t *testing.T) {
	first := vfs.NewMem()
	st := open(t, testConfig(first))
	put(t, st, "a", "1")
	disk := unsyncedCopy(t, first, testConfig(nil).Dir)
	var cut *vfs.MemFS
	watch := &onCreate{FS: disk, first: func() { cut = disk.CrashClone(vfs.CrashCloneCfg{}) }}
	second := testutil.MustGet(local.Open(testConfig(watch)))(t)
	testutil.Must(t, second.Close())
	if cut == nil {
		t.Fatal("opening made no file")
	}
	want(t, open(t, testConfig(cut)), "a", "1")
}

type onCreate struct {
	vfs.FS
	first func()
	once  sync.Once
}

func (o *onCreate) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if !strings.HasSuffix(name, "LOCK") {
		o.once.Do(o.first)
	}
	return o.FS.Create(name, c)
}

// TestPebbleMessagesAreLoggedAtDebugLevel checks that messages from Pebble are only logged at level debug.
func TestPebbleMessagesAreLoggedAtDebugLevel(t *testing.T) {
	var out lockedBuffer
	cfg := testConfig(vfs.NewMem())
	cfg.Logger = slog.New(slog.NewTextHandler(&out, nil))
	st := open(t, cfg)
	for range 100 {
		put(t, st, "k", strings.Repeat("v", 16<<10))
	}
	if s := out.String(); s != "" && !strings.Contains(s, "commits are waiting") {
		t.Errorf("at info level the store wrote:\n%s", s)
	}
}

type lockedBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *lockedBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *lockedBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}
