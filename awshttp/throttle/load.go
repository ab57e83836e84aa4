package throttle

import (
	"math"
	"runtime"
	"runtime/metrics"
	"syscall"
	"time"
)

const (
	// saturatedUse is the CPU utilization at which the process counts as saturated.
	saturatedUse = 0.8
	// sampledGoroutines is the Go runtime's sampling rate for scheduling latency: it times one event in this many.
	sampledGoroutines = 8
	// spareThreads is added to GOMAXPROCS while accounts compete. With 1, a light account's p99 latency during
	// another's flood was a sixth higher, and with 0 twice as high.
	spareThreads = 2
)

// processors measures the load of this process.
type processors struct {
	count  int  // GOMAXPROCS while accounts do not compete
	raised bool // by keepSpare

	sample      [1]metrics.Sample
	at          time.Time
	busy, ready float64 // seconds that goroutines have run, and have waited for a processor
	queued      float64 // moving average of the goroutines that wait for each processor
}

// load implements Config.Load. CPU time alone would miss the saturation of a machine that the server shares with
// guests, so the time that goroutines wait for a processor counts too.
func (p *processors) load() float64 {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // fails only for wrong arguments
	busy := time.Duration(usage.Utime.Nano() + usage.Stime.Nano()).Seconds()

	p.sample[0].Name = "/sched/latencies:seconds"
	metrics.Read(p.sample[:])
	ready, waits := 0.0, p.sample[0].Value.Float64Histogram()
	for i, n := range waits.Counts {
		// Estimate the total wait from each bucket's lower bound. The first bound is -Inf.
		if least := waits.Buckets[i]; !math.IsInf(least, 0) {
			ready += least * float64(n) * sampledGoroutines
		}
	}

	now := time.Now()
	available := now.Sub(p.at).Seconds() * float64(p.count)
	if available <= 0 {
		return 0
	}
	used, queued := (busy-p.busy)/available, (ready-p.ready)/available
	if now.Sub(p.at) > time.Second { // the average is stale, from an earlier period of contention
		p.queued = queued
	}
	p.at, p.busy, p.ready = now, busy, ready
	// Use a moving average, because one interval has too few samples and often misses the long waits.
	p.queued += (queued - p.queued) / 8
	return max(used/saturatedUse, min(p.queued, 2))
}

// keepSpare raises GOMAXPROCS by spareThreads, or lowers it again. While all threads are busy, as with a long call
// beside the garbage collector, the Go runtime looks for new requests only every 10 ms. A spare thread waits for them,
// and the kernel favors a waking thread over busy ones.
func (p *processors) keepSpare(keep bool) {
	switch {
	case keep == p.raised:
	case keep:
		runtime.GOMAXPROCS(p.count + spareThreads)
	default:
		runtime.GOMAXPROCS(p.count)
	}
	p.raised = keep
}
