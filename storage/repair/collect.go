package repair

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Entry is an entry in the garbage collection queue: a committed deletion of blobs.
type Entry struct {
	Key  []byte // identifies the entry for its Source
	Refs []blobref.Ref
}

// Source provides the garbage collection queue. A service writes an entry in the commit that makes blobs unnecessary.
// The entry becomes due later, so that readers that have read the old record have enough time to take a lease.
type Source interface {
	// Due returns at most max entries that are due at now, oldest first. In a cluster every node collects, and Due
	// returns only the entries that are assigned to this node.
	Due(ctx context.Context, now time.Time, max int) ([]Entry, error)
	// Done removes entries whose blobs were deleted. It must be idempotent, because it is called again after a crash.
	// An entry without blobs may stay, and is then due again with blobs.
	Done(ctx context.Context, entries []Entry) error
	// Queued calls fn for the blobs of all entries, due or not, whichever node they are assigned to.
	Queued(ctx context.Context, fn func(blobref.Ref)) error
}

// Liveness checks whether a blob is still used by its owner, the metadata record named in its back reference. It must
// see all commits. An error means that this is unknown.
type Liveness interface {
	// Live reports false only if the blob may be deleted. That may take several calls, some time apart.
	Live(ctx context.Context, owner blobref.BackRef, ref blobref.Ref) (bool, error)
	// Referenced reports whether a record or a request is known to use the blob now. False does not permit a deletion.
	Referenced(ctx context.Context, owner blobref.BackRef, ref blobref.Ref) (bool, error)
}

// CollectResult is the result of a garbage collection run.
type CollectResult struct {
	Entries   int // entries that are done
	Blobs     int // blobs that were deleted
	Postponed int // entries whose blobs are on a device that is down
}

// CollectOnce processes all entries that are due.
func (r *Repairer) CollectOnce(ctx context.Context, now time.Time) (CollectResult, error) {
	r.passes.collect.Lock()
	defer r.passes.collect.Unlock()
	var res CollectResult
	if r.source == nil {
		return res, nil
	}
	// Postponed entries are always returned first. So ask for more entries, to get those after them.
	const most = 1 << 16
	for limit := r.cfg.CollectBatch; ; {
		entries, err := r.source.Due(ctx, now, limit)
		if err != nil {
			return res, fmt.Errorf("repair: collector entries: %w", err)
		}
		r.recordBacklog(len(entries) > 0)
		done, err := r.collect(ctx, entries)
		if err != nil {
			return res, err
		}
		res.Entries += len(done)
		for _, e := range done {
			res.Blobs += len(e.Refs)
		}
		res.Postponed = len(entries) - len(done)
		if len(done) > 0 {
			if err := r.source.Done(ctx, done); err != nil {
				return res, fmt.Errorf("repair: collector entries done: %w", err)
			}
			r.counters.CollectedEntries.Add(int64(len(done)))
		}
		r.recordBacklog(res.Postponed > 0)
		// Finishing an entry without blobs may make it due again with blobs; see Source.Done.
		again := slices.ContainsFunc(done, func(e Entry) bool { return len(e.Refs) == 0 })
		if len(entries) < limit && !again || limit >= most {
			r.counters.CollectPostponed.Add(int64(res.Postponed))
			return res, nil
		}
		limit = min(res.Postponed+r.cfg.CollectBatch, most)
	}
}

// collectWithBackoff returns the function for the garbage collection worker. If all entries were postponed, it skips a
// growing number of runs.
func (r *Repairer) collectWithBackoff() func(context.Context) error {
	const most = 8
	rest, pause := 0, 1
	return func(ctx context.Context) error {
		if rest > 0 {
			rest--
			return nil
		}
		res, err := r.CollectOnce(ctx, time.Now())
		if errors.Is(err, kv.ErrUnavailable) {
			return nil // not a repair failure; the status already reports the lost quorum or database
		}
		if err == nil && res.Entries == 0 && res.Postponed > 0 {
			rest, pause = pause, min(2*pause, most)
		} else {
			pause = 1
		}
		return err
	}
}

