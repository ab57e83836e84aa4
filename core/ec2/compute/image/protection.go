package image

import (
	"context"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// cooldown is how long an image stays protected after deregistration protection with cooldown is disabled.
const cooldown = 24 * time.Hour

// SetProtection sets the deregistration protection of an image to a value of [records.Image.Protection], and returns
// the new state. The cooldown also begins with a change to protection without a cooldown, and nothing ends it early.
func (s *Service) SetProtection(ctx context.Context, account, id, protection string) (state string, err error) {
	err = s.changeImage(ctx, "compute.SetProtection", account, id, func(
		_ kv.View, b *kv.Batch, img *records.Image,
	) error {
		if img.State != records.ImageAvailable && img.State != records.ImageDisabled {
			return errs.New(errs.Conflict, records.ImageUnavailable,
				"The image ID '%s' is not available: it is %s.", id, img.State).On(id)
		}
		// Use the upper bound of the clock, so that skew cannot shorten the cooldown.
		now := s.store.Time().Latest
		if img.Protection == records.ProtectedWithCooldown && protection != img.Protection {
			img.ProtectedUntil = records.Millis(now.Add(cooldown))
		}
		img.Protection = protection
		state = img.ProtectionState(now)
		b.Put(records.ImageRow(id), records.Schema.Encode(img))
		return nil
	})
	return state, err
}
