package iam

import (
	"context"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// rootName is the user name of the root.
const rootName = "root"

// ensureRoot creates the root account on the first start. On later starts it replaces the root's access key if o has a
// different key. It refuses a different account id, because all resources belong to the original id.
func (s *Service) ensureRoot(ctx context.Context, o RootOptions) error {
	// A compute-only node has no master key, and never writes the root.
	if s.sealer.Keyless() {
		if o.AccessKeyID != "" {
			s.log.Warn("the root access key has no effect on a compute-only node; remove it from the settings")
		}
		return nil
	}
	var holder string // the account that has the configured key
	return s.update(ctx, "", "iam.Open", func(b *kv.Batch) error {
		switch root := s.cache.dir.root; {
		case root.Account == "":
			u, key, err := s.planUser(b, rootName, CreateUserOptions{
				AccountID: o.AccountID, AccessKeyID: o.AccessKeyID, Secret: o.Secret,
			})
			b.Put(rootRow(), schema.Encode(&rootRecord{Account: u.AccountID, User: rootName, Key: key.ID}))
			return err
		case o.AccountID != "" && o.AccountID != root.Account:
			return errs.New(errs.Conflict, ValidationError, "The root account is %s already; it cannot become %s.",
				root.Account, o.AccountID)
		}
		if holder != "" && holder != s.cache.dir.root.Account {
			return exists("an access key", o.AccessKeyID)
		}
		return s.planRootKey(b, o)
	}, func() error {
		// This check runs before the function above, and sets holder for it.
		k, err := s.cache.key(o.AccessKeyID)
		holder = k.Account
		return err
	})
}

// planRootKey replaces the root's access key with the key in o, if they differ.
func (s *Service) planRootKey(b *kv.Batch, o RootOptions) error {
	d := s.cache.dir
	root, old := d.root, d.root.Key
	if o.AccessKeyID == "" || o.AccessKeyID == old && d.creds[old].Secret == o.Secret {
		return nil
	}
	if k, taken := d.keys[o.AccessKeyID]; taken && (k.Account != root.Account || k.User != root.User) {
		return exists("an access key", o.AccessKeyID)
	}
	u, err := find[*userRecord](d, Holder{KindUser, root.Account, root.User})
	if err != nil {
		return errs.New(errs.Corrupt, "", "The root user's row is missing.")
	}
	u, root.Key = clone(u), o.AccessKeyID
	u.Keys = append(slices.DeleteFunc(u.Keys, func(k string) bool { return k == old || k == root.Key }), root.Key)
	putRecord(b, u)
	b.Put(keyRow(root.Key), schema.Encode(&keyRecord{
		ID: root.Key, Account: root.Account, User: root.User, Created: time.Now().Unix(),
		Sealed: s.sealer.Seal(rowKey+root.Key, o.Secret),
	}))
	if old != root.Key {
		deleteKey(b, old)
	}
	b.Put(rootRow(), schema.Encode(&root))
	s.log.Info("root access key replaced", "old", old, "new", root.Key)
	return nil
}
