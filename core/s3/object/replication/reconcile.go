package replication

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
)

const (
	reportInterval = 5 * time.Second
	reportSpacing  = 20 * time.Millisecond // with many buckets, the interval grows instead of the load
	// A bucket is compared daily. After a difference the interval is a minute, and doubles while differences remain.
	compareInterval, recheckInterval = 24 * time.Hour, time.Minute
	// cutoffMargin allows for commits in progress and for clock skew, when a version is dated against Report.Delivered.
	cutoffMargin = time.Minute
)

// basis holds what a comparison depends on. While it is unchanged, every new version passes through the queues, and the
// destination keeps what it has acknowledged.
type basis struct {
	Destination History
	Source      string // History.Incarnation
	Rules       string
	Unqueued    int64 // see Objects.Watermark
}

func (c *StoredConfig) digest() string {
	text, _ := json.Marshal(c) // the configuration is stored as JSON
	return fmt.Sprintf("%.12x", sha256.Sum256(text))
}

// pass is one automatic comparison of a bucket with a bucket of the paired region.
//
// Unlike Sync, it must not undo what somebody has done on purpose. Permanent deletions are not replicated, so a version
// that the destination lacks may have been purged or expired there. A pass therefore sends a delivered version again
// only if the destination may have gone back to a time before that version.
type pass struct {
	Basis          basis
	Started, Ended time.Time
	Next           Position

	Restarted bool      // the destination has restarted, and may have lost the versions since Cutoff
	Replaced  bool      // the destination is known to be a copy, a new bucket or newly paired
	Recent    bool      // only the versions since Cutoff are compared
	Scheduled bool      // nothing has changed since the previous pass; failed versions are retried
	Filled    bool      // the previous pass found nothing missing
	Cutoff    time.Time // see Report.Delivered

	Differences
	OldestMissing time.Time
	Refused       bool // the destination has refused to compare a version that it may have lost
}

// progress is the source's durable state for one destination.
type progress struct {
	Last         pass  // zero before the first has ended
	Running      *pass `json:",omitempty"`
	Unresolved   *pass `json:",omitempty"` // the previous pass, if Refused; the next continues its repair
	Equal        time.Time
	Unequal      int // passes since Equal
	Persistent   bool
	Acknowledged Report
	Problem      string `json:",omitempty"`
}

func (w *Worker) loadProgress(ctx context.Context, b *Bucket, destination string) (*progress, error) {
	p := new(progress)
	notes, err := w.cfg.Objects.Notes(ctx, b, outgoing+destination)
	if note := notes[outgoing+destination]; err == nil && note != nil {
		err = json.Unmarshal(note, p)
	}
	return p, err
}

// pairing is the key of the job: a bucket and its destination in the paired region.
type pairing struct{ account, bucket, destination string }

func (p pairing) String() string { return p.bucket + " to " + p.destination }

// Run reports recovery points to the paired region, and compares the buckets, until ctx is done. One node runs it.
func (w *Worker) Run(ctx context.Context, metrics *controller.Metrics) {
	list := func(ctx context.Context, add func(pairing)) error {
		return w.eachSharedBucket(ctx, func(b *Bucket) error {
			for _, destination := range b.PeerDestinations() {
				add(pairing{b.Owner.AccountID, b.Name, destination})
				controller.Sleep(ctx, reportSpacing)
			}
			return ctx.Err()
		})
	}
	controller.New(controller.Config[pairing]{
		Name: "recovery-points", Logger: w.cfg.Logger, Metrics: metrics, Workers: 16, MaxBackoff: reportInterval,
		Sources: []controller.Source[pairing]{controller.Resync(reportInterval, list)},
		Account: func(_ context.Context, p pairing) (string, error) { return p.account, nil },
		Reconcile: func(ctx context.Context, p pairing) (controller.Result, error) {
			if err := w.reconcile(ctx, p); errs.KindOf(err) != errs.NotFound {
				return controller.Result{}, err
			}
			return controller.Result{}, nil // the bucket was deleted
		},
	}).Run(ctx)
}

