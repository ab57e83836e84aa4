package replication

import (
	"context"
	"fmt"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

// The implicit rule of a linked bucket has no role. The operators of both regions have asked for it, and the replica
// has the same owner and policy, so it gives nobody access. Only KMS key policies apply, to the account's root.

func (t *transfer) authorizeAutomatic(ctx context.Context) (err error) {
	t.who = []iam.Principal{t.from.Owner}
	if err := t.buildOffer(); err != nil {
		return err
	}
	v := t.version
	if v.Stored.Owner != "" && t.from.ACLs && !v.Marker { // the bucket's owner would own the replica, and could read it
		return fmt.Errorf("%w: the version belongs to another account", ErrRefused)
	}
	if v.KMS {
		t.offer.KMSKey, err = t.cfg.ReplicaKey(ctx, t.from.Owner.AccountID, v.Stored.Detail.EncID)
	}
	return err
}

// checkSettings makes an offer between linked buckets wait until the destination has the settings of the source.
func (o *Offer) checkSettings(account string, to *Bucket) error {
	if o.Settings == "" && !o.Automatic {
		return nil
	}
	if to != nil && to.Owner.AccountID == account {
		if own := to.Settings(); own != "" && (own == o.Settings || o.Step == StepCompare && to.Versioned) {
			return nil
		}
	}
	return errs.New(errs.Conflict, "", "The paired region does not have the bucket's current settings yet.")
}
