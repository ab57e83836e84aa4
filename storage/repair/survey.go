package repair

import (
	"context"
	"iter"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/ring"
)

// partition summarizes a ring partition from the devices' digests, which give the count, size and ID hash of their
// blobs.
type partition struct {
	number  blobref.Partition
	devices []blobref.DeviceID // devices that hold any of its blobs
	// The small blobs and the large blobs. If the digests agree, all blobs of a class are on the same devices, and one
	// synthetic blob, sample, represents them.
	classes [2]struct {
		digest blob.Digest
		sample blobpool.Locations
	}
	disagree bool
	entries  int64 // replicas and fragments on all devices

	writes map[int]int64 // number of blobs that need a write, by priority
	last   int           // the last priority for which the partition has work
}

func (p *partition) add(id blobref.DeviceID, g blob.Group, d blob.Digest) {
	if !slices.Contains(p.devices, id) {
		p.devices = append(p.devices, id)
	}
	p.entries += d.Blobs
	class, ref := &p.classes[0], blobref.Ref{Partition: p.number}
	if g.Large {
		class, ref.Size = &p.classes[1], blobref.MinCoded
	}
	if !g.Fragment.IsZero() {
		ref = ref.FragmentRef(g.Fragment.Code, int(g.Fragment.Index))
	}
	p.disagree = p.disagree || class.sample != nil && class.digest != d
	class.digest, class.sample = d, append(class.sample, blobpool.Location{Device: id, Ref: ref})
}

// ownPartitions returns the partitions that this node repairs. A partition belongs to the node of one of its working
// primaries, so the work is spread like the data. Nodes that disagree about what works may both take a partition.
func (r *Repairer) ownPartitions(ctx context.Context, rg *ring.Ring) PartitionSet {
	own, local, working := make(PartitionSet, (rg.Partitions()+7)/8), r.pool.Local(), r.workingDevices()
	works := func(id blobref.DeviceID) bool { _, ok := slices.BinarySearch(working, id); return ok }
	spread := !kv.Standalone(r.store)
	all := !spread && kv.Coordinates(ctx, r.store)
	for p := range blobref.Partition(rg.Partitions()) {
		ids := slices.DeleteFunc(slices.Clone(rg.Devices(p)), func(id blobref.DeviceID) bool { return !works(id) })
		if len(ids) == 0 {
			ids = working
		}
		if all || spread && len(ids) > 0 && slices.Contains(local, ids[int(p)%len(ids)]) {
			own[p/8] |= 1 << (p % 8)
		}
	}
	return own
}

// workingDevices returns the devices that respond and accept writes, in ascending order.
func (r *Repairer) workingDevices() (ids []blobref.DeviceID) {
	for _, u := range r.pool.Usage() {
		if u.Works {
			ids = append(ids, u.Device.ID)
		}
	}
	return ids
}

// survey finds the partitions that have work, by priority, and counts the blobs of the others. It lists only the
// partitions whose digests disagree.
func (ps *pass) survey(ctx context.Context) map[int][]*partition {
	partitions := ps.readDigests(ctx)
	// Digests also disagree while a blob is being written or deleted. A second look costs less than a listing.
	var again map[blobref.Partition]*partition
	work := make(map[int][]*partition)
	for _, number := range slices.Sorted(maps.Keys(partitions)) {
		p := partitions[number]
		if p.disagree {
			if again == nil {
				again = ps.readDigests(ctx)
			}
			p = again[number]
		}
		if p == nil || ps.outdated(ctx) {
			continue
		}
		for priority := range ps.assess(ctx, p) {
			work[priority], p.last = append(work[priority], p), max(p.last, priority)
		}
	}
	return work
}

// assess returns the priorities of the work in a partition. If there is no work, it counts the partition's blobs.
func (ps *pass) assess(ctx context.Context, p *partition) (priorities map[int]bool) {
	priorities, p.writes = make(map[int]bool), make(map[int]int64)
	counts := ps.noCounts()
	note := func(have blobpool.Locations, blobs, bytes int64) {
		next := ps.plan(have)
		counts.count(next, blobs)
		if !next.idle() || next.tolerates < 0 {
			priorities[next.priority()] = true
		}
		if len(next.write) > 0 {
			p.writes[next.priority()] += blobs
			ps.r.counters.progress.expect(blobs, bytes)
		}
	}
	if p.disagree {
		for h := range ps.list(ctx, p) {
			note(h.have, 1, h.have[0].Ref.Blob().Size)
		}
	}
	for _, class := range p.classes {
		if !p.disagree && class.sample != nil {
			note(class.sample, class.digest.Blobs, class.digest.Bytes)
		}
	}
	if len(priorities) == 0 {
		ps.result.Add(counts)
	}
	return priorities
}

