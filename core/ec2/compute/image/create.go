package image

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/compute/snapshot"
	"github.com/aureole-cloud/aureole/core/ec2/compute/volumekey"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/idempotency"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// addSnapshotImage writes a new image that is made of snapshots.
func addSnapshotImage(tx *records.Tx, img *records.Image, tagged tags.Set) error {
	img.Snapshot, img.SizeGiB = img.Disks[0].Snapshot, img.Disks[0].SizeGiB
	img.Source.Disk, img.Source.Format = records.Blob{}, ""
	tags.Put(tx.Batch, tx.Account, img.ID, tagged)
	return addImage(tx.View, tx.Batch, img)
}

// mapExisting returns a new image's block device mapping for a request that refers to an existing snapshot, or to no
// snapshot.
func mapExisting(tx *records.Tx, r *compute.DiskRequest) (records.Mapping, error) {
	if r.Virtual != "" {
		return records.Mapping{Device: r.Device, Virtual: r.Virtual}, nil
	}
	if err := compute.ResolveDisk(tx, r, nil, records.InvalidDeviceMapping); err != nil {
		return records.Mapping{}, err
	}
	if r.Source == nil {
		return r.Mapping(r.Encryption.On)
	}
	p, rev, err := tx.OwnSnapshot(r.Snapshot)
	if err != nil {
		return records.Mapping{}, err
	}
	tx.HoldSnapshot(p, rev)
	return r.Mapping(p.Key.Encrypted())
}

func mapAll(tx *records.Tx, requests []compute.DiskRequest) (all []records.Mapping, err error) {
	all = make([]records.Mapping, len(requests))
	for n := 0; n < len(all) && err == nil; n++ {
		all[n], err = mapExisting(tx, &requests[n])
	}
	return all, err
}

// setKernel sets a new image's kernel, command line and RAM disk. They must come from images that the account may
// launch.
func (s *Service) setKernel(tx *records.Tx, img *records.Image, kernel, ramDisk string) error {
	switch {
	case kernel == "" && ramDisk == "":
		return nil
	case kernel == "" || img.Source.UEFI:
		return records.InvalidCombinationf("A RAM disk needs a kernel, and a kernel is booted without UEFI.")
	}
	src := &img.Source
	take := func(other *records.Image) error {
		if !s.store.ImageVisible(other, tx.Account) || other.State != records.ImageAvailable {
			return nil
		}
		if src.KernelID() != kernel && other.Source.KernelID() == kernel {
			src.Kernel, src.Cmdline = other.Source.Kernel, other.Source.Cmdline
			tx.Batch.IfExists(records.ImageRow(other.ID))
		}
		if src.RAMDiskID() != ramDisk && other.Source.RAMDiskID() == ramDisk {
			src.Initrd = other.Source.Initrd
			tx.Batch.IfExists(records.ImageRow(other.ID))
		}
		return nil
	}
	err := tx.EachImageUsing(kernel, take)
	if err == nil {
		err = tx.EachImageUsing(ramDisk, take)
	}
	switch {
	case err != nil:
	case src.KernelID() != kernel:
		err = ids.NotFound(ids.Kernel, kernel)
	case src.RAMDiskID() != ramDisk:
		err = ids.NotFound(ids.RAMDisk, ramDisk)
	}
	return err
}

// RegisterSnapshots registers an image from the account's snapshots. It is available immediately.
func (s *Service) RegisterSnapshots(
	ctx context.Context, account string, sp Spec, disks []compute.DiskRequest,
) (img *records.Image, err error) {
	if err := sp.check(); err != nil {
		return nil, err
	}
	err = s.store.Update(ctx, "compute.RegisterSnapshots", func(v kv.View, b *kv.Batch) error {
		tx := s.store.Begin(v, b, account)
		all, err := compute.MergeDisks(sp.RootName, []records.Mapping{{Device: sp.RootName, Delete: true}}, disks)
		if err != nil {
			return err
		}
		if all[0].Snapshot == "" {
			return records.InvalidMappingf("No root snapshot specified in device mapping.")
		}
		img = sp.image(account, tx.Now)
		img.State = records.ImageAvailable
		if img.Disks, err = mapAll(tx, all); err != nil {
			return err
		}
		if err := s.setKernel(tx, img, sp.Kernel, sp.RAMDisk); err != nil {
			return err
		}
		if err := all[0].CheckRoot(); err != nil {
			return err
		}
		return addSnapshotImage(tx, img, sp.Tags)
	})
	return img, err
}

// CreateImageInput holds the parameters of CreateImage.
type CreateImageInput struct {
	Instance           string
	Name, Description  string
	NoReboot           bool
	Disks              []compute.DiskRequest
	Tags, SnapshotTags tags.Set

	task *records.Export // set for BundleInstance, which needs only the root volume
}

