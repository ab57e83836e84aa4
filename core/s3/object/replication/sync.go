package replication

import (
	"context"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
)

const (
	syncParallel   = 128  // versions that are compared at once
	syncPage       = 1024 // comparisons for each page, roughly
	maxDifferences = 20   // maximum number of differences that a SyncPage names
)

// Position is a cursor into the versions of a bucket. The zero value is the beginning.
type Position struct {
	Key    string `json:"key"`
	Before string `json:"before,omitempty"` // only versions of Key that are older than this ID remain
	// Reverse is set once the source is done, and names the destination whose keys are being listed.
	Reverse string `json:"reverse,omitempty"`
}

// SyncPage is the result of comparing some versions of a bucket with its destinations.
type SyncPage struct {
	States      map[State]int64 `json:"states"` // a version counts once for each destination
	Queued      int64           `json:"queued"`
	Differences []Difference    `json:"differences"` // the first versions that are neither equal nor sent
	Next        *Position       `json:"next"`        // nil on the last page

	// The operator's sync also repairs lost object data in both regions. These count the versions.
	Repaired int64 `json:"repaired,omitempty"`
	Lost     int64 `json:"lost,omitempty"`
}

// Difference describes the state of one version at one destination.
type Difference struct {
	Destination string `json:"destination"`
	Key         string `json:"key"`
	Version     string `json:"version"`
	State       State  `json:"state"`
	Reason      string `json:"reason,omitempty"`
}

// comparison is a Difference with the data needed to resolve it.
type comparison struct {
	Difference
	Resend
	version  *Version
	toTarget bool
	mutable  bool // the rule replicates changes of the version
	conflict bool // see Receipt.Conflict
}

// SyncOptions specify what Sync changes. With the zero value it only compares.
type SyncOptions struct {
	Send bool `json:"send"` // enqueue the versions that a destination is missing
	// DeleteMarkers includes the delete markers that would hide a current object at a destination.
	DeleteMarkers bool `json:"deleteMarkers,omitempty"`
	// BothWays also finds the objects that only the paired region has. It reveals their keys, so clients cannot set it.
	BothWays bool `json:"-"`
}

// Sync compares a page of the versions that the rules of a bucket select with their destinations. Unlike the rules
// themselves, it includes replicas and the versions that are older than the rules. It deletes nothing.
func (w *Worker) Sync(ctx context.Context, b *Bucket, from Position, o SyncOptions) (*SyncPage, error) {
	if b.Config == nil {
		return nil, invalidRequest("The bucket has no replication rules.")
	}
	if from.Reverse != "" {
		return w.syncReverse(ctx, b, from, o)
	}
	destinations := b.Config.AllDestinations()
	byKey, next, err := w.cfg.Objects.Versions(ctx, b, from, 1+syncPage/len(destinations))
	if err != nil {
		return nil, err
	}
	var histories [][]comparison // one history per key and destination, newest version first
	for _, versions := range byKey {
		for _, destination := range destinations {
			histories = append(histories, selected(b, destination, versions))
		}
	}
	if err := w.compareAll(ctx, b, histories); err != nil {
		return nil, &errs.E{Kind: errs.Unavailable, Msg: reasonText(err), Err: err}
	}
	page := &SyncPage{States: map[State]int64{}, Next: next}
	if next == nil && o.BothWays {
		page.Next = b.nextReverse("")
	}
	for _, history := range histories {
		markConflicts(history, o)
		page.count(history, from, o.Send)
	}
	if !o.Send {
		return page, nil
	}
	for i := range histories {
		histories[i] = toResend(histories[i])
		page.Queued += int64(len(histories[i]))
	}
	var commits errgroup.Group
	commits.SetLimit(syncParallel)
	commits.Go(func() error { return w.enqueueAll(ctx, b, histories) })
	for _, v := range slices.Concat(byKey...) {
		if slices.ContainsFunc(v.Stored.Detail.RefusedBy, func(destination string) bool {
			return b.Config.RuleFor(destination, v.Version) == nil
		}) {
			commits.Go(func() error { return w.cfg.Objects.ForgetRefusals(ctx, b, v) })
		}
	}
	if err := commits.Wait(); err != nil || next != nil || len(b.PeerDestinations()) == 0 {
		return page, err
	}
	return page, w.cfg.Objects.RequestComparison(ctx, b) // what held back the recovery point may be queued now
}

// enqueueAll enqueues the versions of each history in order.
func (w *Worker) enqueueAll(ctx context.Context, b *Bucket, histories [][]comparison) error {
	var commits errgroup.Group
	commits.SetLimit(syncParallel)
	for _, due := range histories {
		commits.Go(func() (err error) {
			for i := 0; i < len(due) && err == nil; i++ {
				err = w.cfg.Objects.Enqueue(ctx, b, due[i].version, due[i].Destination, due[i].Resend)
			}
			return err
		})
	}
	return commits.Wait()
}

