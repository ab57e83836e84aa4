package image

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/compute/snapshot"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Each calls f with images that an account may see, as [records.Store.EachImage] describes.
func (s *Service) Each(ctx context.Context, sel records.Selection, f func(*records.Image, tags.Set) bool) error {
	return s.store.EachImage(ctx, sel, f)
}

// Image returns an image if the account may see it.
func (s *Service) Image(ctx context.Context, account, id string) (*records.Image, error) {
	var img *records.Image
	err := s.store.View(ctx, func(v kv.View) (err error) {
		img, _, err = records.GetImage(v, id)
		return err
	})
	if errors.Is(err, kv.ErrNotFound) || err == nil && !s.store.ImageVisible(img, account) {
		return nil, records.NoImage(id)
	}
	return img, controlstore.Failed("compute.Image", err)
}

// changeImage changes an image of an account.
func (s *Service) changeImage(
	ctx context.Context, op, account, id string, change func(v kv.View, b *kv.Batch, img *records.Image) error,
) error {
	return s.store.Update(ctx, op, func(v kv.View, b *kv.Batch) error {
		img, rev, err := records.GetImage(v, id)
		if errors.Is(err, kv.ErrNotFound) || err == nil && !s.store.ImageVisible(img, account) {
			return records.NoImage(id)
		}
		if err != nil {
			return err
		}
		if img.Account != account {
			return errs.New(errs.Denied, "AuthFailure", "Not authorized for image:%s", id).On(id)
		}
		b.IfRevision(records.ImageRow(id), rev)
		return change(v, b, img)
	})
}

// Deregister removes an image. Instances that were made from it still run, and can be stopped and started.
func (s *Service) Deregister(ctx context.Context, account, id string) error {
	return s.changeImage(ctx, "compute.Deregister", account, id, s.dropImage)
}

// DeregisterWithSnapshots is like Deregister and deletes the image's snapshots too. results maps each snapshot ID to
// nil, or to the reason why the snapshot was kept.
func (s *Service) DeregisterWithSnapshots(
	ctx context.Context, account, id string, may func(snapshot string) error,
) (results map[string]error, err error) {
	err = s.changeImage(ctx, "compute.Deregister", account, id, func(v kv.View, b *kv.Batch, img *records.Image) error {
		tx := s.store.Begin(v, b, account)
		results = map[string]error{}
		for _, m := range img.Disks {
			if _, seen := results[m.Snapshot]; seen || m.Snapshot == "" {
				continue
			}
			err := may(m.Snapshot)
			if err == nil {
				if err = snapshot.Drop(tx, m.Snapshot, id); err != nil && errs.KindOf(err) != errs.Conflict {
					return err
				}
			}
			results[m.Snapshot] = err
		}
		if err := s.dropImage(v, b, img); err != nil {
			return err
		}
		return tx.Finish()
	})
	return results, err
}

// dropImage frees the name of an image, and removes the image unless it goes to the Recycle Bin.
func (s *Service) dropImage(v kv.View, b *kv.Batch, img *records.Image) (err error) {
	if state := img.ProtectionState(s.store.Time().Earliest); state != records.Unprotected {
		return errs.New(errs.Conflict, records.OperationNotPermitted, "%s can't be deregistered because "+
			"deregistration protection is %s. Please disable protection and try again.", img.ID, state).On(img.ID)
	}
	if err := s.checkNotRetained(v, img); err != nil {
		return err
	}
	b.Delete(records.ImageNameRow(img.Account, img.Name))
	if img.State == records.ImageAvailable || img.State == records.ImageDisabled {
		img.FastLaunch = nil
		if img.Recycled, err = s.store.Begin(v, b, img.Account).Recycle(img.ID); img.Recycled || err != nil {
			b.Put(records.ImageRow(img.ID), records.Schema.Encode(img))
			return err
		}
	}
	return s.Remove(v, b, img)
}

// Remove removes an image permanently. Its objects are deleted once nothing needs them.
func (s *Service) Remove(v kv.View, b *kv.Batch, img *records.Image) error {
	b.Delete(records.ImageRow(img.ID))
	img.Deregistered = records.Millis(time.Now())
	b.Put(records.UnusedImageRow(img.ID), records.Schema.Encode(img))
	tags.Delete(b, img.Account, img.ID)
	// An imported image has a synthetic snapshot, which disappears with it.
	if len(img.Disks) == 0 {
		tags.Delete(b, img.Account, img.Snapshot)
	}
	return s.dropImports(v, b, img)
}

