package alarm

import (
	"bytes"
	"context"
	"errors"
	"hash/crc32"
	"log/slog"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/services/metric"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// evaluationTimeout limits reading the metrics of an alarm and acting on the result.
const evaluationTimeout = 30 * time.Second

// evaluationMemory is the memory needed for the maximum number of datapoints that package metric lets one evaluation
// read and compute.
const evaluationMemory = 64 << 20

// minStateAge is the minimum duration of a state, so that a client who set the state can observe it.
const minStateAge = 5 * time.Second

// Run evaluates the alarms, performs their actions and trims their history, on the coordinator, until ctx is done.
func (s *Service) Run(ctx context.Context, log *slog.Logger, metrics *controller.Metrics) {
	kv.Coordinate(ctx, s.cfg.Store, func(ctx context.Context) {
		newController := func(
			name string, workers int, rateLimited bool, reconcile func(context.Context, id) (controller.Result, error),
		) *controller.Controller[id] {
			return controller.New(controller.Config[id]{
				Name: name, Workers: workers, Reconcile: reconcile, Logger: log, Metrics: metrics,
				MinBackoff: time.Second, RateLimited: rateLimited,
				Account: func(_ context.Context, key id) (string, error) { return key.account(), nil },
			})
		}
		e := &evaluator{Service: s, log: log}
		// An evaluation makes no API call, and a late one would miss a breach. So only the actions wait for the rate
		// limit.
		alarms := newController("alarms", 2, false, e.reconcile)
		actions := newController("alarm-actions", 16, true, (&performer{Service: s}).reconcile)
		history := newController("alarm-history", 1, false, s.trimHistory)
		changed := func(row []byte) {
			switch n := min(len(row), len(alarmPrefix)); string(row[:n]) {
			case alarmPrefix:
				alarms.Add(id(row[n:]))
			case pendingPrefix:
				actions.AddNow(id(row[n:]))
			case historyPrefix:
				history.Add(id(row[n : n+accountLength]))
			}
		}
		sub := kv.Subscription{
			Store: s.cfg.Store, Logger: log,
			List: func(ctx context.Context) error { return s.listRows(ctx, changed) },
			Apply: func(ctx context.Context, commit kv.Event) (err error) {
				apply := func(row []byte) {
					changed(row)
					if key, ok := bytes.CutPrefix(row, []byte(alarmPrefix)); ok && err == nil {
						// Re-evaluate the composite alarms that refer to this one.
						err = s.eachParent(ctx, id(key), alarms.AddNow)
					}
				}
				for _, put := range commit.Puts {
					apply(put.Key)
				}
				for _, row := range commit.Deletes {
					apply(row)
				}
				return err
			},
		}
		controller.RunAll(ctx, alarms.Run, actions.Run, history.Run, sub.Run)
	})
}

// listRows calls found with the key of each of this package's rows, but with only one event of each account's history.
func (s *Service) listRows(ctx context.Context, found func(row []byte)) error {
	return controlstore.View(ctx, s.cfg.Store, "alarm.Run", func(v kv.View) error {
		it := v.Scan(below("alarm."))
		for ok := it.First(); ok; {
			found(it.Key())
			if bytes.HasPrefix(it.Key(), []byte(historyPrefix)) {
				ok = it.SeekGE(keys.PrefixEnd(it.Key()[:len(historyPrefix)+accountLength]))
			} else {
				ok = it.Next()
			}
		}
		return it.Close()
	})
}

// schedule returns the time between the evaluations of an alarm, and how long each waits for late data. The delays
// differ, so that alarms are not all evaluated at once.
func (a *Alarm) schedule() (interval, delay time.Duration) {
	period, spread := metric.PeriodOf(a.Queries), time.Duration(crc32.ChecksumIEEE([]byte(a.Account+a.Name)))
	switch {
	case period < 60:
		return 10 * time.Second, (1 + spread%3) * time.Second
	case period*a.EvaluationPeriods > day:
		return time.Hour, metric.Delay + spread%600*time.Second
	}
	return time.Minute, metric.Delay + spread%15*time.Second
}

// evaluator evaluates alarms for as long as this node is the coordinator.
type evaluator struct {
	*Service
	log *slog.Logger
	// evaluated maps each id to the end of the last range that was evaluated, in Unix seconds. Writing an alarm thus
	// causes no evaluation, and a state that was set manually lasts until the next regular one.
	evaluated sync.Map
}

func (e *evaluator) reconcile(ctx context.Context, key id) (controller.Result, error) {
	if err := controller.Reserve(ctx, evaluationMemory); err != nil {
		return controller.Result{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, evaluationTimeout)
	defer cancel()
	row, err := e.cfg.Store.Get(ctx, kv.Control, alarms.Key(key.account(), key.name()))
	if errors.Is(err, kv.ErrNotFound) {
		e.evaluated.Delete(key)
		return controller.Result{}, nil
	} else if err != nil {
		return controller.Result{}, err
	}
	a, err := alarms.Decode(row.Data)
	if err != nil {
		return controller.Result{}, err
	}
	if a.Composite != nil {
		return e.reconcileComposite(ctx, key)
	}
	interval, delay := a.schedule()
	end := time.Now().Add(-delay).Truncate(interval)
	// An alarm seen for the first time waits for the next interval.
	if last, known := e.evaluated.Load(key); known && last != end.Unix() {
		if err := e.apply(ctx, a, row.Revision, end.Unix()); err != nil {
			return controller.Result{}, err
		}
	}
	e.evaluated.Store(key, end.Unix())
	return controller.Result{AgainAfter: max(time.Until(end.Add(interval+delay)), time.Millisecond)}, nil
}

// apply evaluates an alarm, and changes its state or executes its scaling policies again.
func (e *evaluator) apply(ctx context.Context, a *Alarm, revision kv.Index, end int64) error {
	if time.Since(a.Changed) < minStateAge {
		return nil
	}
	if e.cfg.Account != nil {
		if account, err := e.cfg.Account(ctx, a.Account); err != nil || account.Closed {
			return err
		}
	}
	status, err := e.evaluate(ctx, a, end)
	// An empty state means that the alarm keeps its current one.
	if err != nil || status.State == "" {
		return err
	}
	if status.State != a.State {
		return e.Tables().Update(ctx, a.Account, func(tx table.Tx) error {
			current, now, err := alarms.Read(tx.View, a.Account, a.Name)
			if err != nil || now != revision { // the next evaluation sees the change
				return err
			}
			return planTransition(tx, current, status)
		})
	}
	if controller.Suspended(ctx, a.Account, a.workName()) {
		return nil
	}
	for _, action := range a.actionsIn(a.State) {
		if serviceOf(action) == "autoscaling" {
			if err := e.executePolicy(ctx, a, action, status, time.Now()); err != nil {
				e.log.Debug("a scaling policy was not executed again", "policy", action, "err", err)
			}
		}
	}
	return nil
}
