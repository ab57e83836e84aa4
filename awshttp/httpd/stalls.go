package httpd

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/valyala/fasthttp"
)

// stallAfter is how long the server may work on a request without reading or writing any of its bytes.
const stallAfter = 20 * time.Second

// Stalls describes requests that the server has kept waiting for 20 s or more without progress. The time in which a
// request waits for its client or for the limits of its account does not count.
type Stalls struct {
	Count   int           // number of requests that are stalled now
	Longest time.Duration // duration of the longest current stall
	Ended   time.Time     // when a stall has last ended; zero if none has
}

// stopwatches measures the requests of all listeners.
type stopwatches struct {
	epoch time.Time // before all measurements

	mu    sync.Mutex
	all   map[*stopwatch]struct{}
	ended time.Time
}

// stopwatch measures for how long a request has been waiting for the server.
type stopwatch struct {
	set   *stopwatches
	since atomic.Int64 // nanoseconds after the epoch; 0 while the stopwatch is stopped
}

func (s *stopwatches) add(w *stopwatch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	w.set, s.all[w] = s, struct{}{}
}

func (w *stopwatch) remove() {
	w.stop()
	w.set.mu.Lock()
	defer w.set.mu.Unlock()
	delete(w.set.all, w)
}

func (w *stopwatch) startIf(start bool) {
	if start {
		w.since.Store(int64(time.Since(w.set.epoch)))
	}
}

func (w *stopwatch) stop() (wasRunning bool) {
	since := time.Duration(w.since.Swap(0))
	if since != 0 && time.Since(w.set.epoch)-since >= stallAfter {
		w.set.mu.Lock()
		defer w.set.mu.Unlock()
		w.set.ended = time.Now()
	}
	return since != 0
}

// Stalls returns the stalls of all servers that use c.
func (c *Clients) Stalls() Stalls {
	s := &c.stopwatches
	s.mu.Lock()
	defer s.mu.Unlock()
	found, now := Stalls{Ended: s.ended}, time.Since(s.epoch)
	for w := range s.all {
		if since := time.Duration(w.since.Load()); since != 0 && now-since >= stallAfter {
			found.Count, found.Longest = found.Count+1, max(found.Longest, now-since)
		}
	}
	return found
}

// RecordProgress signals that a request with many items has finished an item. Any goroutine of the handler may call it.
func RecordProgress(ctx *fasthttp.RequestCtx) {
	if c := connOf(ctx); c != nil {
		// Restart the stopwatch if it is running.
		c.busy.startIf(c.busy.stop())
	}
}

// WatchWork starts a separate stall timer for work during which keep-alive bytes are sent, which would otherwise count
// as progress. Any goroutine may call progress. The caller must call done.
func WatchWork(ctx *fasthttp.RequestCtx) (progress, done func()) {
	c := connOf(ctx)
	if c == nil {
		return func() {}, func() {}
	}
	w := new(stopwatch)
	c.busy.set.add(w)
	w.startIf(true)
	return func() { w.startIf(w.stop()) }, w.remove
}
