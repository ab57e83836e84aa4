package controller_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const ms = time.Millisecond

// start runs c. The returned function stops c and waits for Run to return.
func start[Key comparable](t *testing.T, c *controller.Controller[Key]) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { c.Run(ctx) })
	stop = func() { cancel(); running.Wait() }
	t.Cleanup(stop)
	return stop
}

// timeline records when calls happen, counted from its creation.
type timeline struct {
	mu    sync.Mutex
	began time.Time
	calls []time.Duration
}

func newTimeline() *timeline { return &timeline{began: time.Now()} }

func (l *timeline) record() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.calls = append(l.calls, time.Since(l.began))
	return len(l.calls)
}

func (l *timeline) expect(t *testing.T, want ...time.Duration) {
	t.Helper()
	synctest.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	if !slices.Equal(l.calls, want) {
		t.Errorf("Reconcile was called at %v, want %v", l.calls, want)
	}
}

func TestKeysAreSerializedWorkersBoundedAndNoAddIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const keys, workers = 10, 3
		var mu sync.Mutex
		busy, wanted, seen := map[int]bool{}, map[int]int{}, map[int]int{}
		most := 0
		c := controller.New(controller.Config[int]{Workers: workers,
			Reconcile: func(_ context.Context, key int) (controller.Result, error) {
				mu.Lock()
				if busy[key] {
					t.Errorf("key %d is reconciled twice at a time", key)
				}
				busy[key], seen[key] = true, wanted[key]
				most = max(most, len(busy))
				mu.Unlock()
				time.Sleep(ms)
				mu.Lock()
				delete(busy, key)
				mu.Unlock()
				return controller.Result{}, nil
			}})
		stop := start(t, c)
		for n := range 200 {
			mu.Lock()
			wanted[n%keys]++
			mu.Unlock()
			c.Add(n % keys)
			if n%7 == 0 {
				time.Sleep(ms / 2)
			}
		}
		time.Sleep(time.Second)
		stop()
		for key, n := range wanted {
			if seen[key] != n {
				t.Errorf("the last call for key %d saw %d changes, want %d", key, seen[key], n)
			}
		}
		if most != workers {
			t.Errorf("up to %d keys were reconciled at a time, want %d", most, workers)
		}
	})
}

func TestFailuresBackOffUntilAddNow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls, metrics := newTimeline(), new(controller.Metrics)
		c := controller.New(controller.Config[string]{Name: "failing", Metrics: metrics, MaxBackoff: 800 * ms,
			Reconcile: func(context.Context, string) (controller.Result, error) {
				calls.record()
				return controller.Result{}, errors.New("not yet")
			}})
		c.Add("a") // before Run, and twice: one call
		c.Add("a")
		stop := start(t, c)
		time.Sleep(1000 * ms)
		c.Add("a") // does not end the backoff
		time.Sleep(100 * ms)
		c.AddNow("a")
		time.Sleep(900 * ms)
		calls.expect(t, 0, 200*ms, 600*ms, 1100*ms, 1900*ms)
		if got, want := metrics.Stats()["failing"],
			(controller.Stats{Keys: 1, Reconciles: 5, Failures: 5}); got != want {
			t.Errorf("the statistics are %+v, want %+v", got, want)
		}
		stop()
		if got := metrics.Stats()["failing"].Keys; got != 0 {
			t.Errorf("%d keys wait after Run has returned, want none", got)
		}
	})
}

func TestAgainAfterSchedulesACallAndAddBringsItForward(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := newTimeline()
		c := controller.New(controller.Config[string]{
			Reconcile: func(context.Context, string) (controller.Result, error) {
				if calls.record() < 4 {
					return controller.Result{AgainAfter: time.Second}, nil
				}
				return controller.Result{}, nil
			}})
		start(t, c)
		c.Add("a")
		time.Sleep(1500 * ms)
		c.Add("a")
		time.Sleep(time.Hour)
		calls.expect(t, 0, 1000*ms, 1500*ms, 2500*ms)
	})
}

