package iam

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
)

// The limits of a [Budget], in steps of a few nanoseconds.
const (
	// RequestSteps is the work budget for decoding one request and making its expensive authorization decisions.
	RequestSteps = 8 << 20
	// freeSteps is the work that each decision may do without using the budget. Usual policies need far fewer, so a
	// request with a thousand items is limited only by the number of its items.
	freeSteps = 64 << 10
	// decisionsPerCheck is the number of decisions between checks for a disconnected client.
	decisionsPerCheck = 64
)

// SlowDown is the error reason for an expensive anonymous request that exceeds the policy owner's request limits.
const SlowDown errs.Reason = "SlowDown"

// Budget limits the CPU cost of one request. A tenant controls both the policies and the number of items in the
// request, so separate limits for each decision and each list would multiply. The zero value is ready for use, and is
// safe for concurrent use.
type Budget struct {
	Client Client // nil if no client waits for the result

	decisions, spent atomic.Int64
	abandoned        atomic.Bool
	throttled        atomic.Bool // Client.Charge has returned false

	costly  sync.Mutex // held during a costly decision
	charged bool       // Client.Charge was called
}

// Client is the sender of a request.
type Client interface {
	// Disconnected reports whether the client has closed its connection.
	Disconnected() bool
	// Charge attributes the rest of an unsigned request to an account. It returns false if the account's limits refuse
	// that.
	Charge(account string) bool
}

// Spend deducts steps, and reports whether the budget was sufficient. A nil Budget acts like a fresh one.
func (b *Budget) Spend(steps int) bool {
	if b == nil {
		return steps <= RequestSteps
	}
	return b.spent.Add(int64(steps)) <= RequestSteps
}

// check returns an error if the request is throttled, or if its client has disconnected. Unless now is set, it checks
// the connection only occasionally.
func (b *Budget) check(now bool) error {
	if b == nil || b.Client == nil {
		return nil
	}
	if b.throttled.Load() {
		return errs.New(errs.Unavailable, SlowDown, "Please reduce your request rate.")
	}
	if (now || b.decisions.Add(1)%decisionsPerCheck == 0) && b.Client.Disconnected() {
		b.abandoned.Store(true)
	}
	if b.abandoned.Load() {
		return &errs.E{Op: "iam.Authorize", Kind: errs.Canceled, Msg: "The client has disconnected.",
			Err: context.Canceled}
	}
	return nil
}

// withinBudget calls decide with a limit of freeSteps. If decide reports more steps than that, it is called once more
// with the rest of the request's budget, and the excess is charged to that budget.
func (s *Service) withinBudget(r *Request, decide func(limit int) (steps int)) error {
	b := r.Principal.Budget
	if b != nil && b.spent.Load() > RequestSteps {
		return overBudget(r)
	}
	if decide(freeSteps) <= freeSteps {
		return nil
	}
	if b == nil {
		b = new(Budget)
	}
	b.costly.Lock()
	defer b.costly.Unlock()
	if r.Principal.Anonymous && b.Client != nil && !b.charged {
		// All anonymous requests share one set of concurrency slots. Charge the policy's owner instead, so that one
		// account's expensive policy does not slow anonymous access to every other account.
		b.charged = true
		if !b.Client.Charge(cmp.Or(r.PolicyAccount, r.ResourceAccount)) {
			b.throttled.Store(true)
		}
	}
	if err := b.check(true); err != nil {
		return err
	}
	rest := RequestSteps - int(b.spent.Load())
	if rest < 0 {
		return overBudget(r)
	}
	// Charge at most rest+1, which is enough to exhaust the budget.
	steps := max(0, min(decide(freeSteps+rest)-freeSteps, rest+1))
	s.costlySteps.Add(int64(steps))
	if !b.Spend(steps) {
		return overBudget(r)
	}
	return nil
}

// overBudget returns the refusal of a request whose budget is spent. It counts as an explicit deny, because a statement
// that was not evaluated might deny the request.
func overBudget(r *Request) error {
	owner := cmp.Or(r.PolicyAccount, r.ResourceAccount)
	return &errs.E{
		Op: "iam.Authorize", Kind: errs.Denied, Reason: AccessDenied, Resource: r.Resource,
		Msg: "The policies are too expensive to evaluate for this request. Send fewer items at a time.",
		Err: &Denial{
			Principal: cmp.Or(r.Principal.ARN, "anonymous"), Action: r.Action, Resource: r.Resource,
			Account: r.Principal.AccountID, ResourceAccount: r.ResourceAccount, PolicyAccount: owner,
			Explicit: true, By: policy.IdentityBased,
		},
	}
}

// CostlySteps returns the steps that decisions have taken from budgets since the start.
func (s *Service) CostlySteps() int64 { return s.costlySteps.Load() }
