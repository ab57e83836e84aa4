package blob_test

import (
	"context"
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobref"
)

func TestCompact(t *testing.T) {
	fs := vfs.NewMem()
	o := options(fs)
	o.SegmentSize = 256 << 10
	r := open(t, o)
	var keep, drop []blobref.Ref
	for i := range 100 {
		b := ref(blobref.Partition(i%3), []int64{9_000, 100_000}[i%2])
		if i%10 < 2 {
			keep = append(keep, b)
		} else {
			drop = append(drop, b)
		}
		r.put(b)
	}
	// Without deleted blobs, nothing is compacted.
	if st, err := r.Compact(t.Context(), blob.CompactOptions{}); err != nil || st.Segments != 0 || st.Moved != 0 {
		t.Fatalf("Compact without deletions = %+v, %v; want nothing moved or removed", st, err)
	}
	infos := map[blobref.ID]blob.Info{}
	for _, b := range keep {
		infos[b.ID], _ = r.Stat(t.Context(), b)
	}
	reader := testutil.MustGet(r.Open(t.Context(), keep[0]))(t)
	defer reader.Close()
	testutil.Must(t, r.Delete(t.Context(), drop...))
	before := r.Usage()

	// First a run for a single segment, then one that its Limit function stops, then a complete one.
	if st, err := r.Compact(t.Context(), blob.CompactOptions{MaxSegments: 1}); err != nil || st.Segments != 1 {
		t.Fatalf("Compact with MaxSegments 1 = %+v, %v; want 1 segment removed", st, err)
	}
	stop := errors.New("stop")
	if _, err := r.Compact(t.Context(),
		blob.CompactOptions{Limit: func(context.Context, int) error { return stop }}); !errors.Is(err, stop) {
		t.Fatalf("the limit's error got lost: %v", err)
	}
	r.check(keep...)
	var limited int64
	st, err := r.Compact(t.Context(), blob.CompactOptions{
		Limit: func(_ context.Context, n int) error { limited += int64(n); return nil },
	})
	if err != nil || st.Moved == 0 || st.Reclaimed == 0 || len(st.Corrupt) > 0 || limited < st.Copied {
		t.Fatalf("%+v, %d limited, %v", st, limited, err)
	}
	after := r.Usage()
	if after.Disk > before.Disk/2 || after.Live != before.Live || after.Blobs != int64(len(keep)) {
		t.Errorf("before %+v\nafter %+v", before, after)
	}
	names := testutil.MustGet(fs.List("dev/segments"))(t)
	if len(names) != after.Segments {
		t.Errorf("%d files, %d segments", len(names), after.Segments)
	}
	for range 2 {
		r.check(keep...)
		r.absent(drop...)
		for _, b := range keep {
			if i, err := r.Stat(t.Context(), b); err != nil || !i.Created.Equal(infos[b.ID].Created) ||
				string(i.Owner) != string(infos[b.ID].Owner) {
				t.Errorf("a copy lost its owner or time: %+v, %v", i, err)
			}
			testutil.Must(t, r.Verify(t.Context(), b, nil))
		}
		p := make([]byte, 100)
		if true {
			if _, err := reader.ReadAt(p, 1000); err != nil ||
				string(p) != string(body(keep[0].ID, keep[0].Size)[1000:1100]) {
				t.Errorf("a reader lost its blob to the compactor: %v", err)
			}
		}
		// A compacted segment is not compacted again.
		if st, err := r.Compact(t.Context(), blob.CompactOptions{}); err != nil || st.Moved > 0 {
			t.Errorf("second Compact = %+v, %v; want nothing moved", st, err)
		}
		r.reopen()
	}
	// After all blobs are deleted, all segments are deleted, including the active ones.
	testutil.Must(t, r.Delete(t.Context(), keep...))
	testutil.MustGet(r.Compact(t.Context(), blob.CompactOptions{}))(t)
	if u := r.Usage(); u.Blobs != 0 || u.Live != 0 || u.Disk > 40<<10 {
		t.Errorf("an empty device holds %+v", u)
	}
}

// TestAbortedWriteDoesNotPreventCompaction checks that an aborted write does not prevent the compaction of its segment.
func TestAbortedWriteDoesNotPreventCompaction(t *testing.T) {
	o := options(vfs.NewMem())
	o.SegmentSize = 256 << 10
	r := open(t, o)
	w := testutil.MustGet(r.Create(t.Context(), ref(1, 100_000), nil))(t)
	refs := []blobref.Ref{ref(1, 100_000), ref(1, 200_000), ref(1, 200_000)}
	r.put(refs...)
	testutil.Must(t, r.Delete(t.Context(), refs[:2]...))
	st, err := r.Compact(t.Context(), blob.CompactOptions{})
	if err != nil || st.Segments != 1 { // the first segment is not compacted, because the writer is still active
		t.Fatalf("Compact with an active writer = %+v, %v; want 1 segment removed", st, err)
	}
	w.Abort()
	st, err = r.Compact(t.Context(), blob.CompactOptions{})
	if err != nil || st.Segments != 1 || r.Usage().Segments != 1 {
		t.Fatalf("Compact after Abort = %+v, usage %+v, %v; want 1 segment removed and 1 left", st, r.Usage(), err)
	}
	r.check(refs[2])
}

