package pebbledb

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// Scheduler is a pebble.CompactionScheduler. Like Pebble's own, it runs as many compactions as Pebble allows, but none
// before Start is called. pebble.Open (v2.1.7) waits for every compaction that the replay of the log sets off, however
// large. Pebble's own scheduler also wakes an idle process ten times a second.
type Scheduler struct {
	db      pebble.DBForCompaction
	running atomic.Int64
	changed chan struct{}
	stop    chan struct{}
	stopped sync.Once
	task    sync.WaitGroup
}

// NewScheduler returns a scheduler for one database.
func NewScheduler() *Scheduler {
	return &Scheduler{changed: make(chan struct{}, 1), stop: make(chan struct{})}
}

// Start lets compactions run, and fits the cache to db from time to time, until the database is closed.
func (s *Scheduler) Start(db *pebble.DB, cache *Cache) {
	cache.Fit(db)
	s.task.Go(func() {
		fit := time.NewTicker(10 * time.Second)
		defer fit.Stop()
		tick := time.NewTicker(time.Second) // Pebble does not report every change of what it allows
		defer tick.Stop()
		for {
			select {
			case <-s.stop:
				return
			case <-s.changed:
			case <-tick.C:
			case <-fit.C:
				cache.Fit(db)
			}
			s.grant()
		}
	})
}

// grant starts the compactions that are waiting and allowed.
func (s *Scheduler) grant() {
	for range s.db.GetAllowedWithoutPermission() - int(s.running.Load()) {
		if waiting, _ := s.db.GetWaitingCompaction(); !waiting || !s.db.Schedule(s) {
			return
		}
		s.running.Add(1)
	}
}

func (s *Scheduler) notify() {
	select {
	case s.changed <- struct{}{}:
	default:
	}
}

func (s *Scheduler) Register(_ int, db pebble.DBForCompaction) { s.db = db }
func (s *Scheduler) UpdateGetAllowedWithoutPermission()        { s.notify() }

// Unregister stops starting compactions. It may be called several times.
func (s *Scheduler) Unregister() {
	s.stopped.Do(func() { close(s.stop) })
	s.task.Wait()
}

// TrySchedule always declines, and wakes the background goroutine, which starts the compaction in grant.
func (s *Scheduler) TrySchedule() (bool, pebble.CompactionGrantHandle) {
	s.notify()
	return false, nil
}

// Done and the methods after it implement pebble.CompactionGrantHandle.
func (s *Scheduler) Done() {
	s.running.Add(-1)
	s.notify()
}

func (s *Scheduler) Started()                                          {}
func (s *Scheduler) MeasureCPU(pebble.CompactionGoroutineKind)         {}
func (s *Scheduler) CumulativeStats(pebble.CompactionGrantHandleStats) {}
