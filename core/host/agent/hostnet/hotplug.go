package hostnet

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/hypervisor"
)

// releaseTimeout is how long a guest may take to release a network interface.
const releaseTimeout = 20 * time.Second

// Interfaces changes the network interfaces of VMs. Every hypervisor.Driver implements it.
type Interfaces interface {
	Hardware(ctx context.Context, name string) (hypervisor.Hardware, error)
	AttachNIC(ctx context.Context, name string, n *hypervisor.NIC) error
	DetachNIC(ctx context.Context, name, mac string) error
	EjectNIC(ctx context.Context, name, mac string) error
	CloseTap(ctx context.Context, name, mac string) error
}

// attachedTo returns the interfaces of an instance, without those that ChangeInterface has yet to add or remove.
func (h *Network) attachedTo(id string) []*network.Interface {
	return slices.DeleteFunc(h.cfg.Network.Hosts.InterfacesOf(id), func(e *network.Interface) bool {
		return e.Attachment.State != ""
	})
}

// ChangeInterface adds an interface to the running VM of an instance, or removes one. After a success, an added
// interface is behind its firewall, and the tap of a removed interface is gone. The call can be repeated after a crash
// at any point. The error wraps hypervisor.ErrNoCapacity if the VM has no free port.
func (h *Network) ChangeInterface(
	ctx context.Context, id string, change records.InterfaceChange, vms Interfaces,
) error {
	if h.driver == nil {
		return nil
	}
	if err := h.cfg.Network.CatchUp(ctx); err != nil {
		return err
	}
	e, applied := h.cfg.Network.Hosts.Interface(change.Interface), h.apply(ctx, nil)
	if failed, ok := errors.AsType[applyError](applied); ok && e != nil {
		// Failures in other VPCs do not concern this interface.
		applied = failed[e.VPC]
	}
	if change.Remove {
		err := removeInterface(ctx, id, change.MAC, change.Force, vms)
		if errors.Is(err, hypervisor.ErrUnsupported) {
			h.log.Warn("a guest still has the inactive device of a detached network interface",
				"instance", id, "err", err)
			return applied // applying the network has disconnected the tap
		}
		return err
	}
	if e == nil || e.Attachment == nil || e.Attachment.ID != change.Attachment {
		return fmt.Errorf("%w: the attachment %s has ended", ErrFailed, change.Attachment)
	}
	// An interrupted call for this attachment may have left a device, with or without a tap, so replace it.
	if err := h.replaceInterface(ctx, id, e, vms); err != nil {
		return fmt.Errorf("%w: add the interface of %s: %w", ErrFailed, e.ID, errors.Join(err, applied))
	}
	return nil
}

// removeInterface asks the guest to release an interface, unless force is set, and removes it forcibly if the guest
// does not.
func removeInterface(ctx context.Context, id, mac string, force bool, vms Interfaces) error {
	within := func(remove func(ctx context.Context, name, mac string) error) error {
		ctx, cancel := context.WithTimeout(ctx, releaseTimeout)
		defer cancel()
		return remove(ctx, id, mac)
	}
	if !force {
		if err := within(vms.DetachNIC); !errors.Is(err, context.DeadlineExceeded) {
			return err
		}
	}
	return within(vms.EjectNIC)
}

// replaceInterface plugs a network interface into a VM with a new tap, replacing the VM's existing device, if any.
func (h *Network) replaceInterface(ctx context.Context, id string, e *network.Interface, vms Interfaces) error {
	if err := removeInterface(ctx, id, e.MAC, false, vms); err != nil {
		return err
	}
	hardware, err := vms.Hardware(ctx, id) // a restore expects that all interfaces of a VM are alike
	if err != nil {
		return err
	}
	tap, err := h.driver.PrepareTap(ctx, e.VPC, e.ID, hardware.Queues)
	if err != nil {
		return err
	}
	if err := vms.AttachNIC(ctx, id, &hypervisor.NIC{Tap: tap, MAC: e.MAC, Queues: hardware.Queues}); err != nil {
		return err
	}
	return h.driver.Plug(ctx, e.VPC, e.ID) // until now the tap was down
}
