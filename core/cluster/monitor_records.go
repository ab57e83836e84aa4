package cluster

import (
	"context"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/cluster/health"
)

// recordsCache caches the search for instances with problems, so that health requests share it.
type recordsCache struct {
	overdue Overdue

	mu      sync.Mutex
	last    health.Records
	expires time.Time
	reading chan struct{} // closed at the end of the current search; nil if there is none
}

// get returns the result of a new search, or the last result if ctx is done first. A result is reused for 200 times as
// long as its search took, up to 30 s: a small region is always up to date, and a large one spends little.
func (c *recordsCache) get(ctx context.Context, search func(context.Context) (health.Records, error)) health.Records {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.reading == nil && !time.Now().Before(c.expires) {
		c.reading = make(chan struct{})
		go c.refresh(context.WithoutCancel(ctx), search) // ends within ReadTimeout
	}
	if reading := c.reading; reading != nil {
		c.mu.Unlock()
		select {
		case <-reading:
		case <-ctx.Done():
		}
		c.mu.Lock()
	}
	return c.last
}

func (c *recordsCache) refresh(ctx context.Context, search func(context.Context) (health.Records, error)) {
	began := time.Now()
	found, err := Within(ctx, &c.overdue, ReadTimeout, search)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last = found
	if err != nil {
		c.last.Unreadable = err.Error()
	} else {
		c.expires = time.Now().Add(min(200*time.Since(began), 30*time.Second))
	}
	close(c.reading)
	c.reading = nil
}
