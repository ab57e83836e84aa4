// Package usage reports usage and cost for chargeback. It joins the ledger with the operator's price lists, and runs
// the background jobs: ledger maintenance, the EstimatedCharges metric and the export.
//
// # Guarantees
//
//   - A quantity has ten decimal places, and a cost is exactly the quantity times the price. However usage is divided
//     into periods and groups, the parts add up to the same total.
//   - Neither the quantities nor the prices of a closed month change, and they outlast their account.
//
// # Rows
//
// They are stored with the ledger's rows, so that a commit can depend on which months are closed.
//
//	up <date>      a price.List
//	uc             the Settings
//	ux             how far the export has come
//	un <account>   what is kept about a deleted account
//
// # Out of scope
//
// Wire protocols and authorization.
package usage

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/closure"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/incarnation"
	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/core/services/metric"
	"github.com/aureole-cloud/aureole/core/services/usage/ledger"
	"github.com/aureole-cloud/aureole/core/services/usage/price"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/lock"
)

const pricesPrefix, settingsRow, exportedRow, deletedPrefix = "up", "uc", "ux", "un"

// Declaration declares the control shard's inbox of unprocessed usage records, and the ledger's quota.
func Declaration() table.Declaration {
	return table.Join(table.Quotas(ledger.Quota), table.Declaration{
		Prefixes: []string{meter.InboxPrefix}, Families: controlstore.Unowned(meter.InboxPrefix),
		Authority: table.NoAuthority(meter.InboxPrefix),
	})
}

// Config holds the dependencies and settings of a Service.
type Config struct {
	Ledger   *ledger.Ledger
	Catalog  price.Catalog
	Region   string
	IAM      *iam.Service
	Objects  *object.Service
	Recorder *metric.Recorder
	Metrics  *controller.Metrics // may be nil
}

// Service reports and exports usage and cost. It is safe for concurrent use. Its errors carry an errs.Kind.
type Service struct {
	Config
	readers *controller.FairSemaphore

	writing    lock.Mutex // serializes this process's writes to the ledger
	exporting  lock.Mutex
	refreshing lock.Mutex // guards the next field
	refreshAt  time.Time
}

// NewService returns a Service. The ledger is maintained only while some node calls Run.
func NewService(c Config) *Service {
	return &Service{Config: c, readers: controller.NewFairSemaphore(1, 2)}
}

// Now returns the time by which usage is recorded.
func (s *Service) Now() time.Time { return kv.TimeOf(s.Ledger.Store).Steady.UTC() }

// Run does the background work while this process is the coordinator, until ctx is done.
func (s *Service) Run(ctx context.Context) {
	// Each job reruns after a multiple of its last run time, but at least a minute, which bounds its CPU share.
	job := func(
		name string, multiple, longest time.Duration, run func(context.Context, time.Time) error,
	) func(context.Context) {
		timed := controller.TimedJob(s.Ledger.Store, run)
		return controller.New(controller.Config[controller.Singleton]{
			Name: name, Logger: s.Ledger.Logger, Metrics: s.Metrics,
			Sources: []controller.Source[controller.Singleton]{controller.Every(24 * time.Hour)},
			Reconcile: func(ctx context.Context, key controller.Singleton) (controller.Result, error) {
				began := time.Now()
				result, err := timed(ctx, key)
				if errors.Is(err, kv.ErrConditionFailed) { // another node has written the head
					return controller.Result{AgainAfter: time.Second}, nil
				} else if result.AgainAfter == 0 {
					result.AgainAfter = max(time.Minute, min(multiple*time.Since(began), longest))
				}
				return result, err
			},
		}).Run
	}
	jobs := []func(context.Context){
		job("usage", 50, 10*time.Minute, s.Maintain),
		job("estimated-charges", 2000, 4*time.Hour, s.Estimate),
		job("usage-export", 0, 0, s.exportIfDue),
	}
	kv.Coordinate(ctx, s.Ledger.Store, func(ctx context.Context) { controller.RunAll(ctx, jobs...) })
}

// Maintain updates the ledger, and does its daily work if that is due. now must be trusted.
func (s *Service) Maintain(ctx context.Context, now time.Time) error {
	settings, err := s.Settings(ctx)
	if err != nil {
		return err
	}
	s.writing.Lock()
	defer s.writing.Unlock()
	return s.Ledger.Maintain(ctx, now.Unix(), settings.Months)
}

// Update makes the latest usage visible to the next read: it flushes this node's counters and, on an idle coordinator,
// brings the ledger up to date. It ignores errors, because the background job hits the same ones.
func (s *Service) Update(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 3*time.Second)
	defer cancel()
	store := s.Ledger.Store
	if s.Recorder.FlushUsage(ctx) == nil && kv.TimeOf(store).Untrusted == nil && kv.Coordinates(ctx, store) &&
		s.writing.TryLock() {
		defer s.writing.Unlock()
		_ = s.Ledger.Collect(ctx)
	}
}