// CreateImage creates an image of an instance, from snapshots of its volumes at one instant. A running guest is shut
// down for that instant, unless NoReboot is set. The image is pending until the snapshots are completed.
func (s *Service) CreateImage(
	ctx context.Context, who iam.Principal, in *CreateImageInput,
) (img *records.Image, err error) {
	account, sp := who.AccountID, Spec{Name: in.Name, Description: in.Description, ENA: true}
	if err := sp.check(); err != nil {
		return nil, err
	}
	err = s.snapshots.CommitAndFreeze(ctx, "compute.CreateImage", account, func(
		tx *records.Tx,
	) (await []*records.Snapshot, err error) {
		err = tx.UpdateInstance(in.Instance, func(i *records.Instance) error {
			if i.State != records.Running && i.State != records.Stopping && i.State != records.Stopped {
				return records.InvalidValuef("Instance is not in state 'running' or 'stopping' or 'stopped'")
			}
			if !i.HasRoot() {
				return records.NoRootVolumeError(i)
			}
			img = sp.image(account, tx.Now)
			img.Architecture, img.RootName, img.Source, img.FromInstance, img.FromImage = i.Architecture, i.RootName,
				i.Source, i.ID, i.Image
			switch from, _, err := records.GetImage(tx.View, i.Image); {
			case err == nil:
				img.BootMode, img.IMDS, img.ENA, img.SRIOV = from.BootMode, from.IMDS, from.ENA, from.SRIOV
			case !errors.Is(err, kv.ErrNotFound):
				return err
			case i.Source.UEFI:
				img.BootMode = "uefi"
			}
			whenOff := i.State != records.Stopped && !in.NoReboot
			if await, err = s.snapshotDisks(ctx, tx, who, i, img, in, whenOff); err != nil {
				return err
			}
			// Imaging asks the host to shut the guest down for the snapshots. The call does not wait for that.
			if whenOff {
				await, i.Imaging = nil, img.ID
			}
			if in.task != nil {
				err = addBundleTask(tx, in.task, img)
			}
			if err != nil {
				return err
			}
			return addSnapshotImage(tx, img, snapshot.ManagedTags(ctx, in.Tags))
		})
		return await, err
	})
	return img, err
}

// snapshotDisks sets a new image's block device mappings, and returns the snapshots that it has added to the commit.
func (s *Service) snapshotDisks(
	ctx context.Context, tx *records.Tx, who iam.Principal, i *records.Instance, img *records.Image,
	in *CreateImageInput, whenOff bool,
) (created []*records.Snapshot, err error) {
	var have []records.Mapping
	volumes := map[string]*records.Volume{} // keyed by the id of its snapshot
	for _, disk := range i.Disks {
		d, _, err := records.GetVolume(tx.View, tx.Account, disk.Volume)
		if err != nil {
			return nil, err
		}
		m := compute.MappingOf(d)
		if !disk.Leaving() && (in.task == nil || disk.Device == i.RootName) {
			m.Device, m.Delete, m.Snapshot = disk.Device, disk.Delete, ids.New(ids.Snapshot)
			have, volumes[m.Snapshot] = append(have, m), d
		}
	}
	all, err := compute.MergeDisks(i.RootName, have, in.Disks)
	if err != nil {
		return nil, err
	}
	if all[0].Snapshot != have[0].Snapshot {
		return nil, records.InvalidMappingf("snapshotId cannot be modified on root device")
	}
	img.Disks = make([]records.Mapping, len(all))
	f := records.Freeze{WhenOff: whenOff}
	for n := range all {
		switch r, d := &all[n], volumes[all[n].Snapshot]; {
		// The mapping comes from the request, not from an attached volume.
		case d == nil:
			img.Disks[n], err = mapExisting(tx, r)
		case *r.SizeGiB < d.SizeGiB:
			err = records.InvalidMappingf("Volume of size %dGB is smaller than the volume '%s', expect size >= %dGB",
				*r.SizeGiB, d.ID, d.SizeGiB)
		default:
			img.Disks[n], err = r.Mapping(d.Key.Encrypted())
			f.Group = append(f.Group, d.ID)
			created = append(created, &records.Snapshot{ID: r.Snapshot, Volume: d.ID, Image: img.ID,
				Description: "Created by CreateImage(" + i.ID + ") for " + img.ID})
		}
		if err != nil {
			return nil, err
		}
	}
	for _, p := range created {
		if err := s.snapshots.AddFreeze(ctx, tx, who, p, f, in.SnapshotTags); err != nil {
			return nil, err
		}
	}
	return created, nil
}

// CopyImageInput holds the parameters of CopyImage.
type CopyImageInput struct {
	Token              idempotency.Token
	Source             string
	Remote             *snapshot.Remote // set if Source is in the paired region
	Name, Description  string
	Encryption         volumekey.Encryption
	CopyTags           records.TagCheck // if set, the copy gets the tags of the source
	Tags, SnapshotTags tags.Set
}

