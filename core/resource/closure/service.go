package closure

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Step does some work for an account. It must be safe to repeat, and is called again until it reports that it is done.
type Step func(ctx context.Context, account string) (done bool, err error)

// Hooks are a service's callbacks for closing, reopening and deleting an account. Pausing its controllers and deleting
// its rows need no hook. Only Name is required.
type Hooks struct {
	Name string // name of the resources, for messages: "instances"
	// Suspend stops activity that runs without a request or a controller, and deletes nothing. Resume undoes that.
	Suspend, Resume Step
	// Survey adds to the inventory the service's locked resources, its shared keys, and any resources that no quota
	// counts.
	Survey func(ctx context.Context, account string, to *Inventory) error
	// Remove deletes data outside the control shard, and the rows that others count or depend on. If locks protect
	// something, Remove deletes the rest and returns [ErrLocked].
	Remove Step
	// Final indicates that Remove must not run while the account is to be retained.
	Final bool
}

// Inventory summarizes an account's resources.
type Inventory struct {
	Resources map[string]int64 `json:"resources"`       // keyed by the name of a quota, or of another kind of resource
	Records   map[string]int64 `json:"records"`         // control shard rows, by the first part of their keys
	Locks     []string         `json:"locks,omitempty"` // up to maxLocks resources that a deletion must keep
	// SharedKeys holds the ARNs of all KMS keys that other accounts may use. Their data may depend on these keys.
	SharedKeys []string `json:"sharedKeys,omitempty"`
}

// maxLocks limits Inventory.Locks.
const maxLocks = 20

// Add counts resources of a kind.
func (i *Inventory) Add(kind string, n int64) {
	if n > 0 {
		i.Resources[kind] += n
	}
}

// AddLock records a locked resource that a deletion must keep, and reports whether the inventory accepts more locks.
func (i *Inventory) AddLock(format string, args ...any) (more bool) {
	if len(i.Locks) < maxLocks {
		i.Locks = append(i.Locks, fmt.Sprintf(format, args...))
	}
	return len(i.Locks) < maxLocks
}

// Service suspends, resumes or deletes each account's resources according to its [State]. It is safe for concurrent use
// once its fields are set.
type Service struct {
	Store    kv.Store
	Closed   *Set              // this node's set of closed accounts
	Declared table.Declaration // declarations of all services
	Quotas   *quota.Service
	Hooks    []Hooks // in the order of removal
	// Retains reports whether a [Retained] account keeps a row that the hooks have left.
	Retains func(account, row string) bool
	Logger  *slog.Logger
}

// Survey returns the inventory of an account's resources.
func (s *Service) Survey(ctx context.Context, account string) (*Inventory, error) {
	all := &Inventory{Resources: map[string]int64{}, Records: map[string]int64{}}
	rows, err := s.rowsOf(ctx, account)
	if err != nil {
		return nil, err
	}
	for _, key := range rows {
		service, _, _ := strings.Cut(key, ".")
		all.Records[service]++
	}
	quotas, err := s.Quotas.Status(ctx, account, s.Declared.Quotas)
	if err != nil {
		return nil, err
	}
	for _, q := range quotas {
		all.Add(q.Name.String(), q.Used)
	}
	for _, h := range s.Hooks {
		if h.Survey == nil {
			continue
		}
		if err := h.Survey(ctx, account, all); err != nil {
			return nil, controlstore.Failed("closure.Survey", err)
		}
	}
	return all, nil
}

func (s *Service) rowsOf(ctx context.Context, account string) (rows []string, err error) {
	err = controlstore.View(ctx, s.Store, "closure.Rows", func(v kv.View) error {
		rows, err = s.Declared.RowsOf(v, account)
		return err
	})
	return rows, err
}

// Run reconciles the accounts that are not open, until ctx is done. In a cluster, only one node does this work.
func (s *Service) Run(ctx context.Context, metrics *controller.Metrics) {
	kv.Coordinate(ctx, s.Store, controller.New(controller.Config[string]{
		Name: "closed-accounts", Reconcile: s.reconcile, Workers: 4, MaxBackoff: maxPoll, Logger: s.Logger,
		Metrics: metrics,
		Sources: []controller.Source[string]{controller.Rows(s.Store, rowPrefix)},
	}).Run)
}

const (
	// The wait for a step that is not done grows from minPoll to maxPoll.
	minPoll, maxPoll = 100 * time.Millisecond, 10 * time.Second
	// maxRecheck is the longest time between two runs of a closed account's Suspend hooks. A request that was in
	// progress when its account was closed may still start something.
	maxRecheck = time.Hour
	// resumeTimeout is how long the background work of a reopened account waits for resources that cannot be resumed.
	resumeTimeout = 5 * time.Minute
	// retryRetained is the interval between attempts to delete a retained account. Each attempt reads all of the
	// account's locked versions.
	retryRetained = 24 * time.Hour
	// rowsPerCommit is the number of rows that one commit deletes.
	rowsPerCommit = 200
)

// reconcile runs the hooks that an account's state calls for, and advances the state when they are done.
func (s *Service) reconcile(ctx context.Context, account string) (controller.Result, error) {
	ctx = kv.WithReserve(ctx, kv.ReserveAll) // closing revokes access, and deleting frees space
	r, err := Read(ctx, s.Store, account)
	if err != nil {
		return controller.Result{}, err
	}
	if err := s.Closed.CatchUp(ctx); err != nil { // Auto Scaling must pause before it sees instances stop
		return controller.Result{}, err
	}
	age := time.Since(r.Since)
	poll := controller.Result{AgainAfter: min(max(age/10, minPoll), maxPoll)}
	switch r.State {
	case Closed:
		done, err := s.runAll(ctx, account, func(h Hooks) Step { return h.Suspend })
		if done {
			// Suspend again at doubling intervals, to catch what late requests have started.
			poll.AgainAfter = min(max(age, time.Second), maxRecheck)
		}
		return poll, err
	case Reopening:
		done, err := s.runAll(ctx, account, func(h Hooks) Step { return h.Resume })
		if !done && age < resumeTimeout {
			return poll, err
		} else if !done {
			s.Logger.Warn("a reopened account has resources that did not resume", "account", account, "err", err)
		}
		// An open account has no row, so committing nil completes the reopening.
		return controller.Result{}, s.commit(ctx, r, nil)
	case Retained:
		if age < retryRetained {
			return controller.Result{AgainAfter: min(retryRetained-age, maxRecheck)}, nil
		}
		return controller.Result{}, s.commit(ctx, r, r.next(Deleting, ""))
	case Deleting:
		return poll, controller.Idle(ctx, func() error { return s.remove(ctx, r) })
	}
	return controller.Result{}, nil
}

// runAll calls one step of all hooks, even if some fail.
func (s *Service) runAll(ctx context.Context, account string, choose func(Hooks) Step) (done bool, failures error) {
	done = true
	for _, h := range s.Hooks {
		if step := choose(h); step != nil {
			finished, err := step(ctx, account)
			done, failures = done && finished && err == nil, errors.Join(failures, err)
		}
	}
	return done, failures
}

// commit replaces a record, unless the record has changed. That change causes the next call of reconcile.
func (s *Service) commit(ctx context.Context, r, next *Record) error {
	var b kv.Batch
	if err := r.replace(&b, next); err != nil {
		return err
	}
	if _, err := s.Store.Commit(ctx, kv.Control, &b); !errors.Is(err, kv.ErrConditionFailed) {
		return controlstore.Failed("closure.Commit", err)
	}
	return nil
}
