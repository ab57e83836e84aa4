package blob_test

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobref"
)

func openOnDisk(t *testing.T) *rig {
	o := options(vfs.Default)
	o.Dir, o.SegmentSize = filepath.Join(t.TempDir(), "dev"), 16<<20
	return open(t, o)
}

// allocated returns the bytes that the file system has allocated for the segments.
func (r *rig) allocated() (sum int64) {
	for _, name := range testutil.MustGet(filepath.Glob(r.o.Dir + "/segments/*"))(r.t) {
		var st unix.Stat_t
		testutil.Must(r.t, unix.Stat(name, &st))
		sum += st.Blocks * 512
	}
	return sum
}

func (r *rig) reclaim() int64 { return testutil.MustGet(r.Reclaim(r.t.Context()))(r.t) }

// reclaimAll calls Reclaim until nothing is dead, because the kernel may hold a page for a moment.
func (r *rig) reclaimAll() {
	r.t.Helper()
	testutil.Eventually(r.t, "no dead space", func() bool { r.reclaim(); return r.Usage().Dead == 0 })
}

func TestReclaimFreesDeletedAndAbortedBlobs(t *testing.T) {
	r := openOnDisk(t)
	var kept, deleted []blobref.Ref
	for round := range 10 {
		for _, size := range []int64{30_000, 700_000} {
			a, b, c := ref(1, size), ref(2, size), ref(3, size)
			r.put(a, b, c)
			testutil.Must(t, r.Delete(t.Context(), a, c))
			kept, deleted = append(kept, b), append(deleted, a, c)
		}
		testutil.MustGet(r.Create(t.Context(), ref(1, 2<<20), nil))(t).Abort()
		if round%2 == 1 {
			r.reopen()
		}
		r.reclaimAll()
		if u := r.Usage(); r.allocated() > u.Live+3*r.o.Preallocate || u.Disk != u.Live+int64(u.Segments)*4096 {
			t.Fatalf("round %d: %d bytes are allocated, with the usage %+v", round, r.allocated(), u)
		}
	}
	r.reopen()
	if r.Usage().Dead != 0 {
		t.Errorf("after a restart %d bytes are dead again", r.Usage().Dead)
	}
	testutil.Must(t, r.Close())
	testutil.Must(t, os.RemoveAll(r.o.Dir+"/index"))
	r.reopen()
	r.reclaimAll()
	r.check(kept...)
	r.absent(deleted...)
}

func TestReclaimSparesWhatIsStillUsed(t *testing.T) {
	r := openOnDisk(t)
	read, saved, written := ref(1, 700_000), ref(1, 700_000), ref(1, 700_000)
	r.put(read, saved)
	w := testutil.MustGet(r.Create(t.Context(), written, nil))(t)
	testutil.MustGet(w.Write(body(written.ID, written.Size)))(t)
	reader := testutil.MustGet(r.Open(t.Context(), read))(t)
	hold := testutil.MustGet(r.Hold())(t)
	o := r.o
	o.Dir = testutil.MustGet(hold.Snapshot("backup"))(t)
	hold.Release()
	testutil.Must(t, r.Delete(t.Context(), read, saved))

	r.reclaim()
	snapshot := testutil.MustGet(blob.OpenSnapshot(o))(t)
	testutil.Must(t, get(t.Context(), snapshot, saved))
	testutil.Must(t, snapshot.Close())
	testutil.Must(t, os.RemoveAll(o.Dir))
	testutil.Eventually(t, "the space that the snapshot held", func() bool { return r.reclaim() >= saved.Size })
	testutil.MustGet(reader.WriteRange(t.Context(), io.Discard, 0, read.Size))(t)
	testutil.Must(t, reader.Close())
	testutil.Must(t, w.Commit(t.Context()))
	r.reclaimAll()
	r.check(written)
}

// slowSocket keeps the pages that it is given, like a socket whose client takes nothing.
type slowSocket struct{ *os.File }

func (slowSocket) TakesPipes() bool { return true }

func (s slowSocket) WritePipe(fd, n int) (int, error) {
	k, err := unix.Splice(fd, nil, int(s.Fd()), nil, n, 0)
	return int(k), err
}

// Linux zeroes a large folio in place if a hole covers only a part of it (truncate_inode_partial_folio). ext4 has large
// folios since Linux 6.16, and XFS since 5.17.
func TestReclaimChangesNoBytesThatASocketHolds(t *testing.T) {
	r := openOnDisk(t)
	b := ref(1, 700_000)
	r.put(ref(1, 7_000_000), b, ref(1, 7_000_000))
	f := testutil.MustGet(os.Open(r.o.Dir + "/segments/00000001.seg"))(t)
	defer f.Close()
	testutil.Must(t, unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED))
	testutil.MustGet(io.ReadAll(f))(t) // readahead makes folios that span blobs

	out, in, err := os.Pipe()
	testutil.Must(t, err)
	defer out.Close()
	testutil.MustGet(unix.FcntlInt(in.Fd(), unix.F_SETPIPE_SZ, 1<<20))(t)
	reader := testutil.MustGet(r.Open(t.Context(), b))(t)
	testutil.MustGet(reader.WriteRange(t.Context(), slowSocket{in}, 0, b.Size))(t)
	testutil.Must(t, reader.Close())
	testutil.Must(t, in.Close())
	testutil.Must(t, r.Delete(t.Context(), b))
	r.reclaim()
	if got := testutil.MustGet(io.ReadAll(out))(t); !bytes.Equal(got, body(b.ID, b.Size)) {
		t.Errorf("the client got %d bytes that differ from the body; %d are zero", len(got), bytes.Count(got, []byte{0}))
	}
	r.reclaimAll()
}

func TestWorkOnAHungDiskLeavesItsReplacementAlone(t *testing.T) {
	t.Parallel()
	var syncs sync.RWMutex
	o := options(errorfs.Wrap(vfs.Default, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileSync || op.Kind == errorfs.OpFileSyncData || op.Kind == errorfs.OpFileWrite {
			syncs.RLock()
			defer syncs.RUnlock()
		}
		return nil
	})))
	o.Dir, o.Timeout = filepath.Join(t.TempDir(), "dev"), time.Second
	old, deleted, kept := open(t, o), ref(1, 30_000), ref(1, 30_000)
	old.SetOnlyDevice(true) // a busy machine may exceed the timeout
	old.put(deleted)
	testutil.Must(t, old.Delete(t.Context(), deleted))
	old.awaitRecovery()
	old.SetOnlyDevice(false)
	syncs.Lock()
	thaw := sync.OnceFunc(syncs.Unlock)
	defer thaw()
	if _, err := old.Reclaim(t.Context()); !errors.Is(err, blob.ErrHung) || !errors.Is(old.Close(), blob.ErrHung) {
		t.Fatalf("Reclaim: %v, want ErrHung from Reclaim and Close", err)
	}

	o.FS, o.Timeout = vfs.Default, time.Minute
	if _, err := blob.Open(t.Context(), o); !errors.Is(err, blob.ErrLocked) {
		t.Fatalf("opening the same directory again: %v, want ErrLocked", err)
	}
	testutil.Must(t, os.Rename(o.Dir, o.Dir+".unmounted"))
	replacement := open(t, o)
	replacement.put(kept)
	thaw()
	old.SetOnlyDevice(true) // so that Sync waits
	testutil.Eventually(t, "the end of the old device", func() bool { return errors.Is(old.Sync(), blob.ErrClosed) })
	replacement.check(kept)
}
