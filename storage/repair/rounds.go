package repair

import (
	"context"
	"time"
)

// Observer learns how the workers fare, for the status of the server. Its methods must not block.
type Observer interface {
	// NoteRound records the result of a worker's round.
	NoteRound(name string, err error)
	// NoteQueue records the time since which entries have waited, or the zero time if no entry waits.
	NoteQueue(name string, id any, oldest time.Time)
}

// soonestRetry is the least pause after a round that has failed, unless the worker's interval is shorter.
const soonestRetry = 20 * time.Second

// rounds reports the rounds of one worker.
type rounds struct {
	*Repairer
	name string
	took time.Duration // the last round
}

// run performs one round. It returns the pause before the next round, which is at most interval. A failed round is
// repeated early, because the status shows the failure until a round gets further.
func (w *rounds) run(ctx context.Context, interval time.Duration, f func(context.Context) error) time.Duration {
	note := func(err error) {
		if w.cfg.Observer != nil {
			w.cfg.Observer.NoteRound("repair-"+w.name, err)
		}
	}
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

// noteEntries reports whether collector entries that are due have to wait.
func (r *Repairer) noteEntries(waiting bool) {
	var oldest time.Time
	if waiting {
		oldest = time.Unix(0, 0) // the observer counts from the first such report
	}
	if r.cfg.Observer != nil {
		r.cfg.Observer.NoteQueue("repair-collect", nil, oldest)
	}
}
