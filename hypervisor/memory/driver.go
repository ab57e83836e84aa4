package memory

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/hypervisor"
)

// Driver implements hypervisor.Driver for one owner on a Host.
type Driver struct {
	host   *Host
	owner  string
	closed bool // guarded by host.mu
}

var _ hypervisor.Driver = (*Driver)(nil)

// Driver returns a driver for the VMs of an owner.
func (h *Host) Driver(owner string) *Driver { return &Driver{host: h, owner: owner} }

// Close implements hypervisor.Driver.
func (d *Driver) Close() error {
	d.host.mu.Lock()
	defer d.host.mu.Unlock()
	d.closed = true
	for w := range d.host.watchers {
		if w.driver == d {
			d.host.unwatch(w)
		}
	}
	return nil
}

// locked calls f under the host's lock, and adds the operation and its subject to its error.
func (d *Driver) locked(ctx context.Context, operation, subject string, f func() error) error {
	d.host.mu.Lock()
	defer d.host.mu.Unlock()
	err := ctx.Err()
	if err == nil && d.closed {
		err = fmt.Errorf("%w: the driver is closed", hypervisor.ErrUnavailable)
	}
	if err == nil {
		err = f()
	}
	if err != nil {
		return fmt.Errorf("%s %s: %w", operation, subject, err)
	}
	return nil
}

func (d *Driver) find(name string) (*vm, error) {
	switch v := d.host.vms[name]; {
	case v == nil:
		return nil, hypervisor.ErrNotFound
	case v.Owner != d.owner:
		return nil, hypervisor.ErrForeign
	default:
		return v, nil
	}
}

// view calls f with the record of a VM, which f must not change.
func (d *Driver) view(ctx context.Context, operation, name string, f func(*vm) error) error {
	return d.locked(ctx, operation, name, func() error {
		v, err := d.find(name)
		if err != nil {
			return err
		}
		return f(v)
	})
}

// update calls f with a copy of a VM's record. The copy replaces the record unless f fails.
func (d *Driver) update(ctx context.Context, operation, name string, f func(*vm) error) error {
	return d.view(ctx, operation, name, func(v *vm) error {
		v = v.clone()
		if err := f(v); err != nil {
			return err
		}
		return d.host.put(v)
	})
}

// updateOn is like update for a VM that must be on.
func (d *Driver) updateOn(ctx context.Context, operation, name string, f func(*vm)) error {
	return d.update(ctx, operation, name, func(v *vm) error {
		err := v.requireOn()
		if err == nil {
			f(v)
		}
		return err
	})
}

func ignoreNotFound(err error) error {
	if errors.Is(err, hypervisor.ErrNotFound) {
		return nil
	}
	return err
}

// Capacity implements hypervisor.Driver. VMs without guests use nothing, so the host has more than any test needs.
func (d *Driver) Capacity(ctx context.Context) (hypervisor.Capacity, error) {
	return hypervisor.Capacity{
		VCPUs: 1 << 20, Memory: 1 << 50, MemoryFree: 1 << 50,
		Arch: "x86_64", Accel: hypervisor.AccelNone, Version: "in-memory driver",
	}, ctx.Err()
}

// Variables implements hypervisor.Driver. No firmware changes them.
func (d *Driver) Variables(ctx context.Context, name string) (store []byte, err error) {
	err = d.view(ctx, "read variables of", name, func(v *vm) error {
		// Next is the spec for the VM's next start. Live is the one it runs with, or nil while it is off.
		store = slices.Clone(v.Next.Boot.Variables)
		return nil
	})
	return store, err
}

// Hardware implements hypervisor.Driver.
func (d *Driver) Hardware(ctx context.Context, name string) (h hypervisor.Hardware, err error) {
	err = d.view(ctx, "read hardware of", name, func(v *vm) error {
		spec := cmp.Or(v.Live, v.Next)
		h.Accel, h.Queues = hypervisor.AccelNone, hypervisor.QueuesFor(spec.VCPUs)
		if len(spec.NICs) > 0 {
			h.Queues = spec.NICs[0].Queues
		}
		return nil
	})
	return h, err
}

