package repair

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/storage/blobpool"
)

// Garbage collection does not wait for a failed device, so a device that returns has blobs of deleted objects. To the
// replicator they look like blobs that have lost their other replicas. Only the owning metadata record can tell the two
// apart.

// dropObsolete examines a blob that lacks replicas or fragments. unused indicates that nothing refers to the blob now;
// it is false if that is unknown. keep is false if the blob is obsolete, and must not be copied. Such a blob is deleted
// as soon as its owner permits that, and counted as obsolete until then.
func (ps *pass) dropObsolete(ctx context.Context, h holders, counts *PassResult) (unused, keep bool) {
	r, ref := ps.r, h.have[0].Ref.Blob()
	// A blob that a device has kept through its absence is at least as old as that absence.
	young := time.Since(h.created).Abs() < cmp.Or(r.cfg.FailAfter, r.cfg.OrphanGrace)
	// A write that may still commit has a quorum. A blob with a quorum is left to the search for orphans, which waits
	// much longer, and so it must not hold up a drain.
	hasQuorum := hasQuorum(h.have, ps.ring.Quorum())
	if r.liveness == nil || young && h.have.Readable() || hasQuorum && slices.ContainsFunc(h.have, ps.planner.leaving) {
		return false, true
	}
	owner, err := r.pool.Owner(ctx, h.have)
	if err != nil {
		return false, !errors.Is(err, blobpool.ErrNotFound)
	}
	if used, err := r.liveness.Referenced(ctx, owner, ref); used || err != nil {
		if young { // the listing may have raced with the fragments' commits
			now, _ := r.pool.Locate(ctx, ref) // a partial result is enough
			return false, !now.Readable()
		}
		return false, true
	}
	ps.mu.Lock()
	unknown := len(ps.unreadable) > 0
	ps.mu.Unlock()
	// It is too early to delete the blob, or a device that could not be listed may have more of it.
	if young || hasQuorum || unknown {
		return true, !h.have.Readable()
	}
	live, err := r.liveness.Live(ctx, owner, ref)
	if live || err != nil || r.checkOrphanRemoval() != nil || r.counters.OrphansHeld.Load() > 0 ||
		r.pool.Delete(ctx, ref) != nil {
		counts.Obsolete++
	} else {
		r.counters.OrphansRemoved.Add(1)
	}
	return true, false
}
