package repair

import (
	"bytes"
	"context"
	"crypto/subtle"
	"errors"
	"fmt"
	"log/slog"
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

// PassResult is the result of a replicator pass.
type PassResult struct {
	Version uint64 // of the ring
	Blobs   int64  // blobs checked
	Copied  int64  // replicas created
	Removed int64  // replicas deleted
	Left    int64  // replicas that are still missing or on a wrong device

	Short  int64 // blobs that have fewer replicas than the ring wants, on the devices that can be read
	Fewest int   // nodes that have the blob with the fewest replicas; at most the width of the ring
	// blobs of deleted objects, on devices that have missed the deletion, which a later pass will delete
	Obsolete int64
}

// Clean reports whether all blobs are exactly on the devices that the ring assigns to them.
func (p PassResult) Clean() bool { return p.Left == 0 }

// ReplicateOnce moves the blobs of all partitions to the devices that the ring assigns to them.
func (r *Repairer) ReplicateOnce(ctx context.Context) (PassResult, error) {
	r.passes.replicate.Lock()
	defer r.passes.replicate.Unlock()
	wakes := r.wakes.Load()
	rg := r.pool.Ring()
	var unconverged uint64
	var notServed []blobref.DeviceID
	res := PassResult{Version: rg.Version(), Fewest: rg.Width()}
	for p := range rg.Partitions() {
		if p%64 == 0 {
			unconverged, notServed = r.unconverged(ctx, blobref.Partition(p))
			r.countUnreadable(rg, notServed, &res)
		}
		if unconverged&(1<<(p%64)) == 0 && ctx.Err() == nil {
			continue
		}
		if err := r.replicatePartition(ctx, blobref.Partition(p), notServed, &res); err != nil {
			return res, fmt.Errorf("repair: replicate partition %d: %w", p, err)
		}
	}
	r.counters.ReplicatePasses.Add(1)
	r.counters.Misplaced.Store(res.Left)
	r.counters.Short.Store(res.Short)
	r.counters.Fewest.Store(int64(res.Fewest))
	r.counters.PassVersion.Store(res.Version)
	r.served.Store(wakes)
	if res.Clean() && r.pool.Ring().Version() == res.Version {
		r.mu.Lock()
		converged := slices.Clone(r.mu.converged)
		r.mu.Unlock()
		for _, f := range converged {
			f(res.Version)
		}
	}
	return res, nil
}

// unconverged returns a bit for each of 64 partitions. The bit is clear if the partition needs no work: it is empty, or
// its blobs are on its primaries and nowhere else. This takes one call per device instead of 64.
//
// notServed are the devices whose nodes are unreachable or starting. They count as empty, and need not be asked again
// for these partitions.
func (r *Repairer) unconverged(
	ctx context.Context, first blobref.Partition,
) (bits uint64, notServed []blobref.DeviceID) {
	if !r.pool.Shared() {
		return ^bits, nil
	}
	sums := make(map[blobref.DeviceID][64]blobref.ID) // IDs are random, so equal sums mean equal sets
	for _, id := range r.pool.Attached() {
		dev, release, ok := r.pool.Acquire(id)
		if !ok {
			continue
		}
		var sum [64]blobref.ID
		err := dev.Each(ctx, first, first+64, func(in blob.Info) error {
			s := sum[(in.Ref.Partition-first)%64][:]
			subtle.XORBytes(s, s, in.Ref.ID[:])
			return nil
		})
		release()
		if errors.Is(err, blobpool.ErrNotServed) && ctx.Err() == nil {
			r.repeats.about(ctx, slog.LevelWarn, "the replicator skips a device until its node serves it", id,
				"err", err)
			notServed = append(notServed, id)
			continue
		}
		if d, _ := r.pool.Ring().Device(id); err != nil && d.State != ring.Failed {
			return ^bits, notServed
		}
		sums[id] = sum
	}
	for i := range blobref.Partition(64) {
		primaries := r.pool.Ring().Devices(first + i)
		for id, sum := range sums {
			differs := func(p blobref.DeviceID) bool { return sums[p][i] != sum[i] }
			if sum[i] != (blobref.ID{}) &&
				(!slices.Contains(primaries, id) || slices.ContainsFunc(primaries, differs)) {
				bits |= 1 << i
			}
		}
	}
	return bits, notServed
}

// countUnreadable keeps a pass from being clean if a device was not read: it may have the only replica of a blob.
func (r *Repairer) countUnreadable(rg *ring.Ring, unreadable []blobref.DeviceID, res *PassResult) {
	for _, id := range unreadable {
		if d, _ := rg.Device(id); r.pool.Shared() && d.State != ring.Failed && res.Left == 0 {
			res.Left++
		}
	}
}

// holders has the devices with a replica of a blob.
type holders struct {
	ref     blobref.Ref
	ids     []blobref.DeviceID
	created time.Time // of the oldest replica
}

// scan returns the blobs of a partition on all attached devices, sorted by ID. unreadable lists the devices that could
// not be read, so it is unknown what they have; these include notServed, which are not asked.
func (r *Repairer) scan(
	ctx context.Context, p blobref.Partition, notServed []blobref.DeviceID,
) (found []holders, unreadable []blobref.DeviceID, err error) {
	byID := make(map[blobref.ID]int)
	for _, id := range r.pool.Attached() {
		if slices.Contains(notServed, id) {
			unreadable = append(unreadable, id)
			continue
		}
		dev, release, ok := r.pool.Acquire(id)
		if !ok {
			continue
		}
		err := dev.Each(ctx, p, p+1, func(in blob.Info) error {
			i, ok := byID[in.Ref.ID]
			if !ok {
				i = len(found)
				byID[in.Ref.ID] = i
				found = append(found, holders{ref: in.Ref, created: in.Created})
			} else if in.Created.Before(found[i].created) {
				found[i].created = in.Created
			}
			found[i].ids = append(found[i].ids, id)
			return nil
		})
		release()
		if ctx.Err() != nil {
			return nil, nil, ctx.Err()
		}
		if err != nil {
			r.repeats.about(ctx, slog.LevelWarn, "device cannot be listed", id, "err", err)
			unreadable = append(unreadable, id)
		}
	}
	slices.SortFunc(found, func(a, b holders) int { return bytes.Compare(a.ref.ID[:], b.ref.ID[:]) })
	return found, unreadable, nil
}

// replicatePartition creates missing replicas, and then deletes those that are on other devices and no longer needed.
func (r *Repairer) replicatePartition(
	ctx context.Context, p blobref.Partition, notServed []blobref.DeviceID, res *PassResult,
) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	defer r.lock(p)()
	rg := r.pool.Ring() // the current ring: since the pass has begun, other devices may have become primaries
	if r.nothingToDo(rg) {
		return nil
	}
	found, unreadable, err := r.scan(ctx, p, notServed)
	if err != nil {
		return err
	}
	r.countUnreadable(rg, unreadable, res)
	primaries := rg.Devices(p)
	var mu sync.Mutex // guards the results of the concurrent copies
	surplus := make(map[blobref.DeviceID][]blobref.Ref)
	var g errgroup.Group
	g.SetLimit(r.cfg.ReplicateParallel)
	for _, h := range found {
		res.Blobs++
		g.Go(func() error {
			if obsolete, waiting := r.dropObsolete(ctx, rg, h, unreadable); obsolete {
				mu.Lock()
				defer mu.Unlock()
				res.Obsolete += waiting
				return nil
			}
			copied, missing := r.fill(ctx, h, primaries, unreadable)
			mu.Lock()
			defer mu.Unlock()
			res.Copied += int64(len(copied))
			res.Left += int64(missing)
			if on := slices.Concat(h.ids, copied); missing > 0 {
				res.Fewest = min(res.Fewest, rg.NodesOf(on))
				if len(on) < len(primaries) {
					res.Short++
				}
			}
			for _, id := range h.ids {
				// A failed device keeps its replicas, so that they need not be copied if it is activated again.
				if d, _ := rg.Device(id); missing == 0 && d.State != ring.Failed && !slices.Contains(primaries, id) &&
					!isNeededHandoff(rg, p, id) {
					surplus[id] = append(surplus[id], h.ref)
				}
			}
			return nil
		})
	}
	g.Wait()
	if err := ctx.Err(); err != nil {
		return err
	}
	for id, refs := range surplus {
		// Another coordinator with another ring might rely on the replicas that this node considers unnecessary.
		// And the primaries alone are not enough while there are fewer of them than a write needs.
		if len(primaries) < rg.Quorum() || r.pool.Shared() && (!kv.Coordinates(ctx, r.store) || r.pool.Ring() != rg) {
			res.Left += int64(len(refs))
			continue
		}
		if err := r.remove(ctx, id, refs); err != nil {
			r.counters.ReplicateFailed.Add(1)
			r.log.Warn("misplaced replicas could not be removed", "device", id, "partition", p, "err", err)
			res.Left += int64(len(refs))
			continue
		}
		res.Removed += int64(len(refs))
	}
	return nil
}

