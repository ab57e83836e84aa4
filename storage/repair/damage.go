package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobref"
)

// ErrUnrepairable means that a replica or a fragment is damaged, and is kept because the others cannot replace it.
var ErrUnrepairable = errors.New("repair: no good replica to repair from")

func damageOf(ref blobref.Ref, id blobref.DeviceID, err error) blobpool.Damage {
	return blobpool.Damage{Ref: ref, Device: id, Err: err}
}

// repairDamage verifies a replica that was reported as damaged or missing, and creates the replicas that the blob
// lacks. It reports whether it has changed anything.
func (r *Repairer) repairDamage(ctx context.Context, d blobpool.Damage) (bool, error) {
	key := unrepairableKey{d.Ref.ID, d.Device}
	defer r.lock(d.Ref.ID)()
	if r.isUnrepairable(key) {
		return false, nil
	}
	var bad error
	// A report of a missing or misplaced replica needs no verification.
	if !errors.Is(d.Err, blob.ErrNotFound) && !errors.Is(d.Err, blobpool.ErrHandoff) {
		var err error
		if bad, err = r.verify(ctx, d.Device, d.Ref); err != nil {
			return false, err
		}
	}
	changed := false
	if bad != nil {
		r.counters.Corrupt.Add(1)
		if err := r.replaceable(ctx, d.Ref, d.Device); err != nil {
			if errors.Is(err, ErrUnrepairable) {
				r.markUnrepairable(key)
				r.counters.Unrepairable.Add(1)
				// While a device is down, it may still hold a good replica.
				if !newPlanner(r.pool).outage && !r.recordCorrupt(ctx, d.Ref) {
					r.counters.Lost.CompareAndSwap(0, 1) // the next audit counts exactly
				}
				r.log.Error("damaged blob cannot be repaired", "blob", d.Ref.ID, "device", d.Device, "size", d.Ref.Size,
					"err", bad)
				err = fmt.Errorf("%w: %w", err, bad)
			}
			return false, err
		}
		if err := r.quarantine(ctx, d.Device, d.Ref); err != nil {
			return false, err
		}
		changed = true
		r.log.Warn("damaged replica quarantined", "blob", d.Ref.ID, "device", d.Device, "err", bad)
	}
	copied, err := r.refill(ctx, d.Ref.Blob())
	if err != nil {
		return changed, err
	}
	if bad != nil {
		// If the files of a device were deleted while it is open, it accepts the new replica, but loses it at once. Do
		// not count that as repaired, and do not try again immediately.
		again, err := r.verify(ctx, d.Device, d.Ref)
		if err != nil {
			return changed, err
		}
		if again != nil {
			r.markUnrepairable(key)
			return changed, fmt.Errorf("repair: the new replica of %s on device %d: %w", d.Ref.ID, d.Device, again)
		}
		r.counters.Repaired.Add(1)
	}
	return changed || copied > 0, nil
}

func (r *Repairer) recordCorrupt(ctx context.Context, ref blobref.Ref) bool {
	return r.cfg.RecordCorrupt != nil && r.cfg.RecordCorrupt(ctx, ref.Blob())
}

// verify reads a replica completely. bad describes its damage. It is nil if the replica does not exist or its device is
// not attached.
func (r *Repairer) verify(ctx context.Context, id blobref.DeviceID, ref blobref.Ref) (bad, err error) {
	dev, release, ok := r.pool.Acquire(id)
	if !ok {
		return nil, nil
	}
	defer release()
	err = dev.Verify(ctx, ref, nil)
	switch {
	case err == nil, errors.Is(err, blob.ErrNotFound):
		return nil, nil
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case errors.As(err, new(*blob.CorruptError)):
		return err, nil
	}
	return nil, err
}

// replaceable returns nil if the blob can be read without a damaged replica or fragment. It reads enough others
// completely.
func (r *Repairer) replaceable(ctx context.Context, ref blobref.Ref, id blobref.DeviceID) error {
	have, _ := r.pool.Locate(ctx, ref.Blob()) // only the devices that respond can help
	var good blobpool.Locations
	for _, l := range have.Without(blobpool.Location{Device: id, Ref: ref}) {
		dev, release, ok := r.pool.Acquire(l.Device)
		if !ok {
			continue
		}
		if dev.Verify(ctx, l.Ref, nil) == nil {
			good = append(good, l)
		}
		release()
		if good.Readable() {
			return nil
		}
	}
	// Fragments that are damaged in different stripes can still reconstruct the blob. Write temporary full replicas to
	// hold the data while the fragments are replaced.
	if !ref.Fragment.IsZero() && have.Readable() {
		to := blobpool.ReplicaPlacement(r.pool.Ring(), ref.Blob()).Without(have...)
		if done, _ := r.pool.Rebuild(ctx, have, to); r.intact(ctx, done).Readable() { // the caller logs the damage
			return nil
		}
	}
	return cmp.Or(ctx.Err(), ErrUnrepairable)
}

func (r *Repairer) quarantine(ctx context.Context, id blobref.DeviceID, ref blobref.Ref) error {
	dev, release, ok := r.pool.Acquire(id)
	if !ok {
		return nil
	}
	defer release()
	if err := dev.Quarantine(ctx, ref); err != nil && !errors.Is(err, blob.ErrNotFound) {
		return err
	}
	r.counters.Quarantined.Add(1)
	return nil
}

// refill writes the replicas or fragments that a blob lacks. It leaves the surplus to the replicator.
func (r *Repairer) refill(ctx context.Context, ref blobref.Ref) (copied int, err error) {
	have, _ := r.pool.Locate(ctx, ref) // devices that do not respond are not writable either
	if len(have) == 0 {
		return 0, nil // deleted in the meantime
	}
	pl := newPlanner(r.pool)
	var done blobpool.Locations
	if next := pl.plan(have); len(next.write) > 0 {
		if done, err = r.rebuild(ctx, have, next.write); errors.Is(err, blobpool.ErrNotFound) {
			return 0, nil
		}
	}
	if next := pl.plan(append(have, done...)); !next.idle() || next.blocked > 0 {
		r.deferToPass()
	}
	if errors.Is(err, blob.ErrBusy) { // a writer is still writing it, so the report came too early
		err = nil
	}
	return len(done), err
}

// deferToPass records that a blob needs the replicator. In a cluster, the coordinator sees the counter and wakes all
// nodes. A single server wakes itself in watch.
func (r *Repairer) deferToPass() { r.counters.Deferred.Add(1) }

// repairReported processes damage reports.
func (r *Repairer) repairReported(ctx context.Context) {
	pace := r.newPacer()
	defer pace.wait()
	for {
		select {
		case <-ctx.Done():
			return
		case d := <-r.damage:
			pace.start(ctx, d.Ref.Blob().Size, func() {
				_, err := r.repairDamage(ctx, d)
				if err != nil && ctx.Err() == nil && !errors.Is(err, ErrUnrepairable) {
					r.counters.Errors.Add(1)
					r.repeats.logLimited(ctx, slog.LevelError, "repair of a damaged blob failed", d.Device, "blob",
						d.Ref.ID,
						"err", err)
				}
			})
		}
	}
}
