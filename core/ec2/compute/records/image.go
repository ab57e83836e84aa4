package records

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// The states of fast launch.
const (
	FastEnabling  = "enabling"
	FastEnabled   = "enabled"
	FastFailed    = "enabling-failed"
	FastDisabling = "disabling"
)

// The states of an image.
const (
	ImagePending   = "pending"
	ImageAvailable = "available"
	ImageFailed    = "failed"
	ImageDisabled  = "disabled"
)

// Deregistration protection states, other than the cooldown state.
const (
	Unprotected              = "disabled"
	ProtectedWithCooldown    = "enabled-with-cooldown"
	ProtectedWithoutCooldown = "enabled-without-cooldown"
)

// ProtectionState returns the state of the image's deregistration protection, in the words of EC2.
func (img *Image) ProtectionState(now time.Time) string {
	if until := Time(img.ProtectedUntil); img.Protection == "" && img.ProtectedUntil != 0 && now.Before(until) {
		return "disabled-until " + until.Format(time.RFC3339)
	}
	return cmp.Or(img.Protection, Unprotected)
}

// The states of an import.
const (
	ImportActive    = "active"
	ImportDeleted   = "deleted"
	ImportCompleted = "completed"
)

// GetImage reads an image. It returns kv.ErrNotFound if there is none.
func GetImage(r Reader, id string) (*Image, kv.Index, error) {
	v, err := r.Get(ImageRow(id))
	if err != nil {
		return nil, 0, err
	}
	img := new(Image)
	return img, v.Revision, Schema.Decode(v.Data, img)
}

// PlaceholderImage is the value of Amazon Linux's public parameters until the operator publishes an image under them.
// No image has this id.
const PlaceholderImage = "ami-00000000000000a12"

// NoImage returns the error for an image that does not exist, or that the caller may not see.
func NoImage(id string) error {
	if id == PlaceholderImage {
		return errs.New(errs.NotFound, "InvalidAMIID.NotFound", "The image id '[%s]' does not exist: this cloud has "+
			"no Amazon Linux. Specify another image, or have the operator publish one under Amazon Linux's parameter.",
			id).On(id)
	}
	return ids.NotFound(ids.Image, id)
}

// Type returns machine, kernel or ramdisk. Images of the last two types have no disk.
func (img *Image) Type() string {
	switch kind, _, _ := strings.Cut(img.ID, "-"); ids.Kind(kind) {
	case ids.Kernel:
		return "kernel"
	case ids.RAMDisk:
		return "ramdisk"
	}
	return "machine"
}

// IsMachine reports whether the image is neither a kernel nor a RAM disk.
func (img *Image) IsMachine() bool { return img.Type() == "machine" }

// OwnerID returns the account id under which the image is shown and found.
func (img *Image) OwnerID() string { return cmp.Or(img.Owner, img.Account) }

// LaunchableImage reads an image, and fails if the account may not launch it.
func (s *Store) LaunchableImage(r Reader, account, id string) (*Image, error) {
	img, _, err := GetImage(r, id)
	if errors.Is(err, kv.ErrNotFound) || err == nil && !s.ImageVisible(img, account) {
		return nil, NoImage(id)
	}
	if err != nil {
		return nil, err
	}
	if !img.IsMachine() {
		return nil, InvalidValuef("The image '%s' is a %s, not a machine image.", id, img.Type())
	}
	if img.State != ImageAvailable {
		return nil, errs.New(errs.Conflict, ImageUnavailable,
			"The image ID '%s' is not available: it is %s.", id, img.State).On(id)
	}
	return img, nil
}

// ImageVisible reports whether an account may see and launch an image.
func (s *Store) ImageVisible(img *Image, account string) bool {
	return !img.Recycled && (img.Account == account || img.Public || img.SharedWith(s.namesOf(account)...))
}

// SharedWith reports whether one of the accounts or organizations has launch permission by its id.
func (img *Image) SharedWith(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return slices.Contains(img.Shared, name) })
}

