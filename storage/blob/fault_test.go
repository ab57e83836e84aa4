package blob_test

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobref"
)

// nth makes the nth write operation on paths that contain part fail. If sticky is set, all later ones fail too.
type nth struct {
	part   string
	n      int64
	sticky bool
	err    error

	seen  atomic.Int64
	fired atomic.Bool
	off   atomic.Bool
}

func (i *nth) String() string { return "nth" }

func (i *nth) MaybeError(op errorfs.Op) error {
	if i.off.Load() || op.Kind.ReadOrWrite() != errorfs.OpIsWrite || op.Kind == errorfs.OpFileClose ||
		!strings.Contains(op.Path, i.part) {
		return nil
	}
	if k := i.seen.Add(1); k == i.n || i.sticky && k > i.n {
		i.fired.Store(true)
		return i.err
	}
	return nil
}

// ownProcess is set in a separate process for a single test, which does not check for leaked goroutines.
const ownProcess = "BLOB_TEST_OWN_PROCESS"

// script performs all kinds of operations and returns the acknowledged blobs. It continues after errors.
func script(t *testing.T, d *blob.Device) (kept []blobref.Ref, failures []error) {
	ctx := t.Context()
	note := func(err error) bool {
		if err != nil {
			failures = append(failures, err)
		}
		return err == nil
	}
	for i := range 24 {
		b := ref(1, []int64{100, 9_000, 40_000}[i%3])
		err := put(ctx, d, b, 40_000)
		if note(err) {
			kept = append(kept, b)
		} else if !errors.Is(err, blob.ErrNoSpace) && !errors.Is(err, blob.ErrFailed) {
			t.Errorf("put: %v", err)
		}
		if i%5 == 4 && len(kept) > 0 {
			// If a deletion fails, it is unknown whether it happened. So the blob is removed from kept in any case.
			_ = note(d.Delete(ctx, kept[0]))
			kept = kept[1:]
		}
		if i%8 == 7 {
			_, err := d.Compact(ctx, blob.CompactOptions{MinDead: 0.01})
			note(err)
		}
	}
	return kept, failures
}

// TestWriteErrorsLoseNoAcknowledgedBlob runs the script once for every write operation on segments and directories, and
// lets this operation fail. No acknowledged blob may be lost. If the device cannot know what is on disk, it must return
// an error. Without the tag long, the test takes every third operation.
func TestWriteErrorsLoseNoAcknowledgedBlob(t *testing.T) {
	for _, errno := range []syscall.Errno{syscall.EIO, syscall.ENOSPC} {
		for _, sticky := range []bool{false, true} {
			fired, step := 0, testutil.Size[int64](3, 1)
			for n := int64(1); ; n += step {
				mem := vfs.NewMem()
				inj := &nth{part: "segments", n: n, sticky: sticky, err: errno}
				o := options(errorfs.Wrap(mem, inj))
				o.SegmentSize, o.SmallLimit, o.Preallocate = 64<<10, 8<<10, 16<<10
				d, err := blob.Open(t.Context(), o)
				if err != nil {
					if !inj.fired.Load() {
						t.Fatal(err)
					}
					continue // the device did not open, so nothing was acknowledged
				}
				kept, failures := script(t, d)
				for _, err := range failures {
					if !errors.Is(err, errno) && !errors.Is(err, blob.ErrFailed) {
						t.Errorf("op %d: %v", n, err)
					}
				}
				if !inj.fired.Load() {
					if len(failures) > 0 {
						t.Fatalf("failures without a fault: %v", failures)
					}
					_ = d.Close()
					break
				}
				fired++
				for _, b := range kept { // reads must still work
					if err := get(t.Context(), d, b); err != nil {
						t.Errorf("op %d: read after the fault: %v", n, err)
					}
				}
				if err := d.Usage().Failed; err != nil {
					if _, err := d.Create(t.Context(), ref(1, 1), nil); !errors.Is(err, blob.ErrFailed) {
						t.Errorf("op %d: a failed device takes writes: %v", n, err)
					}
				}
				inj.off.Store(true)
				_ = d.Close()
				o.FS = mem
				r := open(t, o)
				r.check(kept...)
				for _, b := range r.list() {
					if err := r.Verify(t.Context(), b, nil); err != nil {
						t.Errorf("op %d: listed: %v", n, err)
					}
				}
				if n%4 == 0 {
					script(t, r.Device)
				}
				_ = r.Close()
			}
			t.Logf("%v sticky=%v: %d faults", errno, sticky, fired)
			if fired < int(50/step) {
				t.Errorf("only %d faults", fired)
			}
		}
	}
}

func TestHealthyIndexIsKeptWhenDescriptorsRunOut(t *testing.T) {
	mem := vfs.NewMem()
	r := open(t, options(mem))
	r.put(ref(1, 1000))
	testutil.Must(t, r.Close())
	_, err := blob.Open(t.Context(), options(errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpOpen && strings.Contains(op.Path, "OPTIONS") {
			return syscall.EMFILE
		}
		return nil
	}))))
	if !errors.Is(err, syscall.EMFILE) || strings.Contains(mem.String(), ".damaged") {
		t.Errorf("Open returned %v, and left these files:\n%s", err, mem)
	}
}

