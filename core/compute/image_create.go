package compute

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/core/iam"
	"github.com/aureole-cloud/aureole/core/idempotency"
	"github.com/aureole-cloud/aureole/core/ids"
	"github.com/aureole-cloud/aureole/core/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Mappings returns the block device mappings of an image, that of the root device first.
func (img *Image) Mappings() []Mapping {
	if len(img.Disks) > 0 {
		return img.Disks
	}
	return []Mapping{{Device: img.RootName, Snapshot: img.Snapshot, SizeGiB: img.SizeGiB, Type: defaultVolumeType, Delete: true}}
}

func (img *Image) has(snapshot string) bool {
	return slices.ContainsFunc(img.Mappings(), func(m Mapping) bool { return m.Snapshot == snapshot })
}

// addImage writes a new image that is made of snapshots.
func (c *change) addImage(img *Image, tagged tags.Set) error {
	img.Snapshot, img.SizeGiB = img.Disks[0].Snapshot, img.Disks[0].SizeGiB
	img.Source.Disk, img.Source.Format = Blob{}, ""
	tags.Put(c.b, c.account, img.ID, tagged)
	return addImage(c.v, c.b, img)
}

// mapExisting returns the mapping of a new image for a request that names an existing snapshot, or none.
func (c *change) mapExisting(r *DiskRequest) (Mapping, error) {
	if r.Virtual != "" {
		return Mapping{Device: r.Device, Virtual: r.Virtual}, nil
	}
	if err := c.resolve(r, nil, InvalidDeviceMapping); err != nil {
		return Mapping{}, err
	}
	if r.source == nil {
		return r.mapping(r.Encryption.On)
	}
	p, rev, err := c.ownSnapshot(r.Snapshot)
	if err != nil {
		return Mapping{}, err
	}
	c.holdSnapshot(p, rev)
	return r.mapping(p.Key.Encrypted())
}

func (c *change) mapAll(requests []DiskRequest) (all []Mapping, err error) {
	all = make([]Mapping, len(requests))
	for n := 0; n < len(all) && err == nil; n++ {
		all[n], err = c.mapExisting(&requests[n])
	}
	return all, err
}

// KernelID returns the id of the kernel that is booted, or an empty string. It has the digits of the image that brought it.
func (src *Source) KernelID() string { return src.Kernel.id(ids.Kernel) }

// RAMDiskID is like KernelID, for the initrd.
func (src *Source) RAMDiskID() string { return src.Initrd.id(ids.RAMDisk) }

func (b Blob) id(kind ids.Kind) string {
	image, _, _ := strings.Cut(b.Key, "/")
	return strings.Replace(image, string(ids.Image), string(kind), 1)
}

// setKernel gives a new image the kernel, with its command line, and the RAM disk of images that the account may launch.
func (c *change) setKernel(img *Image, kernel, ramDisk string) error {
	switch {
	case kernel == "" && ramDisk == "":
		return nil
	case kernel == "" || img.Source.UEFI:
		return invalidCombination("A RAM disk needs a kernel, and a kernel is booted without UEFI.")
	}
	src := &img.Source
	err := scan(c.v, rowImage, func(_ []byte, other *Image) error {
		if !other.visibleTo(c.account) || other.State != ImageAvailable {
			return nil
		}
		if src.KernelID() != kernel && other.Source.KernelID() == kernel {
			src.Kernel, src.Cmdline = other.Source.Kernel, other.Source.Cmdline
			c.b.IfExists(imageRow(other.ID))
		}
		if src.RAMDiskID() != ramDisk && other.Source.RAMDiskID() == ramDisk {
			src.Initrd = other.Source.Initrd
			c.b.IfExists(imageRow(other.ID))
		}
		return nil
	})
	switch {
	case err != nil:
	case src.KernelID() != kernel:
		err = ids.NotFound(ids.Kernel, kernel)
	case src.RAMDiskID() != ramDisk:
		err = ids.NotFound(ids.RAMDisk, ramDisk)
	}
	return err
}

// RegisterSnapshots makes an image of snapshots of the account. It is available at once.
func (s *Service) RegisterSnapshots(ctx context.Context, account string, sp ImageSpec, disks []DiskRequest) (img *Image, err error) {
	if err := sp.check(); err != nil {
		return nil, err
	}
	err = s.transact(ctx, "compute.RegisterSnapshots", func(v kv.View, b *kv.Batch) error {
		c := s.begin(v, b, account)
		all, err := mergeDisks(sp.RootName, []Mapping{{Device: sp.RootName, Delete: true}}, disks)
		if err != nil {
			return err
		}
		if all[0].Snapshot == "" {
			return invalidMapping("No root snapshot specified in device mapping.")
		}
		img = sp.image(account, c.now)
		img.State = ImageAvailable
		if img.Disks, err = c.mapAll(all); err != nil {
			return err
		}
		if err := c.setKernel(img, sp.Kernel, sp.RAMDisk); err != nil {
			return err
		}
		return cmp.Or(all[0].checkRoot(), c.addImage(img, sp.Tags))
	})
	return img, err
}

