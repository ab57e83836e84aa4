package compute_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// write commits rows past the services, and waits for the controllers.
func (c *cloud) write(t *testing.T, rows func(*kv.Batch)) {
	var b kv.Batch
	rows(&b)
	testutil.MustGet(c.store.Commit(t.Context(), kv.Control, &b))(t)
	time.Sleep(time.Second)
}

func snapshotID(n int) string { return fmt.Sprintf("snap-%017x", n) }

// addIdle adds 600 records of each kind that a sweep looks after. None has work within an hour.
func (c *cloud) addIdle(t *testing.T, first int) {
	now, encode := records.Millis(time.Now()), records.Schema.Encode
	c.write(t, func(b *kv.Batch) {
		for n := first; n < first+600; n++ {
			account, id, img := tenantID(n), snapshotID(n), fmt.Sprint("ami-", n)
			b.Put(records.SnapshotRow(id), encode(&records.Snapshot{
				ID: id, Account: account, State: records.SnapshotCompleted,
			}))
			b.Put([]byte("chunk.h"+id), []byte("sealed"))
			b.Put(records.ImageRow(img), encode(&records.Image{ID: img, Account: account}))
			unused := &records.Image{ID: img + "0000", Account: account, Deregistered: now}
			unused.Source.Kernel.Key = unused.ID + "/kernel"
			b.Put(records.UnusedImageRow(unused.ID), encode(unused))
			b.Put(records.RecycledRow(account, id), encode(&records.Recycled{ID: id, Account: account, Exits: 2 * now}))
			b.Put(records.ImportRow(account, "task"), encode(&records.Import{Status: records.ImportCompleted}))
			b.Put(records.ExportRow(account, "task"), encode(&records.Export{
				Status: records.ImportCompleted, Created: now,
			}))
		}
	})
}

func TestControllersReadNoMoreRowsInALargerRegion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, 0, 0, nil)
		// A minute of all sweeps, and a start of the controllers of images and tasks.
		rows := func() int64 {
			c.reads.Rows.Store(0)
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			controller.RunAll(ctx, c.services.Images.Controllers(nil)...)
			testutil.MustGet(c.services.Images.ImagesWith(t.Context(), records.FastLaunchTrait))(t)
			time.Sleep(59 * time.Second)
			return c.reads.Rows.Load()
		}
		c.addIdle(t, 0)
		small := rows()
		c.addIdle(t, 600)
		if large := rows(); small == 0 || large > small+20 {
			t.Errorf("the controllers read %d rows, and %d with twice the records; want the same", small, large)
		}
	})
}

func TestSweepsReachEveryRowOfALargeRegion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, 0, 0, nil)
		c.addIdle(t, 0)
		c.addIdle(t, 600)
		remove := func(b *kv.Batch, first int) {
			for n := first; n < 1200; n += 100 {
				b.Delete(records.SnapshotRow(snapshotID(n)))
			}
		}
		wantMaps := func(when string, want int) {
			if got := len(testutil.MustGet(c.services.Chunks.Maps(t.Context(), "", 2000))(t)); got != want {
				t.Errorf("%s there are %d maps, want %d", when, got, want)
			}
		}
		c.write(t, func(b *kv.Batch) {
			remove(b, 0)
			b.Put([]byte(records.FreeChunksRow), nil)
		})
		wantMaps("a second after 12 deletions", 1188)
		old := [][]byte{records.UnusedImageRow("ami-last"), records.ExportRow(tenantID(0), "old")}
		c.write(t, func(b *kv.Batch) {
			remove(b, 1)
			b.Put(old[0], records.Schema.Encode(&records.Image{ID: "ami-last", Deregistered: 1}))
			b.Put(old[1], records.Schema.Encode(&records.Export{Status: records.ImportCompleted, Created: 1}))
		})
		time.Sleep(8 * time.Minute)
		wantMaps("minutes after 12 deletions that the controller has missed", 1176)
		for _, row := range old {
			if _, err := c.store.Get(t.Context(), kv.Control, row); err == nil {
				t.Errorf("the expired row %s is still there", row)
			}
		}
	})
}

func TestManyDeregisteredImagesDelayOnlyTheirOwnAccount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, 0, 0, nil)
		c.write(t, func(b *kv.Batch) {
			put := func(id string, tenant int, at int64) {
				img := &records.Image{ID: id, Account: tenantID(tenant), Deregistered: at}
				b.Put(records.UnusedImageRow(id), records.Schema.Encode(img))
			}
			for n := range 900 {
				put(fmt.Sprint("ami-", n), 0, 2*records.Millis(time.Now()))
			}
			put("ami-own", 0, 1)
			put("ami-other", 1, 1)
		})
		wantGone := func(id string, within time.Duration) {
			time.Sleep(within)
			if _, err := c.store.Get(t.Context(), kv.Control, records.UnusedImageRow(id)); err == nil {
				t.Errorf("after %v, %s is still there", within, id)
			}
		}
		wantGone("ami-other", 90*time.Second)
		wantGone("ami-own", 5*time.Minute)
	})
}

func TestImageThatIsDeregisteredDuringASweepKeepsItsKernel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, 0, 0, nil)
		img := &records.Image{ID: "ami-1", Account: tenantID(0)}
		img.Source.Kernel.Key = "aki-1/kernel"
		c.write(t, func(b *kv.Batch) { b.Put(records.ImageRow(img.ID), records.Schema.Encode(img)) })
		v := testutil.MustGet(c.store.View(t.Context(), kv.Control))(t)
		defer v.Close()
		c.write(t, func(b *kv.Batch) { testutil.Must(t, c.services.Images.Remove(v, b, img)) })
		if got := testutil.MustGet(c.services.Records.ImagesWith(v, "aki-1"))(t); len(got) != 1 {
			t.Errorf("the earlier view has %d images with the kernel, want 1", len(got))
		}
	})
}

func TestFiltersOnTagsReadOnlyTheTagsOfTheAccount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, 0, 0, nil)
		c.write(t, func(b *kv.Batch) {
			for n := range 50 {
				for id, name := range map[string]string{"aki-1": "a", "ami-1": "b", "ami-2": "c", "snap-1": "b"} {
					tags.Put(b, tenantID(n), id, tags.Set{{Key: "Name", Value: name}})
				}
			}
		})
		for kind, want := range map[ids.Kind][]string{ids.Image: {"aki-1", "ami-1"}, ids.Snapshot: {"snap-1"}} {
			c.reads.Rows.Store(0)
			got, ok := c.Candidates(t.Context(), tenantID(7), kind, "tag:Name", "a", "b")
			if read := c.reads.Rows.Load(); !ok || !slices.Equal(got, want) || read > 4 {
				t.Errorf("the candidates are %v, %t, from %d rows; want %v from at most 4", got, ok, read, want)
			}
		}
	})
}
