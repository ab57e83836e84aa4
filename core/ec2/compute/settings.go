package compute

import (
	"context"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Settings returns the settings of an account.
func (s *Service) Settings(ctx context.Context, account string) (all records.Settings, err error) {
	err = s.store.View(ctx, func(v kv.View) (err error) {
		all, _, err = records.GetSettings(v, account)
		return err
	})
	return all, controlstore.Failed("compute.Settings", err)
}

// ChangeSettings changes the settings of an account.
func (s *Service) ChangeSettings(ctx context.Context, account string, change func(*records.Settings)) error {
	return s.store.Update(ctx, "compute.ChangeSettings", func(v kv.View, b *kv.Batch) error {
		all, rev, err := records.GetSettings(v, account)
		change(&all)
		b.IfRevision(records.SettingsRow(account), rev)
		b.Put(records.SettingsRow(account), records.Schema.Encode(&all))
		return err
	})
}

// SetDefaultKey chooses the key for the volumes of an account, and returns its ARN.
func (s *Service) SetDefaultKey(ctx context.Context, who iam.Principal, name string) (string, error) {
	arn, err := s.keys.ResolveARN(ctx, who, name)
	if err != nil {
		return "", err
	}
	return arn, s.ChangeSettings(ctx, who.AccountID, func(all *records.Settings) { all.Key = arn })
}

// KeyPolicyName calls [volumekey.Service.PolicyName].
func (s *Service) KeyPolicyName(ctx context.Context, account, name string) (string, error) {
	return s.keys.PolicyName(ctx, account, name)
}
