package blob_test

import (
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/blob"
)

// badDisk is a file system whose reads and writes hang while their locks are held.
type badDisk struct {
	reads, writes sync.RWMutex
	fails         atomic.Bool
}

func (b *badDisk) options() blob.Options {
	o := options(errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		lock := &b.reads
		if op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
			lock = &b.writes
		}
		lock.RLock()
		defer lock.RUnlock()
		if b.fails.Load() && op.Path == "dev/probe" {
			return syscall.EIO
		}
		return nil
	})))
	o.Timeout = time.Second
	return o
}

// allHang makes the calls at once, twice: before the disk is known to hang, and afterwards.
func allHang(t *testing.T, calls map[string]func() error) {
	for round := range 2 {
		var running sync.WaitGroup
		for name, call := range calls {
			running.Go(func() {
				if err := call(); !errors.Is(err, blob.ErrHung) {
					t.Errorf("%s on a hanging disk, round %d: %v, want ErrHung", name, round, err)
				}
			})
		}
		running.Wait()
	}
}

func (r *rig) awaitRecovery() {
	testutil.EventuallySucceeds(r.t, "a device that works", r.Err)
}

func TestWritesDoNotWaitForAHangingDisk(t *testing.T) {
	t.Parallel()
	var disk badDisk
	r, ctx := open(t, disk.options()), t.Context()
	kept, deleted, begun := ref(1, 300_000), ref(1, 100), ref(1, 600_000)
	r.put(kept, deleted)
	w := testutil.MustGet(r.Create(ctx, begun, nil))(t)
	disk.writes.Lock()
	allHang(t, map[string]func() error{
		"a small blob": func() error { return put(ctx, r.Device, ref(1, 100), 100) },
		"a large blob": func() error { return put(ctx, r.Device, ref(1, 300_000), 100_000) },
		"Write":        func() error { _, err := w.Write(make([]byte, begun.Size)); return err },
		"Delete":       func() error { return r.Delete(ctx, deleted) },
		"Sync":         r.Sync,
	})
	w.Abort()
	if err := r.Usage().Failed; !errors.Is(err, blob.ErrHung) {
		t.Errorf("Usage reports %v, want ErrHung", err)
	}
	r.check(kept)

	disk.writes.Unlock()
	r.awaitRecovery()
	testutil.EventuallySucceeds(t, "the abandoned blob", func() error { return put(ctx, r.Device, begun, 100_000) })
	r.reopen()
	r.check(kept, begun)
}

func TestReadsDoNotWaitForAHangingDisk(t *testing.T) {
	t.Parallel()
	var disk badDisk
	r, ctx := open(t, disk.options()), t.Context()
	opened, unopened := ref(1, 300_000), ref(1, 100)
	r.put(opened, unopened)
	reader := testutil.MustGet(r.Open(ctx, opened))(t)
	other := r.o
	other.Dir = "other"
	disk.reads.Lock()
	allHang(t, map[string]func() error{
		"WriteRange": func() error { _, err := reader.WriteRange(ctx, io.Discard, 0, 100); return err },
		"a new read": func() error { return get(ctx, r.Device, unopened) },
		"Stat":       func() error { _, err := r.Stat(ctx, opened); return err },
		"Verify":     func() error { return r.Verify(ctx, opened, nil) },
	})
	if _, err := blob.Open(ctx, other); !errors.Is(err, blob.ErrHung) {
		t.Errorf("Open: %v, want ErrHung", err)
	}
	testutil.Must(t, reader.Close())
	if u := r.Usage(); u.Corrupt != 0 || u.Blobs != 2 {
		t.Errorf("usage of a hanging disk: %+v", u)
	}
	disk.reads.Unlock()
	r.awaitRecovery()
	r.check(opened, unopened)
}

func TestProbeNoticesAnIdleDisk(t *testing.T) {
	t.Parallel()
	var disk badDisk
	r := open(t, disk.options())
	disk.fails.Store(true)
	testutil.Eventually(t, "EIO", func() bool { return errors.Is(r.Err(), syscall.EIO) })
	disk.fails.Store(false)
	r.awaitRecovery()
	disk.writes.Lock()
	defer disk.writes.Unlock()
	testutil.Eventually(t, "ErrHung", func() bool { return errors.Is(r.Err(), blob.ErrHung) })
	if err := r.Close(); !errors.Is(err, blob.ErrHung) {
		t.Errorf("Close: %v, want ErrHung", err)
	}
}
