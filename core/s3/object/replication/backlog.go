package replication

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/s3/object/outbox"
)

// surveyTime is how long Backlogs counts. After that, it reads only the first surveyEntries of each queue.
const surveyTime, surveyEntries = time.Second, 1000

// Flow names the replication of a bucket by one rule.
type Flow struct {
	Account     string `json:"account"`
	Bucket      string `json:"bucket"`
	Destination string `json:"destination"`
	Rule        string `json:"rule"`
}

func flowOf(b *Bucket, e *outbox.Entry) Flow {
	return Flow{b.Owner.AccountID, b.Name, e.Receiver, e.Rule}
}

// Backlog describes the versions that have not yet reached a Flow's destination.
type Backlog struct {
	Flow
	Counts
	ToPeer  bool   `json:"toPeer,omitempty"`  // the destination is in the paired region
	Delay   string `json:"delay,omitempty"`   // last delivery error, if this node is the sender
	Refusal string `json:"refusal,omitempty"` // why one of the versions has failed
}

// Counts measures one or more backlogs.
type Counts struct {
	Pending      int64   `json:"pending"` // versions, changes and annotations that wait
	PendingBytes int64   `json:"pendingBytes"`
	AgeSeconds   float64 `json:"ageSeconds"`        // age of the oldest of them
	Failed       int64   `json:"failed"`            // failed versions, which wait for Worker.Sync
	Held         int64   `json:"held,omitempty"`    // pending deletions and overwrites that wait for a failed version
	Partial      bool    `json:"partial,omitempty"` // counting timed out, so these are lower bounds
}

// Sum adds up backlogs.
func Sum(all []Backlog) (c Counts) {
	for _, l := range all {
		c.Pending, c.PendingBytes, c.Failed = c.Pending+l.Pending, c.PendingBytes+l.PendingBytes, c.Failed+l.Failed
		c.Held += l.Held
		c.AgeSeconds, c.Partial = max(c.AgeSeconds, l.AgeSeconds), c.Partial || l.Partial
	}
	return c
}

// Scope selects the queues of a survey. The zero value selects all.
type Scope struct {
	Bucket   *Bucket
	Assigned bool // only those that this node processes
}

// Backlogs returns the flows in which something waits or has failed.
func (w *Worker) Backlogs(ctx context.Context, scope Scope) ([]Backlog, error) {
	all, position, started := []Backlog{}, map[Flow]int{}, time.Now()
	err := w.cfg.Objects.Survey(ctx, scope, func(q outbox.Queue, failed bool) (func(*outbox.Entry) bool, error) {
		b, err := w.cfg.Objects.BucketByID(ctx, q.Bucket)
		if b == nil || b.Config == nil || !slices.Contains(b.Config.AllDestinations(), q.Receiver) {
			return nil, err
		}
		var barrier time.Time
		if q.Kind == outbox.Ordered {
			if barrier, err = w.cfg.Objects.FirstFailure(ctx, b, q.Receiver); err != nil {
				return nil, err
			}
		}
		n := 0
		return func(e *outbox.Entry) bool {
			flow := flowOf(b, e)
			i, known := position[flow]
			if !known {
				i, position[flow] = len(all), len(all)
				all = append(all, Backlog{Flow: flow, ToPeer: b.replicatesToPeer(q.Receiver)})
			}
			l := &all[i]
			if failed {
				l.Failed, l.Refusal = l.Failed+1, e.Refusal
			} else {
				l.Pending, l.PendingBytes = l.Pending+1, l.PendingBytes+e.Size
				l.AgeSeconds, l.Delay = max(l.AgeSeconds, age(e).Seconds()), w.activity.delay(flow)
			}
			if !barrier.IsZero() && e.Position().After(barrier) {
				l.Held++
			}
			n++
			stop := n%surveyEntries == 0 && time.Since(started) > surveyTime
			l.Partial = l.Partial || stop
			return !stop
		}, nil
	})
	slices.SortStableFunc(all, func(a, b Backlog) int { return cmp.Compare(a.Bucket, b.Bucket) })
	return all, err
}

// age returns how long an entry has waited. An entry that a wrong clock has dated ahead counts as that old.
func age(e *outbox.Entry) time.Duration {
	return time.Since(time.UnixMilli(e.Time)).Abs().Round(time.Millisecond)
}

// Sample describes a Flow since the previous call of Samples.
type Sample struct {
	Pending, PendingBytes int64
	LatencySeconds        float64 // the longest wait of an entry, delivered or not
	Refusals              int64
}

// Totals describes the queues that this node processes.
type Totals struct {
	Counts         // at the last call of Samples
	Refusals int64 // since the start
}

// activity holds this node's in-memory delivery statistics.
type activity struct {
	mu      sync.Mutex
	samples map[Flow]Sample
	delays  map[Flow]string
	totals  Totals
}

// record records the result of an attempt.
func (a *activity) record(b *Bucket, e *outbox.Entry, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	flow := flowOf(b, e)
	s := a.samples[flow]
	s.LatencySeconds = max(s.LatencySeconds, age(e).Seconds())
	delete(a.delays, flow)
	if isPermanent(err) {
		s.Refusals++
		a.totals.Refusals++
	} else if err != nil {
		a.delays[flow] = reasonText(err)
	}
	a.samples[flow] = s
}

func (a *activity) delay(f Flow) string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.delays[f]
}

// Samples returns the flows of this node that have had work since the previous call. A flow that has become idle is
// returned once more, with zeros.
func (w *Worker) Samples(ctx context.Context) (map[Flow]Sample, error) {
	backlogs, err := w.Backlogs(ctx, Scope{Assigned: true})
	if err != nil {
		return nil, err
	}
	a := &w.activity
	a.mu.Lock()
	defer a.mu.Unlock()
	samples := a.samples
	for _, l := range backlogs {
		s := samples[l.Flow]
		samples[l.Flow] = Sample{l.Pending, l.PendingBytes, max(s.LatencySeconds, l.AgeSeconds), s.Refusals}
	}
	a.samples, a.totals.Counts = map[Flow]Sample{}, Sum(backlogs)
	for flow, s := range samples {
		if s != (Sample{}) {
			a.samples[flow] = Sample{}
		}
	}
	maps.DeleteFunc(a.delays, func(f Flow, _ string) bool { return samples[f].Pending == 0 })
	return samples, nil
}

// Totals returns the cumulative replication counts. It does no I/O.
func (w *Worker) Totals() Totals {
	w.activity.mu.Lock()
	defer w.activity.mu.Unlock()
	return w.activity.totals
}
