package repair

import (
	"context"
	"time"
)

// Observer receives the background workers' results, for the server's status report. Its methods must not block.
type Observer interface {
	// RecordRound records the result of a worker's round.
	RecordRound(name string, err error)
	// RecordQueueAge records since when entries have been waiting in a queue. oldest is the zero time if none is
	// waiting.
	RecordQueueAge(name string, id any, oldest time.Time)
}

// soonestRetry is the least pause after a round that has failed, unless the worker's interval is shorter.
const soonestRetry = 20 * time.Second

// rounds reports the rounds of one worker.
type rounds struct {
	*Repairer
	name string
	took time.Duration // duration of the last round
}

// run makes one round. It returns the pause before the next round, which is at most interval. A failed round is
// repeated early, because the status shows the failure until a round succeeds or runs well past the previous round's
// duration.
func (w *rounds) run(ctx context.Context, interval time.Duration, f func(context.Context) error) time.Duration {
	note := func(err error) {
		if w.cfg.Observer != nil {
			w.cfg.Observer.RecordRound("repair-"+w.name, err)
		}
	}
	// Clear an earlier failure once this round has run well past the previous one's duration.
	began, further := time.Now(), time.AfterFunc(2*w.took+soonestRetry, func() { note(nil) })
	err := f(ctx)
	further.Stop()
	note(err)
	w.took = time.Since(began)
	if err == nil || ctx.Err() != nil {
		return interval
	}
	w.counters.Errors.Add(1)
	w.log.Error("repair round failed", "worker", w.name, "err", err)
	return min(interval, max(soonestRetry, 2*w.took))
}

// recordBacklog tells the Observer whether due garbage collection entries are waiting.
func (r *Repairer) recordBacklog(waiting bool) {
	var oldest time.Time
	if waiting {
		oldest = time.Unix(0, 0) // the observer counts from the first such report
	}
	if r.cfg.Observer != nil {
		r.cfg.Observer.RecordQueueAge("repair-collect", nil, oldest)
	}
}
