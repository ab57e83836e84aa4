package repair

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/ring"
)

// pass is one run of the replicator, for one ring version.
type pass struct {
	r        *Repairer
	ring     *ring.Ring
	attached []blobref.DeviceID
	changes  int64 // Repairer.changes at the start

	mu         sync.Mutex
	planner    planner
	unreadable []blobref.DeviceID
	result     PassResult
	surplus    map[blobref.DeviceID][]blobref.Ref // to be deleted together
	deleted    time.Time                          // when surplus was emptied
}

// ReplicateOnce gives the blobs of this node's partitions the replicas or fragments that the ring wants, and deletes
// the surplus (the copies that are no longer needed). If the ring changes or a device stops working, the pass ends
// early with a result that is not clean.
func (r *Repairer) ReplicateOnce(ctx context.Context) (PassResult, error) {
	r.passes.replicate.Lock()
	defer r.passes.replicate.Unlock()
	defer r.counters.progress.reset()
	wakes := r.wakes.Load()
	ps := &pass{
		r: r, changes: r.changes.Load(), planner: newPlanner(r.pool), attached: r.pool.Attached(),
		surplus: make(map[blobref.DeviceID][]blobref.Ref), deleted: time.Now(),
	}
	ps.ring = ps.planner.ring
	ps.result = ps.noCounts()
	ps.result.Partitions = r.ownPartitions(ctx, ps.ring)
	// With a single device there is nothing to copy or move.
	if ps.result.Partitions.Len() > 0 && (len(ps.ring.All()) > 1 || len(ps.attached) > 1) {
		ps.run(ctx)
	}
	res := ps.result
	if err := ctx.Err(); err != nil {
		return res, fmt.Errorf("repair: replicate: %w", err)
	}
	// The pass ended early. A nonzero Left keeps its result from counting as clean.
	if ps.outdated(ctx) {
		res.Left++
		return res, nil
	}
	r.counters.ReplicatePasses.Add(1)
	r.counters.Misplaced.Store(res.Left)
	r.lastPass.Store(&res)
	r.served.Store(wakes)
	if res.Clean() && res.Partitions.Len() == ps.ring.Partitions() && r.converged != nil {
		r.converged(res.Version)
	}
	return res, nil
}

func (ps *pass) outdated(ctx context.Context) bool {
	return ctx.Err() != nil || ps.r.pool.Ring() != ps.ring || ps.r.changes.Load() != ps.changes
}

// noCounts returns the result for no blobs.
func (ps *pass) noCounts() PassResult {
	return PassResult{Version: ps.ring.Version(), Tolerates: ring.MaxReplicas}
}

func (ps *pass) plan(have blobpool.Locations) plan {
	// If all devices respond and the blob is still unreadable, its fragments can only be moved as they are.
	evacuate := !have.Readable() && !ps.hasUnreadableDevice()
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if evacuate {
		return ps.planner.evacuation(have)
	}
	return ps.planner.plan(have)
}

func (ps *pass) measureSpace() {
	cramped := nearlyFullDevices(ps.r.pool.Usage())
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.planner.nearlyFull = cramped
}

// run repairs the partitions in priority order. A partition is listed again for each priority at which it has work, and
// its blobs are counted in the result only on the last listing.
func (ps *pass) run(ctx context.Context) {
	work := ps.survey(ctx)
	pace := ps.r.newPacer()
	for _, priority := range slices.Sorted(maps.Keys(work)) {
		ps.sweep(ctx, work[priority], priority, pace)
		for _, p := range work[priority] {
			if ps.outdated(ctx) {
				break
			}
			for h := range ps.list(ctx, p) {
				if next, last := ps.plan(h.have), priority == p.last; last || next.priority() <= priority {
					ps.repair(ctx, h, next, last, pace)
				}
			}
		}
		pace.wait()
		ps.deleteSurplus(ctx)
	}
	if ps.r.pool.Shared() && ps.hasUnreadableDevice() {
		// The unreadable device may hold misplaced blobs, so the pass is not clean.
		ps.result.Left = max(ps.result.Left, 1)
	}
}

// repair calls place, in the background if that has to read or write.
func (ps *pass) repair(ctx context.Context, h holders, next plan, count bool, pace *pacer) {
	size := h.have[0].Ref.Blob().Size
	switch {
	case ps.outdated(ctx):
	case len(next.write)+len(next.replacements(h.have)) == 0:
		ps.place(ctx, h, next, count)
	case len(next.write) == 0:
		pace.start(ctx, size, func() { ps.place(ctx, h, next, count) })
	default:
		ps.r.counters.progress.begin(next)
		pace.start(ctx, size, func() {
			ps.place(ctx, h, next, count)
			ps.r.counters.progress.end(size)
		})
	}
	if time.Since(ps.deleted) > time.Second { // so that a conversion needs little additional space
		ps.deleteSurplus(ctx)
		ps.measureSpace()
	}
}

