package agent

import (
	"context"

	"github.com/aureole-cloud/aureole/core/compute"
	"github.com/aureole-cloud/aureole/hypervisor"
)

// move brings an instance of this host to i.MoveTo.
func (a *Agent) move(ctx context.Context, i *compute.Instance, m *hypervisor.Machine) error {
	if on(m) || a.cfg.Disks {
		return a.cfg.Compute.FailMove(ctx, i, "the hypervisor cannot migrate it")
	}
	return a.cfg.Compute.FinishMove(ctx, i)
}

// receive handles an instance that moves to this host. One without disks needs nothing before it is here.
func (a *Agent) receive(context.Context, *compute.Instance, *hypervisor.Machine) error { return nil }
