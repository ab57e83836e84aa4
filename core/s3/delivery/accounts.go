package delivery

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/replication"
)

// AllAccounts as the only element of Target.Accounts lets every account use the target, also accounts that are created
// later.
const AllAccounts = "*"

// maxAccounts is the maximum number of accounts that a target names.
const maxAccounts = 1000

func (t *Target) checkAccounts() error {
	if len(t.Accounts) == 0 || len(t.Accounts) > maxAccounts {
		return errs.New(errs.Invalid, "", "a target must specify 1 to %d accounts that may use it, or %q for all",
			maxAccounts,
			AllAccounts)
	}
	for _, a := range t.Accounts {
		if a == AllAccounts && len(t.Accounts) == 1 {
			return nil
		}
		if err := iam.CheckAccountID(a); err != nil {
			return err
		}
	}
	return nil
}

// getForAccount returns a target if the account may use it. If not, the error is the same as for a target that does not
// exist.
func (ts *Targets) getForAccount(ctx context.Context, account, name string) (Target, error) {
	t, err := ts.Get(ctx, name)
	if err == nil && !slices.Contains(t.Accounts, account) && t.Accounts[0] != AllAccounts {
		return Target{}, noTarget(name)
	}
	return t, err
}

// The replicas of different accounts never overwrite each other, because their keys begin with the account ID. One
// account may be exempt: if a target was created for a single account, the replicas of that account have the keys of
// the originals, so that the target bucket has the same layout as the source. The replicas keep these keys when more
// accounts are added. For targets of older versions, which name no accounts, the exempt account is the operator's.

// keyOf returns the key of a replica in the bucket of the target.
func (t *Target) keyOf(account, key string) (string, error) {
	if account != t.unprefixed {
		return account + "/" + key, nil
	}
	// On a shared target, a key that begins with an account ID could overwrite that account's replicas.
	if first, _, below := strings.Cut(key, "/"); below && iam.CheckAccountID(first) == nil && !t.exclusiveTo(account) {
		return "", fmt.Errorf("%w: replicas of the account %s are stored under that key", replication.ErrRefused, first)
	}
	return key, nil
}

// exclusiveTo reports whether account is the only one that may use the target.
func (t *Target) exclusiveTo(account string) bool {
	return len(t.Accounts) == 1 && t.Accounts[0] == account
}

// unprefixedAccount returns the account whose replica keys get no account ID prefix, or "", given all stored targets.
// The account stays the same as long as the target's URL and bucket do.
func (t *Target) unprefixedAccount(all []Target) string {
	for i := range all {
		if old := &all[i]; old.Name == t.Name && old.URL == t.URL && old.Bucket == t.Bucket && old.unprefixed != "" {
			return old.unprefixed
		}
	}
	if len(t.Accounts) == 1 && t.Accounts[0] != AllAccounts {
		return t.Accounts[0]
	}
	return ""
}

// sameServer reports whether a connection that was opened for t can be used for u.
func (t *Target) sameServer(u *Target) bool {
	return t.URL == u.URL && t.AccessKey == u.AccessKey && t.Secret == u.Secret
}
