package repair

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobpool"
)

// AuditResult is the result of an audit: a scrub that reads every replica on this node's devices and verifies its
// checksums.
type AuditResult struct {
	Blobs        int64 // replicas read
	Bytes        int64
	Corrupt      int64 // damaged replicas
	Repaired     int64
	Unrepairable int64 // damaged replicas without a good replica on another device
	Unreadable   int64 // devices that could not be read to their end, and replicas whose repair has met an error
}

// AuditOnce reads all replicas on all devices of this node once, and repairs damaged ones. If ctx is done, the worker
// continues where AuditOnce has stopped.
func (r *Repairer) AuditOnce(ctx context.Context) (AuditResult, error) {
	r.passes.audit.Lock()
	defer r.passes.audit.Unlock()
	return r.audit(ctx, true)
}

// auditDue is the background worker's round. It scrubs the devices that are due, or all of them after WakeAudit.
func (r *Repairer) auditDue(ctx context.Context) error {
	return r.passes.audit.background(ctx, func(ctx context.Context) error {
		_, err := r.audit(ctx, r.auditWanted.Swap(false))
		return err
	})
}

// audit walks over the devices that are due, or over all devices from their beginning.
func (r *Repairer) audit(ctx context.Context, all bool) (sum AuditResult, _ error) {
	var mu sync.Mutex
	var completed, lost int64
	r.counters.AuditPosition.Store(0)
	interval := r.auditInterval()
	_ = r.onEachDevice(func(dev blobpool.Local) error { // returns no errors
		var res AuditResult
		p := dev.Progress(blob.Scrub)
		if all {
			// Discard the saved position, to start from the beginning.
			p.Walk = blob.Walk{}
		}
		complete := (all || r.due(p, interval)) && r.auditDevice(ctx, dev, &p, &res)
		mu.Lock()
		defer mu.Unlock()
		sum = AuditResult{
			sum.Blobs + res.Blobs, sum.Bytes + res.Bytes, sum.Corrupt + res.Corrupt, sum.Repaired + res.Repaired,
			sum.Unrepairable + res.Unrepairable, sum.Unreadable + res.Unreadable,
		}
		// Take the higher count of unrepairable replicas: the last complete scrub's or the current one's.
		lost += max(p.Damaged, p.Walk.Damaged)
		if complete {
			completed++
		}
		return nil
	})
	if err := ctx.Err(); err != nil {
		return sum, fmt.Errorf("repair: audit: %w", err)
	}
	left := int64(len(r.pool.Local())) - completed
	if all {
		sum.Unreadable += left
	}
	if completed > 0 {
		r.counters.AuditPasses.Add(1)
	}
	if left > 0 { // a read may have found damage on another device since its walk
		lost = max(lost, min(r.counters.Lost.Load(), 1))
	}
	r.counters.Lost.Store(lost)
	return sum, nil
}

// auditInterval returns how old a device's last scrub must be for it to be scrubbed in this round. Devices finish at
// different times, so when one starts a scrub, those that are at least halfway to due join it. Otherwise they would
// alternate forever, and no round could show that nothing is lost.
func (r *Repairer) auditInterval() time.Duration {
	var begins atomic.Bool
	interval := r.stretched(r.cfg.AuditInterval)
	_ = r.onEachDevice(func(dev blobpool.Local) error { // returns no errors
		p := dev.Progress(blob.Scrub)
		begins.CompareAndSwap(false, !p.Walk.Begun() && r.due(p, interval))
		return nil
	})
	if begins.Load() {
		return interval / 2
	}
	return interval
}

// auditDevice continues scrubbing a device, and reports whether it has finished.
func (r *Repairer) auditDevice(ctx context.Context, dev blobpool.Local, p *blob.Progress, res *AuditResult) bool {
	err := r.walk(ctx, dev, blob.Scrub, p, func(in blob.Info) (int64, error) {
		before := res.Unrepairable
		err := r.auditBlob(ctx, dev, in, res)
		if res.Unrepairable > before && !r.recordCorrupt(ctx, in.Ref) {
			p.Walk.Damaged++
		}
		r.counters.AuditPosition.Add(in.Length)
		return in.Length, err
	})
	if err == nil {
		*p = blob.Progress{Completed: time.Now(), Damaged: p.Walk.Damaged}
		err = dev.SaveProgress(blob.Scrub, *p)
	}
	if err != nil && ctx.Err() == nil {
		r.repeats.logLimited(ctx, slog.LevelWarn, "cannot scrub a device", dev.ID(), "err", err)
	}
	return err == nil
}

// AuditProgress returns the fraction of this node's bytes that the running audit has verified.
func (r *Repairer) AuditProgress() float64 {
	var live atomic.Int64
	_ = r.onEachDevice(func(dev blobpool.Local) error { live.Add(dev.Usage().Live); return nil }) // returns no errors
	return min(1, float64(r.counters.AuditPosition.Load())/float64(max(live.Load(), 1)))
}

// auditBlob verifies a replica. It returns only errors that must abort the scrub.
func (r *Repairer) auditBlob(ctx context.Context, dev blobpool.Local, in blob.Info, res *AuditResult) error {
	// Verify without the lock of the blob. repairDamage takes the lock and verifies damaged replicas again.
	id, ref := dev.ID(), in.Ref
	_, bad := dev.Inspect(ctx, in, true)
	if errors.Is(bad, blob.ErrNotFound) {
		return nil
	} else if bad != nil && !errors.As(bad, new(*blob.CorruptError)) {
		return bad // the blob is not verified, so neither is the device
	}
	res.Blobs++
	res.Bytes += ref.Size
	r.counters.AuditedBlobs.Add(1)
	r.counters.AuditedBytes.Add(ref.Size)
	if bad != nil {
		res.Corrupt++
		changed, err := r.repairDamage(ctx, damageOf(ref, id, bad))
		switch {
		case err == nil && (changed || !r.isUnrepairable(unrepairableKey{ref.ID, id})):
			// It may have been repaired already, after a read reported it.
			res.Repaired++
		case ctx.Err() != nil:
			return ctx.Err()
		case err == nil, errors.Is(err, ErrUnrepairable): // nil means that repairing it has failed recently
			res.Unrepairable++
		default:
			res.Unreadable++
			r.repeats.logLimited(ctx, slog.LevelError, "repair of a damaged blob failed", id, "blob", ref.ID, "err",
				err)
		}
	}
	return nil
}
