package throttle_test

import (
	"cmp"
	"context"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/awshttp/throttle"
)

// machine is a simulated server. It is saturated while it works on capacity calls or more.
type machine struct {
	*throttle.Gate
	working atomic.Int64
	ctx     context.Context
	clients sync.WaitGroup
}

// simulate runs test with a machine, in simulated time.
func simulate(t *testing.T, capacity float64, limits map[string]throttle.Limits, test func(*testing.T, *machine)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		m := &machine{ctx: ctx}
		m.Gate = throttle.New(throttle.Config{
			Load: func() float64 { return float64(m.working.Load()) / capacity },
			Limits: func(account string) throttle.Limits {
				return throttle.Limits{
					Rate:       cmp.Or(limits[account].Rate, throttle.Unlimited),
					Concurrent: cmp.Or(limits[account].Concurrent, throttle.Unlimited),
				}
			},
		})
		m.clients.Go(func() { m.Run(ctx) })
		defer m.clients.Wait()
		defer cancel()
		test(t, m)
	})
}

// tally counts the calls of some clients.
type tally struct{ served, waited, refused atomic.Int64 }

// call starts n clients. Each makes calls that take work, with a pause after each call.
func (m *machine) call(account string, n int, work, pause time.Duration) *tally {
	return m.callBucket(account, "", n, work, pause)
}

func (m *machine) callBucket(account, bucket string, n int, work, pause time.Duration) *tally {
	calls := new(tally)
	for range n {
		m.clients.Go(func() {
			var c throttle.Call
			for ; m.ctx.Err() == nil; time.Sleep(pause) {
				start := time.Now()
				if !c.BeginIn(m.Gate, account, bucket, throttle.Streamed) {
					calls.refused.Add(1)
					continue
				}
				if time.Since(start) > 0 {
					calls.waited.Add(1)
				}
				m.working.Add(1)
				time.Sleep(work)
				m.working.Add(-1)
				c.End()
				calls.served.Add(1)
			}
		})
	}
	return calls
}

func (c *tally) wantUndisturbed(t *testing.T, who string) {
	t.Helper()
	if c.served.Load() == 0 || c.waited.Load() != 0 || c.refused.Load() != 0 {
		t.Errorf("%s: %d calls were served, %d waited and %d were refused; want none to wait or to be refused",
			who, c.served.Load(), c.waited.Load(), c.refused.Load())
	}
}

// work is such that no call ends at the instant when the gate reads the load, which would then depend on the scheduler.
const work = 37*time.Millisecond + time.Microsecond

func TestLoneTenantIsNeverThrottled(t *testing.T) {
	simulate(t, 4, nil, func(t *testing.T, m *machine) {
		lone := m.call("A", 64, work, 0)
		m.call(throttle.Anonymous, 1, work, time.Second) // a health check
		time.Sleep(10 * time.Second)
		lone.wantUndisturbed(t, "the only account of a saturated server")
	})
}

func TestTenantsOfAnUnsaturatedServerAreNeverThrottled(t *testing.T) {
	simulate(t, 1000, nil, func(t *testing.T, m *machine) {
		a, b := m.call("A", 64, work, 0), m.call("B", 64, work, 0)
		time.Sleep(3 * time.Second)
		a.wantUndisturbed(t, "A")
		b.wantUndisturbed(t, "B")
	})
}

func TestFloodLeavesCapacityForAnotherTenant(t *testing.T) {
	for _, flooder := range []string{"A", throttle.Anonymous} {
		simulate(t, 12, nil, func(t *testing.T, m *machine) {
			flood := m.call(flooder, 200, work, 0)
			m.call("B", 1, work, time.Second)
			time.Sleep(2 * time.Second)
			modest := m.call("B", 4, work, 0)
			time.Sleep(time.Second)
			before := flood.served.Load()
			for range 100 {
				time.Sleep(work)
				if n := m.working.Load(); n > 14 {
					t.Fatalf("during a flood of %q the server works on %d calls at once, want about 12", flooder, n)
				}
			}
			modest.wantUndisturbed(t, "the modest account")
			if n := flood.served.Load() - before; n < 400 {
				t.Errorf("%d calls of the flood were served, want most of the 800 for which there was room", n)
			}
		})
	}
}

func TestFloodInOneBucketDoesNotDelayAnotherOfItsAccount(t *testing.T) {
	simulate(t, 4, nil, func(t *testing.T, m *machine) {
		flood := m.callBucket("A", "pruned", 32, work, 0)
		m.call("B", 1, work, time.Second)
		time.Sleep(2 * time.Second)
		modest := m.callBucket("A", "other", 1, work, work)
		time.Sleep(3 * time.Second)
		modest.wantUndisturbed(t, "another bucket of the flooding account")
		if flood.waited.Load() == 0 {
			t.Error("the flood was not throttled")
		}
	})
}

