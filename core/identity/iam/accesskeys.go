package iam

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// AccessKey is an access key of a user. Secret is set only in the result of the call that created the key.
type AccessKey struct {
	ID        string
	Secret    Secret
	AccountID string
	UserName  string
	Off       bool // inactive: requests that it signs are refused
	Created   time.Time
}

func (k keyRecord) public() AccessKey {
	return AccessKey{ID: k.ID, AccountID: k.Account, UserName: k.User, Off: k.Off, Created: unixTime(k.Created)}
}

// NoAccessKey returns the error for an access key that does not exist.
func NoAccessKey(id string) error { return notFound("The Access Key with id %s cannot be found.", id) }

// planKey adds a new key to b. It generates the id and the secret if they are empty. The caller has
// locked the cache, and has checked a given id with keyUnused.
func (s *Service) planKey(b *kv.Batch, account, user, id string, secret Secret) (key AccessKey, err error) {
	if id == "" {
		if id, err = s.make.accessKeyID(); err == nil {
			secret, err = s.make.secret()
		}
	}
	if _, taken := s.cache.dir.keys[id]; taken {
		return key, exists("Access key", id)
	}
	k := keyRecord{
		ID: id, Account: account, User: user, Sealed: s.sealer.Seal(rowKey+id, secret), Created: time.Now().Unix(),
	}
	b.IfAbsent(keyRow(id))
	b.Put(keyRow(id), schema.Encode(&k))
	key = k.public()
	key.Secret = secret
	return key, err
}

// keyUnused returns a check for [Service.update] that fails if another account has the access key id.
func (c *cache) keyUnused(id, account string) func() error {
	return func() error {
		// k is zero if the key does not exist. planKey catches a duplicate within the account.
		if k, err := c.key(id); err != nil || k.ID == "" || k.Account == account {
			return err
		}
		return exists("Access key", id)
	}
}

func deleteKey(b *kv.Batch, id string) {
	b.Delete(keyRow(id))
	b.Delete([]byte(rowUsage + id))
}

// CreateAccessKey creates another access key for a user. The secret is returned only by this call. id and secret must
// both be given, or both be empty; then they are generated.
func (s *Service) CreateAccessKey(
	ctx context.Context, account, name, id string, secret Secret,
) (key AccessKey, err error) {
	if err := (CreateUserOptions{AccessKeyID: id, Secret: secret}).validate(name); err != nil {
		return key, err
	}
	err = change(ctx, s, Holder{KindUser, account, name}, func(_ *directory, b *kv.Batch, u *userRecord) (err error) {
		if len(u.Keys) >= MaxAccessKeys {
			return overQuota("AccessKeysPerUser", MaxAccessKeys)
		}
		key, err = s.planKey(b, u.Account, u.Name, id, secret)
		u.Keys = append(u.Keys, key.ID)
		putRecord(b, u)
		return err
	}, s.cache.keyUnused(id, account))
	return key, err
}

// DeleteAccessKey deletes an access key. Requests that it signs are refused from then on.
func (s *Service) DeleteAccessKey(ctx context.Context, id string) error {
	key, err := s.cache.key(id)
	if err != nil {
		return err
	}
	return s.update(ctx, key.Account, "iam.DeleteAccessKey", func(b *kv.Batch) error {
		d := s.cache.dir
		u, ok := d.lookup(Holder{KindUser, d.keys[id].Account, d.keys[id].User}).(*userRecord)
		switch {
		case !ok:
			return NoAccessKey(id)
		case id == d.root.Key:
			return errs.New(errs.Conflict, DeleteConflict,
				"The access key of the server's root user cannot be deleted.").On(id)
		}
		u = clone(u)
		u.Keys = slices.DeleteFunc(u.Keys, func(k string) bool { return k == id })
		putRecord(b, u)
		deleteKey(b, id)
		// The last argument refuses the change if the account is replicated from another region.
		return nil
	}, s.requireHomeRegion(key.Account))
}

// SetAccessKey activates or deactivates an access key. Requests that an inactive key signs are refused as if the key
// did not exist.
func (s *Service) SetAccessKey(ctx context.Context, id string, on bool) error {
	key, err := s.cache.key(id)
	if err != nil {
		return err
	}
	return s.update(ctx, key.Account, "iam.SetAccessKey", func(b *kv.Batch) error {
		k, ok := s.cache.dir.keys[id]
		switch {
		case !ok:
			return NoAccessKey(id)
		case id == s.cache.dir.root.Key && !on:
			return errs.New(errs.Conflict, DeleteConflict,
				"The access key of the server's root user cannot be deactivated.").On(id)
		}
		if k.Off = !on; k.Off { // reactivating the key must not revive sessions that an attacker started with it
			for other, r := range s.cache.dir.signIns[k.Account] {
				if r.Key == id {
					b.Delete(signInRow(k.Account, other))
				}
			}
		}
		b.Put(keyRow(id), schema.Encode(&k))
		return nil
	}, s.requireHomeRegion(key.Account))
}

// AccessKey returns an access key of any account, without its secret.
func (s *Service) AccessKey(_ context.Context, id string) (AccessKey, error) {
	k, err := s.cache.key(id)
	if err != nil || k.ID == "" {
		return AccessKey{}, cmp.Or(err, NoAccessKey(id))
	}
	return k.public(), nil
}

// ListAccessKeys returns the keys of a user, without their secrets, oldest first.
func (s *Service) ListAccessKeys(_ context.Context, account, name string) ([]AccessKey, error) {
	return get(s, Holder{KindUser, account, name}, func(d *directory, u *userRecord) (all []AccessKey) {
		for _, id := range u.Keys {
			all = append(all, d.keys[id].public())
		}
		return all
	})
}
