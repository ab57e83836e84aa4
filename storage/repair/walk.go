package repair

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/lock"
)

const (
	// saveInterval is how often a walk (a scrub or an orphan search over a device) saves its progress. It bounds the
	// work repeated after a crash.
	saveInterval = 10 * time.Second
	// maxSuspects limits the suspected orphans that are saved with the progress. A walk with more suspects is repeated
	// from the last point that had fewer.
	maxSuspects = 4096
	// A walk pauses after reading for walkBurst or after walkBytes. Each pause for clients costs a seek.
	walkBurst, walkBytes = 50 * time.Millisecond, 8 << 20
	// dueInterval is how often the workers look for walks that are due or were interrupted.
	dueInterval = 10 * time.Second
	// maxStretchedInterval bounds how long damage can stay unnoticed on a large device.
	maxStretchedInterval = 30 * 24 * time.Hour
)

// walkLock allows one run of a task at a time. A run requested by the operator interrupts the background worker's run,
// which can take days.
type walkLock struct {
	running lock.Mutex

	mu        sync.Mutex
	interrupt context.CancelFunc
}

// Lock interrupts the worker, and waits for the running walk.
func (l *walkLock) Lock() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.interrupt != nil {
		l.interrupt()
	}
	l.running.Lock()
}

func (l *walkLock) Unlock() { l.running.Unlock() }

// background calls run for the background worker, unless an operator's run is in progress. An interruption is not an
// error.
func (l *walkLock) background(ctx context.Context, run func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if !l.mu.TryLock() {
		return nil
	}
	free := l.running.TryLock()
	l.interrupt = cancel
	l.mu.Unlock()
	if !free {
		return nil
	}
	defer l.running.Unlock()
	err := run(ctx)
	if ctx.Err() == nil {
		return err
	}
	return nil
}

// stretched returns the interval of a walk for the size of this node's devices; see Config.ScrubBytesPerDay.
func (r *Repairer) stretched(interval time.Duration) time.Duration {
	if r.cfg.ScrubBytesPerDay == 0 || r.cfg.AuditInterval == 0 {
		return interval
	}
	var mu sync.Mutex
	var fullest int64
	_ = r.onEachDevice(func(dev blobpool.Local) error { // returns no errors
		live := dev.Usage().Live
		mu.Lock()
		defer mu.Unlock()
		fullest = max(fullest, live)
		return nil
	})
	scrub := min(float64(fullest)/float64(r.cfg.ScrubBytesPerDay)*float64(24*time.Hour), float64(maxStretchedInterval))
	return max(interval, time.Duration(scrub*float64(interval)/float64(r.cfg.AuditInterval)))
}

// due reports whether a worker has to walk over a device. No new walk begins while the server has just started.
func (r *Repairer) due(p blob.Progress, interval time.Duration) bool {
	settled := time.Since(r.started) >= min(interval, 10*time.Minute)
	// Abs, because the clock may have been wrong.
	return p.Walk.Begun() || settled && time.Since(p.Completed).Abs() >= interval
}

// walk continues p.Walk to the end of a device, at the scrub rate and yielding to clients. It saves p occasionally, and
// when it returns. visit returns the cost of its reads.
func (r *Repairer) walk(
	ctx context.Context, dev blobpool.Local, task blob.Task, p *blob.Progress, visit func(blob.Info) (int64, error),
) error {
	save := func() error {
		if len(p.Walk.Suspects) > maxSuspects {
			return nil
		}
		return dev.SaveProgress(task, *p)
	}
	limit, saved := newLimiter(r.cfg.AuditRate), time.Now()
	var worked time.Duration
	var owed int64
	err := dev.Walk(ctx, &p.Walk, func(in blob.Info) (err error) {
		if worked >= walkBurst || owed >= walkBytes {
			r.yield(ctx, worked)
			err, worked, owed = limit.wait(ctx, int(owed)), 0, 0
		}
		if time.Since(saved) > saveInterval {
			err, saved = errors.Join(err, save()), time.Now()
		}
		if err = cmp.Or(err, dev.Err()); err != nil {
			return err
		}
		began := time.Now()
		n, err := visit(in)
		worked, owed = worked+time.Since(began), owed+n
		return err
	})
	return errors.Join(err, save())
}
