package compute

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/aureole-cloud/aureole/core/controlstore"
	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/core/ids"
	"github.com/aureole-cloud/aureole/core/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// The states of an image.
const (
	ImagePending   = "pending"
	ImageAvailable = "available"
	ImageFailed    = "failed"
	ImageDisabled  = "disabled"
)

// visibleTo reports whether an account may see and launch the image.
func (img *Image) visibleTo(account string) bool {
	return !img.Recycled && (img.Account == account || img.Public || slices.Contains(img.Shared, account))
}

func getImage(r reader, id string) (*Image, kv.Index, error) {
	v, err := r.Get(imageRow(id))
	if err != nil {
		return nil, 0, err
	}
	img := new(Image)
	return img, v.Revision, schema.Decode(v.Data, img)
}

// Images returns the images that an account may see, and the tags that this account gave them.
func (s *Service) Images(ctx context.Context, account string) ([]*Image, map[string]tags.Set, error) {
	var all []*Image
	var tagged map[string]tags.Set
	err := s.view(ctx, func(v kv.View) error {
		all = nil
		err := scan(v, rowImage, func(_ []byte, img *Image) error {
			if img.visibleTo(account) {
				all = append(all, img)
			}
			return nil
		})
		if err != nil {
			return err
		}
		tagged, err = tags.All(v, account, string(ids.Image)+"-")
		return err
	})
	return all, tagged, controlstore.Failed("compute.Images", err)
}

// Image returns an image if the account may see it.
func (s *Service) Image(ctx context.Context, account, id string) (*Image, error) {
	var img *Image
	err := s.view(ctx, func(v kv.View) (err error) {
		img, _, err = getImage(v, id)
		return err
	})
	if errors.Is(err, kv.ErrNotFound) || err == nil && !img.visibleTo(account) {
		return nil, ids.NotFound(ids.Image, id)
	}
	return img, controlstore.Failed("compute.Image", err)
}

// Deregistered returns the images of an account that were deregistered a short while ago, or are still in use or retained.
func (s *Service) Deregistered(ctx context.Context, account string) (all []*Image, err error) {
	add := func(_ []byte, img *Image) error {
		if img.Account == account && (img.Recycled || img.Deregistered != 0) {
			all = append(all, img)
		}
		return nil
	}
	err = s.view(ctx, func(v kv.View) error { return errors.Join(scan(v, rowUnusedImage, add), scan(v, rowImage, add)) })
	return all, controlstore.Failed("compute.Deregistered", err)
}

// changeImage changes an image of an account.
func (s *Service) changeImage(ctx context.Context, op, account, id string, change func(v kv.View, b *kv.Batch, img *Image) error) error {
	return s.transact(ctx, op, func(v kv.View, b *kv.Batch) error {
		img, rev, err := getImage(v, id)
		if errors.Is(err, kv.ErrNotFound) || err == nil && !img.visibleTo(account) {
			return ids.NotFound(ids.Image, id)
		}
		if err != nil {
			return err
		}
		if img.Account != account {
			return errs.New(errs.Denied, "AuthFailure", "Not authorized for image:%s", id).On(id)
		}
		b.IfRevision(imageRow(id), rev)
		return change(v, b, img)
	})
}

// Deregister removes an image. Instances that were made from it still run, and can be stopped and started.
func (s *Service) Deregister(ctx context.Context, account, id string) error {
	return s.changeImage(ctx, "compute.Deregister", account, id, s.dropImage)
}

// DeregisterWithSnapshots is like Deregister and deletes the image's snapshots too. It returns for each of them nil, or why
// it was kept.
func (s *Service) DeregisterWithSnapshots(ctx context.Context, account, id string, may func(snapshot string) error) (results map[string]error, err error) {
	err = s.changeImage(ctx, "compute.Deregister", account, id, func(v kv.View, b *kv.Batch, img *Image) error {
		c := s.begin(v, b, account)
		results = map[string]error{}
		for _, m := range img.Disks {
			if _, seen := results[m.Snapshot]; seen || m.Snapshot == "" {
				continue
			}
			err := may(m.Snapshot)
			if err == nil {
				if err = c.dropSnapshot(m.Snapshot, id); err != nil && errs.KindOf(err) != errs.Conflict {
					return err
				}
			}
			results[m.Snapshot] = err
		}
		return cmp.Or(s.dropImage(v, b, img), c.finish())
	})
	return results, err
}