// CopyImage creates an image from copies of another image's snapshots, and returns its id.
func (s *Service) CopyImage(ctx context.Context, who iam.Principal, in *CopyImageInput) (id string, err error) {
	sp := Spec{Name: in.Name, Description: in.Description}
	if err := sp.check(); err != nil {
		return "", err
	}
	offered := new(offer)
	if in.Remote != nil {
		// A repeated call does not need the source any more.
		if createdIDs, repeated, err := in.Token.Lookup(s.store.Latest(ctx)); err != nil || repeated {
			return strings.Join(createdIDs, ""), err
		}
		if offered, err = s.requestOffer(ctx, who.AccountID, in); err != nil {
			return "", err
		}
	}
	err = s.store.Update(ctx, "compute.CopyImage", func(v kv.View, b *kv.Batch) error {
		createdIDs, repeated, err := in.Token.Lookup(v)
		if err != nil || repeated {
			// createdIDs holds the one image ID, or nothing after an error.
			id = strings.Join(createdIDs, "")
			return err
		}
		tx := s.store.Begin(v, b, who.AccountID)
		img := sp.image(who.AccountID, tx.Now)
		from, sourceTags, err := s.copySource(tx, in, offered, img)
		if err != nil {
			return err
		}
		img.Architecture, img.RootName, img.Source, img.FromImage, img.Disks = from.Architecture, from.RootName,
			from.Source, in.Source, from.Mappings()
		img.BootMode, img.IMDS, img.ENA, img.SRIOV = from.BootMode, from.IMDS, from.ENA, from.SRIOV
		for n := range img.Disks {
			m := &img.Disks[n]
			if m.Snapshot == "" {
				continue
			}
			p, err := s.snapshots.AddCopy(ctx, tx, who,
				&snapshot.CopyInput{Source: m.Snapshot, Encryption: in.Encryption, Tags: in.SnapshotTags,
					Offered: offered.snapshots[m.Snapshot],
					Description: fmt.Sprintf("Copied for DestinationAmi %s from SourceAmi %s for SourceSnapshot %s.",
						img.ID, in.Source, m.Snapshot)}, img.ID)
			if err != nil {
				return err
			}
			m.Snapshot, m.Encrypted = p.ID, p.Key.Encrypted()
		}
		tagged := in.Tags
		if in.CopyTags != nil {
			if tagged, err = records.MergeTags(sourceTags, in.Tags, in.CopyTags); err != nil {
				return err
			}
		}
		id = img.ID
		in.Token.Record(b, id)
		if err := addSnapshotImage(tx, img, snapshot.ManagedTags(ctx, tagged)); err != nil {
			return err
		}
		return tx.Finish()
	})
	return id, err
}

// copySource returns the image of which img becomes a copy, and its tags.
func (s *Service) copySource(
	tx *records.Tx, in *CopyImageInput, offered *offer, img *records.Image,
) (*records.Image, tags.Set, error) {
	if in.Remote != nil {
		img.FromRegion = in.Remote.Region
		from, err := s.sourceOf(tx, offered, img.ID)
		return from, offered.Tags, err
	}
	from, err := s.store.LaunchableImage(tx.View, tx.Account, in.Source)
	if err != nil {
		return nil, nil, err
	}
	tx.Batch.IfExists(records.ImageRow(from.ID)) // the copy may share the source's kernel
	tagged, err := tags.Of(tx.View, tx.Account, from.ID)
	return from, tagged, err
}

// DeprecateImage sets the time from which other accounts find an image only by its id. The zero time removes it.
func (s *Service) DeprecateImage(ctx context.Context, account, id string, at time.Time) error {
	if now := time.Now(); !at.IsZero() && (at.Before(now) || at.After(now.AddDate(10, 0, 0))) {
		return records.InvalidValuef("The deprecation time must be within the next 10 years.")
	}
	return s.changeImage(ctx, "compute.DeprecateImage", account, id, func(
		_ kv.View, b *kv.Batch, img *records.Image,
	) error {
		// The zero time has negative Unix milliseconds, and is stored as 0.
		img.Deprecated = max(records.Millis(at.Round(time.Minute)), 0)
		b.Put(records.ImageRow(id), records.Schema.Encode(img))
		return nil
	})
}

// EnableImage enables or disables an image. A disabled image cannot be launched and loses its launch permissions.
func (s *Service) EnableImage(ctx context.Context, account, id string, on bool) error {
	return s.changeImage(ctx, "compute.EnableImage", account, id, func(
		v kv.View, b *kv.Batch, img *records.Image,
	) error {
		if img.State != records.ImageAvailable && img.State != records.ImageDisabled {
			return errs.New(errs.Conflict, records.ImageUnavailable,
				"The image ID '%s' is not available: it is %s.", id, img.State).On(id)
		}
		img.State = records.ImageAvailable
		if !on {
			img.State, img.Public, img.Shared = records.ImageDisabled, false, nil
		}
		b.Put(records.ImageRow(id), records.Schema.Encode(img))
		return img.EachSnapshot(v, func(p *records.Snapshot) error {
			if on && p.Tier.InArchive(time.Now()) {
				return errs.New(errs.Conflict, "IncorrectState",
					"The snapshot %s of the image is archived. Restore it first.", p.ID).On(id)
			}
			return nil
		})
	})
}
