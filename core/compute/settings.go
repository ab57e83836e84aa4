package compute

import (
	"context"

	"github.com/aureole-cloud/aureole/core/controlstore"
	"github.com/aureole-cloud/aureole/core/iam"
	"github.com/aureole-cloud/aureole/core/kms"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// BlockAllSharing is the value of Settings.BlockSnapshots that also hides the snapshots which are public already.
const BlockAllSharing = "block-all-sharing"

func getSettings(r reader, account string) (Settings, kv.Index, error) {
	var all Settings
	v, err := r.Get(settingsRow(account))
	if err != nil {
		return all, 0, ignoreAbsent(err)
	}
	err = schema.Decode(v.Data, &all)
	return all, v.Revision, err
}

// settings returns those of the change's account.
func (c *change) settings() (Settings, error) {
	if c.chosen == nil {
		all, _, err := getSettings(c.v, c.account)
		if err != nil {
			return all, err
		}
		c.chosen = &all
	}
	return *c.chosen, nil
}

// Settings returns the settings of an account.
func (s *Service) Settings(ctx context.Context, account string) (all Settings, err error) {
	err = s.view(ctx, func(v kv.View) (err error) {
		all, _, err = getSettings(v, account)
		return err
	})
	return all, controlstore.Failed("compute.Settings", err)
}

// ChangeSettings changes the settings of an account.
func (s *Service) ChangeSettings(ctx context.Context, account string, change func(*Settings)) error {
	return s.transact(ctx, "compute.ChangeSettings", func(v kv.View, b *kv.Batch) error {
		all, rev, err := getSettings(v, account)
		change(&all)
		b.IfRevision(settingsRow(account), rev)
		b.Put(settingsRow(account), schema.Encode(&all))
		return err
	})
}

// SetDefaultKey chooses the key for the volumes of an account, and returns its ARN.
func (s *Service) SetDefaultKey(ctx context.Context, who iam.Principal, name string) (string, error) {
	account := who.AccountID
	if kms.Foreign(account, name) {
		if _, err := s.useKey(ctx, who, name, "kms:DescribeKey", ""); err != nil {
			return "", err
		}
	}
	key, err := s.cfg.KMS.Resolve(ctx, account, name)
	if err != nil {
		return "", keyError(err)
	}
	return key.ARN, s.ChangeSettings(ctx, account, func(all *Settings) { all.Key = key.ARN })
}
