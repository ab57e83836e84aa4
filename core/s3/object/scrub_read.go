package object

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object/collector"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobref"
)

// A read that finds lost data starts the repair of its version, and a client's read waits for that. Nothing is served
// from the paired region directly, because its data can be verified only in whole parts; see untrustedCopy.
//
// Clients decide how often reads fail, so the work is bounded:
//
//   - A node makes one attempt for a version at a time, and at most maxReadRepairs in all.
//   - An attempt reads only the blob that has failed, unless that blob is really lost.
//   - After a failed repair, an attempt ends after one lookup. The job object-repair retries with backoff.
const (
	maxReadRepairs = 64
	// readRepairSlots is how many of the attempts may hold a blob in memory. They do not take Scrubber.repairing,
	// because a pass over all losses may hold that for hours.
	readRepairSlots = 2
	// repairWait is how long a read waits. It is well below the 60 seconds after which the AWS SDKs give up.
	repairWait = 20 * time.Second
)

// readRepairs holds the attempts to repair versions after failed reads.
type readRepairs struct {
	queue chan *readRepair // to Scrubber.Run; has room for all attempts
	slots chan struct{}

	mu       sync.Mutex
	attempts map[collector.Item]*readRepair // nil unless the Scrubber runs
}

// readRepair is an attempt to repair a version.
type readRepair struct {
	item collector.Item
	ref  blobref.Ref // the blob that could not be read
	done chan struct{}
}

func newReadRepairs() *readRepairs {
	return &readRepairs{queue: make(chan *readRepair, maxReadRepairs), slots: make(chan struct{}, readRepairSlots)}
}

// start returns the attempt for an item, or nil if there cannot be one now. It never blocks.
func (r *readRepairs) start(item collector.Item, ref blobref.Ref) *readRepair {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.attempts != nil && r.attempts[item] == nil && len(r.attempts) < maxReadRepairs {
		r.attempts[item] = &readRepair{item, ref, make(chan struct{})}
		r.queue <- r.attempts[item]
	}
	return r.attempts[item]
}

func (r *readRepairs) end(a *readRepair) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.attempts, a.item)
	close(a.done)
}

// run calls attempt for each attempt that is started, concurrently, until ctx is done.
func (r *readRepairs) run(ctx context.Context, attempt func(*readRepair)) {
	r.mu.Lock()
	r.attempts = map[collector.Item]*readRepair{}
	r.mu.Unlock()
	var running sync.WaitGroup
	defer running.Wait()
	for ctx.Err() == nil {
		select {
		case a := <-r.queue:
			running.Go(func() {
				defer r.end(a)
				attempt(a)
			})
		case <-ctx.Done():
		}
	}
	r.mu.Lock()
	r.attempts = nil
	r.mu.Unlock()
	for len(r.queue) > 0 {
		r.end(<-r.queue)
	}
}

// await waits for the repair of the version whose read has failed with err. It reports whether to read again.
func (r *readRepairs) await(ctx context.Context, item collector.Item, err error) bool {
	failure, ok := errors.AsType[*blobError](err)
	if !ok {
		return false
	}
	a := r.start(item, failure.ref)
	if a == nil {
		return false // the next read or the next scrub finds the loss
	}
	limit := time.NewTimer(repairWait)
	defer limit.Stop()
	select {
	case <-a.done:
		return true
	case <-limit.C:
	case <-ctx.Done():
	}
	return false
}

// blobError is the error of a blob that may be lost.
type blobError struct {
	ref blobref.Ref
	error
}

func (e *blobError) Unwrap() error { return e.error }

// reportFailure starts a repair if err shows that the current blob may be lost, and returns err with that blob.
func (b *blobBody) reportFailure(err error) error {
	if err == nil || !isLoss(err) && !errors.Is(err, blobpool.ErrUnavailable) {
		return err
	}
	b.bodies.repairs.start(collector.Item{BucketID: b.reader.Bucket, Key: b.reader.Key, ID: b.reader.ID}, b.ref)
	if e, ok := errors.AsType[*errs.E](err); ok { // failed drops whatever wraps an errs.E
		marked := *e
		marked.Err = &blobError{b.ref, cmp.Or(e.Err, err)}
		return &marked
	}
	return &blobError{b.ref, err}
}

// repairAfterRead repairs a version if the blob that a read has failed on is lost.
func (s *Scrubber) repairAfterRead(ctx context.Context, a *readRepair) error {
	l := storedLoss{item: a.item}
	if _, err := s.readJSON(ctx, s.shardOf(a.item), lossKey(a.item), &l.Loss); err != nil {
		return err
	} else if !l.Tried.IsZero() && l.KMSKey == "" {
		return nil
	}
	all, err := s.objects.Collector.Blobs(ctx, a.item)
	at := slices.IndexFunc(all, func(r collector.Reference) bool { return r.Ref == a.ref })
	if err != nil || at < 0 {
		return err
	}
	read := s.newProbe(ctx, true)
	why := read(all[at])
	if !isLoss(why) {
		return nil
	}
	// The version may have been deleted or moved meanwhile. Then finish removes the row again.
	if err := s.recordLoss(ctx, all[at], why); err != nil {
		return err
	}
	defer s.requestRepair() // schedules the next attempt, if one is needed
	select {
	case s.objects.bodies.repairs.slots <- struct{}{}:
		defer func() { <-s.objects.bodies.repairs.slots }()
	case <-ctx.Done():
		return ctx.Err()
	}
	l.Loss = lossOf(all[at], why)
	job, err := s.examine(ctx, l, read)
	if err != nil {
		return err
	}
	return s.repairBatch(ctx, []*repairJob{job}, s.cfg.Backups, new(ScrubResult))
}