func TestManyBucketsGainAnAccountLittle(t *testing.T) {
	simulate(t, 20, nil, func(t *testing.T, m *machine) {
		a, b := []*tally{m.callBucket("A", "busiest", 60, work, 0)}, m.call("B", 100, work, 0)
		for i := range 20 {
			a = append(a, m.callBucket("A", fmt.Sprint(i), 5, work, 0))
		}
		time.Sleep(3 * time.Second)
		served := func() (ofA, ofB int64) {
			for _, calls := range a {
				ofA += calls.served.Swap(0)
			}
			return ofA, b.served.Swap(0)
		}
		served()
		time.Sleep(5 * time.Second)
		if ofA, ofB := served(); ofA > ofB*3/2 {
			t.Errorf("A made %d calls to 21 buckets and B made %d to one, want at most half as many more", ofA, ofB)
		}
	})
}

func TestThreadIsSpareOnlyWhileAccountsCompete(t *testing.T) {
	before := runtime.GOMAXPROCS(0)
	simulate(t, 4, nil, func(t *testing.T, m *machine) {
		m.call("A", 64, work, 0)
		for _, step := range []struct {
			callsOfB int
			wait     time.Duration
			spare    int
		}{{0, time.Second, 0}, {1, time.Second, 2}, {0, 10 * time.Second, 0}, {1, time.Second, 2}} {
			m.call("B", step.callsOfB, work, time.Minute)
			time.Sleep(step.wait)
			if got := runtime.GOMAXPROCS(0); got != before+step.spare {
				t.Errorf("%v after %d calls of B, GOMAXPROCS is %d, want %d", step.wait, step.callsOfB, got,
					before+step.spare)
			}
		}
	})
	if got := runtime.GOMAXPROCS(0); got != before {
		t.Errorf("after the gate has stopped, GOMAXPROCS is %d, want %d", got, before)
	}
}

func TestFloodsGetEqualShares(t *testing.T) {
	simulate(t, 9, nil, func(t *testing.T, m *machine) {
		a, b := m.call("A", 150, work, 0), m.call("B", 50, work, 0)
		time.Sleep(3 * time.Second)
		a.served.Store(0)
		b.served.Store(0)
		time.Sleep(5 * time.Second)
		if a, b := a.served.Load(), b.served.Load(); a > b*11/10 || b > a*11/10 {
			t.Errorf("150 clients of A made %d calls and 50 clients of B made %d, want equal numbers", a, b)
		}
	})
}

func TestCallsThatWaitTooLongAreRefusedUntilTheCompetitionEnds(t *testing.T) {
	simulate(t, 2, nil, func(t *testing.T, m *machine) {
		flood := m.call("A", 50, time.Second, 0)
		var c throttle.Call
		for range 10 {
			if !c.Begin(m.Gate, "B", throttle.Streamed) {
				t.Error("a call of the modest account was refused")
			}
			c.End()
			time.Sleep(time.Second)
		}
		if got, counted := flood.refused.Load(), m.Counts.RefusedContention.Load(); got == 0 || counted == 0 {
			t.Errorf("%d calls of the flood were refused and %d counted, want some", got, counted)
		}
		time.Sleep(7*time.Second + work)
		if n, turns := m.working.Load(), m.Counts.Slots.Load(); n != 50 || turns != 0 {
			t.Errorf("after B has left, the server works on %d calls with %d turns, want all 50 and no turns", n, turns)
		}
	})
}

func TestCallThatWaitsForItsClientHoldsNoTurn(t *testing.T) {
	simulate(t, 2, nil, func(t *testing.T, m *machine) {
		m.call("A", 20, work, 0)
		m.call("B", 1, work, time.Second)
		time.Sleep(time.Second)
		transfers := make([]throttle.Call, 30)
		for i := range transfers {
			if !transfers[i].Begin(m.Gate, "B", throttle.Streamed) {
				t.Fatalf("a call was refused beside %d transfers that wait for their clients", i)
			}
			transfers[i].Pause()
		}
		start := time.Now()
		for i := range transfers {
			transfers[i].Resume()
		}
		if time.Since(start) == 0 {
			t.Error("30 transfers went on at once on a saturated server, want them to take turns")
		}
		for i := range transfers {
			transfers[i].End()
		}
	})
}