// namesOf returns the ids under which a resource can be shared with an account: the account ID and its organization's
// ID.
func (s *Store) namesOf(account string) []string {
	if s.cfg.Organization != nil {
		if id := s.cfg.Organization(account); id != "" {
			return []string{account, id}
		}
	}
	return []string{account}
}

// Mappings returns the block device mappings of an image, with the root device first.
func (img *Image) Mappings() []Mapping {
	if len(img.Disks) > 0 || !img.IsMachine() {
		return img.Disks
	}
	// An imported image stores no mappings, so synthesize its root device.
	return []Mapping{{Device: img.RootName, Snapshot: img.Snapshot, SizeGiB: img.SizeGiB, Type: DefaultVolumeType,
		Delete: true}}
}

// HasSnapshot reports whether a mapping of the image names the snapshot.
func (img *Image) HasSnapshot(snapshot string) bool {
	return slices.ContainsFunc(img.Mappings(), func(m Mapping) bool { return m.Snapshot == snapshot })
}

// KernelID returns the id of the kernel that is booted, or an empty string. The ID shares its digits with the image for
// which the kernel was first stored.
func (src *Source) KernelID() string { return src.Kernel.id(ids.Kernel) }

// RAMDiskID is like KernelID, for the initrd.
func (src *Source) RAMDiskID() string { return src.Initrd.id(ids.RAMDisk) }

// Image returns the id of the image that the object was stored for.
func (b Blob) Image() string {
	image, _, _ := strings.Cut(b.Key, "/")
	return image
}

func (b Blob) id(kind ids.Kind) string {
	return strings.Replace(b.Image(), string(ids.Image), string(kind), 1)
}

// Key returns the key of the object that the task writes.
func (t *Export) Key() string { return t.Prefix + t.ID + "." + cmp.Or(t.Format, "bin") }

// BootFiles returns the kernel and the initrd by name, if any.
func (src *Source) BootFiles() map[string]*Blob {
	all := map[string]*Blob{"kernel": &src.Kernel, "initrd": &src.Initrd}
	maps.DeleteFunc(all, func(_ string, b *Blob) bool { return b.Key == "" })
	return all
}

// Locations returns the objects that the task reads.
func (t *Import) Locations() []Location {
	return append([]Location{{Bucket: t.Bucket, Key: t.Key, Size: t.Size}}, t.OtherLocations...)
}

// End records the result of an import.
func (t *Import) End(status, message string, now time.Time) {
	t.Status, t.Message, t.Ended = status, message, Millis(now)
	if status == ImportCompleted {
		t.Progress = 100
	}
}

// ImportedSnapshot returns a synthetic snapshot for the disk of an imported image, or nil for other images. It has no
// row and no chunks, and is deleted with its image. Like every snapshot, it is shared separately from the image.
func (img *Image) ImportedSnapshot() *Snapshot {
	if len(img.Disks) > 0 || !img.IsMachine() || img.Recycled ||
		img.State != ImageAvailable && img.State != ImageDisabled {
		return nil
	}
	return &Snapshot{
		ID: img.Snapshot, Account: img.Account, Image: img.ID, Description: "The disk of " + img.ID,
		SizeGiB: img.SizeGiB, Disk: img.Source.Disk,
		State: SnapshotCompleted, Progress: 100, Started: img.Created, Public: img.DiskPublic, Shared: img.DiskShared,
	}
}

// EachSnapshot calls f with the snapshots in the mappings of an image, until it returns an error.
func (img *Image) EachSnapshot(v kv.View, f func(*Snapshot) error) error {
	for _, m := range img.Disks {
		if m.Snapshot == "" {
			continue
		}
		p, _, err := GetSnapshot(v, m.Snapshot)
		if err == nil {
			err = f(p)
		}
		if err := IgnoreNotFound(err); err != nil {
			return err
		}
	}
	return nil
}