// selected returns the versions that a rule selects for a destination.
func selected(b *Bucket, destination string, versions []*Version) (history []comparison) {
	for i, v := range versions {
		rule := b.Config.RuleFor(destination, v.Version)
		// Expired marks a delete marker from a lifecycle rule, which is never replicated.
		if rule == nil || v.Stored.Detail.Expired {
			continue
		}
		c := comparison{version: v, mutable: !v.Untracked && !(v.Replica && rule.OnlyOriginals)}
		c.Replaces = i+1 < len(versions)
		c.Destination, c.Key, c.Version = destination, v.Key, v.Stored.PublicID()
		if v.Stored.Is(rows.FlagNull) {
			c.Version = rows.NullVersion
		}
		if !rule.SupportsEncryption(&v.Version) {
			c.State, c.Reason = Excluded, "SSE-C is never replicated, and SSE-KMS only if the rule enables it."
		}
		history = append(history, c)
	}
	return history
}

func (w *Worker) compareAll(ctx context.Context, b *Bucket, histories [][]comparison) error {
	calls, ctx := errgroup.WithContext(ctx)
	calls.SetLimit(syncParallel)
	for _, history := range histories {
		for i := range history {
			c := &history[i]
			if c.State == Excluded {
				continue
			}
			calls.Go(func() error {
				err := w.withTransfer(ctx, b, c.Destination, c.version, 0,
					func(t *transfer) error { return t.compare(ctx, c) })
				if isPermanent(err) || errs.KindOf(err) == errs.Conflict { // a conflict concerns only this version
					c.State, c.Reason, err = Refused, reasonText(err), nil
				}
				return err
			})
		}
	}
	return calls.Wait()
}

func (t *transfer) compare(ctx context.Context, c *comparison) (err error) {
	if c.toTarget = t.toTarget(); c.toTarget {
		c.State, c.TargetVersion, err = t.compareAtTarget(ctx)
		// The current marker is missing only if the target has a current object.
		c.conflict = c.State == Missing && t.version.Marker && t.version.Latest
		return err
	}
	r, err := t.send(ctx, StepCompare, nil)
	if err != nil {
		return err
	}
	c.State, c.Annotations = r.State, r.Annotations < t.version.Stored.AnnotationSet().Count
	c.conflict = r.Conflict
	if c.State == Equal && c.Annotations {
		c.State = Different
	}
	return nil
}

// markConflicts finds the versions of a key that is deleted on only one side. A marker that the destination lacks may
// have been removed there to restore the object. Sending it again would hide the object on both sides, and lifecycle
// rules would then expire the last copy.
func markConflicts(history []comparison, o SyncOptions) {
	for i := range history {
		c, v := &history[i], history[i].version
		undelivered := !v.Replica && (v.Pending || v.failedAt(c.Destination))
		switch {
		case !v.Marker && c.State == Missing:
			return // this version is sent too, so older markers hide nothing
		case !c.conflict:
		case v.Marker && c.State == Missing && !undelivered && !o.DeleteMarkers:
			c.State = Conflict
			c.Reason = "This delete marker would hide the destination's current object. " +
				"Remove the marker, or send it with --delete-markers."
		case !v.Marker && v.Latest && c.State == Equal:
			c.State = Conflict
			c.Reason = "A delete marker hides this object at the destination. " +
				"Remove the marker there, or delete the object here."
		}
	}
}

func (p *SyncPage) count(history []comparison, from Position, send bool) {
	for i := range history {
		c := &history[i]
		if c.version.Latest && c.Key == from.Key && from.Before != "" {
			continue // the previous page has counted it
		}
		settled := c.State == Equal || send && (c.State == Missing || c.State == Different)
		p.States[c.State]++
		if !settled && len(p.Differences) < maxDifferences {
			p.Differences = append(p.Differences, c.Difference)
		}
	}
}

// toResend returns the versions of a key that are to be enqueued, in order. A version that the destination already has
// is included if its replication status does not reflect that yet.
//
// An external target makes every upload its current version. So it gets the oldest version first, and the newest one
// last, even if it has that already. A local bucket gets the newest first, and so never shows an outdated one. The
// queues for the paired region sort versions by their age.
func toResend(history []comparison) (due []comparison) {
	history = slices.DeleteFunc(history, func(c comparison) bool { return c.State == Excluded })
	// If the newest version cannot be sent to an external target, uploading older ones would make one of them current
	// there.
	if len(history) == 0 || (history[0].State == Refused || history[0].State == Conflict) &&
		slices.ContainsFunc(history, func(c comparison) bool { return c.toTarget }) {
		return nil
	}
	uploaded := false
	for i, c := range slices.Backward(history) {
		v := c.version
		switch {
		case c.toTarget && uploaded && i == 0:
			c.Body = true
		case c.State == Refused, c.State == Conflict && v.Marker:
			continue
		case c.toTarget && v.Pending: // a second entry would make a second version
			continue
		case c.State == Missing:
			c.Body, uploaded = true, true
		case c.State != Different && !v.Untracked && !v.failedAt(c.Destination) && !v.AnnotationFailed:
			continue
		}
		c.Annotations = (c.Annotations || c.Body || v.AnnotationFailed) && (!c.toTarget || v.Latest)
		due = append(due, c)
	}
	if !history[0].toTarget {
		slices.Reverse(due)
	}
	return due
}
