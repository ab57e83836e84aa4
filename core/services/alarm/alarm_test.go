package alarm

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/s3/object/notify"
	"github.com/aureole-cloud/aureole/core/services/metric"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

const (
	account = "111111111111"
	policy  = "arn:aws:autoscaling:r:" + account + ":scalingPolicy:p"
	webhook = "arn:aureole:webhook:::hook"
)

// fixture runs a Service on a simulated clock, and is the receiver of its actions.
type fixture struct {
	*Service
	t    *testing.T
	stop func()
	gate controller.Gate
	down atomic.Bool // the webhook fails

	mu       sync.Mutex
	received []string
}

// change commits a change of some alarms.
func (f *fixture) change(change func(*Alarm, table.Tx) error, names ...string) {
	f.t.Helper()
	testutil.Must(f.t, f.Tables().Update(f.t.Context(), account, func(tx table.Tx) error {
		for _, name := range names {
			if err := change(testutil.MustGet(Load(tx, name))(f.t), tx); err != nil {
				return err
			}
		}
		return nil
	}))
}

func newFixture(t *testing.T) *fixture {
	f, store := &fixture{t: t}, localtest.OpenShards(t, vfs.NewMem(), 2)
	c := quota.Config{Store: store, Defaults: quota.Limits{Quota: 50}}
	quotas := testutil.MustGet(quota.Open(t.Context(), c))(t)
	f.Service = NewService(Config{
		Store: store, Region: "r", Quotas: quotas, Targets: f,
		Metrics: metric.NewStore(metric.Config{Store: store, Shards: 2}),
	})
	f.OnScale(func(_ context.Context, t Trigger) error {
		newest := append([]float64{0}, t.Datapoints...)[len(t.Datapoints)]
		return f.receive(fmt.Sprint("scale:", newest))
	})
	f.start()
	t.Cleanup(func() { f.stop(); quotas.Close() })
	return f
}

func (f *fixture) start() {
	ctx, cancel := context.WithCancel(controller.WithGate(f.t.Context(), f.gate))
	var running sync.WaitGroup
	running.Go(func() { f.Run(ctx, slog.New(slog.DiscardHandler), nil) })
	f.stop = func() { cancel(); running.Wait() }
}

func (f *fixture) Find(context.Context, string, string) error { return nil }

func (f *fixture) Publish(_ context.Context, _ notify.Source, _ string, message []byte) error {
	if f.down.Load() {
		return errors.New("http://secret.example does not respond")
	}
	var m struct{ NewStateValue string }
	_ = json.Unmarshal(message, &m) // the state is then missing
	return f.receive(m.NewStateValue)
}

func (f *fixture) receive(what string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.received = append(f.received, what)
	return nil
}

// expect lets time pass, and compares the actions since the last call.
func (f *fixture) expect(d time.Duration, want ...string) {
	f.t.Helper()
	time.Sleep(d)
	f.mu.Lock()
	defer f.mu.Unlock()
	if !slices.Equal(f.received, want) {
		f.t.Errorf("the actions were %q, want %q", f.received, want)
	}
	f.received = nil
}

// above5 defines an alarm on the metric of the same name.
func above5(name string, period int) Definition {
	return Definition{
		Name: name, Comparison: "GreaterThanThreshold", Threshold: 5, EvaluationPeriods: 1,
		Queries: []metric.Query{{ID: "m",
			Stat: &metric.Stat{Namespace: "App", Name: name, Statistic: "p50", Period: period}}},
	}
}

func (f *fixture) put(d Definition) error {
	return f.Tables().Update(f.t.Context(), account, func(tx table.Tx) error {
		return f.Put(f.t.Context(), tx, iam.Author{Principal: iam.PrincipalRef{AccountID: account}}, d, nil)
	})
}

func (f *fixture) measure(name string, x float64, at time.Time) {
	data := []metric.Datum{{Value: metric.One(name, "None", x), Time: at, HighResolution: true}}
	testutil.Must(f.t, f.cfg.Metrics.Put(f.t.Context(), account, "App", data))
}

func (f *fixture) set(name string, state State) {
	f.change(func(a *Alarm, tx table.Tx) error { return a.SetState(tx, Status{State: state}) }, name)
}

func (f *fixture) history(filter HistoryFilter) (all []Event) {
	for token := ""; ; {
		page, next, err := f.History(f.t.Context(), account, filter, token, 100)
		testutil.Must(f.t, err)
		all, token = append(all, page...), next
		if next == "" {
			return all
		}
	}
}

// The cases are those of the CloudWatch User Guide, "How alarm state is evaluated when data is missing". A key has
// DatapointsToAlarm, and five periods: X breaches, 0 does not. A value has the initials of the states, or = for no
// change.
func TestMissingDataIsTreatedAsAtAWS(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, want := newFixture(t), map[string]byte{}
		for data, states := range map[string]string{
			"3 0-X-X": "OOOO", "3 ----0": "OOOO", "3 -----": "I=AO", "3 0XX-X": "AAAA", "3 --X--": "A=AO",
			"3 ----X": "==AO",
			"2 0-X-X": "AAAA", "2 00X0X": "AAAA", "2 0-X--": "OOAO", "2 ----0": "OOAO", "2 ---X-": "A=AO",
		} {
			for i, treatment := range []string{"missing", "ignore", "breaching", "notBreaching"} {
				d := above5(data+" "+treatment, 60)
				d.EvaluationPeriods, d.DatapointsToAlarm, d.MissingData = 3, int(data[0]-'0'), treatment
				for n, c := range data[2:] {
					if x, ok := map[rune]float64{'0': 5, 'X': 6}[c]; ok {
						f.measure(d.Name, x, time.Now().Add(time.Duration(n-5)*time.Minute))
					}
				}
				testutil.Must(t, f.put(d))
				f.set(d.Name, "=")
				want[d.Name] = states[i]
			}
		}
		time.Sleep(time.Minute)
		for name, state := range want {
			if a := testutil.MustGet(f.Get(t.Context(), account, name))(t); a.State[0] != state {
				t.Errorf("%s: the state is %s, want %c", name, a.State, state)
			}
		}
	})
}

