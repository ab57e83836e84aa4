package compute

import (
	"cmp"
	"context"
	"slices"

	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/core/iam"
)

// The states of an attachment that its host has yet to complete.
const (
	Attaching = "attaching"
	Detaching = "detaching"
	Busy      = "busy" // detaching, and the guest has not let go
)

// maxPlugged is how many volumes any instance takes while it runs: its machine has that many spare ports.
const maxPlugged = 8

// HasAllPorts reports whether the machine has a port for every volume that an instance can have. Each port makes a start slower
// and takes memory of the host, so the small types go without.
func (i *Instance) HasAllPorts() bool { return i.MemoryMiB >= 2048 }

// maxAttachments is how many instances can have a Multi-Attach volume, as on EC2.
const maxAttachments = 16

// Instances returns the instances that the volume is attached to.
func (d *Volume) Instances() []string {
	if d.Instance == "" {
		return nil
	}
	return append([]string{d.Instance}, d.Others...)
}

func (d *Volume) setInstances(all []string) {
	if d.Instance, d.Others = "", nil; len(all) > 0 {
		d.Instance, d.Others = all[0], all[1:]
	}
}

func (d *Volume) attachedTo(instance string) bool { return slices.Contains(d.Instances(), instance) }

func (d *Volume) detach(instance string) {
	d.setInstances(slices.DeleteFunc(d.Instances(), func(id string) bool { return id == instance }))
}

// disk returns the attachment of a volume, or nil.
func (i *Instance) disk(volume string) *Disk {
	if n := slices.IndexFunc(i.Disks, func(d Disk) bool { return d.Volume == volume }); n >= 0 {
		return &i.Disks[n]
	}
	return nil
}

func (i *Instance) hasRoot() bool {
	return len(i.Disks) > 0 && i.Disks[0].Device == i.RootName && !i.Disks[0].Leaving()
}

// Leaving reports whether the volume is being detached.
func (d *Disk) Leaving() bool { return d.State == Detaching || d.State == Busy }

// AttachVolume attaches a volume to a running or stopped instance.
func (s *Service) AttachVolume(ctx context.Context, who iam.Principal, id, instance, device string) (disk Disk, err error) {
	_, err = s.changeVolume(ctx, "compute.AttachVolume", who.AccountID, id, func(c *change, d *Volume) error {
		return c.changeInstance(instance, func(i *Instance) error {
			if err := i.checkAttach(d, device); err != nil {
				return err
			}
			disk = Disk{Device: device, Volume: id, SizeGiB: d.SizeGiB, Type: d.Type, Attached: millis(c.now), State: Attaching}
			if i.State == Running {
				disk.Plugged = i.Boot
			}
			at := len(i.Disks)
			if shortName(device) == shortName(i.RootName) {
				at, disk.Device = 0, i.RootName
			}
			i.Disks = slices.Insert(i.Disks, at, disk)
			d.setInstances(append(d.Instances(), i.ID))
			return cmp.Or(s.mayDecrypt(ctx, who, &d.Key), c.moveToInstance(d, i))
		})
	})
	return disk, err
}

func (i *Instance) checkAttach(d *Volume, device string) error {
	plugged := 0
	for _, have := range i.Disks {
		if have.Plugged == i.Boot && i.State == Running {
			plugged++
		}
	}
	switch {
	case device != i.RootName && !deviceName.MatchString(device):
		return invalidValue("Value (%.64s) for parameter device is invalid. %.64s is not a valid EBS device name.", device, device)
	case i.Hibernated:
		return i.errHibernated()
	case i.State != Running && i.State != Stopped:
		return errs.New(errs.Conflict, WrongState, "Instance '%s' is not 'running'.", i.ID).On(i.ID)
	case d.Instance != "" && !d.MultiAttach, d.attachedTo(i.ID):
		return errs.New(errs.Conflict, VolumeInUse, "%s is already attached to an instance", d.ID).On(d.ID)
	case !d.usable(), d.Unfrozen() != nil && d.Unfrozen().WhenOff: // the latter: its instance has just ended
		return errs.New(errs.Conflict, WrongState, "%s is not 'available'.", d.ID).On(d.ID)
	case d.MultiAttach && len(d.Pending) > 0:
		return errs.New(errs.Conflict, WrongState, "The Multi-Attach volume '%s' can be attached once its snapshot is completed.", d.ID).On(d.ID)
	case d.MultiAttach && shortName(device) == shortName(i.RootName):
		return invalidCombination("A Multi-Attach volume cannot be a root volume.")
	case len(d.Instances()) >= maxAttachments:
		return errs.New(errs.Limit, AttachmentLimit, "A volume is attached to at most %d instances.", maxAttachments)
	case d.Zone != i.Zone:
		return errs.New(errs.Invalid, ZoneMismatch, "The volume '%s' is not in the same availability zone as instance '%s'", d.ID, i.ID).On(d.ID)
	case slices.ContainsFunc(i.Disks, func(have Disk) bool { return shortName(have.Device) == shortName(device) }):
		return invalidValue("Invalid value '%s' for unixDevice. Attachment point %s is already in use", device, device)
	case len(i.Disks) >= maxDisks:
		return errs.New(errs.Limit, AttachmentLimit, "An instance has at most %d volumes.", maxDisks)
	case plugged >= maxPlugged && !i.HasAllPorts():
		return errs.New(errs.Limit, AttachmentLimit, "A running instance of this type takes at most %d volumes beside those that it started with. Stop and start it to attach more.", maxPlugged)
	}
	return nil
}

