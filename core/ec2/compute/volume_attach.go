package compute

import (
	"cmp"
	"context"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/placement"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

// maxHotPlugged is how many volumes can be attached to any instance while it runs: its VM has that many spare ports.
const maxHotPlugged = 8

// maxAttachments is how many instances can have a Multi-Attach volume, as on EC2.
const maxAttachments = 16

// AttachVolume attaches a volume to a running or stopped instance.
func (s *Service) AttachVolume(
	ctx context.Context, who iam.Principal, id, instance, device string,
) (disk records.Disk, err error) {
	_, err = s.changeVolume(ctx, "compute.AttachVolume", who.AccountID, id, func(
		tx *records.Tx, d *records.Volume,
	) error {
		return tx.UpdateInstance(instance, func(i *records.Instance) error {
			if err := checkAttach(i, d, device); err != nil {
				return err
			}
			disk = records.Disk{Device: device, Volume: id, SizeGiB: d.SizeGiB, Type: d.Type,
				Attached: records.Millis(tx.Now), State: records.Attaching}
			if i.State == records.Running {
				// Record the boot during which the volume was hot-plugged, for the maxHotPlugged limit.
				disk.Plugged = i.Boot
			}
			at := len(i.Disks)
			// The root volume is always first in Disks.
			if shortName(device) == shortName(i.RootName) {
				at, disk.Device = 0, i.RootName
			}
			i.Disks = slices.Insert(i.Disks, at, disk)
			d.SetInstances(append(d.Instances(), i.ID))
			if err := s.keys.MayDecrypt(ctx, who, &d.Key); err != nil {
				return err
			}
			return placement.MoveVolumeToInstance(tx, d, i)
		})
	})
	return disk, err
}

func checkAttach(i *records.Instance, d *records.Volume, device string) error {
	plugged := 0
	for _, have := range i.Disks {
		if have.Plugged == i.Boot && i.State == records.Running {
			plugged++
		}
	}
	switch {
	case device != i.RootName && !deviceName.MatchString(device):
		return records.InvalidValuef("Value (%.64s) for parameter device is invalid. %.64s is not a valid EBS "+
			"device name.", device, device)
	case i.Hibernated:
		return i.HibernatedError()
	case i.State != records.Running && i.State != records.Stopped:
		return errs.New(errs.Conflict, records.WrongState, "Instance '%s' is not 'running'.", i.ID).On(i.ID)
	case d.Instance != "" && !d.MultiAttach, d.AttachedTo(i.ID):
		return errs.New(errs.Conflict, records.VolumeInUse, "%s is already attached to an instance", d.ID).On(d.ID)
	case !d.Usable(), d.Unfrozen() != nil && d.Unfrozen().WhenOff:
		// WhenOff: a snapshot is still waiting, and the volume's instance has just ended.
		return errs.New(errs.Conflict, records.WrongState, "%s is not 'available'.", d.ID).On(d.ID)
	case d.MultiAttach && len(d.PendingSnapshots) > 0:
		return errs.New(errs.Conflict, records.WrongState,
			"The Multi-Attach volume '%s' can be attached once its snapshot is completed.", d.ID).On(d.ID)
	case d.MultiAttach && shortName(device) == shortName(i.RootName):
		return records.InvalidCombinationf("A Multi-Attach volume cannot be a root volume.")
	case len(d.Instances()) >= maxAttachments:
		return errs.New(errs.Limit, records.AttachmentLimit,
			"A volume can be attached to at most %d instances.", maxAttachments)
	case d.Zone != i.Zone:
		return errs.New(errs.Invalid, records.ZoneMismatch,
			"The volume '%s' is not in the same availability zone as instance '%s'", d.ID, i.ID).On(d.ID)
	case slices.ContainsFunc(i.Disks, func(have records.Disk) bool {
		return shortName(have.Device) == shortName(device)
	}):
		return records.InvalidValuef("Invalid value '%s' for unixDevice. Attachment point %s is already in use",
			device, device)
	case len(i.Disks) >= MaxDisks:
		return errs.New(errs.Limit, records.AttachmentLimit, "An instance can have at most %d volumes.", MaxDisks)
	case plugged >= maxHotPlugged && !i.HasAllPorts():
		return errs.New(errs.Limit, records.AttachmentLimit,
			"A running instance of this type can attach at most %d volumes in addition to those that it started "+
				"with. Stop and start it to attach more.", maxHotPlugged)
	}
	return nil
}

// DetachVolume starts to detach a volume. instance and device may be empty. It returns the instance and its attachment.
func (s *Service) DetachVolume(
	ctx context.Context, account, id, instance, device string, force bool,
) (from string, out records.Disk, err error) {
	_, err = s.changeVolume(ctx, "compute.DetachVolume", account, id, func(tx *records.Tx, d *records.Volume) error {
		if d.Instance == "" {
			return records.VolumeStateError(d)
		}
		if instance == "" && len(d.OtherInstances) > 0 {
			return errs.New(errs.Invalid, records.MissingParameter,
				"The request must contain the parameter InstanceId for a volume with several attachments")
		}
		return tx.UpdateInstance(cmp.Or(instance, d.Instance), func(i *records.Instance) error {
			disk := i.Attachment(id)
			switch {
			case disk == nil || !d.AttachedTo(i.ID):
				return errs.New(errs.NotFound, records.AttachmentNotFound,
					"The volume '%s' is not attached to instance '%s'", id, i.ID).On(id)
			case device != "" && shortName(device) != shortName(disk.Device):
				return errs.New(errs.NotFound, records.AttachmentNotFound,
					"The volume %s is not attached to instance %s as device %.64s", id, i.ID, device).On(id)
			case i.Hibernated:
				return i.HibernatedError()
			case disk.Device == i.RootName && i.State != records.Stopped:
				return errs.New(errs.Conflict, records.WrongState,
					"Unable to detach root volume '%s' from instance '%s'", id, i.ID).On(id)
			case i.Desired == records.Terminated && disk.Delete:
				return errs.New(errs.Conflict, records.WrongState,
					"The volume '%s' is being deleted with instance '%s'", id, i.ID).On(id)
			case d.LayerState() == records.LayersFreezing:
				return errs.New(errs.Conflict, records.WrongState,
					"A snapshot of the volume '%s' is starting. Try again.", id).On(id)
			}
			disk.State, disk.Delete, disk.Force = records.Detaching, false, disk.Force || force
			from, out = i.ID, *disk
			return nil
		})
	})
	return from, out, err
}
