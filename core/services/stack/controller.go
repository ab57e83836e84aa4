package stack

import (
	"bytes"
	"context"
	"crypto/rand"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// key identifies a stack in the controller's queue.
type key struct{ account, id string }

const accountLength = 12

// Run works on the stacks that have an operation, on one node of a cluster, until ctx is done.
func (s *Service) Run(ctx context.Context, log *slog.Logger, metrics *controller.Metrics) {
	kv.Coordinate(ctx, s.Tables.KV, func(term context.Context) {
		runs := &runCache{budget: controller.MemoryOf(term), byAccount: map[string]accountRuns{}}
		defer runs.close()
		controller.New(controller.Config[key]{
			Name: "stacks", Logger: log, Metrics: metrics, Workers: 4, Sources: []controller.Source[key]{s.watch()},
			RateLimited: true,
			Account:     func(_ context.Context, k key) (string, error) { return k.account, nil },
			Reconcile: func(ctx context.Context, k key) (controller.Result, error) {
				wait, err := s.reconcile(ctx, k, runs, log)
				return controller.Result{AgainAfter: wait}, err
			},
		}).Run(term)
	})
}

// reconcile runs one round of a stack's operation (see run.round), and returns the time until the next.
func (s *Service) reconcile(ctx context.Context, k key, runs *runCache, log *slog.Logger) (time.Duration, error) {
	keep := false
	defer func() { // also after a panic, which leaves the run in an unknown state
		if !keep {
			runs.remove(k)
		}
	}()
	st, err := s.Get(ctx, k.account, k.id)
	if err != nil {
		return 0, err
	}
	if st != nil && s.Suspended(st) {
		return controller.SuspendedPoll, nil
	}
	// waiting means that the run does not fit in the account's memory budget yet.
	r, waiting := runs.get(k, opt.Value(st).Phase)
	if waiting {
		keep = true
		return longestPoll, nil
	}
	if r != nil && s.Suspended(r.stack) { // a new operation has replaced this one
		r = nil
	}
	if r != nil {
		r.extendTimeouts(controller.ThrottledFor(ctx))
	} else {
		if r, err = s.claim(kv.WithReserve(ctx, kv.ReserveAll), k, log); r == nil || err != nil {
			return 0, err
		}
		if !runs.admit(k, r) {
			keep = true
			return longestPoll, nil
		}
	}
	// A deletion may use the reserved disk space, so that it works on a full disk.
	if r.stack.Status == DeleteInProgress {
		ctx = kv.WithReserve(ctx, kv.ReserveAll)
	}
	wait, err := r.round(ctx)
	keep = err == nil && !r.over
	if keep {
		runs.countSecrets(k, r)
	}
	return wait, err
}

func (s *Service) watch() controller.Source[key] {
	prefix := []byte(wakeups.Prefix)
	offer := func(row []byte, add func(key)) {
		if rest, ok := bytes.CutPrefix(row, prefix); ok {
			add(key{string(rest[:accountLength]), string(rest[accountLength:])})
		}
	}
	list := func(ctx context.Context, add func(key)) error {
		return s.Tables.View(ctx, func(v kv.View) error {
			it := v.Scan(kv.ScanOptions{Lower: prefix, Upper: keys.PrefixEnd(prefix)})
			for ok := it.First(); ok; ok = it.Next() {
				offer(it.Key(), add)
			}
			return it.Close()
		})
	}
	return controller.Watch(s.Tables.KV, list, func(commit kv.Event, add func(key)) {
		for _, put := range commit.Puts {
			offer(put.Key, add)
		}
	})
}

// run is the controller's state for one phase of a stack, that is, the time spent in one status. It caches the stack's
// resources, so that each round does not have to reload them.
type run struct {
	*Service
	log     *slog.Logger
	owner   work
	stack   *Stack // as of the last commit
	version *Version
	eval    *evaluator
	graph   *graph // nil during a rollback or a deletion
	tasks   map[string]*task
	order   []*task

	templateMemory int          // estimated bytes of eval and graph
	secretBytes    atomic.Int64 // total size of the resolved secrets of all tasks

	who      iam.Principal // the principal that this round acts as
	actorErr error

	attributeBytes               int // attribute bytes that the steps have added
	began, completed, alarmsRead time.Time
	failure                      string // failure of the stack as a whole
	wakeups, notified            int
	more                         bool // further resources can be planned at once
	over                         bool // the phase has ended, or another run has taken over

	// Pending changes, which the next commit writes together with the dirty tasks.
	events       []Event
	abandoned    int
	spentSignals []string // tokens of the resources whose signals are to be deleted

	claims map[string]bool // resource name reservations listed when the round began; see claims.go
}

// claim makes a new run the owner of a stack. It returns nil if the stack has no work.
func (s *Service) claim(ctx context.Context, k key, log *slog.Logger) (*run, error) {
	r := &run{Service: s, log: log, owner: work{rand.Text()}, began: time.Now()}
	err := s.Tables.Update(ctx, k.account, func(tx table.Tx) (err error) {
		if r.stack, err = stacks.Load(tx, k.id); err != nil {
			return err
		}
		if r.stack == nil || r.stack.idle() {
			r.stack = nil
			return endWork(tx, k.id)
		}
		if r.version, err = s.version(tx.View, r.stack, r.stack.Version, true); err != nil {
			return err
		}
		return working.Put(tx, k.id, &r.owner)
	})
	if err != nil || r.stack == nil {
		return nil, err
	}
	// The operation is over, and only its events remain to be published to SNS.
	if !r.stack.Busy() {
		return r, nil
	}
	return r, r.loadTasks(ctx)
}

func (st *Stack) idle() bool { return !st.Busy() && st.Notified == st.Events }

func endWork(tx table.Tx, id string) error {
	if err := wakeups.Delete(tx, id); err != nil {
		return err
	}
	return working.Delete(tx, id)
}

// extendTimeouts extends timeouts so that time spent throttled by the account's rate limit does not fail the operation.
func (r *run) extendTimeouts(by time.Duration) {
	r.began = r.began.Add(by)
	for _, t := range r.order {
		t.began = t.began.Add(by)
	}
}

// round performs the steps that are due, plans the next ones, and commits both. It returns the time until the next
// round.
func (r *run) round(ctx context.Context) (time.Duration, error) {
	st := r.stack
	owner, err := working.Encode(&r.owner)
	if err != nil {
		return 0, err
	}
	// Commits under this context fail once another run owns the stack.
	fenced := controlstore.WithCondition(ctx, working.Key(st.Account, st.ID), owner)
	if r.who, r.actorErr = r.Actor(ctx, st, st.Role, st.Operation.Author); transient(r.actorErr) {
		return 0, r.actorErr
	}
	if err := r.notify(fenced); err != nil {
		return 0, err
	}
	var end transition
	if st.Busy() {
		r.claims = r.listedClaims()
		r.performSteps(fenced)
		if end, err = r.advance(fenced); err != nil {
			return 0, err
		}
	}
	if err := ctx.Err(); err != nil { // after cancellation, the steps' results are unreliable
		return 0, err
	}
	if err := r.commit(ctx, end); err != nil {
		return 0, err
	}
	wait := longestPoll
	for _, t := range r.order {
		if t.Step != "" || t.retrying {
			wait = min(wait, time.Until(t.due))
		}
	}
	if r.over || r.more || r.stack.Notified < r.stack.Events {
		wait = 0
	}
	// A delay of 0 would mean no further round.
	return max(wait, time.Nanosecond), nil
}

// A transition ends a phase. It changes only its arguments.
type transition func(table.Tx, *Stack) error

// commit stores what the round has changed. If a request has ended the phase meanwhile, end is omitted.
func (r *run) commit(ctx context.Context, end transition) error {
	var st *Stack
	var woken *int
	err := r.Tables.Update(ctx, r.stack.Account, func(tx table.Tx) error {
		owner, err := working.Load(tx, r.stack.ID)
		st = nil
		if owner == nil || *owner != r.owner {
			return err
		}
		if st, err = stacks.Load(tx, r.stack.ID); st == nil {
			return err
		}
		if woken, err = wakeups.Get(tx.View, st.Account, st.ID); err != nil {
			return err
		}
		return r.write(tx, st, end)
	})
	// st is nil if another run has taken over, or if the stack is gone.
	if r.over = st == nil || st.Phase != r.stack.Phase || !st.Busy() || !r.stack.Busy(); err != nil || r.over {
		return err
	}
	for _, t := range r.order {
		t.dirty = false
		// The stack was woken, for example by a signal. Make its tasks due now, unless they are backing off.
		if opt.Value(woken) != r.wakeups && t.faults == 0 {
			t.due = time.Time{}
		}
	}
	r.stack, r.wakeups, r.events, r.spentSignals, r.abandoned = st, opt.Value(woken), nil, nil, 0
	return nil
}

func (r *run) write(tx table.Tx, st *Stack, end transition) error {
	for _, t := range r.order {
		row := st.row(t.LogicalID)
		switch {
		case !t.dirty:
		case t.dropped:
			tx.Batch.Delete(resources.Key(st.Account, row))
			tx.Batch.Delete(drifts.Key(st.Account, row))
		default:
			if err := resources.put(r.Service, tx, row, t.Resource); err != nil {
				return err
			}
		}
	}
	if err := r.releaseClaims(tx); err != nil {
		return err
	}
	for _, token := range r.spentSignals {
		if err := signals.Delete(tx, st.row(token)); err != nil {
			return err
		}
	}
	for _, e := range r.events {
		if err := st.addEvent(tx, e); err != nil {
			return err
		}
	}
	st.Abandoned += r.abandoned
	if end != nil && st.Phase == r.stack.Phase {
		if err := end(tx, st); err != nil {
			return err
		}
		if st.Parent != "" {
			if err := wake(tx, idIn(st.Parent)); err != nil {
				return err
			}
		}
	}
	if len(tx.Batch.Ops) == 0 && st.Notified >= r.notified {
		return nil
	}
	st.Notified = max(st.Notified, r.notified)
	if st.idle() {
		if err := endWork(tx, st.ID); err != nil {
			return err
		}
	}
	return stacks.Put(tx, st.ID, st)
}