// place writes a blob's missing replicas or fragments, and then queues its surplus for deletion. If count is set, it
// adds the remaining work to the result.
func (ps *pass) place(ctx context.Context, h holders, next plan, count bool) {
	ref, counts := h.have[0].Ref.Blob(), ps.noCounts()
	defer ps.r.lock(ref.ID)()
	unused, keep := false, true
	// A blob that lacks copies may belong to a deleted object, so check before restoring it.
	if next.short && (len(next.write) > 0 || next.tolerates < 0) {
		unused, keep = ps.dropObsolete(ctx, h, &counts)
	}
	if keep && len(next.write) > 0 {
		done, err := ps.r.rebuild(ctx, h.have, next.write)
		if keep = !errors.Is(err, blobpool.ErrNotFound); keep { // otherwise deleted in the meantime
			next = ps.plan(slices.Concat(h.have, done))
		}
	}
	// What was written just now is not in h.have, and needs no check.
	old := next.replacements(h.have).Filter(ps.planner.notFailed)
	gone := h.stale && len(next.surplus) > 0 && !ps.r.stillPresent(ctx, h.have)
	// Keep the surplus if a listed copy has vanished, or a replacement fails verification.
	if keep && (gone || len(ps.r.intact(ctx, old)) < len(old)) {
		next.surplus, next.blocked = nil, next.blocked+len(next.surplus)
	}
	switch {
	case !keep:
		next = plan{}
	case unused: // an unreferenced blob does not count towards the redundancy statistics
		counts.Left = int64(len(next.write) + next.blocked)
	default:
		counts.count(next, 1)
	}
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if count {
		ps.result.Add(counts)
	}
	for _, l := range next.surplus {
		ps.surplus[l.Device] = append(ps.surplus[l.Device], l.Ref)
	}
}

// intact reads the locations completely, returns those that are good, and reports those that are damaged.
func (r *Repairer) intact(ctx context.Context, ls blobpool.Locations) blobpool.Locations {
	return ls.Filter(func(l blobpool.Location) bool {
		dev, release, ok := r.pool.Acquire(l.Device)
		if !ok {
			return false
		}
		defer release()
		err := dev.Verify(ctx, l.Ref, nil)
		if errors.As(err, new(*blob.CorruptError)) {
			r.report(damageOf(l.Ref, l.Device, err))
		}
		return err == nil
	})
}

func (ps *pass) deleteSurplus(ctx context.Context) {
	r := ps.r
	ps.mu.Lock()
	surplus := ps.surplus
	ps.surplus = make(map[blobref.DeviceID][]blobref.Ref)
	ps.mu.Unlock()
	for id, refs := range surplus {
		err := blob.ErrFenced
		if !ps.outdated(ctx) {
			err = r.pool.DeleteSurplus(ctx, id, ps.ring.Version(), refs...)
		}
		if err == nil {
			r.counters.RemovedReplicas.Add(int64(len(refs)))
			continue
		}
		if !errors.Is(err, blob.ErrFenced) && ctx.Err() == nil {
			r.counters.ReplicateFailed.Add(1)
			r.repeats.logLimited(ctx, slog.LevelWarn, "misplaced replicas could not be removed", id, "err", err)
		}
		ps.mu.Lock()
		ps.result.Left += int64(len(refs))
		ps.mu.Unlock()
	}
	ps.deleted = time.Now()
}

// rebuild is like Pool.Rebuild, but waits for a while if another writer is writing the blob. Writes return before all
// devices have the blob, so under load every pass finds some that are about to be completed. The caller must have
// locked the blob.
func (r *Repairer) rebuild(ctx context.Context, from, to blobpool.Locations) (done blobpool.Locations, err error) {
	for pause := 10 * time.Millisecond; ; pause *= 4 {
		var written blobpool.Locations
		written, err = r.pool.Rebuild(ctx, from, to.Without(done...))
		done = append(done, written...)
		if !errors.Is(err, blob.ErrBusy) || pause > time.Second || !sleep(ctx, pause) {
			break
		}
	}
	if err != nil && ctx.Err() == nil && !errors.Is(err, blob.ErrBusy) && !errors.Is(err, blobpool.ErrNotFound) {
		r.counters.ReplicateFailed.Add(1)
		r.repeats.logLimited(ctx, slog.LevelWarn, "blob could not be copied", to[0].Device, "blob", to[0].Ref.ID,
			"err", err)
	}
	for _, l := range done {
		r.counters.ReplicatedBlobs.Add(1)
		r.counters.ReplicatedBytes.Add(l.Ref.Size)
	}
	// If the blob was deleted in the meantime, delete what was written, too. If it is deleted even later, the new
	// copies become orphans. Skip this in a cluster, where another node may have deleted the sources as surplus after
	// seeing the new copies.
	if kv.Standalone(r.store) && !r.pool.Shared() && len(done) > 0 {
		if _, gone := r.pool.Owner(ctx, from); errors.Is(gone, blobpool.ErrNotFound) {
			for _, l := range done {
				gone = errors.Join(gone, r.pool.DeleteSurplus(ctx, l.Device, r.pool.Ring().Version(), l.Ref))
			}
			return nil, gone
		}
	}
	return done, err
}
