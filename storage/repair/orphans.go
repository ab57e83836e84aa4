package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// A crash orphans only the few blobs that were being written. A large number of orphans more likely means that the
// object index has lost records. So a scan first counts its candidates, and if there are many, keeps them all for the
// operator to review. Blobs that are known to be deleted do not count: those queued for garbage collection, and those
// left only on a device that missed the deletion.
const (
	fewOrphans  = 16   // fewer blobs than this are never held
	manyOrphans = 1000 // this many or more are always held
	orphanShare = 10   // in between, they are held if they are at least 1/orphanShare of the checked blobs

	maxCandidates = 1 << 17 // limits the memory of a search; further blobs wait for a later search
)

// HeldOrphansPrefix, followed by Config.Node, is the key of the control shard row that stores the number of held blobs.
// The row keeps the hold in place across restarts, and even if the store grows until those blobs are a small fraction.
const HeldOrphansPrefix = "repair.held."

var (
	// ErrOrphanRemovalPaused wraps an error of Config.CheckOrphanRemoval.
	ErrOrphanRemovalPaused = errors.New("orphan removal is paused")
	// ErrNoneHeld means that there are no held orphans to release.
	ErrNoneHeld = errors.New("this node holds no orphans")
)

func (r *Repairer) checkOrphanRemoval() error {
	if r.cfg.CheckOrphanRemoval != nil {
		if err := r.cfg.CheckOrphanRemoval(); err != nil {
			return fmt.Errorf("%w: %w", ErrOrphanRemovalPaused, err)
		}
	}
	return nil
}

// orphanSearch holds the results of one orphan scan. walk may be called concurrently, and finish at the end.
type orphanSearch struct {
	r *Repairer

	mu         sync.Mutex
	devices    int // number of devices that were searched
	result     OrphanResult
	candidates map[blobref.ID]candidate
}

// candidate is a blob that nothing referred to when it was checked.
type candidate struct {
	at      blobpool.Location
	body    uint32 // hash of the back reference, which the blobs of one write share
	deleted bool   // the other devices have deleted the blob
}

// walk checks the suspects that an interrupted search has found on a device, and then the rest of the device.
func (s *orphanSearch) walk(ctx context.Context, dev blobpool.Local, p *blob.Progress, now time.Time) error {
	r, began := s.r, time.Now()
	s.mu.Lock()
	s.devices++
	s.result.Checked += p.Walk.Checked
	s.mu.Unlock()
	for _, ref := range p.Walk.Suspects {
		in, err := dev.Stat(ctx, ref)
		s.check(ctx, blobpool.Location{Device: dev.ID(), Ref: ref}, in.Owner, err)
	}
	return r.walk(ctx, dev, blob.OrphanSearch, p, func(in blob.Info) (int64, error) {
		// Skip recent blobs. A walk can take days, so only a creation time far in the future is attributed to a wrong
		// clock.
		young := now.Sub(in.Created) < r.cfg.OrphanGrace && in.Created.Sub(now)-time.Since(began) < r.cfg.OrphanGrace
		if err := r.checkOrphanRemoval(); err != nil || young || !r.checksOrphan(ctx, in.Ref, dev.ID()) {
			return 0, err
		}
		owner, err := dev.Inspect(ctx, in, false)
		if s.check(ctx, blobpool.Location{Device: dev.ID(), Ref: in.Ref}, owner, err) {
			p.Walk.Checked++
		} else if len(p.Walk.Suspects) <= maxSuspects {
			p.Walk.Suspects = append(p.Walk.Suspects, in.Ref)
		}
		return cost(1, 0), nil
	})
}

// check records a blob as a candidate if nothing refers to it, and reports whether the blob is known to be referenced.
// err is the error of reading owner. If the header is damaged, another replica may still have the back reference.
func (s *orphanSearch) check(ctx context.Context, at blobpool.Location, owner blobref.BackRef, err error) bool {
	r, ref := s.r, at.Ref
	if errors.Is(err, blob.ErrNotFound) {
		return false
	}
	used, checked := true, int64(0)
	if err == nil {
		checked = 1
		if used, err = r.liveness.Referenced(ctx, owner, ref.Blob()); err != nil {
			r.log.Warn("cannot look up a blob's owner", "blob", ref.ID, "err", err)
		}
	}
	deleted := err == nil && !used && r.deletedElsewhere(ctx, ref.Blob())
	r.counters.OrphansChecked.Add(checked)

	s.mu.Lock()
	defer s.mu.Unlock()
	s.result.Checked += checked
	if err != nil {
		s.result.Unknown++
	} else if !used && len(s.candidates) < maxCandidates {
		if s.candidates == nil {
			s.candidates = make(map[blobref.ID]candidate)
		}
		s.candidates[ref.ID] = candidate{at, crc32.ChecksumIEEE(owner), deleted}
	}
	return used && err == nil
}

// deletedElsewhere reports whether a blob was evidently deleted: all its devices respond, and together they hold less
// than a write quorum.
func (r *Repairer) deletedElsewhere(ctx context.Context, ref blobref.Ref) bool {
	for _, at := range blobpool.Placement(r.pool.Ring(), ref) {
		_, release, ok := r.pool.Acquire(at.Device)
		if !ok {
			return false
		}
		release()
	}
	have, err := r.pool.Locate(ctx, ref)
	return err == nil && !hasQuorum(have, r.pool.Ring().Quorum())
}

func hasQuorum(have blobpool.Locations, quorum int) bool {
	// The zero code selects full replicas. Fragments count as a quorum if they suffice to read the blob.
	replicas := have.WithCode(blobref.Code{})
	return len(replicas) >= quorum || have.Without(replicas...).Readable()
}

