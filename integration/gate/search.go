package main

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/integration/tier"
)

func (r *runner) searchRecord() record { return record(filepath.Join(r.dir, "search.jsonl")) }

// search repeats suites with new seeds until the time is spent. It fails if an attempt has failed.
func (r *runner) search(ctx context.Context, suites []tier.Suite, budget time.Duration) error {
	earlier, err := r.searchRecord().read()
	if err != nil {
		return err
	}
	q := &searchQueue{machine: r.machine, deadline: time.Now().Add(budget)}
	for _, s := range searchOrder(suites, earlier) {
		if s.GiB > r.machine.gib || s.Duration() > budget {
			r.logf("%s: left out, because it needs %d GiB and %d minutes", s.Name, s.GiB, s.Minutes)
			continue
		}
		q.waiting = append(q.waiting, s)
	}
	if len(q.waiting) == 0 {
		return fmt.Errorf("no suite fits into %v and %d GiB; allow more time or memory", budget, r.machine.gib)
	}
	if err := r.runAll(ctx, q, r.searchRecord()); err != nil {
		return err
	}
	all, err := r.searchRecord().read()
	if err != nil {
		return err
	}
	attempts := all[len(earlier):]
	r.logf("%d attempts were added to %s", len(attempts), r.searchRecord())
	if failures := r.printFailures(attempts); failures > 0 {
		return fmt.Errorf("%d of %d attempts have failed", failures, len(attempts))
	}
	return context.Cause(ctx)
}

// searchOrder puts the suites first that have waited longest, so that several short searches cover all suites.
// SearchOnly suites come before those, because they are too long to start later.
func searchOrder(suites []tier.Suite, earlier []attempt) []tier.Suite {
	// A suite's rank is the position of its latest attempt, or 0 if it has never run.
	rank := map[string]int{}
	for i, a := range earlier {
		rank[a.Suite] = i + 1
	}
	for _, s := range suites {
		if s.Has(tier.SearchOnly) {
			rank[s.Name] = -1
		}
	}
	return slices.SortedStableFunc(slices.Values(suites), func(a, b tier.Suite) int {
		return rank[a.Name] - rank[b.Name]
	})
}

// searchQueue hands out suites round-robin, while they are expected to finish by the deadline. No suite overtakes
// another, or the small ones would starve the large ones.
type searchQueue struct {
	machine  machine
	deadline time.Time
	waiting  []tier.Suite
}

func (q *searchQueue) next(running []tier.Suite) (tier.Suite, bool) {
	left := time.Until(q.deadline).Round(time.Minute)
	q.waiting = slices.DeleteFunc(q.waiting, func(s tier.Suite) bool { return s.Duration() > left })
	if len(q.waiting) == 0 || !q.machine.admits(q.waiting[0], running) {
		return tier.Suite{}, false
	}
	s := q.waiting[0]
	q.waiting = q.waiting[1:]
	return s, true
}

// finished requeues a suite only if it passed. A broken build would otherwise fill the disk with worktrees.
func (q *searchQueue) finished(s tier.Suite, result result) {
	if result == passed {
		q.waiting = append(q.waiting, s)
	}
}