// isNeededHandoff reports whether a device must keep its replicas of a partition because all primaries are on one other
// node. Writes put a replica on the device, so that the blobs survive the loss of that node.
func isNeededHandoff(rg *ring.Ring, p blobref.Partition, id blobref.DeviceID) bool {
	d, _ := rg.Device(id)
	first, _ := rg.Device(rg.Devices(p)[0])
	return d.Node != first.Node && d.State != ring.Draining && d.Weight > 0 && rg.Quorum() > 1 && rg.OnOneNode(p)
}

// nothingToDo reports whether there is only one device, which then has all blobs.
func (r *Repairer) nothingToDo(rg *ring.Ring) bool {
	at := r.pool.Attached()
	return len(at) == 1 && len(rg.All()) == 1 && rg.All()[0].ID == at[0]
}

// fill copies a blob to the primaries that do not have it. missing is the number of primaries that still lack it
// afterwards, or for which this is unknown.
func (r *Repairer) fill(
	ctx context.Context, h holders, primaries, unreadable []blobref.DeviceID,
) (copied []blobref.DeviceID, missing int) {
	for _, id := range primaries {
		if slices.Contains(h.ids, id) {
			continue
		}
		if slices.Contains(unreadable, id) || ctx.Err() != nil {
			missing++
			continue
		}
		// A blob that only moves has all its replicas meanwhile, so the move is throttled in favor of requests.
		if r.pool.Shared() && len(h.ids) >= len(primaries) && r.moveLimit.wait(ctx, 1) != nil {
			missing++
			continue
		}
		switch err := r.pushWithRetry(ctx, h.ref, h.ids, id); {
		case err == nil:
			copied = append(copied, id)
		case errors.Is(err, errGone):
			return copied, 0 // deleted in the meantime
		case errors.Is(err, blob.ErrBusy): // still being written; the next pass checks it
			missing++
		default:
			missing++
			if ctx.Err() == nil {
				r.counters.ReplicateFailed.Add(1)
				r.repeats.about(ctx, slog.LevelWarn, "blob could not be copied", id, "blob", h.ref.ID, "err", err)
			}
		}
	}
	return copied, missing
}

