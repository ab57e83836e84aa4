package kms

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Alias is a name for a key.
type Alias struct {
	Name, ARN        string
	KeyID            string
	Created, Updated time.Time
}

// AliasARN returns the ARN of an alias.
func (s *Service) AliasARN(account, name string) string {
	return "arn:aws:kms:" + s.region + ":" + account + ":" + name
}

// Aliases returns the aliases of a key.
func (s *Service) Aliases(of Key) []Alias {
	var all []Alias
	for _, name := range of.Aliases {
		times := of.key.aliasTimes(name)
		all = append(all, Alias{name, s.AliasARN(of.Account, name), of.ID, unix(times.Created), unix(times.Updated)})
	}
	return all
}

func (k *key) aliasTimes(name string) aliasRecord {
	// The alias that the key was created with has no entry, and uses the key's creation time.
	return cmp.Or(k.AliasTimes[name], aliasRecord{k.Created, k.Created})
}

// CheckAlias returns an error unless clients may create, update and delete an alias of that name.
func CheckAlias(name string) error {
	switch {
	case !strings.HasPrefix(name, aliasPrefix):
		return invalid(
			`Alias must start with the prefix "alias/". Please see https://docs.aws.amazon.com/kms/latest/developerguide/kms-alias.html`)
	case !validAlias(name):
		return errs.New(errs.Invalid, "InvalidAliasNameException",
			"An alias can contain only letters, digits, / _ and -.")
	case strings.HasPrefix(name, reservedPrefix):
		return errs.New(errs.Invalid, "NotAuthorizedException", "Aliases that begin with alias/aws/ are reserved.")
	}
	return nil
}

// CheckReplaces returns an error unless an alias may move from the key old to k. The clients of an alias rely on its
// key's capabilities.
func (k *Key) CheckReplaces(old Key) error {
	if k.Usage != old.Usage || k.IsSymmetric() != old.IsSymmetric() {
		return invalid("The current key and the new key of an alias must have the same key usage, and must be both " +
			"symmetric or both asymmetric.")
	}
	return nil
}

// MoveAlias moves an alias from the key with the id from to the key with the id to, in one commit. Both are keys of
// account. An empty from creates the alias, and an empty to deletes it.
func (s *Service) MoveAlias(ctx context.Context, account, name, from, to string) error {
	return s.commit(ctx, func(b *kv.Batch) error {
		row, now := aliasRow(account, name), time.Now().Unix()
		times := aliasRecord{now, now}
		switch id, err := s.lookup(ctx, row); {
		case err != nil:
			return err
		case from == "" && id != "":
			return errs.New(errs.Exists, AlreadyExists, "An alias with the name %s already exists",
				s.AliasARN(account, name))
		case id != from:
			return notFound("Alias %s is not found.", s.AliasARN(account, name))
		case from == to:
			return nil
		case from == "":
			b.IfAbsent(row)
		default:
			b.IfValue(row, []byte(from))
			if times.Created, err = s.removeAlias(ctx, b, from, name); err != nil {
				return err
			}
		}
		if to == "" {
			b.Delete(row)
			return nil
		}
		k, err := s.key(ctx, to)
		if err != nil {
			return err
		}
		if len(k.Aliases) >= MaxAliases {
			return errs.New(errs.Limit, LimitExceeded, "A key can have at most %d aliases.", MaxAliases)
		}
		k = k.clone()
		k.Aliases, k.AliasTimes[name] = append(k.Aliases, name), times
		k.put(b)
		b.Put(row, []byte(to))
		return s.checkNotPending(k)
	})
}

// removeAlias removes an alias from the row of its key, and returns the time when the alias was created.
func (s *Service) removeAlias(ctx context.Context, b *kv.Batch, id, name string) (created int64, err error) {
	k, err := s.key(ctx, id)
	if err != nil {
		return 0, err
	}
	k.unshare(b, name)
	changed := k.clone()
	changed.Aliases = slices.DeleteFunc(changed.Aliases, func(a string) bool { return a == name })
	delete(changed.AliasTimes, name)
	changed.put(b)
	return k.aliasTimes(name).Created, nil
}

// unshare removes the row through which other accounts find an alias. Only the alias that a shared key was created with
// has such a row.
func (k *key) unshare(b *kv.Batch, alias string) {
	if _, later := k.AliasTimes[alias]; k.Shared && !later {
		b.Delete(sharedRow(alias))
	}
}