// TestCompactionKeepsDamagedBlobsUntilQuarantine checks that damaged blobs are reported and not copied. Their segment
// must not be deleted until they are quarantined.
func TestCompactionKeepsDamagedBlobsUntilQuarantine(t *testing.T) {
	fs := vfs.NewMem()
	o := options(fs)
	r := open(t, o)
	good, header, block, gone := ref(1, 70_000), ref(1, 70_000), ref(1, 70_000), ref(1, 500_000)
	r.put(gone, header, good, block)
	ih, _ := r.Stat(t.Context(), header)
	ib, _ := r.Stat(t.Context(), block)
	flip(t, fs, segmentFile(ih.Segment), ih.Offset+30, 2)
	flip(t, fs, segmentFile(ib.Segment), ib.Offset+9000, 2)
	testutil.Must(t, r.Delete(t.Context(), gone))
	st, err := r.Compact(t.Context(), blob.CompactOptions{})
	if err != nil || st.Moved != 1 || st.Segments != 0 || len(st.Corrupt) != 2 {
		t.Fatalf("Compact with damaged blobs = %+v, %v; want 1 moved, 2 corrupt and no segment removed", st, err)
	}
	var ce *blob.CorruptError
	for range 2 {
		r.check(good)
		if err := get(t.Context(), r.Device, block); !errors.As(err, &ce) {
			t.Errorf("damaged block: %v", err)
		}
		if err := r.Verify(t.Context(), header, nil); !errors.As(err, &ce) {
			t.Errorf("damaged header: %v", err)
		}
		r.check(header) // its blocks are not damaged
		r.reopen()
	}
	testutil.Must(t, r.Quarantine(t.Context(), header))
	testutil.Must(t, r.Quarantine(t.Context(), block))
	if err := r.Quarantine(t.Context(), block); !errors.Is(err, blob.ErrNotFound) {
		t.Errorf("set aside twice: %v", err)
	}
	q, err := r.Quarantined(t.Context())
	if err != nil || len(q) != 2 {
		t.Fatalf("Quarantined = %v, %v; want 2 replicas", q, err)
	}
	for _, i := range q {
		if i.Ref == block && string(i.Owner) != string(owner(block)) {
			t.Errorf("owner of what was set aside: %q", i.Owner)
		}
	}
	r.absent(header, block)
	r.put(header, block)
	st, err = r.Compact(t.Context(), blob.CompactOptions{})
	if err != nil || st.Segments != 1 || len(st.Corrupt) != 0 {
		t.Fatalf("Compact after the quarantine = %+v, %v; want 1 segment removed and nothing corrupt", st, err)
	}
	r.check(good, header, block)
	if q, err := r.Quarantined(t.Context()); err != nil || len(q) != 0 {
		t.Errorf("Quarantined after Compact = %v, %v; want none", q, err)
	}
}

// TestFullDeviceStillReadsAndDeletes checks that a full device refuses writes but still allows reads and deletions, and
// accepts writes again when there is free space.
func TestFullDeviceStillReadsAndDeletes(t *testing.T) {
	fs := vfs.NewMem()
	o := options(fs)
	o.Reserve = 10 << 20
	fs.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: 100 << 20, TotalBytes: 200 << 20})
	r := open(t, o)
	a := ref(1, 1000)
	r.put(a)
	if u := r.Usage(); u.Free != 90<<20 || u.Total != 200<<20 {
		t.Errorf("usage %+v", u)
	}
	fs.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: 10 << 20, TotalBytes: 200 << 20})
	var err error
	for range 100 {
		if err = put(t.Context(), r.Device, ref(1, 60_000), 60_000); err != nil {
			break
		}
	}
	if !errors.Is(err, blob.ErrNoSpace) {
		t.Fatalf("a full device says %v", err)
	}
	if _, err := r.Create(t.Context(), ref(1, 60_000), nil); !errors.Is(err, blob.ErrNoSpace) {
		t.Errorf("create on a full device: %v", err)
	}
	if _, err := r.Create(t.Context(), ref(1, 300_000), nil); !errors.Is(err, blob.ErrNoSpace) {
		t.Errorf("create on a full device: %v", err)
	}
	r.check(a)
	testutil.Must(t, r.Delete(t.Context(), a))
	if err := r.Usage().Failed; err != nil {
		t.Errorf("a full device failed: %v", err)
	}
	fs.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: 100 << 20, TotalBytes: 200 << 20})
	r.put(a, ref(1, 300_000))
	r.check(a)
}

func TestCompactionUsesTheReserveWhereThereAreNoHoles(t *testing.T) {
	fs := vfs.NewMem()
	o := options(fs)
	o.Reserve = 10 << 20
	r := open(t, o)
	kept, deleted := ref(1, 100_000), ref(1, 800_000)
	r.put(kept, deleted)
	fs.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: 10 << 20, TotalBytes: 200 << 20})
	testutil.Must(t, r.Delete(t.Context(), deleted))
	testutil.MustGet(r.Reclaim(t.Context()))(t)
	if st, err := r.Compact(t.Context(), blob.CompactOptions{}); err != nil || st.Reclaimed < deleted.Size {
		t.Errorf("Compact on a full disk = %+v, %v; want the space of the deleted blob", st, err)
	}
	r.check(kept)
}
