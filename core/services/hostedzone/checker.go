package hostedzone

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/egress"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/services/alarm"
	"github.com/aureole-cloud/aureole/core/services/metric"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// checker performs health checks. Its controllers are keyed by row key.
//
// Only probes wait for the rate limit. Meanwhile a check keeps its status and keeps reporting its metrics, so that the
// delay causes neither a DNS failover nor an alarm on missing data.
type checker struct {
	*Service
	alarms  *alarm.Service
	probes  *controller.Controller[string]
	waiting sync.Map // the keys whose probe is due, and has not begun
}

// RunChecks performs the health checks of all accounts on the coordinator, until ctx is done.
func (s *Service) RunChecks(ctx context.Context, alarms *alarm.Service, log *slog.Logger, m *controller.Metrics) {
	prefix := []byte(Checks.Prefix)
	list := func(ctx context.Context, add func(string)) error {
		return s.Tables.View(ctx, func(v kv.View) error {
			it := v.Scan(kv.ScanOptions{Lower: prefix, Upper: keys.PrefixEnd(prefix)})
			for ok := it.First(); ok; ok = it.Next() {
				add(string(it.Key()))
			}
			return it.Close()
		})
	}
	changed := func(commit kv.Event, add func(string)) {
		for _, put := range commit.Puts {
			if bytes.HasPrefix(put.Key, prefix) {
				add(string(put.Key))
			}
		}
	}
	account := func(_ context.Context, key string) (string, error) {
		return controlstore.AccountInKey([]byte(key)), nil
	}
	kv.Coordinate(ctx, s.Tables.KV, func(term context.Context) {
		k := &checker{Service: s, alarms: alarms}
		k.probes = controller.New(controller.Config[string]{
			Name: "dns-health-probes", Logger: log, Metrics: m, Workers: 256, Reconcile: k.probe, Account: account,
			RateLimited: true,
		})
		controller.RunTogether(term, k.probes, controller.New(controller.Config[string]{
			Name: "dns-health-checks", Logger: log, Metrics: m, Workers: 16, Reconcile: k.reconcile, Account: account,
			Sources: []controller.Source[string]{controller.Watch(s.Tables.KV, list, changed)},
		}))
	})
}

// outcome is the result of one round of a check.
type outcome struct {
	failed  bool
	unknown bool // inconclusive: keep the current status
	report  string
	metrics []metric.Value
}

// load returns a check, or nil if it has been deleted.
func (k *checker) load(ctx context.Context, account, key string) (c *Check, _ error) {
	err := k.Tables.View(ctx, func(v kv.View) (err error) {
		c, err = Checks.Get(v, account, key[len(Checks.Key(account, "")):])
		return err
	})
	return c, err
}

// reconcile runs once per check interval. It queues a probe for an endpoint check, and evaluates other checks directly.
// If the previous probe is still queued, it reports the last known status.
func (k *checker) reconcile(ctx context.Context, key string) (controller.Result, error) {
	account, began := controller.AccountOf(ctx), time.Now()
	c, err := k.load(ctx, account, key)
	if c == nil || err != nil {
		return controller.Result{}, err
	}
	interval := time.Duration(cmp.Or(c.Interval, 10)) * time.Second
	if c.Connects() && !c.Disabled {
		_, overdue := k.waiting.Swap(key, true)
		k.probes.Add(key)
		if !overdue {
			return controller.Result{AgainAfter: interval}, nil
		}
	}
	o, err := k.observe(ctx, account, c)
	if err = cmp.Or(err, ctx.Err()); err == nil {
		err = k.recordOutcome(ctx, account, c, o)
	}
	return controller.Result{AgainAfter: max(interval-time.Since(began), time.Second)}, err
}

func (k *checker) probe(ctx context.Context, key string) (controller.Result, error) {
	k.waiting.Delete(key)
	account := controller.AccountOf(ctx)
	c, err := k.load(ctx, account, key)
	if c == nil || err != nil || c.Disabled {
		return controller.Result{}, err
	}
	o := c.probe(ctx, k.Egress.For(egress.HealthCheck, account))
	if err := ctx.Err(); err != nil {
		return controller.Result{}, err
	}
	return controller.Result{}, k.recordOutcome(ctx, account, c, o)
}

// observe evaluates an alarm-based or calculated check. For disabled and endpoint checks, the outcome is unknown.
func (k *checker) observe(ctx context.Context, account string, c *Check) (outcome, error) {
	switch {
	case c.Disabled, c.Connects():
		return outcome{unknown: true}, nil
	case c.Type == OfAlarm:
		a, err := k.alarms.Get(ctx, account, c.Alarm)
		if state := opt.Value(a).State; state == alarm.OK || state == alarm.InAlarm {
			return outcome{failed: state == alarm.InAlarm, report: "The alarm is in " + string(state) + "."}, nil
		}
		return outcome{
			failed: c.WithoutData == "Unhealthy", unknown: c.WithoutData == "" || c.WithoutData == "LastKnownStatus",
			report: "The alarm has too little data, or does not exist.",
		}, err
	}
	healthy := 0
	err := k.Tables.View(ctx, func(v kv.View) error {
		for _, id := range c.Children {
			if s, err := Statuses.Get(v, account, id); err != nil {
				return err
			} else if !opt.Value(s).Unhealthy {
				healthy++
			}
		}
		return nil
	})
	return outcome{
		failed: healthy < c.HealthyChildren, report: fmt.Sprintf("%d children are healthy.", healthy),
		metrics: []metric.Value{metric.One("ChildHealthCheckHealthyCount", "Count", float64(healthy))},
	}, err
}

// nextStatus returns status s updated with outcome o. Failing flips after Threshold consecutive contrary outcomes.
func (c *Check) nextStatus(s Status, o outcome) Status {
	if o.unknown {
		return s
	}
	if s.Streak++; o.failed == s.Failing || s.Streak >= c.Threshold {
		s.Failing, s.Streak = o.failed, 0
	}
	s.Unhealthy, s.Report = c.unhealthy(s), "Success: "+o.report
	if o.failed {
		s.Report = "Failure: " + o.report
	}
	return s
}

// recordOutcome stores an outcome, unless the check has changed meanwhile, and records the metrics.
func (k *checker) recordOutcome(ctx context.Context, account string, c *Check, o outcome) error {
	var next *Status
	err := k.Tables.Update(ctx, account, func(tx table.Tx) error {
		if now, err := Checks.Load(tx, c.ID); now == nil || now.Version != c.Version {
			return err
		}
		old, err := Statuses.Load(tx, c.ID)
		if next = new(c.nextStatus(opt.Value(old), o)); err != nil || *next == opt.Value(old) {
			return err
		}
		next.Since = time.Now()
		return Statuses.Put(tx, c.ID, next)
	})
	if next != nil && err == nil {
		healthy := 1.0
		if next.Unhealthy {
			healthy = 0
		}
		k.Recorder.Record(metric.SourceOf(account, namespace, "HealthCheckId", c.ID), time.Now(), append(o.metrics,
			metric.One("HealthCheckStatus", "None", healthy),
			metric.One("HealthCheckPercentageHealthy", "Percent", 100*healthy))...)
	}
	return err
}