// CheckHardware implements hypervisor.Driver. VMs without guests see no hardware.
func (d *Driver) CheckHardware(ctx context.Context, _ hypervisor.Hardware) error { return ctx.Err() }

// Down implements hypervisor.Driver. There is no daemon that could be down.
func (d *Driver) Down() error { return nil }

// Prepare implements hypervisor.Driver. There is no emulator that would need access.
func (d *Driver) Prepare(ctx context.Context, _ string) error { return ctx.Err() }

// Share implements hypervisor.Driver. There is no emulator that would need access.
func (d *Driver) Share(ctx context.Context, _ string) error { return ctx.Err() }

// RunsAs implements hypervisor.Driver. There is no emulator.
func (d *Driver) RunsAs(string, uint32) bool { return false }

// Define implements hypervisor.Driver.
func (d *Driver) Define(ctx context.Context, s *hypervisor.Spec) error {
	return d.define(ctx, "define", s, func(*vm) error { return nil })
}

// define is like update, but creates the VM if necessary and gives it a new description first.
func (d *Driver) define(ctx context.Context, operation string, s *hypervisor.Spec, f func(*vm) error) error {
	return d.locked(ctx, operation, s.Name, func() error {
		if err := s.Validate(); err != nil {
			return err
		}
		v, err := d.find(s.Name)
		switch {
		case errors.Is(err, hypervisor.ErrNotFound):
			v = &vm{Owner: d.owner}
		case err != nil:
			return err
		case v.Next.UUID != s.UUID:
			return fmt.Errorf("%w: the VM has the UUID %s, not %s", hypervisor.ErrInvalid, v.Next.UUID, s.UUID)
		}
		v = v.clone()
		v.Next = cloneSpec(s)
		if err := f(v); err != nil {
			return err
		}
		return d.host.put(v)
	})
}

// Undefine implements hypervisor.Driver.
func (d *Driver) Undefine(ctx context.Context, name string) error {
	return ignoreNotFound(d.view(ctx, "undefine", name, func(v *vm) error {
		if v.State.On() {
			return fmt.Errorf("%w: the VM is %s", hypervisor.ErrState, v.State)
		}
		return d.host.remove(v)
	}))
}

// Start implements hypervisor.Driver.
func (d *Driver) Start(ctx context.Context, name string) error {
	return d.update(ctx, "start", name, func(v *vm) error {
		if !v.State.On() {
			v.setState(hypervisor.StatePaused, hypervisor.ReasonUser)
		}
		return nil
	})
}

// Resume implements hypervisor.Driver.
func (d *Driver) Resume(ctx context.Context, name string) error {
	return d.updateOn(ctx, "resume", name, func(v *vm) { v.setState(hypervisor.StateRunning, hypervisor.ReasonNone) })
}

// Pause implements hypervisor.Driver.
func (d *Driver) Pause(ctx context.Context, name string) error {
	return d.updateOn(ctx, "pause", name, func(v *vm) { v.setState(hypervisor.StatePaused, hypervisor.ReasonUser) })
}

// Stop implements hypervisor.Driver.
func (d *Driver) Stop(ctx context.Context, name string, grace time.Duration) error {
	return ignoreNotFound(d.update(ctx, "stop", name, func(v *vm) error {
		reason := hypervisor.ReasonDestroyed
		if v.State == hypervisor.StateRunning && grace > 0 {
			reason = hypervisor.ReasonGuest
		}
		v.setState(hypervisor.StateOff, reason)
		return nil
	}))
}

// Destroy implements hypervisor.Driver.
func (d *Driver) Destroy(ctx context.Context, name string) error { return d.Stop(ctx, name, 0) }

// Reboot implements hypervisor.Driver.
func (d *Driver) Reboot(ctx context.Context, name string, _ time.Duration) (reset bool, err error) {
	return false, d.updateOn(ctx, "reboot", name, func(v *vm) {
		v.events = append(v.events, hypervisor.Event{Kind: hypervisor.EventReboot})
	})
}

