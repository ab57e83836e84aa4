package regiontest

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/hypervisor/fence"
	"github.com/aureole-cloud/aureole/hypervisor/memory"
)

// Span is a time in which a guest has executed, on the clock of fence.Now, which all processes share.
type Span struct{ From, Until time.Duration }

const forever = time.Duration(math.MaxInt64)

// machine is the hypervisor and the fence of a host. A guest executes from Resume until its VM is stopped, whether the
// agent lives or not. Only a guest that the agent has guarded stops at the end of the lease.
type machine struct {
	hypervisor.Driver
	running *atomic.Int64   // VMs of the rack
	statsAt time.Duration   // see Stats
	served  context.Context // done when the server of the host stops

	mu       sync.Mutex
	guarded  map[string]bool   // whether the fence has stopped the guest, by VM
	history  map[string][]Span // by VM; nil unless it is asked for
	deadline time.Duration
	expired  bool          // the deadline has passed, and has had its effect
	lapses   int           // how often a deadline has passed
	renewed  time.Duration // the last call of Extend
	margin   time.Duration // the least time that a lease had left when it was renewed
}

func newMachine(running *atomic.Int64, history bool) *machine {
	m := &machine{
		Driver: memory.NewHost().Driver("host"), running: running, guarded: map[string]bool{}, expired: true,
		margin: forever,
	}
	if history {
		m.history = map[string][]Span{}
	}
	return m
}

// lock locks the machine, and does what the kernel would have done at a deadline that has passed.
func (m *machine) lock() (now time.Duration) {
	m.mu.Lock()
	if now = fence.Now(); !m.expired && now > m.deadline {
		m.expired, m.lapses = true, m.lapses+1
		for vm := range m.guarded {
			m.guarded[vm] = true
			m.record(vm, false, m.deadline)
		}
	}
	return now
}

func (m *machine) record(vm string, executes bool, at time.Duration) {
	spans := m.history[vm]
	switch open := len(spans) > 0 && spans[len(spans)-1].Until == forever; {
	case open && !executes:
		spans[len(spans)-1].Until = at
	case !open && executes && m.history != nil:
		m.history[vm] = append(spans, Span{at, forever})
	}
}

// change calls f, and notes its effect on a VM.
func (m *machine) change(vm string, f func() error) error {
	now := m.lock()
	defer m.mu.Unlock()
	before, _ := m.Get(context.Background(), vm) // a missing VM is off
	err := f()
	after, _ := m.Get(context.Background(), vm)
	ran, runs := before.State == hypervisor.StateRunning, after.State == hypervisor.StateRunning
	if runs && !ran {
		m.running.Add(1)
	} else if ran && !runs {
		m.running.Add(-1)
	}
	m.record(vm, runs && !m.guarded[vm], now)
	if !after.State.On() {
		delete(m.guarded, vm)
	}
	return err
}

func (m *machine) Resume(ctx context.Context, vm string) error {
	return m.change(vm, func() error { return m.Driver.Resume(ctx, vm) })
}

func (m *machine) Stop(ctx context.Context, vm string, grace time.Duration) error {
	return m.change(vm, func() error { return m.Driver.Stop(ctx, vm, grace) })
}

func (m *machine) Destroy(ctx context.Context, vm string) error { return m.Stop(ctx, vm, 0) }
func (m *machine) Kill(vm string)                               { _ = m.Destroy(context.Background(), vm) }

// statsSpread is the time in which all machines return their statistics.
const statsSpread = 45 * time.Second

// Stats returns no sooner than statsAt after a full minute. If all hosts of a rack computed their measurements at the
// same moment, their heartbeats would wait for many seconds.
func (m *machine) Stats(ctx context.Context, vm string) (hypervisor.Stats, error) {
	if wait := time.Until(time.Now().Truncate(time.Minute).Add(m.statsAt)); wait > 0 {
		controller.Sleep(m.served, wait)
	}
	return m.Driver.Stats(context.WithoutCancel(ctx), vm)
}

func (m *machine) Extend(_ context.Context, deadline time.Duration) error {
	now := m.lock()
	defer m.mu.Unlock()
	if m.deadline > 0 {
		m.margin = min(m.margin, m.deadline-now)
	}
	m.deadline, m.expired, m.renewed = deadline, false, now
	return nil
}

func (m *machine) Guard(_ context.Context, vm string, check func() error) error {
	var lapses int
	err := m.change(vm, func() error {
		lapses, m.guarded[vm] = m.lapses, m.guarded[vm] || m.expired
		if m.expired {
			return fence.ErrExpired
		}
		return nil
	})
	if err == nil {
		err = check()
	}
	if err != nil {
		return err
	}
	return m.change(vm, func() error {
		if m.lapses != lapses {
			return fence.ErrExpired
		}
		m.guarded[vm] = false
		return nil
	})
}

func (m *machine) Stopped() (vms []string, _ error) {
	m.lock()
	defer m.mu.Unlock()
	for vm, stopped := range m.guarded {
		if stopped {
			vms = append(vms, vm)
		}
	}
	return vms, nil
}