func TestWorkBeforeACallBeginsIsRepaidOnlyWhileAccountsCompete(t *testing.T) {
	simulate(t, 2, nil, func(t *testing.T, m *machine) {
		for _, want := range []time.Duration{0, time.Second} {
			var c throttle.Call
			c.Begin(m.Gate, "B", throttle.Streamed)
			start := time.Now()
			c.ChargeTime(time.Second)
			if got := time.Since(start); got != want {
				t.Errorf("repaying a second with %d turns took %v, want %v", m.Counts.Slots.Load(), got, want)
			}
			c.End()
			m.call("A", 20, work, 0)
			time.Sleep(time.Second)
		}
	})
}

func TestHardLimitsApplyWithoutCompetition(t *testing.T) {
	limits := map[string]throttle.Limits{"A": {Rate: 10}, "B": {Concurrent: 3}}
	simulate(t, 1000, limits, func(t *testing.T, m *machine) {
		a, b := m.call("A", 4, time.Millisecond, work), m.call("B", 8, time.Minute, work)
		other := m.call("C", 8, work, 0)
		time.Sleep(5*time.Second + work)
		if n := a.served.Load(); n < 58 || n > 61 || m.Counts.RefusedRate.Load() == 0 {
			t.Errorf("%d calls in 5 s at a rate of 10, want a burst of 10 and 50 more, and counted refusals", n)
		}
		time.Sleep(time.Minute)
		if n := b.served.Load(); n != 3 || b.refused.Load() == 0 || m.Counts.RefusedConcurrency.Load() == 0 {
			t.Errorf("%d calls ran at once and %d were refused, want 3 and counted refusals", n, b.refused.Load())
		}
		other.wantUndisturbed(t, "an account without limits")
	})
}

func TestBufferedCallsOfAnAccountWaitForEachOther(t *testing.T) {
	simulate(t, 1000, nil, func(t *testing.T, m *machine) {
		var begun atomic.Int64
		for range throttle.MaxBuffered + 5 {
			m.clients.Go(func() {
				var c throttle.Call
				defer c.End()
				if c.Begin(m.Gate, "A", throttle.Buffered) {
					begun.Add(1)
					c.Complete(throttle.SmallResponse + 1) // the response is still in memory
					time.Sleep(time.Second)
				}
			})
		}
		for _, want := range []int64{throttle.MaxBuffered, throttle.MaxBuffered + 5} {
			time.Sleep(700 * time.Millisecond)
			if got := begun.Load(); got != want {
				t.Errorf("%d calls have begun, want %d", got, want)
			}
		}
	})
}

func TestSlowReadersKeepNeitherTheRootOutNorAnybodyWithSmallResponses(t *testing.T) {
	for size, kind := range map[int]throttle.Kind{
		throttle.SmallResponse: throttle.BufferedFor(false), throttle.SmallResponse + 1: throttle.BufferedFor(true),
	} {
		synctest.Test(t, func(t *testing.T) {
			g, readers := throttle.New(throttle.Config{}), make([]throttle.Call, throttle.MaxBuffered)
			for i := range readers {
				readers[i].Begin(g, "A", throttle.BufferedFor(false))
				readers[i].Complete(size)
			}
			if !new(throttle.Call).Begin(g, "A", kind) {
				t.Errorf("a call was refused beside a user's unread responses of %d bytes, want it admitted", size)
			}
		})
	}
}

func TestUnlimitedCallAllocatesNothing(t *testing.T) {
	g := throttle.New(throttle.Config{})
	var c throttle.Call
	if n := testing.AllocsPerRun(100, func() {
		c.Begin(g, "A", throttle.Streamed)
		c.Pause()
		c.Resume()
		c.End()
	}); n != 0 {
		t.Errorf("a call makes %v allocations, want 0", n)
	}
}

func TestLimitOfZeroAdmitsNoWaitingCall(t *testing.T) {
	simulate(t, 1000, nil, func(t *testing.T, m *machine) {
		begun := time.Now()
		lowered := &machine{ctx: m.ctx, Gate: throttle.New(throttle.Config{Limits: func(string) throttle.Limits {
			if time.Since(begun) > 0 {
				return throttle.Limits{Rate: throttle.Unlimited}
			}
			return throttle.Limits{Rate: throttle.Unlimited, Concurrent: 1}
		}})}
		t.Cleanup(lowered.clients.Wait)
		for range 2 {
			lowered.call("A", 4, time.Second, time.Second)
			time.Sleep(time.Millisecond)
		}
		if n := lowered.working.Load(); n != 1 {
			t.Errorf("%d calls run after the limit went from 1 to 0, want only the first", n)
		}
	})
}
