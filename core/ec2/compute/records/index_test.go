package records_test

import (
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/resource/budget"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

const ann, bob = "111111111111", "222222222222"

// indexed returns a Store, and a function that writes images and snapshots past it, as an older node does.
func indexed(t *testing.T) (*records.Store, func(...any)) {
	store := localtest.Open(t, vfs.NewMem())
	s := records.NewStore(records.Config{Store: store})
	testutil.Must(t, s.OpenIndex(t.Context(), slog.New(slog.DiscardHandler)))
	t.Cleanup(s.Close)
	return s, func(all ...any) {
		var b kv.Batch
		for _, r := range all {
			switch r := r.(type) {
			case *records.Image:
				r.State, r.Snapshot = records.ImageAvailable, "snap-of-"+r.ID
				b.Put(records.ImageRow(r.ID), records.Schema.Encode(r))
			case *records.Snapshot:
				b.Put(records.SnapshotRow(r.ID), records.Schema.Encode(r))
			}
		}
		testutil.MustGet(store.Commit(t.Context(), kv.Control, &b))(t)
	}
}

func listed(t *testing.T, s *records.Store, sel records.Selection) (ids []string) {
	testutil.Must(t, s.EachImage(t.Context(), sel, func(img *records.Image, _ tags.Set) bool {
		ids = append(ids, img.ID)
		return true
	}))
	testutil.Must(t, s.EachSnapshot(t.Context(), sel, func(p *records.Snapshot, _ tags.Set) bool {
		ids = append(ids, p.ID)
		return true
	}))
	return ids
}

func TestListingsHaveWhatAnAccountOwnsAndWhatIsSharedWithIt(t *testing.T) {
	s, write := indexed(t)
	write(&records.Image{ID: "ami-1", Account: bob}, &records.Image{ID: "ami-2", Account: ann},
		&records.Image{ID: "ami-3", Account: bob, Recycled: true},
		&records.Snapshot{ID: "snap-1", Account: ann, Shared: []string{bob}, Public: true},
		&records.Snapshot{ID: "snap-2", Account: ann, Shared: []string{bob}})
	write(&records.Snapshot{ID: "snap-2", Account: ann})
	for _, c := range []struct {
		sel  records.Selection
		want []string
	}{
		{records.Selection{}, []string{"ami-1", "snap-1", "snap-of-ami-1"}},
		{records.Selection{Owners: []string{ann}}, []string{"snap-1"}},
		{records.Selection{After: "snap-1"}, []string{"snap-of-ami-1"}},
		{records.Selection{IDs: []string{"ami-2", "ami-3", "snap-2", "snap-of-ami-2"}}, []string{"ami-3"}},
	} {
		c.sel.Account = bob
		if got := listed(t, s, c.sel); !slices.Equal(got, c.want) {
			t.Errorf("the selection %+v has %v, want %v", c.sel, got, c.want)
		}
	}
}

func TestImagesAndSnapshotsOfOtherAccountsAreNotRead(t *testing.T) {
	s, write := indexed(t)
	write(&records.Image{ID: "ami-own", Account: bob})
	allocations := func() float64 {
		return testing.AllocsPerRun(20, func() {
			listed(t, s, records.Selection{Account: bob, Owners: []string{bob}})
			listed(t, s, records.Selection{Account: bob, IDs: []string{"snap-unknown"}})
		})
	}
	alone := allocations()
	var others []any
	for n := range 200 {
		others = append(others, &records.Image{ID: fmt.Sprint("ami-", n), Account: ann, Public: n%2 == 0},
			&records.Snapshot{ID: fmt.Sprint("snap-", n), Account: ann, Shared: []string{bob}})
	}
	write(others...)
	listed(t, s, records.Selection{Account: ann}) // waits for the index
	// A record that is read takes several allocations. Under the race detector, pools drop items at random.
	if got := allocations(); got >= alone+float64(len(others)) {
		t.Errorf("beside 400 records of another account the reads take %v allocations, want about %v", got, alone)
	}
}

func TestSharingTakesAtMostTwiceTheMemoryThatItCountsFor(t *testing.T) {
	var viewers []string
	for n := range 1000 {
		viewers = append(viewers, fmt.Sprint(100000000000+n))
	}
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // for what pools hold
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	for name, record := range map[string]func(id string) (row, value []byte){
		"images with an alias": func(id string) (row, value []byte) {
			img := &records.Image{ID: id, Account: ann, Alias: "amazon", Shared: viewers}
			return records.ImageRow(id), records.Schema.Encode(img)
		},
		"imported disks": func(id string) (row, value []byte) {
			img := &records.Image{ID: id, Account: ann, State: records.ImageAvailable, Snapshot: id}
			img.DiskShared = viewers
			return records.ImageRow(id), records.Schema.Encode(img)
		},
		"snapshots": func(id string) (row, value []byte) {
			p := &records.Snapshot{ID: id, Account: ann, Shared: viewers}
			return records.SnapshotRow(id), records.Schema.Encode(p)
		},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, store, log := t.Context(), localtest.Open(t, vfs.NewMem()), slog.New(slog.DiscardHandler)
			var b kv.Batch
			for n := range 16 {
				b.Put(record(fmt.Sprint("id-", n)))
			}
			testutil.MustGet(store.Commit(ctx, kv.Control, &b))(t)
			ledger := testutil.MustGet(budget.Open(ctx,
				budget.Config{Store: store, Families: records.Declaration().Families, Logger: log}))(t)
			defer ledger.Close()
			inMemory := struct{ kv.Store }{store} // the worst case: the index cannot move to the disk
			s, before := records.NewStore(records.Config{Store: inMemory}), heap()
			testutil.Must(t, s.OpenIndex(ctx, log))
			defer s.Close()
			taken, counted := heap()-before, testutil.MustGet(ledger.Used(ctx, ann))(t)
			t.Logf("%d bytes of memory, counted as %d", taken, counted)
			if taken > 2*counted {
				t.Errorf("the index takes %d bytes, want at most twice the %d that are counted", taken, counted)
			}
		})
	}
}
