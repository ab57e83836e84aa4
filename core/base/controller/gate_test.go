package controller_test

import (
	"context"
	"math"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
)

// runGated runs a controller, whose keys begin with their account, for some time.
func runGated(t *testing.T, gate controller.Gate, cfg controller.Config[string], d time.Duration, keys ...string) {
	cfg.Name = "job"
	cfg.Account = func(_ context.Context, key string) (string, error) { return key[:1], nil }
	c := controller.New(cfg)
	for _, key := range keys {
		c.Add(key)
	}
	ctx, cancel := context.WithTimeout(controller.WithGate(t.Context(), gate), d)
	defer cancel()
	c.Run(ctx)
}

func TestRateLimitDelaysAllKeysOfAnAccountAlike(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limits := map[string]int64{"a": 10, "b": math.MaxInt64, "z": 0}
		var mu sync.Mutex
		calls := map[string]int{}
		gate := controller.Gate{Rates: controller.NewRates(func(account string) int64 { return limits[account] })}
		runGated(t, gate, controller.Config[string]{
			RateLimited: true,
			Reconcile: func(ctx context.Context, key string) (controller.Result, error) {
				mu.Lock()
				defer mu.Unlock()
				for range 50 {
					controller.CountCall(ctx)
					calls[key]++
				}
				return controller.Result{AgainAfter: time.Second}, nil
			},
		}, 1000*time.Second, "a1", "a2", "b", "z1", "z2")
		for key, want := range map[string]int{"a1": 5000, "a2": 5000, "b": 50_000, "z1": 0} {
			if got := calls[key]; got < want-want/50 || got > want+want/50 {
				t.Errorf("%s has made %d calls in 1,000 seconds, want about %d", key, got, want)
			}
		}
	})
}

// machine runs one process after the other. The key "poison" crashes its process. All other keys are always busy.
type machine struct {
	t       *testing.T
	journal []byte
	rounds  map[string]int // that the last process has completed
}

// run returns the keys that were quarantined at the start. The process is killed after its lifetime.
func (m *machine) run(essential bool, lifetime time.Duration, keys ...string) (quarantined []string) {
	var mu sync.Mutex
	death := time.Now().Add(lifetime)
	whileAlive := func(f func()) {
		mu.Lock()
		defer mu.Unlock()
		if time.Now().Before(death) {
			f()
		}
	}
	q := controller.OpenQuarantine(m.journal, func(b []byte) { whileAlive(func() { m.journal = b }) })
	for _, item := range q.List() {
		quarantined = append(quarantined, item.Key)
	}
	slices.Sort(quarantined)
	m.rounds = map[string]int{}
	runGated(m.t, controller.Gate{Quarantine: q}, controller.Config[string]{
		Workers: 4, Essential: essential,
		Reconcile: func(ctx context.Context, key string) (controller.Result, error) {
			if key == "poison" {
				controller.Sleep(ctx, time.Second)
				whileAlive(func() { death = time.Now() })
			}
			controller.Sleep(ctx, 7*time.Second)
			whileAlive(func() { m.rounds[key]++ })
			return controller.Result{AgainAfter: 3 * time.Second}, nil
		},
	}, lifetime, keys...)
	return quarantined
}

func TestQuarantineSinglesOutTheItemThatCrashesTheProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &machine{t: t}
		const lifetime = 2*time.Hour + 9*time.Second
		for range 7 {
			m.run(false, lifetime, "poison", "innocent")
		}
		if got := m.run(false, lifetime, "poison", "innocent"); !slices.Equal(got, []string{"poison"}) {
			t.Errorf("%v are quarantined after seven crashes, want only their cause", got)
		}
		if got := m.rounds["innocent"]; got < 720 {
			t.Errorf("the other item has completed %d rounds in two hours, want 720", got)
		}
	})
}

func TestUnrelatedKillsQuarantineNothingForGood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for essential, want := range map[bool]int{false: 6, true: 12} {
			m := &machine{t: t, journal: []byte("\x00 after a power cut")}
			for range 20 {
				m.run(essential, time.Second, "healthy")
			}
			m.run(essential, 2*time.Minute, "healthy")
			if got := m.rounds["healthy"]; got != want {
				t.Errorf("essential: %t: %d rounds in the two minutes after 20 kills, want %d", essential, got, want)
			}
		}
	})
}
