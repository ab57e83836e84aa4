package instance

import (
	"bytes"
	"context"
	"errors"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/vm"
	"github.com/aureole-cloud/aureole/hypervisor"
)

// While an instance has a VM, the hypervisor has its UEFI variables. They are copied to the record when the VM is found
// off, before a migration, and at each sweep. A new VM, on any host, gets those of the record.

// saveVariables copies the UEFI variables of a VM to its record, if they have changed. Invalid or oversized variables
// are not an error, so that no guest can delay its stop.
func (c *Controller) saveVariables(ctx context.Context, i *records.Instance, off bool) error {
	if !i.Source.UEFI {
		return nil
	}
	var packed []byte
	store, err := c.cfg.Hypervisor.Variables(ctx, i.ID)
	if len(store) > 0 {
		packed, err = vm.PackVariables(store)
	}
	switch {
	case errors.Is(err, hypervisor.ErrNotFound), errors.Is(err, hypervisor.ErrState):
		return nil
	case errors.Is(err, hypervisor.ErrInvalid):
		// Warn only when the VM is off, not at every sweep.
		if off {
			c.log.Warn("an instance keeps its earlier UEFI variables", "instance", i.ID, "err", err)
		}
		return nil
	case err != nil || packed == nil || bytes.Equal(packed, i.Source.Variables):
		return err
	}
	return c.cfg.Hosting.ReportVariables(ctx, i, packed)
}
