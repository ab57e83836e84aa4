package compute

import (
	"cmp"
	"context"
	"slices"

	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/core/iam"
	"github.com/aureole-cloud/aureole/core/idempotency"
	"github.com/aureole-cloud/aureole/core/ids"
	"github.com/aureole-cloud/aureole/core/schedule"
	"github.com/aureole-cloud/aureole/core/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// VolumeInput holds the parameters of CreateVolume.
type VolumeInput struct {
	Token idempotency.Token
	Zone  string
	Disk  DiskRequest // without a device
	Tags  tags.Set

	MultiAttach bool
}

// CreateVolume makes a volume. It is Creating until its host has made its file.
func (s *Service) CreateVolume(ctx context.Context, who iam.Principal, in *VolumeInput) (d *Volume, err error) {
	if err := s.checkHypervisor(); err != nil {
		return nil, err
	}
	if s.cfg.Network.ZoneID(in.Zone) == "" {
		return nil, errs.New(errs.Invalid, ZoneNotFound, "The zone '%.64s' does not exist.", in.Zone)
	}
	err = s.transact(ctx, "compute.CreateVolume", func(v kv.View, b *kv.Batch) error {
		made, seen, err := in.Token.Lookup(v)
		if err != nil {
			return err
		}
		if seen {
			d, _, err = findVolume(v, who.AccountID, made[0])
			return err
		}
		c := s.begin(v, b, who.AccountID)
		r := in.Disk
		if err := c.resolve(&r, nil, InvalidValue); err != nil {
			return err
		}
		if d, err = c.newVolume(ctx, who, &r); err != nil {
			return err
		}
		if in.MultiAttach && d.Base.Key != "" {
			return unsupported("The snapshot '%s' is the disk of an imported image. Copy it to make a Multi-Attach volume of it.", r.Snapshot)
		}
		d.Zone, d.Creating, d.MultiAttach = in.Zone, true, in.MultiAttach
		if d.Host, err = c.volumeHost(in.Zone); err != nil {
			return err
		}
		if err := cmp.Or(d.checkMultiAttach(), c.restoreFast(d), c.chooseMirrored(d, in.Tags)); err != nil {
			return err
		}
		c.addVolume(d, in.Tags)
		in.Token.Record(b, d.ID)
		return c.finish()
	})
	return d, err
}

// volumeHost returns the host for the new volumes of a zone.
func (c *change) volumeHost(zone string) (string, error) {
	if err := c.loadHosts(); err != nil {
		return "", err
	}
	fits := func(h schedule.Host) bool { return h.Up && !h.Silent && !h.Draining && slices.Contains(h.Zones, zone) }
	n := slices.IndexFunc(c.hosts, func(h schedule.Host) bool { return fits(h) && !h.Cordoned })
	if n < 0 {
		n = slices.IndexFunc(c.hosts, fits)
	}
	if n < 0 {
		return "", errs.New(errs.Unavailable, NoVolumeCapacity, "No host of the zone %s is up.", zone)
	}
	return c.hosts[n].ID, nil
}

func (d *Volume) checkMultiAttach() error {
	if d.MultiAttach && d.Type != "io1" && d.Type != "io2" {
		return invalidCombination("The parameter multi-attach-enabled is not supported for %s volumes.", d.Type)
	}
	return nil
}

// resolve finds the snapshot of a request, fills in the size and validates the request. The snapshots of img, which may
// be nil, need no permission of their own. tooSmall is the code for a volume that cannot hold its snapshot.
func (c *change) resolve(r *DiskRequest, img *Image, tooSmall errs.Reason) (err error) {
	if r.Snapshot == "" {
		if r.SizeGiB == nil {
			return errs.New(errs.Invalid, MissingParameter, "The request must contain the parameter size or snapshotId")
		}
		return r.check()
	}
	if r.source, err = c.source(r.Snapshot, img); err != nil {
		return err
	}
	if r.SizeGiB == nil {
		r.SizeGiB = &r.source.SizeGiB
	}
	if size := *r.SizeGiB; size > 0 && size < r.source.SizeGiB {
		return errs.New(errs.Invalid, tooSmall, "Volume of size %dGB is smaller than snapshot '%s', expect size >= %dGB", size, r.Snapshot, r.source.SizeGiB)
	}
	return r.check()
}

// newVolume returns the volume for a request that was resolved.
func (c *change) newVolume(ctx context.Context, who iam.Principal, r *DiskRequest) (d *Volume, err error) {
	d = &Volume{ID: ids.New(ids.Volume), Account: c.account, SizeGiB: *r.SizeGiB, Type: cmp.Or(r.Type, defaultVolumeType), Created: millis(c.now), Snapshot: r.Snapshot}
	d.perform(r)
	set(&d.Rate, r.Rate)
	switch from := r.source; {
	case from == nil:
	case from.imported():
		d.Image, d.Base = from.Image, from.Disk
	default:
		d.From, d.Creating = *from.content(), true
	}
	settings, err := c.settings()
	if err != nil {
		return nil, err
	}
	d.Key, err = c.s.newKeyBy(ctx, &settings, who, d.ID, r.Encryption, &d.From)
	return d, err
}

// launchDisks returns the volumes that a launch asks for, resolved, the root volume first.
func (c *change) launchDisks(img *Image, asked []DiskRequest) ([]DiskRequest, error) {
	all, err := mergeDisks(img.RootName, img.Mappings(), asked)
	if err != nil {
		return nil, err
	}
	if all[0].Snapshot != img.Snapshot {
		return nil, invalidMapping("snapshotId cannot be modified on root device")
	}
	// There are no instance store volumes; EC2 also ignores mappings that the instance type does not support.
	all = slices.DeleteFunc(all, func(r DiskRequest) bool { return r.Virtual != "" })
	for n := range all {
		if err := c.resolve(&all[n], img, InvalidDeviceMapping); err != nil {
			return nil, err
		}
	}
	return all, all[0].checkRoot()
}

// addDisks makes the volumes of a new instance, whose host and zone are chosen.
func (c *change) addDisks(ctx context.Context, who iam.Principal, i *Instance, img *Image, all []DiskRequest, tagged tags.Set) error {
	for n := range all {
		r := &all[n]
		d, err := c.newVolume(ctx, who, r)
		if err != nil {
			return err
		}
		if n == 0 && i.CanHibernate && !d.Key.Encrypted() {
			return errNotEncrypted()
		}
		d.Host, d.Zone, d.Instance = i.Host, i.Zone, i.ID
		d.Overlay = d.From.Snapshot != "" && !d.From.Key.Encrypted() && img.has(r.Snapshot)
		if err := cmp.Or(c.restoreFast(d), c.chooseMirrored(d, tagged)); err != nil {
			return err
		}
		c.addVolume(d, tagged)
		i.Disks = append(i.Disks, Disk{Device: r.Device, Volume: d.ID, SizeGiB: d.SizeGiB, Type: d.Type, Delete: r.Delete == nil || *r.Delete, Attached: i.Created})
	}
	return nil
}

// ModifyVolume changes the size, the type, the IOPS and the throughput of a volume, as far as r names them.
func (s *Service) ModifyVolume(ctx context.Context, account, id string, r DiskRequest, multiAttach *bool) (*Volume, error) {
	if r == (DiskRequest{}) && multiAttach == nil {
		return nil, invalidValue("Invalid input: Must specify at least one of size, type, iops, throughput or multi-attach.")
	}
	return s.changeVolume(ctx, "compute.ModifyVolume", account, id, func(c *change, d *Volume) error {
		switch {
		case !d.usable():
			return incorrectVolume(d)
		case multiAttach != nil && *multiAttach != d.MultiAttach:
			return unsupported("Multi-Attach is chosen when a volume is made. Make another volume from a snapshot of this one.")
		case d.Modifying():
			return errs.New(errs.Conflict, IncorrectModification, "Cannot modify volume %s in modification state MODIFYING", id).On(id)
		case r.SizeGiB != nil && *r.SizeGiB < d.SizeGiB:
			return invalidValue("New size cannot be smaller than existing size")
		}
		to := d.mapping().request()
		to.override(&r)
		if err := to.check(); err != nil {
			return err
		}
		if t, _ := typeOfVolume(r.Type); t.noRoot && d.Instance != "" {
			i, _, err := getInstance(c.v, account, d.Instance)
			if err != nil {
				return err
			}
			if disk := i.disk(id); disk != nil && disk.Device == i.RootName {
				return invalidValue("A root volume cannot be of the type %s.", r.Type)
			}
		}
		d.Change = Modification{Number: d.Change.Number + 1, Started: millis(c.now), SizeGiB: d.SizeGiB, Type: d.Type, IOPS: d.IOPS, Throughput: d.Throughput}
		d.SizeGiB, d.Type = *to.SizeGiB, to.Type
		d.perform(&to)
		return d.checkMultiAttach()
	})
}

// SetAutoEnableIO sets an attribute that has no effect, since the I/O of a volume is never disabled.
func (s *Service) SetAutoEnableIO(ctx context.Context, account, id string, on bool) error {
	_, err := s.changeVolume(ctx, "compute.SetAutoEnableIO", account, id, func(_ *change, d *Volume) error {
		d.AutoIO = on
		return nil
	})
	return err
}
