package kms

import (
	"context"
	"slices"

	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/closure"
)

// AccountHooks returns the hooks that list the shared keys of an account before its deletion.
func (s *Service) AccountHooks() closure.Hooks {
	return closure.Hooks{Name: "KMS keys", Survey: s.survey}
}

func (s *Service) survey(ctx context.Context, account string, to *closure.Inventory) error {
	all, err := s.ListKeys(ctx, account)
	to.Add("kms-keys", int64(len(all)))
	for _, k := range all {
		if k.key.admitsOtherAccounts() {
			to.SharedKeys = append(to.SharedKeys, k.ARN)
		}
	}
	return err
}

// admitsOtherAccounts reports whether other accounts may use a key. It checks permissions rather than actual use,
// because a ciphertext can be stored anywhere. A disabled key counts too, since it can be enabled again.
func (k *key) admitsOtherAccounts() bool {
	return k.Shared || k.policy.AdmitsOthers(k.Account) || slices.ContainsFunc(k.Grants, func(g Grant) bool {
		account, _ := iam.SplitARN(g.Grantee.ARN)
		return account != k.Account
	})
}