func (w *Worker) reconcile(ctx context.Context, key pairing) error {
	b, err := w.cfg.Objects.Bucket(ctx, key.bucket)
	if err != nil || !b.replicatesToPeer(key.destination) || w.cfg.Objects.Paused(ctx, b) {
		return err
	}
	p, err := w.loadProgress(ctx, b, key.destination)
	if err != nil {
		return err
	}
	p.Problem = ""
	if err := w.advance(ctx, b, key.destination, p); err != nil {
		p.Problem = reasonText(err) // the job paired-region reports a link that is down
	}
	return w.cfg.Objects.PutNote(ctx, b, outgoing+key.destination, p)
}

// advance sends a report, and works on a pass until the next report is due.
func (w *Worker) advance(ctx context.Context, b *Bucket, destination string, p *progress) error {
	started := time.Now() // before the basis is read
	now, err := w.report(ctx, b, destination, p)
	if err != nil {
		return err
	}
	if next := p.nextPass(now, b.Config.Saved, started.UTC()); next != nil {
		// An upload that began before the rules would commit without being queued, possibly behind the pass.
		if err := w.cfg.Objects.FenceWrites(ctx, b); err != nil {
			return err
		}
		p.Running = next
	}
	for began := time.Now(); p.Running != nil && time.Since(began) < reportInterval; {
		s := *p.Running // a page that fails must not count
		next, err := w.reconcilePage(ctx, b, destination, &s)
		if err != nil {
			return err
		}
		if next == nil {
			p.finish(&s)
			_, err = w.report(ctx, b, destination, p)
			return err
		}
		s.Next, p.Running = *next, &s
	}
	return nil
}

// nextPass returns the pass to start, or nil. saved is StoredConfig.Saved.
func (p *progress) nextPass(now basis, saved, started time.Time) *pass {
	// Unqueued versions neither interrupt a pass nor start one at once, because they may keep coming.
	same := func(b basis) bool { return now == basis{b.Destination, b.Source, b.Rules, now.Unqueued} }
	last, before := &p.Last, p.Last.Basis.Destination
	interval := compareInterval
	if now.Unqueued != last.Basis.Unqueued {
		interval = 0
	} else if p.Unequal > 0 {
		interval = min(interval, recheckInterval<<min(p.Unequal-1, 16))
	}
	// Comparisons take at most a tenth of the time.
	due := started.Sub(last.Ended).Abs() >= max(interval, 9*last.Ended.Sub(last.Started))
	if p.Running != nil && same(p.Running.Basis) || p.Running == nil && same(last.Basis) && !due {
		return nil
	}
	s := &pass{
		Basis: now, Started: started, Cutoff: p.Acknowledged.Delivered,
		Filled: !last.Started.IsZero() && last.Missing == 0, Scheduled: now == last.Basis,
		Restarted: now.Destination != before, Replaced: now.Destination.Incarnation != before.Incarnation,
	}
	// Before the first pass, restarts go unnoticed, so assume one. A rule without a date may be from an older build,
	// and the destination may have expired years of its replicas.
	if last.Started.IsZero() && !now.Destination.Restored {
		s.Replaced, s.Cutoff = false, cmp.Or(s.Cutoff, saved, started.Add(-compareInterval))
	}
	s.Recent = s.Restarted && !s.Replaced && now.Source == last.Basis.Source && now.Rules == last.Basis.Rules
	if u := p.Unresolved; u != nil {
		s.Restarted, s.Replaced, s.Cutoff = true, s.Replaced || u.Replaced, earlier(s.Cutoff, u.Cutoff)
	}
	return s
}