// Refresh is a rate-limited Update for tenant requests. Together they may spend about a twentieth of the time in
// Update.
func (s *Service) Refresh(ctx context.Context) {
	if !s.refreshing.TryLock() {
		return
	}
	defer s.refreshing.Unlock()
	if began := time.Now(); began.After(s.refreshAt) {
		s.Update(ctx)
		s.refreshAt = time.Now().Add(max(time.Second, 20*time.Since(began)))
	}
}

// Rewind calls [ledger.Ledger.Rewind], if the clock is trusted.
func (s *Service) Rewind(ctx context.Context) error {
	if err := incarnation.Paused(s.Ledger.Store); err != nil {
		return errs.New(errs.Conflict, "", "%v", err)
	}
	if doubt := kv.TimeOf(s.Ledger.Store).Untrusted; doubt != nil {
		return errs.New(errs.Conflict, "", "the clock %v", doubt)
	}
	s.writing.Lock()
	defer s.writing.Unlock()
	wasAhead, err := s.Ledger.Rewind(ctx)
	if err == nil && !wasAhead {
		return errs.New(errs.Conflict, "", "no usage is dated in the future, so there is nothing to rewind")
	}
	return controlstore.Failed("usage.Rewind", err)
}

// maxCount is far above any real per-minute count for a resource, but low enough that a compromised host cannot make
// ledger sums overflow into ever more entries.
const maxCount = 1 << 44

// Accept returns a metric.Deliver that sends usage reports to the ledger, and all other reports to next. It drops
// counts that no honest node sends.
func Accept(l *ledger.Ledger, products meter.Products, next metric.Deliver) metric.Deliver {
	impossible := func(a meter.Amount) bool {
		p, unit := products.Find(a.Resource.Service, a.Type)
		// Nodes send only event counts, never time-based usage.
		return p == nil || unit.Monthly || unit == meter.Hours || a.N <= 0 || a.N > maxCount ||
			len(a.Resource.ID) > meter.MaxID || iam.CheckAccountID(a.Resource.Account) != nil
	}
	return func(ctx context.Context, node string, r *metric.Report) error {
		if len(r.Usage) == 0 {
			return next(ctx, node, r)
		}
		records := slices.Clone(r.Usage[:min(len(r.Usage), meter.MaxDelivery)])
		for i, record := range records {
			counts := slices.Clone(record.Counts[:min(len(record.Counts), meter.MaxEntries)])
			records[i].Counts = slices.DeleteFunc(counts, impossible)
		}
		return l.Accept(ctx, node, records)
	}
}

// deletedAccount keeps a deleted account's name and deletion time for its bills.
type deletedAccount struct {
	Name string
	At   int64
}

// AccountHooks returns the hooks that record an account's name when it is deleted. Its usage is kept.
func (s *Service) AccountHooks() closure.Hooks {
	return closure.Hooks{Name: "usage", Final: true, Remove: func(ctx context.Context, account string) (bool, error) {
		a, err := s.IAM.Account(ctx, account)
		if errs.KindOf(err) == errs.NotFound {
			return true, nil
		} else if err == nil {
			err = s.put(ctx, deletedPrefix+account, deletedAccount{a.DisplayName, s.Now().Unix()})
		}
		return err == nil, err
	}}
}

// nameOf returns the name that an account had in a month.
func (s *Service) nameOf(ctx context.Context, account string, month int64) (string, error) {
	var deleted deletedAccount
	if err := s.get(ctx, deletedPrefix+account, &deleted); err != nil || deleted.At >= month {
		return deleted.Name, err
	}
	a, err := s.IAM.Account(ctx, account)
	if errs.KindOf(err) == errs.NotFound {
		return deleted.Name, nil
	}
	return a.DisplayName, err
}

// get decodes a JSON row into record. It leaves record unchanged if the row does not exist.
func (s *Service) get(ctx context.Context, key string, record any) error {
	value, err := s.Ledger.Store.Get(ctx, ledger.Shard, []byte(key))
	if err == nil {
		err = json.Unmarshal(value.Data, record)
	}
	if err == nil || errors.Is(err, kv.ErrNotFound) {
		return nil
	}
	return controlstore.Failed("usage.Read", fmt.Errorf("row %q: %w", key, err))
}

func (s *Service) put(ctx context.Context, key string, record any) error {
	value, err := json.Marshal(record)
	if err == nil {
		var b kv.Batch
		b.Put([]byte(key), value)
		_, err = s.Ledger.Store.Commit(kv.WithReserve(ctx, kv.ReserveAll), ledger.Shard, &b)
	}
	return controlstore.Failed("usage.Write", err)
}