// collect deletes the blobs of entries and returns the entries that are done.
func (r *Repairer) collect(ctx context.Context, entries []Entry) ([]Entry, error) {
	done := slices.Clone(entries)
	var refs []blobref.Ref
	for _, e := range entries {
		refs = append(refs, e.Refs...)
	}
	err := r.pool.Delete(ctx, refs...)
	var left *blobpool.DeleteError
	switch {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case err == nil:
	case errors.As(err, &left):
		r.log.Warn("blobs not fully deleted", "blobs", len(left.Refs), "err", left.Err)
		down := make(map[blobref.ID]bool, len(left.Refs))
		for _, ref := range left.Refs {
			down[ref.ID] = true
		}
		done = slices.DeleteFunc(done, func(e Entry) bool {
			return slices.ContainsFunc(e.Refs, func(ref blobref.Ref) bool { return down[ref.ID] })
		})
	default:
		return nil, fmt.Errorf("repair: collect: %w", err)
	}
	for _, e := range done {
		r.counters.CollectedBlobs.Add(int64(len(e.Refs)))
	}
	return done, nil
}

// OrphanResult is the result of a search for orphans.
type OrphanResult struct {
	Checked int64 // blobs that were checked
	Removed int64
	Unknown int64 // blobs for which the check has failed
	Held    int64 // blobs that look like orphans, and are too many to remove without the operator
}

// CollectOrphansOnce checks all blobs that are older than the grace period, and deletes those that nothing refers to.
// It deletes nothing before it has checked all, because a suspiciously large number of orphans is held for the operator
// instead: see orphans.go. It returns ErrOrphanRemovalPaused while Config.CheckOrphanRemoval returns an error.
func (r *Repairer) CollectOrphansOnce(ctx context.Context, now time.Time) (OrphanResult, error) {
	r.passes.orphan.Lock()
	defer r.passes.orphan.Unlock()
	return r.collectOrphans(ctx, now, false)
}

// collectOrphansIfDue is the background worker's round. If any device is due, it searches all of them, because the
// total orphan count determines whether deletion is safe.
func (r *Repairer) collectOrphansIfDue(ctx context.Context) error {
	return r.passes.orphan.background(ctx, func(ctx context.Context) error {
		var due atomic.Bool
		interval := r.stretched(r.cfg.OrphanInterval)
		err := r.onEachDevice(func(dev blobpool.Local) error {
			due.CompareAndSwap(false, r.due(dev.Progress(blob.OrphanSearch), interval))
			return nil
		})
		if due.Load() {
			_, err = r.collectOrphans(ctx, time.Now(), true)
		}
		if errors.Is(err, ErrOrphanRemovalPaused) {
			return nil // the status reports the cause
		}
		return err
	})
}

func (r *Repairer) collectOrphans(ctx context.Context, now time.Time, resume bool) (OrphanResult, error) {
	if err := r.checkOrphanRemoval(); r.liveness == nil || err != nil {
		return OrphanResult{}, err
	}
	search := &orphanSearch{r: r}
	err := r.onEachDevice(func(dev blobpool.Local) error {
		p := dev.Progress(blob.OrphanSearch)
		// Discard the saved position, to start from the beginning.
		if !resume {
			p.Walk = blob.Walk{}
		}
		return search.walk(ctx, dev, &p, now)
	})
	if err == nil {
		err = search.finish(ctx)
	}
	if err != nil {
		return search.result, err
	}
	return search.result, r.onEachDevice(func(dev blobpool.Local) error {
		return dev.SaveProgress(blob.OrphanSearch, blob.Progress{Completed: time.Now()})
	})
}

// checksOrphan reports whether device id is responsible for a blob's orphan check. Among the blob's assigned devices,
// only the first one that has it does the check.
func (r *Repairer) checksOrphan(ctx context.Context, ref blobref.Ref, id blobref.DeviceID) bool {
	for _, first := range blobpool.Placement(r.pool.Ring(), ref.Blob()) {
		if first.Device == id {
			return true
		}
		dev, release, ok := r.pool.Acquire(first.Device)
		if !ok {
			continue
		}
		found, _ := dev.Find(ctx, ref) // after an error, assume that the earlier device lacks it
		release()
		if len(found) > 0 {
			return false
		}
	}
	return true
}