// CreateImageInput holds the parameters of CreateImage.
type CreateImageInput struct {
	Instance           string
	Name, Description  string
	NoReboot           bool
	Disks              []DiskRequest
	Tags, SnapshotTags tags.Set
}

// CreateImage makes an image of an instance, from snapshots of its volumes at one instant. A running guest is shut down for
// that instant, unless NoReboot is set. The image is pending until the snapshots are completed.
func (s *Service) CreateImage(ctx context.Context, account string, in *CreateImageInput) (img *Image, err error) {
	sp := ImageSpec{Name: in.Name, Description: in.Description, ENA: true}
	if err := sp.check(); err != nil {
		return nil, err
	}
	err = s.freezing(ctx, "compute.CreateImage", account, func(c *change) (await []*Snapshot, err error) {
		err = c.changeInstance(in.Instance, func(i *Instance) error {
			if i.State != Running && i.State != Stopping && i.State != Stopped {
				return invalidValue("Instance is not in state 'running' or 'stopping' or 'stopped'")
			}
			if !i.hasRoot() {
				return noRoot(i)
			}
			img = sp.image(account, c.now)
			img.Architecture, img.RootName, img.Source, img.FromInstance, img.FromImage = i.Architecture, i.RootName, i.Source, i.ID, i.Image
			switch from, _, err := getImage(c.v, i.Image); {
			case err == nil:
				img.BootMode, img.IMDS, img.ENA, img.SRIOV = from.BootMode, from.IMDS, from.ENA, from.SRIOV
			case !errors.Is(err, kv.ErrNotFound):
				return err
			case i.Source.UEFI:
				img.BootMode = "uefi"
			}
			whenOff := i.State != Stopped && !in.NoReboot
			if await, err = c.snapshotDisks(i, img, in, whenOff); err != nil {
				return err
			}
			if whenOff {
				await, i.Imaging = nil, img.ID
			}
			return c.addImage(img, in.Tags)
		})
		return await, err
	})
	return img, err
}

func noRoot(i *Instance) error {
	return invalidValue("Invalid value '%s' for instanceId. Instance does not have a volume attached at root (%s)", i.ID, i.RootName)
}

// snapshotDisks gives a new image its mappings, and returns the snapshots that it has added to the commit.
func (c *change) snapshotDisks(i *Instance, img *Image, in *CreateImageInput, whenOff bool) (made []*Snapshot, err error) {
	var have []Mapping
	volumes := map[string]*Volume{} // by the id of its snapshot
	for _, disk := range i.Disks {
		d, _, err := getVolume(c.v, c.account, disk.Volume)
		if err != nil {
			return nil, err
		}
		if m := d.mapping(); !disk.Leaving() {
			m.Device, m.Delete, m.Snapshot = disk.Device, disk.Delete, ids.New(ids.Snapshot)
			have, volumes[m.Snapshot] = append(have, m), d
		}
	}
	all, err := mergeDisks(i.RootName, have, in.Disks)
	if err != nil {
		return nil, err
	}
	if all[0].Snapshot != have[0].Snapshot {
		return nil, invalidMapping("snapshotId cannot be modified on root device")
	}
	img.Disks = make([]Mapping, len(all))
	f := Freeze{WhenOff: whenOff}
	for n := range all {
		switch r, d := &all[n], volumes[all[n].Snapshot]; {
		case d == nil:
			img.Disks[n], err = c.mapExisting(r)
		case *r.SizeGiB < d.SizeGiB:
			err = invalidMapping("Volume of size %dGB is smaller than the volume '%s', expect size >= %dGB", *r.SizeGiB, d.ID, d.SizeGiB)
		default:
			img.Disks[n], err = r.mapping(d.Key.Encrypted())
			f.Group = append(f.Group, d.ID)
			made = append(made, &Snapshot{ID: r.Snapshot, Volume: d.ID, Image: img.ID, Description: "Created by CreateImage(" + i.ID + ") for " + img.ID})
		}
		if err != nil {
			return nil, err
		}
	}
	for _, p := range made {
		if err := c.freeze(p, f, in.SnapshotTags); err != nil {
			return nil, err
		}
	}
	return made, nil
}

// CopyImageInput holds the parameters of CopyImage.
type CopyImageInput struct {
	Token              idempotency.Token
	Source             string
	Name, Description  string
	Encryption         Encryption
	CopyTags           bool
	Tags, SnapshotTags tags.Set
}