// DetachVolume begins to detach a volume. instance and device may be empty. It returns the instance and its attachment.
func (s *Service) DetachVolume(ctx context.Context, account, id, instance, device string, force bool) (from string, out Disk, err error) {
	_, err = s.changeVolume(ctx, "compute.DetachVolume", account, id, func(c *change, d *Volume) error {
		if d.Instance == "" {
			return incorrectVolume(d)
		}
		if instance == "" && len(d.Others) > 0 {
			return errs.New(errs.Invalid, MissingParameter, "The request must contain the parameter InstanceId for a volume with several attachments")
		}
		return c.changeInstance(cmp.Or(instance, d.Instance), func(i *Instance) error {
			disk := i.disk(id)
			switch {
			case disk == nil || !d.attachedTo(i.ID):
				return errs.New(errs.NotFound, AttachmentNotFound, "The volume '%s' is not attached to instance '%s'", id, i.ID).On(id)
			case device != "" && shortName(device) != shortName(disk.Device):
				return errs.New(errs.NotFound, AttachmentNotFound, "The volume %s is not attached to instance %s as device %.64s", id, i.ID, device).On(id)
			case i.Hibernated:
				return i.errHibernated()
			case disk.Device == i.RootName && i.State != Stopped:
				return errs.New(errs.Conflict, WrongState, "Unable to detach root volume '%s' from instance '%s'", id, i.ID).On(id)
			case i.Desired == Terminated && disk.Delete:
				return errs.New(errs.Conflict, WrongState, "The volume '%s' is being deleted with instance '%s'", id, i.ID).On(id)
			case d.Unfrozen() != nil:
				return errs.New(errs.Conflict, WrongState, "A snapshot of the volume '%s' is beginning. Try again.", id).On(id)
			}
			disk.State, disk.Delete, disk.Force = Detaching, false, disk.Force || force
			from, out = i.ID, *disk
			return nil
		})
	})
	return from, out, err
}

// changeInstance adds a change of an instance to the commit.
func (c *change) changeInstance(id string, f func(*Instance) error) error {
	found, err := findAll(c.v, c.account, []string{id})
	if err != nil {
		return err
	}
	before := *found[0].Instance
	if err := f(found[0].Instance); err != nil {
		return err
	}
	return c.put(&before, found[0].rev, found[0].Instance)
}

// ReportAttachment records whether an instance has a volume, after its host has worked on the attachment seen. An
// attachment that failed is removed. It changes nothing if the owner has asked for something else since.
func (s *Service) ReportAttachment(ctx context.Context, account, instance string, seen Disk, has bool) error {
	return s.reportVolumes(ctx, account, []string{seen.Volume}, func(c *change, d *Volume) error {
		return c.changeInstance(instance, func(i *Instance) error {
			switch disk := i.disk(d.ID); {
			case !d.attachedTo(instance) || disk == nil || disk.State != seen.State:
			case !has:
				i.Disks = slices.DeleteFunc(i.Disks, func(x Disk) bool { return x.Volume == d.ID })
				d.detach(instance)
			case disk.Leaving():
				disk.State = Busy
			default:
				disk.State = ""
			}
			return nil
		})
	})
}
