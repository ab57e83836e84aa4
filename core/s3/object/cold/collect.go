package cold

import (
	"context"
	"fmt"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// collect garbage-collects a shard's tiered copies (object data in remote tiers) that no version, reader or backup
// needs any more.
func (s *Service) collect(ctx context.Context, shard kv.Shard) (controller.Result, error) {
	now := kv.TimeOf(s.cfg.Store)
	if time.Since(now.Corrected) < s.cfg.Grace { // a clock correction may have expired grace periods and leases early
		return controller.Result{}, nil
	}
	leases, err := s.cfg.Leases.Load(ctx)
	if err != nil {
		return controller.Result{}, err
	}
	due := kv.ScanOptions{Lower: rowKey(tagGarbage), Upper: garbageKey(now.Steady, nil)}
	return controller.Result{}, s.walk(ctx, shard, due, func(all *settings, entry row) error {
		var g garbage
		if err := decode(entry.Data, &g); err != nil {
			return err
		}
		var id, version rows.VersionID
		// The key is the due time followed by the tiered copy's ID.
		copy(id[:], entry.key[len(due.Upper):])
		copy(version[:], g.Version)
		var b kv.Batch
		b.IfRevision(entry.key, entry.Revision)
		// The first visit only records the current backup epoch as the copy's time of death. A later visit deletes it.
		if g.Body == nil {
			if _, err := s.get(ctx, shard, rowKey(tagBody, id[:]), &g.Body); err != nil {
				return err
			}
			g.Died = all.Epoch
			b.Put(entry.key, encode(g))
			return s.commit(kv.WithReserve(ctx, kv.ReserveAll), shard, &b)
		}
		// Keep the data while a backup may refer to it, a request is reading it, or a compliance retention applies.
		if lock := g.Body.Lock; all.pinned(g.Body.Born, g.Died) || leases.ReadsVersion(version) ||
			lock.Compliance && !now.Passed(time.Unix(lock.Until, 0)) {
			return nil
		}
		// If the tier was removed just before the move began, the move uploaded nothing and there is nothing to delete.
		if all.ofTarget(g.Body.Target) != nil {
			if err := s.deleteObjects(ctx, g.Body.Target, id); err != nil {
				return fmt.Errorf("cold: delete from the target %s: %w", g.Body.Target, err)
			}
		}
		pieces := span(rowKey(tagPiece, id[:]))
		b.DeleteRange(pieces.Lower, pieces.Upper)
		b.Delete(rowKey(tagBody, id[:]))
		b.Delete(entry.key)
		g.Body.count(&b, -1)
		return s.commit(ctx, shard, &b)
	})
}

func (s *Service) deleteObjects(ctx context.Context, target string, id rows.VersionID) error {
	r, err := s.remote(ctx, target, id)
	if err != nil {
		return err
	}
	return purge(ctx, r.bucket, r.dir, r.Locks)
}

// purge deletes all versions below a prefix.
func purge(ctx context.Context, b Bucket, prefix string, force bool) error {
	all, err := b.List(ctx, prefix)
	for i := 0; i < len(all) && err == nil; i++ {
		err = b.Delete(ctx, all[i], force)
	}
	return err
}