// TestDeviceFailsAfterAFailedSync checks that a device fails after a failed sync, because it is unknown which data is
// on disk.
func TestDeviceFailsAfterAFailedSync(t *testing.T) {
	mem := vfs.NewMem()
	var bad atomic.Bool
	o := options(errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if bad.Load() && op.Kind == errorfs.OpFileSyncData && strings.Contains(op.Path, "segments") {
			return syscall.EIO
		}
		return nil
	})))
	r := open(t, o)
	a, b := ref(1, 1000), ref(1, 1000)
	r.put(a)
	bad.Store(true)
	if err := put(t.Context(), r.Device, b, 100); !errors.Is(err, blob.ErrFailed) {
		t.Fatalf("commit with a failed sync: %v", err)
	}
	bad.Store(false)
	r.absent(b)
	for _, err := range []error{
		put(t.Context(), r.Device, ref(1, 1), 1), r.Delete(t.Context(), a), r.Quarantine(t.Context(), a), r.Sync(),
		r.Usage().Failed,
	} {
		if !errors.Is(err, blob.ErrFailed) {
			t.Errorf("write on a failed device: %v", err)
		}
	}
	r.check(a)
	r.reopen()
	r.check(a)
	r.put(ref(1, 1))
}

// TestIndexWriteErrorFailsOnlyTheDevice makes writes to the log of the index fail. Pebble would end the process, but
// only the device must fail. A panic in Pebble leaves goroutines behind, so the test runs in a separate process.
func TestIndexWriteErrorFailsOnlyTheDevice(t *testing.T) {
	if os.Getenv(ownProcess) == "" {
		c := exec.Command(os.Args[0], "-test.run=^TestIndexWriteErrorFailsOnlyTheDevice$", "-test.v")
		c.Env = append(os.Environ(), ownProcess+"=1")
		if out, err := c.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return
	}
	for n := int64(1); ; n++ {
		mem := vfs.NewMem()
		inj := &nth{part: ".log", n: 1 << 60, sticky: true, err: syscall.EIO}
		o := options(errorfs.Wrap(mem, inj))
		r := open(t, o)
		a := ref(1, 1000)
		r.put(a)
		inj.seen.Store(inj.n - n)
		kept, failures := script(t, r.Device)
		if !inj.fired.Load() {
			if n < 5 {
				t.Errorf("only %d faults", n)
			}
			break
		}
		if len(failures) > 0 != errors.Is(r.Usage().Failed, blob.ErrFailed) {
			t.Fatalf("%d: failed state %v, calls failed %v", n, r.Usage().Failed, failures)
		}
		r.check(a)
		r.check(kept...)
		inj.off.Store(true)
		if err := r.Close(); err != nil {
			t.Logf("%d: close: %v", n, err)
		}
		o.FS = mem
		r = open(t, o)
		r.check(a)
		r.check(kept...)
		_ = r.Close()
	}
}

// lossyFS ignores syncs of segments while drop is set. This simulates a process that is killed before a sync.
type lossyFS struct {
	crashFS
	drop *atomic.Bool
}

func (f lossyFS) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	file, err := f.crashFS.OpenReadWrite(name, c, o...)
	return lossyFile{file, f.drop}, err
}

func (f lossyFS) Lock(string) (io.Closer, error) { return nopLock{}, nil }

type nopLock struct{}

func (nopLock) Close() error { return nil }

type lossyFile struct {
	vfs.File
	drop *atomic.Bool
}

func (f lossyFile) SyncData() error {
	if f.drop.Load() {
		return nil
	}
	return f.File.SyncData()
}

// TestRecoveredBlobsSurviveALaterPowerCut checks data that a killed process wrote but did not sync. The next start
// finds it and must sync it before it adds it to the index.
func TestRecoveredBlobsSurviveALaterPowerCut(t *testing.T) {
	mem := vfs.NewCrashableMem()
	var drop atomic.Bool
	o := options(lossyFS{crashFS{mem}, &drop})
	killed := open(t, o) // not closed before the crash
	a, b := ref(1, 1000), ref(1, 150_000)
	killed.put(a)
	drop.Store(true)
	killed.put(b) // as if the process had been killed just before the sync, if the index were written after it
	early := mem.CrashClone(vfs.CrashCloneCfg{})
	drop.Store(false)

	// Restore the older index: the entry for b was not synced either.
	testutil.Must(t, mem.RemoveAll("dev/index"))
	copyTree(t, early, mem, "dev/index")
	next := open(t, o)
	next.check(a)
	found := len(next.list())
	if found != 2 {
		t.Fatalf("%d blobs found after the kill, want 2", found)
	}
	testutil.Must(t, next.Sync())
	o.FS = crashFS{mem.CrashClone(vfs.CrashCloneCfg{})}
	last := open(t, o)
	last.check(a, b)
}

// copyTree copies the files of a directory.
func copyTree(t *testing.T, from, to vfs.FS, dir string) {
	t.Helper()
	names := testutil.MustGet(from.List(dir))(t)
	testutil.Must(t, to.MkdirAll(dir, 0o700))
	for _, n := range names {
		testutil.Must(t, vfs.CopyAcrossFS(from, from.PathJoin(dir, n), to, to.PathJoin(dir, n)))
	}
}

// TestConcurrentWritersShareASync checks that concurrent writers share a sync.
func TestConcurrentWritersShareASync(t *testing.T) {
	slow := slowFS{vfs.NewMem()}
	r := open(t, options(slow))
	before := r.Usage().Syncs
	var wg sync.WaitGroup
	for range 64 {
		wg.Go(func() {
			if err := put(t.Context(), r.Device, ref(1, 100), 100); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	if n := r.Usage().Syncs - before; n > 16 {
		t.Errorf("64 writers took %d syncs", n)
	}
}

type slowFS struct{ vfs.FS }

func (f slowFS) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	file, err := f.FS.OpenReadWrite(name, c, o...)
	return slowFile{file}, err
}

type slowFile struct{ vfs.File }

// SyncData takes long enough for writers to gather, also on a busy machine.
func (f slowFile) SyncData() error { time.Sleep(100 * time.Millisecond); return f.File.SyncData() }
