package controller

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	// failingAfter is how long work must have failed, at least twice and without a success, to be a FailingWork.
	failingAfter = 30 * time.Second
	// overdueAfter is how long the oldest entry of a queue may wait.
	overdueAfter = 10 * time.Minute
	// longestJob is how long one run of a job may keep its next run waiting.
	longestJob = 6 * time.Hour
)

// FailingWork is background work that keeps failing with an internal error, or whose queue does not move. It names no
// key, because tenants choose many keys.
type FailingWork struct {
	Name  string        // name of the controller or the loop
	Count int           // number of keys or queues
	Age   time.Duration // how long the oldest one has been failing or waiting
	Err   error         // the last error of that key; nil for work that waits
}

// streak is a series of failures. nil means that the last attempt has not failed with an internal error.
type streak struct {
	since    time.Time
	repeated bool
	err      error
}

// after returns the streak after one more attempt.
func (s *streak) after(err error) *streak {
	switch {
	// A tenant's error or a transaction conflict ends the streak, as a success does.
	case err == nil || !errs.OfServer(err) || errors.Is(err, kv.ErrConditionFailed):
		return nil
	case s == nil:
		return &streak{since: time.Now(), err: err}
	}
	return &streak{s.since, true, err}
}

// troubles aggregates keys by job name, counting failing and waiting keys separately.
type troubles []FailingWork

func (all *troubles) add(name string, age time.Duration, err error) {
	i := slices.IndexFunc(*all, func(t FailingWork) bool { return t.Name == name && (t.Err == nil) == (err == nil) })
	if i < 0 {
		i, *all = len(*all), append(*all, FailingWork{Name: name})
	}
	t := &(*all)[i]
	t.Count++
	if age > t.Age {
		t.Age, t.Err = age, err
	}
}

func (all *troubles) failing(name string, s *streak) {
	if s != nil && s.repeated && time.Since(s.since) >= failingAfter {
		all.add(name, time.Since(s.since), s.err)
	}
}

func (all *troubles) waiting(name string, since time.Time, limit time.Duration) {
	if !since.IsZero() && time.Since(since) >= limit {
		all.add(name, time.Since(since), nil)
	}
}

// examine adds the controller's failing and overdue keys to all.
func (c *engine) examine(all *troubles) {
	c.mu.Lock()
	defer c.mu.Unlock()
	all.failing(c.cfg.Name, c.listing)
	served := map[string]bool{} // accounts with a running key; their other keys are not overdue
	for key, e := range c.keys {
		all.failing(c.cfg.Name, e.failing)
		// A job without keys is overdue if its next run has waited too long for the current one.
		if e.active && key == (Singleton{}) && e.due {
			all.waiting(c.cfg.Name, e.since, longestJob)
		} else if e.active && e.account != "" {
			served[e.account] = true
		}
	}
	for _, e := range c.keys {
		if !e.since.IsZero() && !e.active && !served[e.account] {
			all.waiting(c.cfg.Name, e.since, overdueAfter)
		}
	}
}

// RecordListing records the result of a source's search for keys, and returns err. [Resync] and [Watch] call it
// themselves.
func (c *Controller[Key]) RecordListing(err error) error { return c.engine.recordListing(err) }

func (c *engine) recordListing(err error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.listing = c.listing.after(err)
	return err
}

// change calls f with m locked and its maps initialized. It does nothing if m is nil.
func (m *Metrics) change(f func()) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.running == nil {
		m.running, m.loops, m.queues = map[*engine]bool{}, map[string]*streak{}, map[queue]time.Time{}
	}
	f()
}

// RecordRound records the result of one round of a loop that is not a controller. m may be nil.
func (m *Metrics) RecordRound(name string, err error) {
	m.change(func() { m.loops[name] = m.loops[name].after(err) })
}

// queue identifies a persistent queue by job name and ID.
type queue struct {
	name string
	id   any
}

// RecordQueueAge records the time since which the oldest entry of a stored queue has waited, or the zero time if no
// entry waits. id must be comparable. The time counts only from the first such call on, and by the monotonic clock, so
// a wall clock jump does not make a queue look overdue. m may be nil.
func (m *Metrics) RecordQueueAge(name string, id any, oldest time.Time) {
	m.change(func() {
		q, now := queue{name, id}, time.Now()
		if oldest.IsZero() {
			delete(m.queues, q)
		} else {
			// Clamp the age between zero and the age that the previous record has reached, which is zero at first.
			m.queues[q] = now.Add(-min(max(now.Sub(oldest), 0), now.Sub(cmp.Or(m.queues[q], now))))
		}
	})
}

// Troubles returns the current problems, ordered by name. It does no I/O.
func (m *Metrics) Troubles() []FailingWork {
	var all troubles
	var running []*engine
	m.change(func() {
		running = slices.Collect(maps.Keys(m.running))
		for name, s := range m.loops {
			all.failing(name, s)
		}
		for q, since := range m.queues {
			all.waiting(q.name, since, overdueAfter)
		}
	})
	for _, c := range running {
		c.examine(&all)
	}
	slices.SortFunc(all, func(a, b FailingWork) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(b.Age, a.Age))
	})
	return all
}
