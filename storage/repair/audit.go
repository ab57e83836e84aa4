package repair

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"

	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobref"
)

// AuditResult is the result of an audit.
type AuditResult struct {
	Blobs        int64 // replicas read
	Bytes        int64
	Corrupt      int64 // damaged replicas
	Repaired     int64
	Unrepairable int64 // damaged replicas without a good replica on another device
	Unreadable   int64 // replicas whose state is unknown because their device has returned an error
}

// AuditOnce reads all replicas of all blobs once, at the audit rate, and repairs damaged ones. It starts at a random
// partition. Otherwise frequent restarts could keep it from ever reaching the last ones.
func (r *Repairer) AuditOnce(ctx context.Context) (AuditResult, error) {
	r.passes.audit.Lock()
	defer r.passes.audit.Unlock()
	var res AuditResult
	parts := r.pool.Ring().Partitions()
	first := rand.IntN(parts)
	for i := range parts {
		r.counters.AuditPosition.Store(int64(i))
		if err := r.auditPartition(ctx, blobref.Partition((first+i)%parts), &res); err != nil {
			return res, fmt.Errorf("repair: audit: %w", err)
		}
	}
	r.counters.AuditPosition.Store(int64(parts))
	r.counters.AuditPasses.Add(1)
	r.counters.Lost.Store(res.Unrepairable)
	return res, nil
}

func (r *Repairer) auditPartition(ctx context.Context, p blobref.Partition, res *AuditResult) error {
	for _, id := range r.pool.Local() {
		dev, release, ok := r.pool.Acquire(id)
		if !ok {
			continue
		}
		// Verify without the lock of the blob. repairDamage takes the lock and verifies damaged replicas again.
		err := dev.Each(ctx, p, p+1, func(in blob.Info) error { return r.auditBlob(ctx, id, in.Ref, res) })
		release()
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			res.Unreadable++
			r.repeats.about(ctx, slog.LevelWarn, "device cannot be audited", id, "err", err)
		}
	}
	return nil
}

// auditBlob verifies a replica. It returns only errors that must end the audit.
func (r *Repairer) auditBlob(ctx context.Context, id blobref.DeviceID, ref blobref.Ref, res *AuditResult) error {
	bad, err := r.verify(ctx, id, ref, r.auditLimit)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	res.Blobs++
	res.Bytes += ref.Size
	r.counters.AuditedBlobs.Add(1)
	r.counters.AuditedBytes.Add(ref.Size)
	switch {
	case err != nil:
		res.Unreadable++
		r.repeats.about(ctx, slog.LevelWarn, "blob cannot be audited", id, "blob", ref.ID, "err", err)
	case bad != nil:
		res.Corrupt++
		changed, err := r.repairDamage(ctx, damageOf(ref, id, bad))
		switch {
		case err == nil && changed:
			res.Repaired++
		case ctx.Err() != nil:
			return ctx.Err()
		case err == nil, errors.Is(err, ErrUnrepairable): // nil means that repairing it has failed recently
			res.Unrepairable++
		default:
			res.Unreadable++
			r.repeats.about(ctx, slog.LevelError, "repair of a damaged blob failed", id, "blob", ref.ID, "err", err)
		}
	}
	return nil
}
