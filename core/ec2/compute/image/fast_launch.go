package image

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// WarmType is the instance type for which an image is warmed if the request specifies none.
const WarmType = "t3.nano"

const (
	maxWarmImages = 16       // per account
	maxWarmMiB    = 16 << 10 // the VM that warms an image is not counted against the capacity of its host
)

// EnableFastLaunch asks hosts to keep an image warm (pre-booted), for instances with a given type's vCPUs and memory.
func (s *Service) EnableFastLaunch(
	ctx context.Context, account, id, instanceType string,
) (out *records.Image, err error) {
	if err := s.store.CheckHypervisor(); err != nil {
		return nil, err
	}
	instanceType = cmp.Or(instanceType, WarmType)
	err = s.changeImage(ctx, "compute.EnableFastLaunch", account, id, func(
		v kv.View, b *kv.Batch, img *records.Image,
	) error {
		i, _, err := s.compute.Prototype(v, account, &compute.RunInput{Image: id, Type: instanceType})
		if err != nil {
			return err
		}
		warm, err := s.store.WarmImages(v, account)
		switch disks := img.Mappings(); {
		case err != nil:
			return err
		case len(warm) >= maxWarmImages && !slices.Contains(warm, id):
			return errs.New(errs.Limit, "ResourceLimitExceeded",
				"An account can have at most %d images with fast launch.", maxWarmImages)
		case i.MemoryMiB > maxWarmMiB:
			return records.InvalidValuef("Fast launch supports instance types with at most %d MiB of memory.",
				maxWarmMiB)
		case len(disks) > 1 || disks[0].Encrypted:
			return records.Unsupportedf("Fast launch needs an image with a single unencrypted volume.")
		}
		if f, now := img.FastLaunch, records.Millis(time.Now()); f == nil || f.Type != i.Type ||
			f.State == records.FastFailed {
			img.FastLaunch = &records.FastLaunch{Type: i.Type, VCPUs: i.VCPUs, MemoryMiB: i.MemoryMiB, RequestedAt: now,
				State: records.FastEnabling, Changed: now}
		}
		out = img
		b.Put(records.ImageRow(id), records.Schema.Encode(img))
		return nil
	})
	return out, err
}

// DisableFastLaunch makes later instances of an image boot normally. Running instances are not affected.
func (s *Service) DisableFastLaunch(ctx context.Context, account, id string) error {
	return s.changeImage(ctx, "compute.DisableFastLaunch", account, id, func(
		_ kv.View, b *kv.Batch, img *records.Image,
	) error {
		img.FastLaunch = nil
		b.Put(records.ImageRow(id), records.Schema.Encode(img))
		return nil
	})
}

// WarmImage returns an image that has fast launch enabled, or nil. root is a template for its instances' root volumes.
func (s *Service) WarmImage(ctx context.Context, id string) (img *records.Image, root *records.Volume, err error) {
	err = s.store.ShareView(ctx, func(v kv.View) error {
		found, _, err := records.GetImage(v, id)
		if err != nil || found.FastLaunch == nil || found.FastLaunch.State == records.FastFailed {
			return records.IgnoreNotFound(err)
		}
		img, root = found, &records.Volume{SizeGiB: found.SizeGiB, Origin: records.Origin{Base: found.Source.Disk}}
		// An imported image has a disk object instead of snapshots.
		if len(img.Disks) == 0 {
			return nil
		}
		p, _, err := records.GetSnapshot(s.store.Latest(ctx), img.Snapshot)
		if err == nil {
			root.From, root.Overlay = *p.Content(), true
		}
		return err
	})
	return img, root, err
}

// ImageWarmed records that a host has warmed an image, or why it could not. It ignores a request that is out of date.
func (s *Service) ImageWarmed(ctx context.Context, observed *records.Image, problem string) error {
	return s.changeImage(ctx, "compute.ImageWarmed", observed.Account, observed.ID, func(
		_ kv.View, b *kv.Batch, img *records.Image,
	) error {
		if f := img.FastLaunch; f != nil && f.RequestedAt == observed.FastLaunch.RequestedAt {
			f.State, f.Problem, f.Changed = records.FastEnabled, problem, records.Millis(time.Now())
			if problem != "" {
				f.State = records.FastFailed
			}
		}
		b.Put(records.ImageRow(img.ID), records.Schema.Encode(img))
		return nil
	})
}