// finish removes the candidates, or holds them. The caller has the lock passes.orphan.
func (s *orphanSearch) finish(ctx context.Context) error {
	r := s.r
	overflow := len(s.candidates) == maxCandidates
	bodies, err := s.countBodies(ctx)
	if err = errors.Join(err, r.LoadHeldOrphans(ctx)); err != nil {
		return fmt.Errorf("repair: count orphans: %w", err)
	}
	held := r.counters.OrphansHeld.Load()
	many := held > 0 || bodies >= manyOrphans || bodies*orphanShare >= s.result.Checked
	// Orphans that the operator has already released do not trigger another hold.
	if many && bodies >= r.releasedOrphans+fewOrphans {
		r.log.Error("many blobs are orphaned, so they are kept; see aureole status", "bodies", bodies)
		s.result.Held = bodies
	} else if s.result.Unknown+bodies >= fewOrphans || s.devices < len(r.pool.Local()) {
		s.result.Held = held // the held blobs may be among the unknown, or on a device that does not work
	}
	if err := r.holdOrphans(ctx, s.result.Held); err != nil || s.result.Held > 0 {
		return err
	}
	for _, c := range s.candidates {
		if overflow && !c.deleted && r.releasedOrphans == 0 {
			continue // many more may be among the blobs that did not fit
		}
		if err := s.remove(ctx, c); err != nil {
			return err
		}
	}
	if !overflow && int64(len(s.candidates))-s.result.Removed < fewOrphans {
		// Nearly all candidates are gone, so the operator's release is used up.
		r.releasedOrphans = 0
	}
	return nil
}

// countBodies counts the distinct writes (back references) among the candidates that are not known to be deleted. If
// there are many candidates, it first drops those that garbage collection has queued or already removed.
func (s *orphanSearch) countBodies(ctx context.Context) (int64, error) {
	if len(s.candidates) >= fewOrphans && s.r.source != nil {
		if err := s.r.source.Queued(ctx, func(ref blobref.Ref) { delete(s.candidates, ref.ID) }); err != nil {
			return 0, err
		}
		maps.DeleteFunc(s.candidates, func(_ blobref.ID, c candidate) bool { // collected since it was checked
			_, err := s.r.pool.Owner(ctx, blobpool.Locations{c.at})
			return errors.Is(err, blobpool.ErrNotFound)
		})
	}
	var bodies []uint32
	for _, c := range s.candidates {
		if !c.deleted {
			bodies = append(bodies, c.body)
		}
	}
	slices.Sort(bodies)
	return int64(len(slices.Compact(bodies))), ctx.Err()
}

// remove deletes a candidate if its owner permits that. It returns only errors that must end the search.
func (s *orphanSearch) remove(ctx context.Context, c candidate) error {
	r, ref, live := s.r, c.at.Ref.Blob(), true
	owner, err := r.pool.Owner(ctx, blobpool.Locations{c.at})
	if err == nil {
		live, err = r.liveness.Live(ctx, owner, ref)
	}
	if err != nil && !errors.Is(err, blobpool.ErrNotFound) {
		s.result.Unknown++
	}
	if stop := cmp.Or(ctx.Err(), r.checkOrphanRemoval()); live || err != nil || stop != nil {
		return stop
	}
	// A device that is down keeps its replica. A later search finds it there.
	var left *blobpool.DeleteError
	if err := r.pool.Delete(ctx, ref); err != nil && !errors.As(err, &left) {
		return err
	}
	s.result.Removed++
	r.counters.OrphansRemoved.Add(1)
	r.log.Info("orphan removed", "blob", ref.ID, "size", ref.Size)
	return ctx.Err()
}

// LoadHeldOrphans restores the number of held orphans from before a restart. Call it between Manager.Attach and Start.
func (r *Repairer) LoadHeldOrphans(ctx context.Context) error {
	if r.store == nil {
		return nil
	}
	v, err := r.store.Get(ctx, kv.Control, []byte(HeldOrphansPrefix+r.cfg.Node))
	if errors.Is(err, kv.ErrNotFound) {
		return nil
	} else if err != nil {
		return err
	}
	n, err := kv.DecodeCounter(v.Data)
	r.counters.OrphansHeld.Store(n)
	return err
}

// holdOrphans records the number of held blobs. 0 ends the hold.
func (r *Repairer) holdOrphans(ctx context.Context, bodies int64) error {
	if r.store != nil && bodies != r.counters.OrphansHeld.Load() {
		var b kv.Batch
		row := HeldOrphansPrefix + r.cfg.Node
		if bodies == 0 {
			b.Delete([]byte(row))
		} else {
			b.Put([]byte(row), kv.EncodeCounter(bodies))
		}
		if _, err := r.store.Commit(kv.WithReserve(ctx, kv.ReserveAll), kv.Control, &b); err != nil {
			return fmt.Errorf("repair: record the held orphans: %w", err)
		}
	}
	r.counters.OrphansHeld.Store(bodies)
	return nil
}

// ReleaseOrphans lets the next searches remove the blobs that are held, and returns their number. A search that finds
// more holds them again, and so may a search after a restart. The error is ErrNoneHeld, ErrOrphanRemovalPaused or one
// of the metadata store.
func (r *Repairer) ReleaseOrphans(ctx context.Context) (int64, error) {
	held := r.counters.OrphansHeld.Load() // what the operator has seen, and not what a running search will find
	if held == 0 {
		return 0, ErrNoneHeld
	}
	r.passes.orphan.Lock()
	defer r.passes.orphan.Unlock()
	if err := r.checkOrphanRemoval(); err != nil {
		return 0, err
	}
	if err := r.holdOrphans(ctx, 0); err != nil {
		return 0, err
	}
	r.releasedOrphans = held
	r.log.Warn("the operator has released the held orphans", "bodies", held)
	return held, nil
}
