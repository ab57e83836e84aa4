package repair

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobref"
)

// The blobs of a partition are scattered over the disks, so repairing partition by partition costs a seek for each
// fragment. Devices append, so the order in which blobs were written is nearly the order of all disks at once. A sweep
// therefore does the writes of many partitions oldest first, and has each batch prefetched.
const (
	minSweep = 64 // fewer blobs are not worth a further listing
	// A window is the set of up to windowBlobs blobs held in memory, at about 250 bytes each. Each window requires
	// listing the partitions again, so a sweep covers only enough partitions to fill sweepWindows windows.
	windowBlobs, sweepWindows = 1 << 17, 64
	// prefetchCost is the size of a batch, which stays in the page cache until it is repaired.
	prefetchCost = 64 << 20
	// listingTTL is the time after which a listing no longer justifies the deletion of a surplus.
	listingTTL = time.Minute
)

// sweep writes the missing replicas and fragments of the blobs with the given priority, oldest first. It does not
// update the pass's result: failures and concurrent changes are left to the per-partition listing that follows.
func (ps *pass) sweep(ctx context.Context, partitions []*partition, priority int, pace *pacer) {
	for len(partitions) > 0 {
		var n int
		var blobs, writes int64
		for ; n < len(partitions) && blobs < windowBlobs*sweepWindows; n++ {
			p := partitions[n]
			blobs, writes = blobs+p.classes[0].digest.Blobs+p.classes[1].digest.Blobs, writes+p.writes[priority]
		}
		for after := (holders{}); writes >= minSweep; writes -= windowBlobs {
			listed := time.Now()
			window := ps.oldest(ctx, partitions[:n], priority, after)
			if len(window) == 0 {
				break
			}
			after = window[len(window)-1]
			ps.repairWindow(ctx, window, listed, pace)
		}
		partitions = partitions[n:]
	}
	pace.wait()
	ps.deleteSurplus(ctx)
}

func byAge(a, b holders) int {
	return cmp.Or(a.created.Compare(b.created), bytes.Compare(a.have[0].Ref.ID[:], b.have[0].Ref.ID[:]))
}

// oldest returns the window of blobs that follows a blob, or the first window if after is the zero value.
func (ps *pass) oldest(ctx context.Context, partitions []*partition, priority int, after holders) (window []holders) {
	cut := func() {
		slices.SortFunc(window, byAge)
		window = window[:min(len(window), windowBlobs)]
	}
	for _, p := range partitions {
		if ps.outdated(ctx) {
			return nil
		}
		for h := range ps.list(ctx, p) {
			if after.have != nil && byAge(h, after) <= 0 {
				continue
			}
			if next := ps.plan(h.have); len(next.write) > 0 && next.priority() <= priority {
				window = append(window, h)
			}
			if len(window) == 2*windowBlobs {
				cut()
			}
		}
	}
	cut()
	return window
}

// repairWindow repairs each batch of a window while the next batch is prefetched.
func (ps *pass) repairWindow(ctx context.Context, window []holders, listed time.Time, pace *pacer) {
	batches := make(chan []holders)
	go func() {
		defer close(batches)
		for len(window) > 0 && !ps.outdated(ctx) {
			began := time.Now()
			n := ps.prefetch(ctx, window)
			pace.worked.Add(int64(time.Since(began)))
			batches <- window[:n]
			window = window[n:]
		}
	}()
	for batch := range batches {
		for _, h := range batch {
			h.stale = time.Since(listed) > listingTTL
			ps.repair(ctx, h, ps.plan(h.have), false, pace)
		}
	}
}

// prefetch loads the source data for a batch at the start of blobs into the page cache, on all devices concurrently. It
// returns the number of blobs in the batch.
func (ps *pass) prefetch(ctx context.Context, blobs []holders) (n int) {
	refs := make(map[blobref.DeviceID][]blobref.Ref)
	for sum := int64(0); n < len(blobs) && sum < prefetchCost; n++ {
		h := &blobs[n]
		sum += cost(1, h.have[0].Ref.Blob().Size)
		sources := ps.r.pool.Sources(h.have, ps.plan(h.have).write)
		// sources first, because the back reference is read from the first location.
		h.have = slices.Concat(sources, h.have.Without(sources...))
		for _, l := range sources {
			refs[l.Device] = append(refs[l.Device], l.Ref)
		}
	}
	var reading sync.WaitGroup
	for id, refs := range refs {
		if dev, release, ok := ps.r.pool.Acquire(id); ok {
			reading.Go(func() {
				defer release()
				_ = dev.Prefetch(ctx, refs...) // the repair meets the same error
			})
		}
	}
	reading.Wait()
	return n
}

// stillPresent reports whether the devices still have all the locations.
func (r *Repairer) stillPresent(ctx context.Context, ls blobpool.Locations) bool {
	return !slices.ContainsFunc(ls, func(l blobpool.Location) bool {
		dev, release, ok := r.pool.Acquire(l.Device)
		if !ok {
			return true
		}
		defer release()
		found, _ := dev.Find(ctx, l.Ref) // after an error, treat it as gone
		return !slices.ContainsFunc(found, func(in blob.Info) bool { return in.Ref == l.Ref })
	})
}
