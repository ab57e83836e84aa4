package blobpool

import (
	"context"
	"fmt"
	"sync"
)

// commitment collects the results of the replicas and decides the outcome of a write as early as possible. The write
// succeeds ("is won") when a majority is durable, and fails ("is lost") when a majority has become impossible or the
// caller's context has ended. A replica that ends after the decision is reported if it has failed although the write
// succeeded, and deleted if it is durable although the write failed.
type commitment struct {
	w       *Writer
	decided chan struct{}
	settled chan struct{} // closed when more than the quorum is durable, or nothing is pending

	mu      sync.Mutex
	state   outcome
	pending int
	durable []*replica
	failed  []*replica
}

type outcome uint8

const (
	undecided outcome = iota
	won
	lost
)

// commitAll commits the replicas concurrently. It returns when the result is decided.
func (w *Writer) commitAll(ctx context.Context) error {
	c := &commitment{w: w, decided: make(chan struct{}), settled: make(chan struct{}), pending: len(w.replicas)}
	// The remaining replicas are committed even if the request ends.
	rest := context.WithoutCancel(ctx)
	// With a fanout, each replica already has a goroutine.
	if w.fan != nil {
		w.fan.commit(rest, c.finish)
	} else {
		for _, r := range w.replicas {
			w.p.background.Go(func() {
				if r.err == nil {
					r.err = r.w.Commit(rest)
				}
				c.finish(r)
			})
		}
	}
	select {
	case <-c.decided:
	case <-ctx.Done():
		c.giveUp(undecided)
	}
	// A quorum of erasure-coded fragments has no redundancy yet, so such a write needs one more step.
	if err := c.result(ctx); err != nil || !w.encodes() {
		return err
	}
	return w.ensureRedundancy(ctx, c)
}

// result returns the error of a write that is decided.
func (c *commitment) result(ctx context.Context) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.state == won {
		return nil
	}
	var errs []error
	for _, r := range c.failed {
		errs = append(errs, fmt.Errorf("device %d: %w", r.d.id, r.err))
	}
	return c.w.failure(ctx, len(c.durable), errs)
}

// finish records the result of a replica, which is r.err, and releases its device.
func (c *commitment) finish(r *replica) {
	defer r.done()
	p := c.w.p
	if r.err != nil {
		p.recordError(r.d, r.err)
		r.w.Abort()
	}
	c.mu.Lock()
	c.pending--
	before := c.state
	if r.err == nil {
		c.durable = append(c.durable, r)
	} else {
		c.failed = append(c.failed, r)
	}
	if before == undecided {
		switch {
		case len(c.durable) >= c.w.quorum && c.w.view.onEnoughNodes(c.durable):
			c.state = won
		case len(c.durable)+c.pending < c.w.quorum, c.pending == 0:
			c.state = lost
		}
	}
	// Close settled exactly once: at the first success beyond the quorum, or at the end if there is none.
	if extra := len(c.durable) - c.w.quorum; extra == 1 && r.err == nil || extra < 1 && c.pending == 0 {
		close(c.settled)
	}
	state := c.state
	var report, remove []*replica
	switch {
	case before == undecided && state == won:
		report = append(report, c.failed...)
	case before == undecided && state == lost:
		remove = append(remove, c.durable...)
	case state == won && r.err != nil:
		report = append(report, r)
	case state == lost && r.err == nil:
		remove = append(remove, r)
	}
	c.mu.Unlock()

	for _, r := range report {
		p.report(Damage{r.ref, r.d.id, r.err})
	}
	c.remove(remove)
	if before == undecided && state != undecided {
		close(c.decided)
	}
}

// giveUp fails the write if it is in the given state.
func (c *commitment) giveUp(state outcome) {
	c.mu.Lock()
	var remove []*replica
	if c.state == state {
		c.state = lost
		remove = append(remove, c.durable...)
	}
	c.mu.Unlock()
	if len(remove) > 0 {
		c.w.p.background.Go(func() { c.remove(remove) })
	}
}

// remove deletes replicas of a blob whose write has failed. If that fails, they are orphans, which are garbage
// collected later.
func (c *commitment) remove(rs []*replica) {
	for _, r := range rs {
		if !r.d.acquire() {
			continue
		}
		if err := r.d.dev.Delete(context.Background(), c.w.ref); err != nil {
			c.w.p.recordError(r.d, err)
		}
		r.d.release()
	}
}
