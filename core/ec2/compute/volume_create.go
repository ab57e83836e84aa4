package compute

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/compute/placement"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/idempotency"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// VolumeInput holds the parameters of CreateVolume.
type VolumeInput struct {
	Token idempotency.Token
	Zone  string
	Disk  DiskRequest // without a device
	Tags  tags.Set

	MultiAttach bool
	// Adopt, if set, gives the volume its backend and its content; see package cephpool.
	Adopt func(*records.Tx, *records.Volume) error
}

// CreateVolume creates a volume. It is Creating until its host has made its file.
func (s *Service) CreateVolume(ctx context.Context, who iam.Principal, in *VolumeInput) (d *records.Volume, err error) {
	if err := s.store.CheckHypervisor(); err != nil {
		return nil, err
	}
	if s.store.Network().ZoneID(in.Zone) == "" {
		return nil, errs.New(errs.Invalid, records.ZoneNotFound, "The zone '%.64s' does not exist.", in.Zone)
	}
	err = s.store.Update(ctx, "compute.CreateVolume", func(v kv.View, b *kv.Batch) error {
		createdIDs, repeated, err := in.Token.Lookup(v)
		if err != nil {
			return err
		}
		if repeated {
			d, _, err = records.FindVolume(v, who.AccountID, createdIDs[0])
			return err
		}
		tx := s.store.Begin(v, b, who.AccountID)
		r := in.Disk
		if err := ResolveDisk(tx, &r, nil, records.InvalidValue); err != nil {
			return err
		}
		if d, err = s.newVolume(ctx, tx, who, &r); err != nil {
			return err
		}
		if in.MultiAttach && d.Base.Key != "" {
			return records.Unsupportedf("The snapshot '%s' is the disk of an imported image. Copy it to create a "+
				"Multi-Attach volume from it.", r.Snapshot)
		}
		d.Zone, d.Creating, d.MultiAttach = in.Zone, true, in.MultiAttach
		if d.Host, err = placement.VolumeHost(tx, in.Zone, d.SizeGiB, d.WrittenInFull()); err != nil {
			return err
		}
		if err := checkMultiAttach(d); err != nil {
			return err
		}
		if err := useFastRestore(tx, d); err != nil {
			return err
		}
		if in.Adopt != nil {
			err = in.Adopt(tx, d)
		} else {
			err = chooseBackend(tx, d, in.Tags)
		}
		if err != nil {
			return err
		}
		tx.AddVolume(d, in.Tags)
		in.Token.Record(b, d.ID)
		return tx.Finish()
	})
	return d, err
}

func checkMultiAttach(d *records.Volume) error {
	if d.MultiAttach && d.Type != "io1" && d.Type != "io2" {
		return records.InvalidCombinationf("The parameter multi-attach-enabled is not supported for %s volumes.",
			d.Type)
	}
	return nil
}

// ResolveDisk finds the snapshot of a request, fills in the size and validates the request. The snapshots of img, which
// may be nil, need no permission of their own. tooSmall is the code for a volume that cannot hold its snapshot.
func ResolveDisk(tx *records.Tx, r *DiskRequest, img *records.Image, tooSmall errs.Reason) (err error) {
	if r.Snapshot == "" {
		if r.SizeGiB == nil {
			return errs.New(errs.Invalid, records.MissingParameter,
				"The request must contain the parameter size/snapshot")
		}
		return r.check()
	}
	if r.Source, err = tx.SourceSnapshot(r.Snapshot, img); err != nil {
		return err
	}
	if r.SizeGiB == nil {
		r.SizeGiB = &r.Source.SizeGiB
	}
	if size := *r.SizeGiB; size > 0 && size < r.Source.SizeGiB {
		return errs.New(errs.Invalid, tooSmall,
			"Volume of size %dGB is smaller than snapshot '%s', expect size >= %dGB", size, r.Snapshot,
			r.Source.SizeGiB)
	}
	return r.check()
}

// newVolume builds the volume record for a request that has passed ResolveDisk.
func (s *Service) newVolume(
	ctx context.Context, tx *records.Tx, who iam.Principal, r *DiskRequest,
) (d *records.Volume, err error) {
	d = &records.Volume{ID: ids.New(ids.Volume), Account: tx.Account, SizeGiB: *r.SizeGiB,
		Type: cmp.Or(r.Type, records.DefaultVolumeType), Created: records.Millis(tx.Now)}
	d.Snapshot = r.Snapshot
	setPerformance(d, r)
	set(&d.FillRate, r.Rate)
	switch from := r.Source; {
	case from == nil:
	case from.IsImportedDisk():
		d.Image, d.Base = from.Image, from.Disk
	default:
		d.From, d.Creating = *from.Content(), true
	}
	settings, err := tx.Settings()
	if err != nil {
		return nil, err
	}
	d.Key, err = s.keys.NewKeyWithSettings(ctx, &settings, who, d.ID, r.Encryption, &d.From)
	return d, err
}

// launchDisks returns the volumes that a launch asks for, resolved, the root volume first.
func launchDisks(tx *records.Tx, img *records.Image, requested []DiskRequest) ([]DiskRequest, error) {
	all, err := MergeDisks(img.RootName, img.Mappings(), requested)
	if err != nil {
		return nil, err
	}
	if all[0].Snapshot != img.Snapshot {
		return nil, records.InvalidMappingf("snapshotId cannot be modified on root device")
	}
	// There are no instance store volumes; EC2 also ignores mappings that the instance type does not support.
	all = slices.DeleteFunc(all, func(r DiskRequest) bool { return r.Virtual != "" })
	for n := range all {
		if err := ResolveDisk(tx, &all[n], img, records.InvalidDeviceMapping); err != nil {
			return nil, err
		}
	}
	return all, all[0].CheckRoot()
}