func (r *Repairer) remove(ctx context.Context, id blobref.DeviceID, refs []blobref.Ref) error {
	if err := r.pool.RemoveReplicas(ctx, id, refs...); err != nil {
		return err
	}
	r.counters.RemovedReplicas.Add(int64(len(refs)))
	return nil
}

// errGone means that the blob was deleted before it could be copied.
var errGone = errors.New("repair: blob is gone")

// pushWithRetry is like push, but waits for a while if another writer is writing the blob to the device. Writes return
// after a majority of the replicas is durable, so under load every pass finds some that are about to be completed.
func (r *Repairer) pushWithRetry(
	ctx context.Context, ref blobref.Ref, from []blobref.DeviceID, to blobref.DeviceID,
) error {
	const (
		step = 10 * time.Millisecond
		most = 200
	)
	for try := 0; ; try++ {
		err := r.push(ctx, ref, from, to)
		if !errors.Is(err, blob.ErrBusy) || try == most {
			return err
		}
		t := time.NewTimer(step)
		select {
		case <-ctx.Done():
			t.Stop()
			return ctx.Err()
		case <-t.C:
		}
	}
}

// push copies a blob to a device, from the first of the sources that has a good replica. If the device already has the
// blob, it returns nil.
func (r *Repairer) push(ctx context.Context, ref blobref.Ref, from []blobref.DeviceID, to blobref.DeviceID) error {
	dst, release, ok := r.pool.Acquire(to)
	if !ok {
		return fmt.Errorf("device %d is not attached", to)
	}
	defer release()
	var errs []error
	gone := 0
	for _, id := range from {
		src, release, ok := r.pool.Acquire(id)
		if !ok {
			errs = append(errs, fmt.Errorf("device %d is not attached", id))
			continue
		}
		err := r.copyBlob(ctx, ref, src, dst)
		release()
		switch {
		case err == nil:
			r.counters.ReplicatedBlobs.Add(1)
			r.counters.ReplicatedBytes.Add(ref.Size)
			return nil
		case errors.Is(err, blob.ErrExists):
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.Is(err, blob.ErrNotFound):
			gone++
		case damaged(err) == id:
			r.report(damageOf(ref, id, err))
		}
		errs = append(errs, fmt.Errorf("from device %d: %w", id, err))
	}
	if gone > 0 && gone == len(from) {
		return errGone
	}
	return errors.Join(errs...)
}

// leastCopyCost is the minimum number of bytes that a copy between nodes counts against Config.ReplicateRate. The calls
// and syncs of a copy take as long as that many bytes, so small blobs would otherwise take all CPU time from requests.
const leastCopyCost = 64 << 10

// copyBlob copies a blob and its back reference. It verifies all data, so damaged data is never copied.
func (r *Repairer) copyBlob(ctx context.Context, ref blobref.Ref, src, dst blobpool.Device) error {
	in, err := src.Stat(ctx, ref)
	if err != nil {
		return err
	}
	rd, err := src.Open(ctx, ref)
	if err != nil {
		return err
	}
	defer rd.Close()
	w, err := dst.Create(ctx, ref, in.Owner)
	if err != nil {
		return err
	}
	defer w.Abort()
	cost := int(ref.Size)
	if r.pool.Shared() {
		cost = max(cost, leastCopyCost)
	}
	if err := r.replicateLimit.wait(ctx, cost); err != nil {
		return err
	}
	if _, err := rd.WriteRange(ctx, w, 0, ref.Size); err != nil {
		return err
	}
	if err := w.Commit(ctx); err != nil {
		return err
	}
	if r.pool.Shared() {
		return nil // another node may remove the source because this replica exists
	}
	// If the blob was deleted in the meantime, delete the copy, too. If it is deleted even later, the copy is an
	// orphan.
	if _, err := src.Stat(ctx, ref); errors.Is(err, blob.ErrNotFound) {
		return errors.Join(err, dst.Delete(ctx, ref))
	}
	return nil
}

// damaged returns the device whose replica is damaged according to err; 0 if err is another error.
func damaged(err error) blobref.DeviceID {
	var ce *blob.CorruptError
	if errors.As(err, &ce) {
		return ce.Device
	}
	return 0
}
