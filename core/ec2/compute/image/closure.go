package image

import (
	"context"

	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/resource/closure"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// AccountHooks returns the hooks that remove the images of an account. Its instances and snapshots must be removed
// first, so that only other accounts can still need the objects of an image.
func (s *Service) AccountHooks() closure.Hooks {
	return closure.Hooks{Name: "images", Remove: s.removeAccount}
}

func (s *Service) removeAccount(ctx context.Context, account string) (done bool, _ error) {
	var all []string
	err := s.store.View(ctx, func(v kv.View) (err error) {
		all, err = s.store.Owned(v, account, ids.Image)
		return err
	})
	if err != nil {
		return false, err
	}
	for _, id := range all {
		err := s.store.Update(ctx, "compute.RemoveAccount", func(v kv.View, b *kv.Batch) error {
			img, rev, err := records.GetImage(v, id)
			if err != nil || img.Account != account {
				return records.IgnoreNotFound(err)
			}
			if img.State == records.ImagePending && len(img.Disks) == 0 && img.Source.Disk.Key == "" {
				img.Source.Disk.Key = img.ID + "/disk" // an import may have stored a part
			}
			b.IfRevision(records.ImageRow(id), rev)
			return s.Remove(v, b, img)
		})
		if err != nil {
			return false, err
		}
	}
	for !done {
		if done, err = s.transferUnusedToSystem(ctx, account); err != nil {
			return false, err
		}
	}
	_, err = s.deleteUnusedOf(ctx, quota.SystemAccount)
	return true, err
}

// transferUnusedToSystem transfers a batch of deregistered images of an account to the system, which keeps their
// objects for as long as other accounts need them. done indicates that the account had no such image.
func (s *Service) transferUnusedToSystem(ctx context.Context, account string) (done bool, err error) {
	const perCommit = 50
	err = s.store.Update(ctx, "compute.RemoveAccount", func(v kv.View, b *kv.Batch) error {
		page, err := s.store.UnusedImages(v, account, "", perCommit)
		for _, img := range page {
			// Keep only the object keys. Deregistered is set to the distant past, so no visibility period delays
			// deletion.
			rest := &records.Image{ID: img.ID, Account: quota.SystemAccount, Deregistered: 1}
			rest.Source.Disk.Key, rest.Source.Kernel.Key = img.Source.Disk.Key, img.Source.Kernel.Key
			rest.Source.Initrd.Key = img.Source.Initrd.Key
			b.Put(records.UnusedImageRow(img.ID), records.Schema.Encode(rest))
		}
		done = len(page) == 0
		return err
	})
	return done, err
}
