package kms

import (
	"context"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// The condition key kms:TrailingDaysWithoutKeyUsage protects keys that are in use. A commit for each use would be too
// slow, so LastUsed is written in the background, and at most once a day. It is 0 for a key of an older release that
// has not been used since the upgrade.

// recordUse records a cryptographic operation.
func (s *Service) recordUse(k *key) {
	// The system key, which has no account, is not tracked.
	if k.Account != "" && time.Now().Unix()-k.LastUsed >= day {
		s.uses.Add(usedKey{k.Account, k.id})
	}
}

type usedKey struct{ account, id string }

func (s *Service) storeUse(ctx context.Context, used usedKey) (controller.Result, error) {
	_, err := s.change(ctx, used.account, used.id, func(k *key) error {
		k.LastUsed = max(k.LastUsed, time.Now().Unix())
		return nil
	})
	if errs.ReasonOf(err) == NotFound {
		err = nil
	}
	return controller.Result{}, err
}

// DaysWithoutUse returns for how many days a key has certainly not been used. It errs towards 0, because policies deny
// the deletion of keys with a low value.
func (s *Service) DaysWithoutUse(k Key) int64 {
	if k.key.LastUsed == 0 {
		return 0
	}
	// Subtract a day, because LastUsed can lag that far behind the last use.
	return max(0, (kv.TimeOf(s.store).Earliest.Unix()-k.key.LastUsed)/day-1)
}