// dropImage frees the name of an image, and removes the image unless it goes to the Recycle Bin.
func (s *Service) dropImage(v kv.View, b *kv.Batch, img *Image) (err error) {
	b.Delete(nameRow(img.Account, img.Name))
	if img.State == ImageAvailable || img.State == ImageDisabled {
		img.FastLaunch = nil
		if img.Recycled, err = s.begin(v, b, img.Account).recycle(img.ID); img.Recycled || err != nil {
			b.Put(imageRow(img.ID), schema.Encode(img))
			return err
		}
	}
	return s.removeImage(v, b, img)
}

func (s *Service) removeImage(v kv.View, b *kv.Batch, img *Image) error {
	b.Delete(imageRow(img.ID))
	img.Deregistered = millis(time.Now())
	b.Put(unusedImageRow(img.ID), schema.Encode(img))
	tags.Delete(b, img.Account, img.ID)
	if len(img.Disks) == 0 {
		tags.Delete(b, img.Account, img.Snapshot)
	}
	return s.dropImports(v, b, img.ID)
}

// dropImports cancels the import tasks of an image that is being deregistered.
func (s *Service) dropImports(v kv.View, b *kv.Batch, image string) error {
	return scan(v, rowImport, func(row []byte, t *Import) error {
		if t.Image == image && t.Status == ImportActive {
			t.end(ImportDeleted, "The image was deregistered.", time.Now())
			b.Put(append([]byte(nil), row...), schema.Encode(t))
			return s.dropImported(v, b, t)
		}
		return nil
	})
}

// ImageChange says what ModifyImageAttribute changes. Nil fields stay as they are.
type ImageChange struct {
	Description *string
	IMDS        *string
	Public      *bool
	Share       []string // accounts that get launch permission
	Unshare     []string
}

// ModifyImage changes attributes of an image.
func (s *Service) ModifyImage(ctx context.Context, account, id string, c ImageChange) error {
	if err := checkAccounts(slices.Concat(c.Share, c.Unshare)); err != nil {
		return err
	}
	if c.IMDS != nil && *c.IMDS != "v2.0" {
		return invalidValue("Value (%s) for parameter imdsSupport is invalid. The only value is v2.0.", *c.IMDS)
	}
	if c.Description != nil && len(*c.Description) > maxDescription {
		return invalidValue("A description has at most %d characters.", maxDescription)
	}
	return s.changeImage(ctx, "compute.ModifyImage", account, id, func(v kv.View, b *kv.Batch, img *Image) error {
		settings, _, err := getSettings(v, account)
		switch public := c.Public != nil && *c.Public; {
		case err != nil:
			return err
		case img.State == ImageDisabled && (public || len(c.Share) > 0):
			return errs.New(errs.Conflict, ImageUnavailable, "The image ID '%s' is not available: it is %s.", id, img.State).On(id)
		case public && settings.BlockImages:
			return errs.New(errs.Invalid, OperationNotPermitted, "You can't publicly share this image because block public access for AMIs is enabled for this account.")
		case public && slices.ContainsFunc(img.Disks, func(m Mapping) bool { return m.Encrypted }):
			return unsupported("An image with encrypted snapshots cannot be made public.")
		case len(c.Share) > 0:
			if err := img.eachSnapshot(v, func(p *Snapshot) error { return s.checkShareable(ctx, p) }); err != nil {
				return err
			}
		}
		if c.Description != nil {
			img.Description = *c.Description
		}
		if c.IMDS != nil {
			img.IMDS = *c.IMDS
		}
		if c.Public != nil {
			img.Public = *c.Public
		}
		for _, a := range c.Share {
			if !slices.Contains(img.Shared, a) {
				img.Shared = append(img.Shared, a)
			}
		}
		img.Shared = slices.DeleteFunc(img.Shared, func(a string) bool { return slices.Contains(c.Unshare, a) })
		if len(img.Shared) > maxShared {
			return errs.New(errs.Limit, "LaunchPermissionLimitExceeded", "An image is shared with at most %d accounts.", maxShared)
		}
		b.Put(imageRow(id), schema.Encode(img))
		return nil
	})
}

func checkAccounts(list []string) error {
	for _, a := range list {
		if len(a) != accountLen || strings.Trim(a, "0123456789") != "" {
			return errs.New(errs.Invalid, "InvalidAMIAttributeItemValue", "Invalid attribute item value \"%s\" for userId item type.", a)
		}
	}
	return nil
}

