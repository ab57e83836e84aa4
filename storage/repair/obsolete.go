package repair

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/ring"
)

// The collector does not wait for a failed device, so a device that returns has blobs of deleted objects. To the
// replicator they look like blobs that have lost their other replicas. Only their owner can tell the two apart.

// dropObsolete reports whether a blob that lacks replicas is obsolete, and must not be copied. It deletes the blob as
// soon as the owner permits that; until then waiting is 1. In doubt a blob is not obsolete.
func (r *Repairer) dropObsolete(
	ctx context.Context, rg *ring.Ring, h holders, unreadable []blobref.DeviceID,
) (obsolete bool, waiting int64) {
	// A blob that a device has kept through its absence is at least as old as that absence.
	if r.liveness == nil || time.Since(h.created) < cmp.Or(r.cfg.FailAfter, r.cfg.OrphanGrace) {
		return false, 0
	}
	// A write that may still commit has a quorum of replicas. A blob with a quorum is left to the search for orphans,
	// which waits much longer, and so it must not hold up a drain.
	hasQuorum := len(h.ids) >= rg.Quorum()
	leaving := func(id blobref.DeviceID) bool { d, _ := rg.Device(id); return !d.Takes() && d.State != ring.Failed }
	if hasQuorum && (len(h.ids) >= rg.Width() || slices.ContainsFunc(h.ids, leaving)) {
		return false, 0
	}
	owner, ok := r.ownerOf(ctx, h)
	if !ok {
		return false, 0
	}
	if used, err := r.liveness.Referenced(ctx, owner, h.ref); used || err != nil {
		return false, 0
	}
	if hasQuorum || len(unreadable) > 0 {
		return true, 0
	}
	if live, err := r.liveness.Live(ctx, owner, h.ref); live || err != nil {
		return true, 1
	}
	for _, id := range h.ids {
		if r.pool.RemoveReplicas(ctx, id, h.ref) != nil {
			return true, 1
		}
	}
	r.counters.OrphansRemoved.Add(1)
	return true, 0
}

// ownerOf returns the back reference of a blob, from the first replica that can be read.
func (r *Repairer) ownerOf(ctx context.Context, h holders) (blobref.BackRef, bool) {
	for _, id := range h.ids {
		if dev, release, ok := r.pool.Acquire(id); ok {
			in, err := dev.Stat(ctx, h.ref)
			release()
			if err == nil {
				return in.Owner, true
			}
		}
	}
	return nil, false
}