func TestPolicyIsExecutedInEachPeriodWithoutACommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, d := newFixture(t), above5("a", 10)
		d.AlarmActions, d.OKActions = []string{policy}, []string{webhook}
		testutil.Must(t, f.put(d))
		for n, x := range []float64{7, 8, 9, 1, 1, 1, 1, 1} {
			f.measure("a", x, time.Now().Add(time.Duration(n)*10*time.Second))
		}
		f.expect(15*time.Second, "scale:7")
		commits := f.cfg.Store.Usage().Commits
		f.expect(20*time.Second, "scale:8", "scale:9")
		if f.cfg.Store.Usage().Commits != commits {
			t.Error("evaluations that changed nothing have committed")
		}
		f.expect(20*time.Second, "OK")
		f.set("a", InAlarm)
		f.expect(time.Second, "scale:0")
		f.expect(10*time.Second, "OK")
		f.change(func(a *Alarm, tx table.Tx) error { return a.EnableActions(tx, false) }, "a")
		f.set("a", InAlarm)
		f.expect(time.Minute)
	})
}

func TestSuspendedAlarmDoesNotRepeatItsScalingPolicy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, d := newFixture(t), above5("a", 10)
		f.stop()
		f.gate.Pauses = new(controller.Pauses)
		f.start()
		d.AlarmActions = []string{policy}
		testutil.Must(t, f.put(d))
		for n, x := range []float64{6, 7, 8, 9} {
			f.measure("a", x, time.Now().Add(time.Duration(n)*10*time.Second))
		}
		f.expect(15*time.Second, "scale:6")
		f.gate.Pauses.SetSuspended(map[controller.Work]bool{{Account: account, Resource: "cloudwatch:alarm/a"}: true})
		f.expect(20 * time.Second)
		f.gate.Pauses.SetSuspended(nil)
		f.expect(10*time.Second, "scale:9")
	})
}

func TestPercentileOfFewSamplesCanBeIgnored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, d := newFixture(t), above5("a", 60)
		d.AlarmActions, d.LowSamples = []string{webhook}, "ignore"
		testutil.Must(t, f.put(d))
		for n := range 39 { // the median needs 20 samples
			f.measure("a", 9, time.Now().Add(time.Duration((n+1)/20)*time.Minute))
		}
		f.expect(2 * time.Minute)
		f.expect(time.Minute, "ALARM")
	})
}

func TestNotificationsOutliveTheCoordinatorAndKeepTheirOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, d := newFixture(t), above5("a", 60)
		d.AlarmActions, d.OKActions, d.MissingData = []string{webhook, policy}, []string{webhook}, "ignore"
		testutil.Must(t, f.put(d))
		f.down.Store(true)
		f.set("a", InAlarm)
		f.set("a", OK)
		f.expect(time.Minute, "scale:0")
		f.stop()
		f.down.Store(false)
		f.start()
		f.expect(time.Minute, "ALARM", "OK")

		f.down.Store(true)
		f.set("a", InAlarm)
		f.expect(retryFor+time.Minute, "scale:0")
		if last := fmt.Sprint(f.history(HistoryFilter{Type: "Action"})[0]); !strings.Contains(last, "Failed") ||
			strings.Contains(last, "secret") {
			t.Errorf("the last event is %s, want a failure without the address of the target", last)
		}
	})
}

func TestOnlyACostlyEvaluationIsFollowedByARest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, a := newFixture(t), &Alarm{Account: account, Definition: above5("a", 60)}
		a.Queries = []metric.Query{{ID: "e", Expression: "TIME_SERIES(1)+1+1+1", Period: 60}}
		for periods, rests := range map[int]bool{3: false, 1440: true} {
			began := time.Now()
			a.EvaluationPeriods = periods
			testutil.MustGet(f.evaluate(t.Context(), a, began.Unix()))(t)
			if time.Now().After(began) != rests {
				t.Errorf("%d periods took %v, want a rest = %t", periods, time.Since(began), rests)
			}
		}
	})
}

func TestThrottledAlarmChangesItsStateAndLosesNoAction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.stop()
		var rate atomic.Int64
		f.gate.Rates = controller.NewRates(func(string) int64 { return rate.Load() })
		f.start()
		d := above5("a", 60)
		d.AlarmActions = []string{webhook}
		testutil.Must(t, f.put(d))
		f.measure("a", 9, time.Now())
		f.expect(2 * time.Hour)
		f.down.Store(true)
		rate.Store(1)
		f.expect(time.Minute)
		f.down.Store(false)
		f.expect(time.Minute, "ALARM")
	})
}
