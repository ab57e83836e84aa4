package controller

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/core/base/opt"
)

// Pauses tracks the accounts whose background work is paused, and the individual resources whose work is suspended. It
// is safe for concurrent use. The zero value and nil pause nothing.
type Pauses struct {
	paused    atomic.Pointer[map[string]bool] // copy-on-write
	suspended atomic.Pointer[map[Work]bool]   // copy-on-write

	mu      sync.Mutex
	running map[*context.CancelFunc]string // the calls in progress, with their accounts
	held    map[string]map[any]func()      // by account: callbacks that requeue the keys skipped during a pause
}

// Work identifies one resource's background work. Resource is the name that table.Authority uses.
type Work struct{ Account, Resource string }

// SuspendedPoll is how soon suspended work should check whether it has been released.
const SuspendedPoll = 2 * time.Second

// Suspended reports whether a resource's work was suspended when its account was recovered from a compromise. ctx must
// come from [WithGate]. Work that acts with a tenant's stored permissions must check it before each round.
func Suspended(ctx context.Context, account, resource string) bool {
	return gateOf(ctx).Pauses.Suspended(account, resource)
}

// Suspended is like the function of that name.
func (p *Pauses) Suspended(account, resource string) bool {
	return p.SuspendedWork()[Work{account, resource}]
}

// SuspendedWork returns all suspended work. The caller must not change the map.
func (p *Pauses) SuspendedWork() map[Work]bool {
	if p == nil {
		return nil
	}
	return opt.Value(p.suspended.Load())
}

// SetSuspended replaces the suspended work, and takes ownership of the map. It interrupts the running calls of the
// accounts with newly suspended work, so that a long export does not run to its end.
func (p *Pauses) SetSuspended(all map[Work]bool) {
	before, affected := opt.Value(p.suspended.Swap(&all)), map[string]bool{}
	for work := range all {
		if !before[work] {
			affected[work.Account] = true
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for cancel, account := range p.running {
		if affected[account] {
			(*cancel)()
		}
	}
}

// Paused reports whether an account is paused.
func (p *Pauses) Paused(account string) bool { return p.all()[account] }

// Accounts returns the paused accounts, in no order.
func (p *Pauses) Accounts() []string { return slices.Collect(maps.Keys(p.all())) }

// Any reports whether some account is paused.
func (p *Pauses) Any() bool { return len(p.all()) > 0 }

func (p *Pauses) all() map[string]bool {
	if p == nil {
		return nil
	}
	if all := p.paused.Load(); all != nil {
		return *all
	}
	return nil
}

// Set replaces the paused accounts.
func (p *Pauses) Set(accounts []string) {
	paused := make(map[string]bool, len(accounts))
	for _, account := range accounts {
		paused[account] = true
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.paused.Store(&paused)
	for cancel, account := range p.running {
		if paused[account] {
			(*cancel)()
		}
	}
	for account, keys := range p.held {
		if !paused[account] {
			delete(p.held, account)
			for _, add := range keys {
				add()
			}
		}
	}
}

// enter registers a call, unless its account is paused. In that case it calls add when the pause ends, once for each
// id.
func (p *Pauses) enter(account string, cancel *context.CancelFunc, id any, add func()) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.running == nil {
		p.running, p.held = map[*context.CancelFunc]string{}, map[string]map[any]func(){}
	}
	if !p.Paused(account) {
		p.running[cancel] = account
		return true
	}
	if p.held[account] == nil {
		p.held[account] = map[any]func(){}
	}
	p.held[account][id] = add
	return false
}

func (p *Pauses) leave(cancel *context.CancelFunc) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.running, cancel)
}

// unlessPaused calls Reconcile unless the account is paused. A key that was left out is added when the pause ends.
func (c *engine) unlessPaused(ctx context.Context, account string, key any) (Result, error) {
	p := gateOf(ctx).Pauses
	if p == nil || account == "" || c.cfg.IgnorePauses {
		return c.unlessQuarantined(ctx, account, key)
	}
	call, cancel := context.WithCancel(ctx)
	defer cancel()
	// The ID includes the controller, because different controllers may have equal keys.
	if !p.enter(account, &cancel, [2]any{c, key}, func() { c.enqueue(key, true) }) {
		return Result{}, nil
	}
	defer p.leave(&cancel)
	result, err := c.unlessQuarantined(call, account, key)
	// A pause or a suspension interrupted the call. That is not a failure.
	if call.Err() != nil && ctx.Err() == nil {
		c.enqueue(key, true) // the next call waits for the end of the pause
		return Result{}, nil
	}
	return result, err
}