// ResetLaunchPermission removes all launch permissions, so that only the owner can launch the image.
func (s *Service) ResetLaunchPermission(ctx context.Context, account, id string) error {
	return s.changeImage(ctx, "compute.ResetLaunchPermission", account, id, func(_ kv.View, b *kv.Batch, img *Image) error {
		img.Public, img.Shared = false, nil
		b.Put(imageRow(id), schema.Encode(img))
		return nil
	})
}

const (
	maxDescription = 255
	maxShared      = 1000
	minImageName   = 3
	maxImageName   = 128
)

// checkImageName applies EC2's rules for names of images.
func checkImageName(name string) error {
	const others = "()[] ./-'@_"
	ok := len(name) >= minImageName && len(name) <= maxImageName && utf8.ValidString(name)
	for _, r := range name {
		ok = ok && (r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune(others, r))
	}
	if ok {
		return nil
	}
	return errs.New(errs.Invalid, ImageNameMalformed, "AMI names must be between 3 and 128 characters long, and may contain letters, numbers, "+
		"'(', ')', '[', ']', ' ', '.', '/', '-', '\\'', '@' and '_'")
}

// addImage adds the rows of a new image to a batch.
func addImage(v kv.View, b *kv.Batch, img *Image) error {
	b.IfAbsent(imageRow(img.ID))
	b.Put(imageRow(img.ID), schema.Encode(img))
	return takeName(v, b, img)
}

func takeName(v kv.View, b *kv.Batch, img *Image) error {
	row := nameRow(img.Account, img.Name)
	held, err := v.Get(row)
	switch {
	case err == nil:
		return errs.New(errs.Exists, ImageNameDuplicate, "AMI name %s is already in use by AMI %s", img.Name, held.Data).On(img.Name)
	case !errors.Is(err, kv.ErrNotFound):
		return err
	}
	b.IfAbsent(row)
	b.Put(row, []byte(img.ID))
	return nil
}

// deleteUnusedImages deletes the objects of deregistered images that nothing needs any more.
func (s *Service) deleteUnusedImages(ctx context.Context) error {
	var trash []*Image
	var needed map[string]bool
	err := s.view(ctx, func(v kv.View) error {
		err := scan(v, rowUnusedImage, func(_ []byte, img *Image) error {
			trash = append(trash, img)
			return nil
		})
		if err == nil && len(trash) > 0 {
			needed, err = neededBlobs(v)
		}
		return err
	})
	if err != nil {
		return err
	}
	for _, img := range trash {
		kept := time.Since(Time(img.Deregistered)) < s.cfg.Visible // the row, for Deregistered
		for _, blob := range []Blob{img.Source.Disk, img.Source.Kernel, img.Source.Initrd} {
			switch {
			case !strings.HasPrefix(blob.Key, img.ID+"/"): // none, or the kernel of the image that it was made from
			case needed[blob.Key], needed[img.ID]:
				kept = true
			default:
				if err := s.cfg.Objects.Delete(ctx, blob.Key); err != nil {
					return err
				}
			}
		}
		if kept {
			continue
		}
		var b kv.Batch
		b.Delete(unusedImageRow(img.ID))
		if _, err := s.kv.Commit(ctx, kv.Control, &b); err != nil {
			return err
		}
	}
	return nil
}

// neededBlobs returns the keys of the objects that instances, images and pending copies need, and the ids of the images
// that volumes lie on.
func neededBlobs(v kv.View) (map[string]bool, error) {
	needed := map[string]bool{}
	add := func(blobs ...Blob) error {
		for _, b := range blobs {
			needed[b.Key] = true
		}
		return nil
	}
	return needed, errors.Join(
		scan(v, rowInstance, func(_ []byte, i *Instance) error {
			if i.State == Terminated {
				return nil
			}
			return add(i.Source.Disk, i.Source.Kernel, i.Source.Initrd)
		}),
		scan(v, rowImage, func(_ []byte, img *Image) error { return add(img.Source.Kernel, img.Source.Initrd) }),
		scan(v, rowVolume, func(_ []byte, d *Volume) error {
			needed[d.Image] = true
			return nil
		}),
		scan(v, rowSnapshot, func(_ []byte, p *Snapshot) error { return add(p.Disk) }))
}

// AllImages returns the images of all accounts. Hosts use it to keep copies of the image files.
func (s *Service) AllImages(ctx context.Context) ([]*Image, error) {
	var all []*Image
	err := s.view(ctx, func(v kv.View) error {
		all = nil
		return scan(v, rowImage, func(_ []byte, img *Image) error {
			all = append(all, img)
			return nil
		})
	})
	return all, controlstore.Failed("compute.AllImages", err)
}