// CopyImage makes an image of copies of another one's snapshots, and returns its id.
func (s *Service) CopyImage(ctx context.Context, who iam.Principal, in *CopyImageInput) (id string, err error) {
	sp := ImageSpec{Name: in.Name, Description: in.Description}
	if err := sp.check(); err != nil {
		return "", err
	}
	err = s.transact(ctx, "compute.CopyImage", func(v kv.View, b *kv.Batch) error {
		made, seen, err := in.Token.Lookup(v)
		if err != nil || seen {
			id = strings.Join(made, "")
			return err
		}
		from, err := launchable(v, who.AccountID, in.Source)
		if err != nil {
			return err
		}
		b.IfExists(imageRow(from.ID)) // for its kernel
		c := s.begin(v, b, who.AccountID)
		img := sp.image(who.AccountID, c.now)
		img.Architecture, img.RootName, img.Source, img.FromImage, img.Disks = from.Architecture, from.RootName, from.Source, from.ID, from.Mappings()
		img.BootMode, img.IMDS, img.ENA, img.SRIOV = from.BootMode, from.IMDS, from.ENA, from.SRIOV
		for n := range img.Disks {
			m := &img.Disks[n]
			if m.Snapshot == "" {
				continue
			}
			p, err := c.copySnapshot(ctx, who, &CopyInput{Source: m.Snapshot, Encryption: in.Encryption, Tags: in.SnapshotTags,
				Description: fmt.Sprintf("Copied for DestinationAmi %s from SourceAmi %s for SourceSnapshot %s.", img.ID, from.ID, m.Snapshot)}, img.ID)
			if err != nil {
				return err
			}
			m.Snapshot, m.Encrypted = p.ID, p.Key.Encrypted()
		}
		tagged := in.Tags
		if in.CopyTags {
			if tagged, err = c.inheritTags(from.ID, in.Tags); err != nil {
				return err
			}
		}
		id = img.ID
		in.Token.Record(b, id)
		return cmp.Or(c.addImage(img, tagged), c.finish())
	})
	return id, err
}

// settleImage makes the image of a snapshot that has ended fail with it, or makes it available if it waits for no other.
func (c *change) settleImage(p *Snapshot) error {
	img, rev, err := getImage(c.v, p.Image)
	if err != nil || img.State != ImagePending {
		return ignoreAbsent(err)
	}
	img.State = ImageAvailable
	for _, m := range img.Disks {
		if m.Snapshot == "" || m.Snapshot == p.ID {
			continue
		}
		other, _, err := getSnapshot(c.v, m.Snapshot)
		if err != nil {
			return err
		}
		if other.State == SnapshotPending {
			img.State = ImagePending
		}
	}
	if p.State == SnapshotError {
		img.State, img.Reason = ImageFailed, reason(ReasonInternal, p.Message)
	}
	// Written even if it is unchanged: of two snapshots that end at once, one has to see the other.
	c.b.IfRevision(imageRow(img.ID), rev)
	c.b.Put(imageRow(img.ID), schema.Encode(img))
	return nil
}

// DeprecateImage sets the time from which other accounts find an image only by its id. The zero time removes it.
func (s *Service) DeprecateImage(ctx context.Context, account, id string, at time.Time) error {
	if now := time.Now(); !at.IsZero() && (at.Before(now) || at.After(now.AddDate(10, 0, 0))) {
		return invalidValue("The time of deprecation must be within the next 10 years.")
	}
	return s.changeImage(ctx, "compute.DeprecateImage", account, id, func(_ kv.View, b *kv.Batch, img *Image) error {
		img.Deprecated = max(millis(at.Round(time.Minute)), 0)
		b.Put(imageRow(id), schema.Encode(img))
		return nil
	})
}

// EnableImage enables or disables an image. A disabled image cannot be launched and loses its launch permissions.
func (s *Service) EnableImage(ctx context.Context, account, id string, on bool) error {
	return s.changeImage(ctx, "compute.EnableImage", account, id, func(v kv.View, b *kv.Batch, img *Image) error {
		if img.State != ImageAvailable && img.State != ImageDisabled {
			return errs.New(errs.Conflict, ImageUnavailable, "The image ID '%s' is not available: it is %s.", id, img.State).On(id)
		}
		if img.State = ImageAvailable; !on {
			img.State, img.Public, img.Shared = ImageDisabled, false, nil
		}
		b.Put(imageRow(id), schema.Encode(img))
		return img.eachSnapshot(v, func(p *Snapshot) error {
			if on && p.Tier.InArchive(time.Now()) {
				return errs.New(errs.Conflict, "IncorrectState", "The snapshot %s of the image is archived. Restore it first.", p.ID).On(id)
			}
			return nil
		})
	})
}