func (p *progress) finish(s *pass) {
	p.Running, p.Unresolved = nil, nil
	if s.Refused {
		p.Unresolved = s
	}
	if s.Recent { // the results of the last full pass still hold
		p.Last.Basis.Destination = s.Basis.Destination
		if s.Missing > 0 {
			p.Last.addMissing(s.OldestMissing)
		}
		if s.Differences != (Differences{}) {
			p.Unequal = 1
		}
		return
	}
	p.Persistent = s.Missing+s.Conflicts > 0 && p.Last.Missing+p.Last.Conflicts > 0
	if s.Differences == (Differences{}) {
		p.Equal, p.Unequal = s.Started, 0
	} else if s.Replaced && !s.Scheduled {
		p.Unequal = 1
	} else {
		p.Unequal++
	}
	s.Ended = time.Now().UTC()
	p.Last = *s
}

func (s *pass) addMissing(written time.Time) {
	if s.Missing++; s.Missing == 1 || written.Before(s.OldestMissing) {
		s.OldestMissing = written.UTC()
	}
}

func (s *pass) afterCutoff(v *Version) bool {
	return !time.UnixMilli(v.Stored.Modified).Add(cutoffMargin).Before(s.Cutoff)
}

// reconcilePage takes one step of a pass, and returns the position of the next.
func (w *Worker) reconcilePage(ctx context.Context, b *Bucket, destination string, s *pass) (*Position, error) {
	if s.Next.Reverse != "" {
		page, err := w.findExtra(ctx, b, s.Next)
		if err != nil {
			return nil, err
		}
		s.Extra += page.States[Extra]
		return page.Next, nil
	}
	byKey, next, err := w.cfg.Objects.Versions(ctx, b, s.Next, syncPage)
	if err != nil {
		return nil, err
	}
	histories := make([][]comparison, len(byKey))
	for i, versions := range byKey {
		histories[i] = slices.DeleteFunc(selected(b, destination, versions), func(c comparison) bool {
			return s.Recent && !s.afterCutoff(c.version)
		})
	}
	if err := w.compareAll(ctx, b, histories); err != nil {
		return nil, err
	}
	for i, history := range histories {
		histories[i] = nil
		for _, c := range history {
			if s.judge(&c) {
				c.Body = c.State == Missing
				c.Annotations = c.Annotations || c.Body
				histories[i] = append(histories[i], c)
			}
		}
	}
	if next == nil && !s.Recent {
		next = &Position{Reverse: destination}
	}
	return next, w.enqueueAll(ctx, b, histories)
}

// judge counts the result of comparing a version, and reports whether to queue the version.
func (s *pass) judge(c *comparison) (send bool) {
	v := c.version
	failed, hides := v.failedAt(c.Destination), v.Marker && c.conflict
	// A mere restart is too little evidence to hide an object, or to return a replica to where it was written.
	lost := !v.Untracked && s.afterCutoff(v) && (s.Replaced || s.Restarted && !v.Replica && !hides)
	switch {
	case c.State == Refused && v.Pending:
	case c.State == Refused && failed && v.Stored.Detail.Hold != 0: // the queue of failures knows if data is missing
		s.Conflicts++
	case c.State == Refused, c.State == Excluded:
		s.Refused = s.Refused || c.State == Refused && lost && !failed
		s.addMissing(v.ID.Time())
	case c.State == Missing && v.Pending && !v.Replica:
		return true // the entry that waits may carry only a change; Enqueue avoids duplicates
	case c.State == Missing && (lost || failed && s.Scheduled), c.State == Different && s.Replaced && c.mutable:
		s.Resent++
		return true
	case v.Pending:
	case c.State == Missing && !v.Marker && (v.Untracked || failed || v.Latest && !v.Replica):
		s.addMissing(v.ID.Time())
	case c.State == Missing && !v.Marker && v.Latest:
		// A replica that the destination lacks was purged there, unless the destination has never been filled.
		if s.Replaced || !s.Filled {
			s.addMissing(v.ID.Time())
		}
	case c.State == Different && c.mutable, v.Latest && c.conflict:
		s.Conflicts++
	}
	return false
}