// addDisks makes the volumes of a new instance, whose host and zone are chosen.
func (s *Service) addDisks(
	ctx context.Context, tx *records.Tx, who iam.Principal, i *records.Instance, img *records.Image, all []DiskRequest,
	tagged tags.Set,
) error {
	for n := range all {
		r := &all[n]
		d, err := s.newVolume(ctx, tx, who, r)
		if err != nil {
			return err
		}
		if n == 0 && i.CanHibernate && !d.Key.Encrypted() {
			return errNotEncrypted()
		}
		d.Host, d.Zone, d.Instance = i.Host, i.Zone, i.ID
		// The image's unencrypted snapshots serve as copy-on-write backing files instead of being copied.
		d.Overlay = d.From.Snapshot != "" && !d.From.Key.Encrypted() && img.HasSnapshot(r.Snapshot)
		err = useFastRestore(tx, d)
		if err == nil {
			err = chooseBackend(tx, d, tagged)
		}
		if err == nil {
			err = placement.PlaceNewMirror(tx, d)
		}
		if err != nil {
			return err
		}
		tx.AddVolume(d, tagged)
		i.Disks = append(i.Disks, records.Disk{Device: r.Device, Volume: d.ID, SizeGiB: d.SizeGiB, Type: d.Type,
			Delete: r.Delete == nil || *r.Delete, Attached: i.Created})
	}
	return nil
}

// ModifyVolume changes the size, the type, the IOPS and the throughput of a volume, where r specifies them. If r
// names a type, even the current one, the volume moves to the backend of that type.
func (s *Service) ModifyVolume(
	ctx context.Context, account, id string, r DiskRequest, multiAttach *bool,
) (*records.Volume, error) {
	if r == (DiskRequest{}) && multiAttach == nil {
		return nil, records.InvalidValuef("Invalid input: Must specify at least one of size, type, iops, throughput " +
			"or multi-attach.")
	}
	return s.changeVolume(ctx, "compute.ModifyVolume", account, id, func(tx *records.Tx, d *records.Volume) error {
		switch {
		case !d.Usable():
			return records.VolumeStateError(d)
		case multiAttach != nil && *multiAttach != d.MultiAttach:
			return records.Unsupportedf("Multi-Attach can only be set when a volume is created. Create another " +
				"volume from a snapshot of this one.")
		case r.SizeGiB != nil && *r.SizeGiB < d.SizeGiB:
			return records.InvalidValuef("New size cannot be smaller than existing size")
		}
		if err := beginModification(tx, d); err != nil {
			return err
		}
		to := requestOf(MappingOf(d))
		to.override(&r)
		if err := to.check(); err != nil {
			return err
		}
		if t, _ := typeOfVolume(r.Type); t.noRoot && d.Instance != "" {
			i, _, err := records.GetInstance(tx.View, account, d.Instance)
			if err != nil {
				return err
			}
			if disk := i.Attachment(id); disk != nil && disk.Device == i.RootName {
				return records.InvalidValuef("A root volume cannot be of the type %s.", r.Type)
			}
		}
		d.SizeGiB, d.Type = *to.SizeGiB, to.Type
		setPerformance(d, &to)
		if err := checkMultiAttach(d); err != nil || r.Type == "" {
			return err
		}
		return followType(tx, d)
	})
}

// beginModification records the original values of a volume. It fails until the previous modification has ended.
func beginModification(tx *records.Tx, d *records.Volume) error {
	if state := d.ModificationState(); state == "modifying" || state == "optimizing" {
		return errs.New(errs.Conflict, records.IncorrectModification,
			"Cannot modify volume %s in modification state %s", d.ID, strings.ToUpper(state)).On(d.ID)
	}
	d.Modification = records.Modification{Number: d.Modification.Number + 1, Started: records.Millis(tx.Now),
		SizeGiB: d.SizeGiB, Type: d.Type, IOPS: d.IOPS, Throughput: d.Throughput,
		LimitIOPS: d.LimitIOPS, LimitBytes: d.LimitBytes}
	return nil
}

// SetAutoEnableIO sets an attribute that has no effect, since the I/O of a volume is never disabled.
func (s *Service) SetAutoEnableIO(ctx context.Context, account, id string, on bool) error {
	_, err := s.changeVolume(ctx, "compute.SetAutoEnableIO", account, id, func(_ *records.Tx, d *records.Volume) error {
		d.AutoIO = on
		return nil
	})
	return err
}

// useFastRestore uses the host's cached copy of the snapshot as a new volume's backing file, if there is one. A volume
// that is to be encrypted gets blocks of its own.
func useFastRestore(tx *records.Tx, d *records.Volume) error {
	if d.From.Snapshot == "" || d.MultiAttach || d.FillRate != 0 || d.Key.Encrypted() {
		return nil
	}
	all, err := tx.FastRestores(d.From.Snapshot)
	for _, f := range all {
		// Enabled is 0 until the host's copy is ready.
		if f.Zone == d.Zone && f.Host == d.Host && f.Enabled != 0 {
			d.Overlay, d.FastRestored = true, true
		}
	}
	return err
}
