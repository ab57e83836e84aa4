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
	// A window is the blobs that are in memory, at some 250 bytes each. Every window costs a listing of the partitions,
	// so a sweep takes only as many partitions as have sweepWindows windows of blobs.
	windowBlobs, sweepWindows = 1 << 17, 64
	// prefetchCost is the size of a batch, which stays in the page cache until it is repaired.
	prefetchCost = 64 << 20
	// listingLife is the time after which a listing no longer justifies the deletion of a surplus.
	listingLife = time.Minute
)

// sweep writes the missing copies of the blobs with a given priority. It counts nothing: what fails, or changes
// meanwhile, is left to the listing of each partition that follows.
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
		for _, h := range ps.list(ctx, p) {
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
			h.stale = time.Since(listed) > listingLife
			ps.repair(ctx, h, ps.plan(h.have), false, pace)
		}
	}
}

// prefetch reads ahead the sources of the first blobs on all devices at once, and returns the number of those blobs.
func (ps *pass) prefetch(ctx context.Context, blobs []holders) (n int) {
	refs := make(map[blobref.DeviceID][]blobref.Ref)
	for sum := int64(0); n < len(blobs) && sum < prefetchCost; n++ {
		h := &blobs[n]
		sum += cost(1, h.have[0].Ref.Blob().Size)
		sources := ps.r.pool.Sources(h.have, ps.plan(h.have).write)
		h.have = slices.Concat(sources, h.have.Without(sources...)) // the first is asked for the owner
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

// stillThere reports whether the devices still have all the locations.
func (r *Repairer) stillThere(ctx context.Context, ls blobpool.Locations) bool {
	return !slices.ContainsFunc(ls, func(l blobpool.Location) bool {
		dev, release, ok := r.pool.Acquire(l.Device)
		if !ok {
			return true
		}
		defer release()
		found, _ := dev.Find(ctx, l.Ref) // if the lookup fails, treat it as gone
		return !slices.ContainsFunc(found, func(in blob.Info) bool { return in.Ref == l.Ref })
	})
}