func TestIdleAndSlowCallsLeaveTheWorkerToOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := newTimeline()
		var waits atomic.Int32
		c := controller.New(controller.Config[string]{
			Reconcile: func(ctx context.Context, key string) (_ controller.Result, err error) {
				switch key {
				case "idle":
					err = controller.Idle(ctx, func() error { time.Sleep(time.Minute); return nil })
				case "slow 1", "slow 2":
					var waited bool
					if waited, err = controller.AcquireSlow(ctx); waited {
						waits.Add(1)
					}
					time.Sleep(time.Second)
				}
				calls.record()
				return controller.Result{}, err
			}})
		start(t, c)
		for _, key := range []string{"idle", "slow 1", "slow 2", "quick"} {
			c.Add(key)
			synctest.Wait()
		}
		time.Sleep(time.Hour)
		calls.expect(t, 0, time.Second, 2*time.Second, time.Minute)
		if waits.Load() != 1 {
			t.Errorf("%d of two slow calls waited for the one slow slot, want 1", waits.Load())
		}
	})
}

func TestRunWaitsForCallsAndCanBeRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := newTimeline()
		c := controller.New(controller.Config[controller.Singleton]{
			Sources: []controller.Source[controller.Singleton]{controller.Every(time.Minute)},
			Reconcile: controller.Job(func(context.Context) error {
				time.Sleep(time.Second)
				calls.record()
				return nil
			})})
		stop := start(t, c)
		time.Sleep(time.Minute + ms)
		stop()
		calls.expect(t, time.Second, 61*time.Second)
		time.Sleep(time.Hour)
		start(t, c)
		time.Sleep(time.Second)
		calls.expect(t, time.Second, 61*time.Second, time.Hour+62*time.Second)
	})
}

// scriptedStore is a store whose watchers deliver the events of a channel. An event without rows stands for lost
// events.
type scriptedStore struct {
	kv.Store
	events chan kv.Event
}

type emptyView struct{ kv.View }

func (emptyView) Index() kv.Index { return 0 }
func (emptyView) Close() error    { return nil }

func (scriptedStore) View(context.Context, kv.Shard) (kv.View, error) { return emptyView{}, nil }

func (s scriptedStore) Watch(context.Context, kv.Shard, kv.Index) (kv.Watcher, error) {
	return scriptedWatcher(s.events), nil
}

type scriptedWatcher chan kv.Event

func (scriptedWatcher) Close() {}

func (w scriptedWatcher) Next(ctx context.Context) (kv.Event, error) {
	select {
	case <-ctx.Done():
		return kv.Event{}, ctx.Err()
	case ev := <-w:
		if len(ev.Puts) == 0 {
			return ev, kv.ErrCompacted
		}
		return ev, nil
	}
}

func TestOnPutRunsAtTheStartForItsRowsAndAfterLostEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls, store := newTimeline(), scriptedStore{events: make(chan kv.Event)}
		start(t, controller.New(controller.Config[controller.Singleton]{
			Sources:   []controller.Source[controller.Singleton]{controller.OnPut(store, "import/")},
			Reconcile: controller.Job(func(context.Context) error { calls.record(); return nil }),
		}))
		for _, ev := range []kv.Event{{Puts: []kv.KV{{Key: []byte("other/1")}}},
			{Puts: []kv.KV{{Key: []byte("import/1")}}}, {}} {
			time.Sleep(time.Second)
			store.events <- ev
		}
		calls.expect(t, 0, 2*time.Second, 3*time.Second)
	})
}

func TestPanicInTheWorkOfAnAccountBacksOffLikeAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := newTimeline()
		c := controller.New(controller.Config[int]{MinBackoff: ms, MaxBackoff: ms,
			Account: func(context.Context, int) (string, error) { return "a", nil },
			Reconcile: func(context.Context, int) (controller.Result, error) {
				return make([]controller.Result, calls.record())[1], nil // out of range in the first call
			}})
		start(t, c)
		c.Add(1)
		time.Sleep(time.Second)
		calls.expect(t, 0, ms)
	})
}