// dropImports cancels the import tasks of an image that is being deregistered.
func (s *Service) dropImports(v kv.View, b *kv.Batch, img *records.Image) error {
	return records.Scan(v, records.ImportPrefix+img.Account, func(row []byte, t *records.Import) error {
		if t.Image == img.ID && t.Status == records.ImportActive {
			t.End(records.ImportDeleted, "The image was deregistered.", time.Now())
			b.Put(append([]byte(nil), row...), records.Schema.Encode(t))
			return s.dropImported(v, b, t)
		}
		return nil
	})
}

// Change describes what ModifyImageAttribute changes. Nil fields are left unchanged.
type Change struct {
	Description *string
	IMDS        *string
	Public      *bool
	Share       []string // accounts that get launch permission
	Unshare     []string
	// Organization grants or revokes launch permission for all current and future members of the server's organization.
	Organization *bool
}

// ModifyImage changes attributes of an image.
func (s *Service) ModifyImage(ctx context.Context, account, id string, c Change) error {
	if err := snapshot.CheckAccounts(slices.Concat(c.Share, c.Unshare)); err != nil {
		return err
	}
	if c.Organization != nil {
		organization, _ := s.Organization()
		if *c.Organization {
			c.Share = append(slices.Clip(c.Share), organization)
		} else {
			c.Unshare = append(slices.Clip(c.Unshare), organization)
		}
	}
	if c.IMDS != nil && *c.IMDS != "v2.0" {
		return records.InvalidValuef("Value (%s) for parameter imdsSupport is invalid. The only value is v2.0.",
			*c.IMDS)
	}
	if c.Description != nil && len(*c.Description) > records.MaxDescription {
		return records.InvalidValuef("A description can have at most %d characters.", records.MaxDescription)
	}
	return s.changeImage(ctx, "compute.ModifyImage", account, id, func(
		v kv.View, b *kv.Batch, img *records.Image,
	) error {
		settings, _, err := records.GetSettings(v, account)
		switch public := c.Public != nil && *c.Public; {
		case err != nil:
			return err
		case img.State == records.ImageDisabled && (public || len(c.Share) > 0):
			return errs.New(errs.Conflict, records.ImageUnavailable,
				"The image ID '%s' is not available: it is %s.", id, img.State).On(id)
		case public && settings.BlockImages:
			return errs.New(errs.Invalid, records.OperationNotPermitted,
				"You can't publicly share this image because block public access for AMIs is enabled for this account.")
		case public && slices.ContainsFunc(img.Disks, func(m records.Mapping) bool { return m.Encrypted }):
			return records.Unsupportedf("An image with encrypted snapshots cannot be made public.")
		case len(c.Share) > 0:
			if err := img.EachSnapshot(v, func(p *records.Snapshot) error {
				return s.keys.CheckShareable(ctx, p)
			}); err != nil {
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
			return errs.New(errs.Limit, "LaunchPermissionLimitExceeded",
				"An image can be shared with at most %d accounts.", maxShared)
		}
		b.Put(records.ImageRow(id), records.Schema.Encode(img))
		return nil
	})
}

// Organization returns the id and the ARN of the server's only organization.
func (s *Service) Organization() (id, arn string) {
	_, root := s.iam.Root()
	management := root.Principal.AccountID
	id = s.iam.Organization(management)
	return id, "arn:aws:organizations::" + management + ":organization/" + id
}

// ResetLaunchPermission removes all launch permissions, so that only the owner can launch the image.
func (s *Service) ResetLaunchPermission(ctx context.Context, account, id string) error {
	return s.changeImage(ctx, "compute.ResetLaunchPermission", account, id, func(
		_ kv.View, b *kv.Batch, img *records.Image,
	) error {
		img.Public, img.Shared = false, nil
		b.Put(records.ImageRow(id), records.Schema.Encode(img))
		return nil
	})
}

const (
	maxShared    = 1000
	minImageName = 3
	maxImageName = 128
)

// checkImageName applies EC2's rules for image names.
func checkImageName(name string) error {
	const others = "()[] ./-'@_"
	ok := len(name) >= minImageName && len(name) <= maxImageName && utf8.ValidString(name)
	for _, r := range name {
		ok = ok && (r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' ||
			strings.ContainsRune(others, r))
	}
	if ok {
		return nil
	}
	return errs.New(errs.Invalid, records.ImageNameMalformed,
		"AMI names must be between 3 and 128 characters long, and may contain letters, numbers, "+
			"'(', ')', '[', ']', ' ', '.', '/', '-', '\\'', '@' and '_'")
}

// addImage adds the rows of a new image to a batch.
func addImage(v kv.View, b *kv.Batch, img *records.Image) error {
	if src := &img.Source; src.Kernel.Key == "" && (src.Initrd.Key != "" || src.Cmdline != "") {
		return records.InvalidCombinationf("An initrd and a command line need a kernel.")
	}
	if img.Source.Kernel.Key != "" && img.Source.UEFI {
		return records.InvalidCombinationf("A kernel is booted without UEFI.")
	}
	b.IfAbsent(records.ImageRow(img.ID))
	b.Put(records.ImageRow(img.ID), records.Schema.Encode(img))
	return ReserveName(v, b, img)
}

// ReserveName adds the row that reserves the name of an image in its account. It fails if the name is in use.
func ReserveName(v kv.View, b *kv.Batch, img *records.Image) error {
	row := records.ImageNameRow(img.Account, img.Name)
	held, err := v.Get(row)
	switch {
	case err == nil:
		return errs.New(errs.Exists, records.ImageNameDuplicate,
			"AMI name %s is already in use by AMI %s", img.Name, held.Data).On(img.Name)
	case !errors.Is(err, kv.ErrNotFound):
		return err
	}
	b.IfAbsent(row)
	b.Put(row, []byte(img.ID))
	return nil
}

// DeleteUnused deletes the objects of deregistered images that nothing needs any more. An object stops counting against
// the quotas of its account earlier, when only other accounts or other images need it. So no account can keep another's
// quota in use. The remaining users are charged anyway: an image for its kernel, and a volume for its whole size.
//
// Accounts are served round-robin. A call returns once it has checked unusedPerPass images that must stay, of which one
// account counts for at most half. The next call continues with the next account.
func (s *Service) DeleteUnused(ctx context.Context) error {
	next, _ := s.nextAccount.Load().(string)
	defer func() { s.nextAccount.Store(next) }()
	for left := unusedPerPass; left > 0; {
		var account string
		var found bool
		if err := s.store.View(ctx, func(v kv.View) (err error) {
			account, found, err = s.store.NextWithUnusedImages(v, next)
			return err
		}); err != nil || !found {
			next = ""
			return err
		}
		next = account + "0" // sorts just after this account ID
		stay, err := s.deleteUnusedOf(ctx, account)
		if err != nil {
			return err
		}
		left -= min(stay, unusedPerPass/2)
	}
	return nil
}

const unusedPerPass = 200

// deleteUnusedOf processes one account until it has found unusedPerPass images that are still needed. The next call for
// the account resumes there.
func (s *Service) deleteUnusedOf(ctx context.Context, account string) (stay int, _ error) {
	for {
		last, _ := s.lastUnused.LoadAndDelete(account)
		after, _ := last.(string)
		var page []*records.Image
		var needed map[need]bool
		err := s.store.View(ctx, func(v kv.View) (err error) {
			if page, err = s.store.UnusedImages(v, account, after, unusedPerPass); err == nil {
				needed, err = s.neededBlobs(v, page)
			}
			return err
		})
		more := len(page) == unusedPerPass
		if more {
			s.lastUnused.Store(account, page[len(page)-1].ID)
		}
		if err != nil {
			return stay, err
		}
		n, err := s.deleteBlobs(ctx, page, needed)
		if stay += n; err != nil || !more || stay >= unusedPerPass {
			return stay, err
		}
	}
}

// deleteBlobs deletes the objects and rows that are not needed, and returns how many of the images stay.
func (s *Service) deleteBlobs(
	ctx context.Context, deregistered []*records.Image, needed map[need]bool,
) (stay int, _ error) {
	for _, img := range deregistered {
		// Keep the row while Each still lists the image.
		kept := !s.store.Time().Passed(records.Time(img.Deregistered).Add(s.visible))
		freed := false
		for _, blob := range img.OwnBlobs() {
			neededBy := func(account string) bool {
				return needed[need{account, blob.Key}] || needed[need{account, img.ID}]
			}
			if neededBy(anyAccount) {
				kept = true
			} else if err := s.objects.Delete(ctx, blob.Key); err != nil {
				return stay, err
			}
			if !neededBy(img.Account) {
				freed, blob.Size = freed || blob.Size > 0, 0 // it no longer counts against the account's quotas
			}
		}
		if kept {
			stay++
		}
		if kept && !freed {
			continue
		}
		err := s.store.Update(ctx, "compute.DeleteUnused", func(_ kv.View, b *kv.Batch) error {
			if kept {
				b.Put(records.UnusedImageRow(img.ID), records.Schema.Encode(img))
			} else {
				b.Delete(records.UnusedImageRow(img.ID))
				records.ForgetUsers(b, img.ID)
			}
			return nil
		})
		if err != nil {
			return stay, err
		}
	}
	return stay, nil
}

// need indicates that an account needs an object, or the objects of an image.
type need struct{ account, keyOrImage string }

// anyAccount is a placeholder account for a reference that only keeps the object from being deleted.
const anyAccount = ""

// neededBlobs returns the objects that instances, images and pending copies need, and the images that back volumes.
// It looks only for one user of each deregistered image, and for one in the account of the image.
func (s *Service) neededBlobs(v kv.View, deregistered []*records.Image) (map[need]bool, error) {
	needed := map[need]bool{}
	add := func(account string, keysOrImages ...string) {
		for _, what := range keysOrImages {
			needed[need{account, what}], needed[need{anyAccount, what}] = true, true
		}
	}
	for _, img := range deregistered {
		if len(img.OwnBlobs()) == 0 {
			continue
		}
		others, err := s.store.ImagesWith(v, img.ID)
		copies, unread := s.store.CopiesOf(v, img.ID)
		if err := errors.Join(err, unread); err != nil {
			return nil, err
		}
		for _, other := range others {
			add(anyAccount, other.Source.Kernel.Key, other.Source.Initrd.Key)
		}
		for _, p := range copies {
			add(p.Account, p.Disk.Key)
		}
		users, err := records.Users(v, img.ID)
		// Search twice: the owner's resources decide the quota charge, and everyone's decide deletion.
		for account, among := range map[string][]string{img.Account: {img.Account}, anyAccount: users} {
			// A search can stop once all of the image's objects are known to be needed.
			settled := func() bool {
				free := func(b *records.Blob) bool { return !needed[need{account, b.Key}] }
				return needed[need{account, img.ID}] || !slices.ContainsFunc(img.OwnBlobs(), free)
			}
			if err == nil && !settled() {
				_, err = records.Find(v, records.VolumePrefix, among, img.ID, func(d *records.Volume) bool {
					add(d.Account, d.Image)
					return settled()
				})
			}
			if err == nil && !settled() {
				_, err = records.Find(v, records.InstancePrefix, among, img.ID, func(i *records.Instance) bool {
					if i.State != records.Terminated {
						add(i.Account, i.Source.Disk.Key, i.Source.Kernel.Key, i.Source.Initrd.Key)
					}
					return settled()
				})
			}
		}
		if err != nil {
			return nil, err
		}
	}
	return needed, nil
}

// ImagesWith is [records.Store.ImagesWith]. Hosts use it to keep copies of the image files.
func (s *Service) ImagesWith(ctx context.Context, traits ...string) (all []*records.Image, err error) {
	err = s.store.ShareView(ctx, func(v kv.View) error {
		all, err = s.store.ImagesWith(v, traits...)
		return err
	})
	return all, controlstore.Failed("compute.ImagesWith", err)
}

// readableSize returns the size of an object, or an error if the caller may not read it.
func (s *Service) readableSize(ctx context.Context, who iam.Principal, bucket, key string) (int64, error) {
	body, size, err := s.objects.Open(ctx, who, bucket, key)
	if err != nil {
		return 0, unreadable(err, bucket, key)
	}
	return size, body.Close()
}

// unreadable returns EC2's error if an object is missing or may not be read, and other errors, and nil, unchanged.
func unreadable(err error, bucket, key string) error {
	if k := errs.KindOf(err); k == errs.NotFound || k == errs.Denied {
		return &errs.E{Kind: errs.Invalid, Reason: "InvalidParameter", Resource: key, Err: err,
			Msg: "The object s3://" + bucket + "/" + key + " does not exist or may not be read."}
	}
	return err
}
