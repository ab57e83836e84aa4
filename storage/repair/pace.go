package repair

import (
	"context"
	"runtime"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	// watchInterval is how often the load and the devices are checked.
	watchInterval = 500 * time.Millisecond
	// A node counts as busy for busyFor after a watchInterval with at least busyRequests client requests or busyBytes
	// bytes. Lighter traffic, such as a probe or an open console, does not slow down repair.
	busyRequests, busyBytes, busyFor = 5, 1 << 20, 3 * time.Second
	// burst is the amount of repair work (see cost) per local device between two pauses. A single blob counts as at
	// most one burst.
	burst = 2 << 20
	// The repair of a blob of largeBlob bytes keeps a core or a disk busy. More such repairs than the node has cores or
	// disks only evict each other's buffers from the CPU's caches.
	largeBlob = 4 << 20
)

// cost estimates the work for blobs, in bytes. The calls and syncs for a blob take about as long as 64 KiB.
func cost(blobs, bytes int64) int64 { return blobs*(64<<10) + bytes }

// load tracks whether clients are using the cluster.
type load struct {
	requests        atomic.Int64
	here, elsewhere atomic.Int64 // Unix time in nanoseconds when this node, and another, was last seen busy
}

func recent(at *atomic.Int64) bool { return time.Since(time.Unix(0, at.Load())).Abs() < busyFor }

func (l *load) busyHere() bool { return recent(&l.here) }
func (l *load) busy() bool     { return recent(&l.here) || recent(&l.elsewhere) }

// Busy reports whether clients are using the cluster.
func (r *Repairer) Busy() bool { return r.load.busy() }

// CountRequest tells the repairer that this node has served a request of a client.
func (r *Repairer) CountRequest() { r.load.requests.Add(1) }

// RecordBusyNode tells the repairer that another node reports Status.Busy. All nodes share the devices, so all yield.
func (r *Repairer) RecordBusyNode() { r.load.elsewhere.Store(time.Now().UnixNano()) }

// watch measures the load, and starts the replicator again when the partitions of this node or their priorities may
// have changed.
func (r *Repairer) watch(ctx context.Context) {
	working, bytes := r.workingDevices(), r.pool.ClientBytes()
	deferred, woken := r.counters.Deferred.Load(), time.Now()
	for r.Wake(); sleep(ctx, watchInterval); {
		before := bytes
		if bytes = r.pool.ClientBytes(); r.load.requests.Swap(0) >= busyRequests || bytes-before >= busyBytes {
			r.load.here.Store(time.Now().UnixNano())
		}
		if now := r.workingDevices(); !slices.Equal(now, working) {
			working = now
			// This makes a running pass end early.
			r.changes.Add(1)
			r.Wake()
		}
		// While a device does not work, every write defers something, and passes repeat by themselves.
		if n := r.counters.Deferred.Load(); n != deferred && kv.Standalone(r.store) &&
			r.counters.Misplaced.Load() == 0 &&
			time.Since(woken) > busyFor {
			deferred, woken = n, time.Now()
			r.Wake()
		}
	}
}

// yields reports whether background work must leave time to clients now.
func (r *Repairer) yields() bool { return r.cfg.BusyShare < 100 && r.load.busy() }

// yield sleeps in proportion to worked while clients are active, so that background work takes only Config.BusyShare
// percent of the time.
func (r *Repairer) yield(ctx context.Context, worked time.Duration) {
	share := time.Duration(r.cfg.BusyShare)
	pause := min(worked*(100-share)/share, 10*time.Second)
	for pause > 0 && r.load.busy() && sleep(ctx, min(pause, watchInterval)) {
		pause -= watchInterval
	}
}

// pacer runs the repairs of one worker. Without clients it runs them as fast as it can. With clients it pauses after
// each burst, in proportion to the time that the burst took: the more the clients slow down disks and network, the
// longer it leaves them alone.
type pacer struct {
	r       *Repairer
	running errgroup.Group
	large   chan struct{} // holds a value for each running repair of a large blob
	cost    int64         // cost of the current burst
	worked  atomic.Int64  // nanoseconds during which repairs of that burst were running
	active  atomic.Int64  // repairs that are running
}

func (r *Repairer) newPacer() *pacer {
	p := &pacer{r: r, large: make(chan struct{}, max(2, runtime.GOMAXPROCS(0), len(r.pool.Local())))}
	p.running.SetLimit(r.cfg.ReplicateParallel)
	return p
}

// start runs the repair of a blob of size bytes in the background, once the rate limit and the pacing allow it.
func (p *pacer) start(ctx context.Context, size int64, repair func()) {
	_ = p.r.replicateLimit.wait(ctx, int(cost(1, size))) // the repair notices the end of ctx
	if !p.r.yields() {
		p.cost = 0
		p.worked.Store(0)
	} else if p.cost >= burst*int64(max(len(p.r.pool.Local()), 1)) {
		p.wait()
		p.r.yield(ctx, time.Duration(p.worked.Swap(0)))
		p.cost = 0
	}
	p.cost += min(cost(1, size), burst)
	p.running.Go(func() error {
		if size >= largeBlob {
			p.large <- struct{}{}
			defer func() { <-p.large }()
		}
		began, others := time.Now(), p.active.Add(1)
		repair()
		// Concurrent repairs share their time.
		p.worked.Add(int64(time.Since(began)) / max(others, p.active.Add(-1)+1))
		return nil
	})
}

// wait returns when no repair is running.
func (p *pacer) wait() { _ = p.running.Wait() } // repairs return no errors

// sleep returns false if ctx is done before d has passed.
func sleep(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-t.C:
		return true
	}
}
