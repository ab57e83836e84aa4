package repair

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobpool"
)

const (
	// reclaimInterval is how often a device that is short of space reclaims the space of deleted blobs.
	reclaimInterval = time.Second
	// The dead-byte fractions at which a segment is compacted: lowSpaceDead on a device that is short of space, and
	// anyDead on the operator's request.
	lowSpaceDead, anyDead = 0.1, 0.01
)

// shortOfSpace reports whether space is more important to a device than bandwidth.
func shortOfSpace(u blob.Usage) bool { return u.Total > 0 && u.Free < u.Disk/2 }

// onEachDevice calls f for all devices of this node at once. Devices that do not work are omitted.
func (r *Repairer) onEachDevice(f func(blobpool.Local) error) error {
	ids := r.pool.Local()
	errs := make([]error, len(ids))
	var running sync.WaitGroup
	for i, id := range ids {
		dev, release, ok := r.pool.Acquire(id)
		if !ok {
			continue
		}
		running.Go(func() {
			defer release()
			if local, ok := dev.(blobpool.Local); ok && dev.Usage().Failed == nil {
				if err := f(local); err != nil {
					errs[i] = fmt.Errorf("repair: device %d: %w", id, err)
				}
			}
		})
	}
	running.Wait()
	return errors.Join(errs...)
}

// CompactOnce returns all dead space of this node's devices to their file systems.
func (r *Repairer) CompactOnce(ctx context.Context) error { return r.compact(ctx, anyDead) }

// reclaimIfShort punches holes on the devices that are short of space. The others wait for the next compaction, so
// that more deletions share the syncs.
func (r *Repairer) reclaimIfShort(ctx context.Context) error {
	return r.onEachDevice(func(dev blobpool.Local) error {
		if u := dev.Usage(); u.Dead == 0 || !shortOfSpace(u) {
			return nil
		}
		return r.reclaim(ctx, dev)
	})
}

func (r *Repairer) reclaim(ctx context.Context, dev blobpool.Local) error {
	freed, err := dev.Reclaim(ctx)
	r.counters.CompactReclaimed.Add(freed)
	return err
}

// compact punches holes, and then compacts the segments in which the fraction minDead is still dead.
func (r *Repairer) compact(ctx context.Context, minDead float64) error {
	return r.onEachDevice(func(dev blobpool.Local) error {
		failed, id := r.reclaim(ctx, dev), dev.ID()
		o := blob.CompactOptions{MinDead: minDead, Limit: newLimiter(r.cfg.CompactRate).wait}
		if shortOfSpace(dev.Usage()) {
			o.MinDead = min(o.MinDead, lowSpaceDead)
		}
		stats, err := dev.Compact(ctx, o)
		if stats.Segments > 0 {
			r.counters.CompactRuns.Add(1)
			r.counters.CompactReclaimed.Add(stats.Reclaimed)
			r.log.Info("compacted", "device", id, "segments", stats.Segments, "moved", stats.Moved, "reclaimed",
				stats.Reclaimed)
		}
		for _, ref := range stats.Corrupt {
			r.report(damageOf(ref, id, &blob.CorruptError{Ref: ref, Device: id, Reason: "found during compaction"}))
		}
		return errors.Join(failed, err)
	})
}
