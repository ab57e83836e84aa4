package image

import (
	"context"
	"io"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/compute/snapshot"
	"github.com/aureole-cloud/aureole/core/identity/region"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// offer describes an image to the region that copies it.
type offer struct {
	Architecture, RootName, BootMode, IMDS, Cmdline string
	ENA, SRIOV, UEFI                                bool
	Variables                                       []byte
	Kernel, Initrd                                  snapshot.File
	Disks                                           []records.Mapping
	Tags                                            []tags.Tag

	snapshots map[string]*snapshot.Offered // keyed by their ids at the source
}

var offerCall = region.Endpoint[snapshot.Claim, offer]{Name: "image-offer"}

// ServeCopies lets the paired region read the descriptions of images.
func (s *Service) ServeCopies(authorize snapshot.CopyAuthorizer) {
	offerCall.Handle(s.regions, func(
		ctx context.Context, account string, in *snapshot.Claim, _ io.Reader,
	) (*offer, io.ReadCloser, error) {
		if _, err := authorize(ctx, account, in); err != nil {
			return nil, nil, err
		}
		out, err := s.offerOf(s.store.Latest(ctx), account, in.Image)
		return out, nil, err
	})
}

func (s *Service) offerOf(r records.Reader, account, id string) (*offer, error) {
	img, err := s.store.LaunchableImage(r, account, id)
	if err != nil {
		return nil, err
	}
	if img.Account != account {
		return nil, snapshot.NotOwnedError(id)
	}
	tagged, err := tags.Of(r, account, id)
	src := &img.Source
	return &offer{
		Architecture: img.Architecture, RootName: img.RootName, BootMode: img.BootMode, IMDS: img.IMDS, ENA: img.ENA,
		SRIOV: img.SRIOV, Cmdline: src.Cmdline, UEFI: src.UEFI, Variables: src.Variables, Disks: img.Mappings(),
		Kernel: snapshot.FileOf(src.Kernel), Initrd: snapshot.FileOf(src.Initrd), Tags: tagged,
	}, err
}

// requestOffer asks the paired region for an image and its snapshots, and checks them like the input of RegisterImage.
func (s *Service) requestOffer(ctx context.Context, account string, in *CopyImageInput) (*offer, error) {
	claim := &snapshot.Claim{Author: in.Remote.Author, Image: in.Source, First: true}
	o, err := offerCall.Call(ctx, s.regions, account, claim, nil)
	if err != nil {
		return nil, snapshot.SourceError(err)
	}
	if !o.valid() {
		return nil, snapshot.MalformedError()
	}
	o.snapshots = map[string]*snapshot.Offered{}
	for _, m := range o.Disks {
		if m.Snapshot == "" {
			continue
		}
		if o.snapshots[m.Snapshot], err = s.snapshots.RequestOffer(ctx, in.Remote, m.Snapshot, in.Source); err != nil {
			return nil, err
		}
		if o.snapshots[m.Snapshot].SizeGiB > m.SizeGiB {
			return nil, snapshot.MalformedError()
		}
	}
	return o, nil
}

func (o *offer) valid() bool {
	sp := Spec{Name: "copy", Architecture: o.Architecture, RootName: o.RootName, BootMode: o.BootMode, IMDS: o.IMDS,
		Cmdline: o.Cmdline}
	if sp.check() != nil || o.Architecture == "" || !o.Kernel.Valid() || !o.Initrd.Valid() ||
		len(o.Variables) > records.MaxVariables || len(o.Disks) == 0 || len(o.Disks) > 4*compute.MaxDisks ||
		o.Disks[0].Device != o.RootName || o.Disks[0].Snapshot == "" {
		return false
	}
	requests := compute.RequestsOf(o.Disks)
	if _, err := compute.MergeDisks(o.RootName, o.Disks[:1], requests); err != nil {
		return false
	}
	for n, m := range o.Disks {
		// An instance store mapping must have no EBS fields.
		if m.Virtual != "" {
			if m != (records.Mapping{Device: m.Device, Virtual: m.Virtual}) {
				return false
			}
			continue
		}
		requests[n].SizeGiB = &m.SizeGiB
		if _, err := requests[n].Mapping(true); err != nil ||
			m.Snapshot != "" && ids.Check(ids.Snapshot, m.Snapshot) != nil {
			return false
		}
	}
	return true
}

// sourceOf converts an offer into the source image for a cross-region copy. id is the new image's ID.
func (s *Service) sourceOf(tx *records.Tx, o *offer, id string) (_ *records.Image, err error) {
	from := &records.Image{
		Architecture: o.Architecture, RootName: o.RootName, BootMode: o.BootMode, IMDS: o.IMDS, ENA: o.ENA,
		SRIOV: o.SRIOV, Disks: slices.Clone(o.Disks),
		Source: records.Source{Cmdline: o.Cmdline, UEFI: o.UEFI, Variables: o.Variables},
	}
	if from.Source.Kernel, err = s.bootFile(tx, id, "kernel", o.Kernel); err != nil {
		return nil, err
	}
	from.Source.Initrd, err = s.bootFile(tx, id, "initrd", o.Initrd)
	return from, err
}

// bootFile returns the object for a copied image's kernel or initrd. It reuses an identical file from another of the
// account's images. Otherwise it names a new object, which is fetched along with the root disk.
func (s *Service) bootFile(tx *records.Tx, id, part string, f snapshot.File) (records.Blob, error) {
	if f == (snapshot.File{}) {
		return records.Blob{}, nil
	}
	others, err := s.store.ImagesWith(tx.View, f.SHA256)
	for _, other := range others {
		object := *partOf(&other.Source, part)
		if other.Account == tx.Account && other.State == records.ImageAvailable && snapshot.FileOf(object) == f {
			tx.Batch.IfExists(records.ImageRow(other.ID))
			return object, err
		}
	}
	return records.Blob{Key: id + "/" + part, Size: f.Size, SHA256: f.SHA256}, err
}

// checkNotRetained refuses to deregister a lifecycle policy's copy while its root snapshot is locked. The snapshots
// alone do not say how to boot them.
func (s *Service) checkNotRetained(v kv.View, img *records.Image) error {
	if img.FromRegion == "" || img.State != records.ImageAvailable && img.State != records.ImageDisabled {
		return nil
	}
	root, _, err := records.GetSnapshot(v, img.Snapshot)
	if err != nil || root.Remote == nil || root.Remote.LockDays == 0 || !root.Lock.Protects(s.store.Time()) {
		return records.IgnoreNotFound(err)
	}
	return errs.New(errs.Conflict, records.OperationNotPermitted,
		"%s can't be deregistered because a lifecycle policy has locked its snapshot %s until %s.", img.ID, root.ID,
		records.Time(root.Lock.Expires).Format(time.RFC3339)).On(img.ID)
}