// readDigests returns the partitions of this node that are not empty. Reading the digests also fences each device with
// the ring version (see blob.Device.Fence). Devices that do not respond are excluded from the pass.
func (ps *pass) readDigests(ctx context.Context) map[blobref.Partition]*partition {
	partitions := make(map[blobref.Partition]*partition)
	var mu sync.Mutex
	ps.each(ctx, ps.attached, func(dev blobpool.Device) error {
		digests, err := dev.Digests(ctx, ps.ring.Version())
		mu.Lock()
		defer mu.Unlock()
		for g, d := range digests {
			if err == nil && ps.result.Partitions.Has(g.Partition) {
				if partitions[g.Partition] == nil {
					partitions[g.Partition] = &partition{number: g.Partition}
				}
				partitions[g.Partition].add(dev.ID(), g, d)
			}
		}
		return err
	})
	return partitions
}

// holders holds the locations of a blob.
type holders struct {
	have    blobpool.Locations
	created time.Time // creation time of the oldest replica or fragment
	stale   bool      // the listing is older than listingTTL
}

// list yields the blobs of a partition. It has only a page of them in memory, because a partition can have millions.
func (ps *pass) list(ctx context.Context, p *partition) iter.Seq[holders] {
	return func(yield func(holders) bool) {
		s := blob.Slice{Partition: p.number, Count: 1}
		if page := ps.r.cfg.ListPage; page > 0 {
			s.Count += uint32(p.entries / page)
		}
		for ; s.Index < s.Count && !ps.outdated(ctx); s.Index++ {
			for _, h := range ps.listSlice(ctx, p, s) {
				if !yield(h) {
					return
				}
			}
		}
	}
}

func (ps *pass) listSlice(ctx context.Context, p *partition, s blob.Slice) map[blobref.Ref]holders {
	ids := slices.Concat(p.devices, ps.ring.Devices(p.number), ps.ring.FragmentDevices(p.number))
	slices.Sort(ids)
	found := make(map[blobref.Ref]holders)
	var mu sync.Mutex
	ps.each(ctx, slices.Compact(ids), func(dev blobpool.Device) error {
		return dev.EachOf(ctx, s, func(in blob.Info) error {
			mu.Lock()
			defer mu.Unlock()
			h := found[in.Ref.Blob()]
			if h.have == nil || in.Created.Before(h.created) {
				h.created = in.Created
			}
			h.have = append(h.have, blobpool.Location{Device: dev.ID(), Ref: in.Ref})
			found[in.Ref.Blob()] = h
			return nil
		})
	})
	ps.r.counters.ListedBlobs.Add(int64(len(found)))
	return found
}

// each calls f concurrently for those devices that have responded so far. After an error, the pass no longer uses the
// device.
func (ps *pass) each(ctx context.Context, ids []blobref.DeviceID, f func(blobpool.Device) error) {
	var calls errgroup.Group
	calls.SetLimit(16)
	for _, id := range ids {
		if !ps.responds(id) {
			continue
		}
		calls.Go(func() error {
			err := blobpool.ErrUnavailable
			if dev, release, ok := ps.r.pool.Acquire(id); ok {
				defer release()
				err = f(dev)
			}
			if err != nil && ctx.Err() == nil {
				ps.r.repeats.logLimited(ctx, slog.LevelWarn, "the replicator skips a device that cannot be listed", id,
					"err", err)
				ps.mu.Lock()
				defer ps.mu.Unlock()
				ps.unreadable, ps.planner.writable[id] = append(ps.unreadable, id), false
			}
			return nil
		})
	}
	_ = calls.Wait() // the calls return no errors
}

func (ps *pass) responds(id blobref.DeviceID) bool {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	return slices.Contains(ps.attached, id) && !slices.Contains(ps.unreadable, id)
}

// hasUnreadableDevice reports whether a device that has not failed could not be read. It may have any blob.
func (ps *pass) hasUnreadableDevice() bool {
	return slices.ContainsFunc(ps.ring.All(), func(d ring.Device) bool {
		return d.State != ring.Failed && !ps.responds(d.ID)
	})
}