// savedState is what Save writes: the properties that a restored VM must have too.
type savedState struct {
	VCPUs  int
	Memory int64
}

// Save implements hypervisor.Driver.
func (d *Driver) Save(ctx context.Context, name string, w io.Writer) error {
	var state savedState
	err := d.updateOn(ctx, "save", name, func(v *vm) {
		v.setState(hypervisor.StatePaused, hypervisor.ReasonUser)
		state = savedState{v.Live.VCPUs, v.Live.Memory}
	})
	if err != nil {
		return err
	}
	return json.NewEncoder(w).Encode(state)
}

// Migrate implements hypervisor.Driver.
func (d *Driver) Migrate(ctx context.Context, name string, w io.Writer) error {
	return d.Save(ctx, name, w)
}

// Restore implements hypervisor.Driver.
func (d *Driver) Restore(ctx context.Context, s *hypervisor.Spec, r io.Reader) error {
	var state savedState
	if err := json.NewDecoder(r).Decode(&state); err != nil {
		return fmt.Errorf("restore %s: %w: %w", s.Name, hypervisor.ErrInvalid, err)
	}
	return d.define(ctx, "restore", s, func(v *vm) error {
		if v.State.On() {
			return fmt.Errorf("%w: the VM is %s", hypervisor.ErrState, v.State)
		}
		if state != (savedState{s.VCPUs, s.Memory}) {
			return fmt.Errorf("%w: the saved VM had other processors or memory", hypervisor.ErrInvalid)
		}
		v.setState(hypervisor.StatePaused, hypervisor.ReasonUser)
		return nil
	})
}

// Get implements hypervisor.Driver.
func (d *Driver) Get(ctx context.Context, name string) (m hypervisor.VM, err error) {
	err = d.view(ctx, "get", name, func(v *vm) error {
		m = v.describe()
		return nil
	})
	return m, err
}

// List implements hypervisor.Driver.
func (d *Driver) List(ctx context.Context) (list []hypervisor.VM, err error) {
	err = d.locked(ctx, "list", "the VMs", func() error {
		// listed caches the result until any VM changes.
		if list = d.host.listed[d.owner]; list != nil || len(d.host.vms) == 0 {
			return nil
		}
		list = make([]hypervisor.VM, 0, len(d.host.vms))
		for _, v := range d.host.vms {
			if v.Owner == d.owner {
				list = append(list, v.describe())
			}
		}
		slices.SortFunc(list, func(a, b hypervisor.VM) int { return cmp.Compare(a.Name, b.Name) })
		d.host.listed = map[string][]hypervisor.VM{d.owner: list}
		return nil
	})
	return slices.Clone(list), err
}

// Stats implements hypervisor.Driver. A VM without a guest has used nothing.
func (d *Driver) Stats(ctx context.Context, name string) (hypervisor.Stats, error) {
	return hypervisor.Stats{}, d.view(ctx, "statistics of", name, (*vm).requireOn)
}

// Process implements hypervisor.Driver. It always returns ErrNotFound.
func (d *Driver) Process(name string) (int, error) {
	return 0, fmt.Errorf("%w: the simulated VM %s has no emulator", hypervisor.ErrNotFound, name)
}

// Console implements hypervisor.Driver. It always returns ErrUnsupported.
func (d *Driver) Console(_ context.Context, name string) (io.ReadWriteCloser, error) {
	return nil, fmt.Errorf("console %s: %w: a simulated VM has no console", name, hypervisor.ErrUnsupported)
}

// Screenshot implements hypervisor.Driver. It always returns ErrUnsupported.
func (d *Driver) Screenshot(_ context.Context, name string, _ bool) ([]byte, error) {
	return nil, fmt.Errorf("screenshot %s: %w: a simulated VM has no display", name, hypervisor.ErrUnsupported)
}
