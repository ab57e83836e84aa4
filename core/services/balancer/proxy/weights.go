package proxy

import (
	"math/rand/v2"
	"time"
)

const (
	// allFail is target.failures if all requests fail.
	allFail = 1 << 16
	// failureWindow is the approximate window, in requests, of the moving average in target.failures.
	failureWindow = 16
	// minWeight leaves a failing target enough requests to show its recovery.
	minWeight = 0.05
)

// recordOutcome adds a request to the moving average of failures. Of two calls at once, one may be lost.
func (t *target) recordOutcome(failed bool) {
	old := t.failures.Load()
	t.failures.Store(old + (either[int32](failed, allFail, 0)-old)/failureWindow)
}

// weight returns t's routing weight in (0, 1]. Anomaly mitigation and slow start reduce it below 1.
func (g *pool) weight(t *target, now time.Time) float64 {
	if g.AvoidAnomalies {
		successes := 1 - float64(t.failures.Load())/allFail
		return max(successes*successes, minWeight)
	}
	if since := t.healthySince.Load(); since != nil && g.SlowStartSeconds > 0 {
		return min(max(now.Sub(*since).Seconds(), 1)/float64(g.SlowStartSeconds), 1)
	}
	return 1
}

// draw chooses a target other than avoid at random, by weight. It also reports whether any weight is reduced.
func (g *pool) draw(all []*target, avoid *target) (chosen *target, reduced bool) {
	now, total := time.Now(), 0.0
	for _, t := range all {
		if t == avoid {
			continue
		}
		weight := g.weight(t, now)
		// Weighted reservoir sampling.
		if total += weight; rand.Float64()*total <= weight {
			chosen = t
		}
		reduced = reduced || weight < 1
	}
	return chosen, reduced
}
