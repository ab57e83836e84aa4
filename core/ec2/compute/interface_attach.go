package compute

import (
	"context"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/network"
)

// maxDeviceIndex is the highest device index that AttachInterface takes.
const maxDeviceIndex = 63

// AttachInterface attaches a network interface to a running or stopped instance in the same zone, and returns the id of
// the attachment. The attachment of a running instance is network.Attaching until its host has plugged the interface
// in.
func (s *Service) AttachInterface(
	ctx context.Context, account, eni, instance string, deviceIndex int,
) (attachment string, _ error) {
	if deviceIndex < 0 || deviceIndex > maxDeviceIndex {
		return "", records.InvalidValuef("Value (%d) for parameter deviceIndex is invalid. Expecting 0 to %d.",
			deviceIndex, maxDeviceIndex)
	}
	nets, err := s.store.Network().Account(account)
	if err != nil {
		return "", err
	}
	defer nets.Release()
	err = s.changeInterfaces(ctx, account, instance, func(tx *records.Tx, i *records.Instance) error {
		at := network.Attach{Instance: i.ID, DeviceIndex: deviceIndex}
		// The new interface gets the primary interface's bandwidth limit.
		if primary := nets.Interface(i.Interface); primary != nil && primary.Attachment != nil {
			at.Mbps = primary.Attachment.Mbps
		}
		if i.State == records.Running {
			at.State = network.Attaching
		}
		nic, err := tx.Network().Attach(eni, at)
		if err != nil {
			return err
		}
		attachment = nic.Attachment.ID
		// The instance is running, so ask its host to hot-plug the interface.
		if at.State != "" {
			i.InterfaceChanges = append(i.InterfaceChanges,
				records.InterfaceChange{Interface: eni, Attachment: attachment, MAC: nic.MAC})
		}
		return s.checkAttachInterface(i, nic, nets.AttachedTo(i.ID))
	})
	return attachment, err
}

func (s *Service) checkAttachInterface(i *records.Instance, nic *network.Interface, have []*network.Interface) error {
	index := nic.Attachment.DeviceIndex
	switch {
	case i.State != records.Running && i.State != records.Stopped:
		return errs.New(errs.Conflict, records.IncorrectState,
			"The instance '%s' is not 'running' or 'stopped'.", i.ID).On(i.ID)
	case nic.Zone != i.Zone:
		return records.InvalidCombinationf(
			"You may not attach a network interface to an instance if they are not in the same availability zone")
	case slices.ContainsFunc(have, func(e *network.Interface) bool { return e.Attachment.DeviceIndex == index }):
		return records.InvalidValuef("Instance '%s' already has an interface attached at device index '%d'.",
			i.ID, index)
	case len(have) >= maxInterfaces, len(i.InterfaceChanges) > maxInterfaces:
		return errs.New(errs.Limit, records.AttachmentLimit,
			"An instance can have at most %d network interfaces.", maxInterfaces)
	}
	t, _ := s.cfg.Types(i.Type) // a type that has left the catalogue has no limit of its own
	return t.checkInterfaces(len(have) + 1)
}

// DetachInterface starts to detach a network interface other than the primary one. The attachment ends when the host
// has removed the interface; with force, the host does not wait for the guest. The attachment ends at once if the
// instance is stopped, or if force is set and the host is lost.
func (s *Service) DetachInterface(ctx context.Context, account, attachment string, force bool) error {
	nic, err := s.store.Network().InterfaceOfAttachment(account, attachment)
	if err != nil {
		return err
	}
	if nic.Attachment.DeviceIndex == 0 {
		return errs.New(errs.Invalid, records.OperationNotPermitted,
			"The network interface at device index 0 and networkCard index 0 cannot be detached.").On(nic.ID)
	}
	return s.changeInterfaces(ctx, account, nic.Attachment.Instance, func(tx *records.Tx, i *records.Instance) error {
		// Check again, in case the attachment was removed concurrently.
		if _, err := s.store.Network().InterfaceOfAttachment(account, attachment); err != nil {
			return err
		}
		change := records.InterfaceChange{Interface: nic.ID, Attachment: attachment, MAC: nic.MAC,
			Remove: true, Force: force}
		same := func(c records.InterfaceChange) bool { return c.Attachment == attachment }
		if n := slices.IndexFunc(i.InterfaceChanges, same); n >= 0 {
			change.Force = force || i.InterfaceChanges[n].Force
			i.InterfaceChanges = slices.Delete(i.InterfaceChanges, n, n+1)
		}
		if i.State == records.Stopped {
			return tx.Network().Detach(nic.ID, attachment)
		}
		i.InterfaceChanges = append(i.InterfaceChanges, change) // also for a lost host, which may come back
		host, err := records.GetHost(tx.View, i.Host)
		if err != nil {
			return err
		}
		if force && host.State == records.HostLost {
			return tx.Network().Detach(nic.ID, attachment)
		}
		return tx.Network().SetAttachmentState(nic.ID, attachment, network.Detaching)
	})
}

// changeInterfaces commits a change of an instance's interfaces.
func (s *Service) changeInterfaces(
	ctx context.Context, account, instance string, change func(*records.Tx, *records.Instance) error,
) error {
	return s.store.UpdateInterfaces(ctx, account, instance, func(tx *records.Tx, i *records.Instance) error {
		if i.Hibernated {
			return i.HibernatedError()
		}
		return change(tx, i)
	})
}
