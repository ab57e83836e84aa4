package iam

import (
	"context"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// Account is an AWS account, which owns resources.
type Account struct {
	ID          string // 12 digits
	CanonicalID string // 64 hex digits
	DisplayName string
	Email       string
	Created     time.Time
	Closed      bool // its keys and sessions are refused

	Alias        string
	Passwords    *PasswordPolicy // nil if there is none
	TokenVersion int
	Reported     time.Time // when a credential report was last asked for
}

func (a accountRecord) public() Account {
	return Account{
		ID: a.ID, CanonicalID: a.CanonicalID, DisplayName: a.DisplayName, Email: a.Email, Created: unixTime(a.Created),
		Closed: a.Closed != 0, Alias: a.Alias, Passwords: a.Passwords, TokenVersion: max(a.TokenVersion, 1),
		Reported: unixTime(a.Reported),
	}
}

// updateAccount applies f to an account and commits the result.
func (s *Service) updateAccount(
	ctx context.Context, op, id string, f func(*directory, *accountRecord) error, checks ...func() error,
) error {
	return s.update(ctx, id, op, func(b *kv.Batch) error {
		a, ok := s.cache.dir.accounts[id]
		if !ok {
			return noAccount(id)
		}
		err := f(s.cache.dir, &a)
		b.Put(accountRow(id), schema.Encode(&a))
		return err
	}, checks...)
}

// SetAlias sets or replaces the alias of an account. Aliases are unique across accounts.
func (s *Service) SetAlias(ctx context.Context, account, alias string) error {
	if CheckAccountID(alias) == nil {
		return invalid("An account alias cannot be a number of 12 digits.")
	}
	return s.updateAccount(ctx, "iam.SetAlias", account, func(_ *directory, a *accountRecord) error {
		a.Alias = alias
		return nil
	}, s.requireHomeRegion(account), func() error { return s.cache.checkAlias(alias) })
}

// DeleteAlias deletes the alias of an account.
func (s *Service) DeleteAlias(ctx context.Context, account, alias string) error {
	return s.updateAccount(ctx, "iam.DeleteAlias", account, func(_ *directory, a *accountRecord) error {
		if a.Alias != alias {
			return notFound("The account alias %s cannot be found.", alias)
		}
		a.Alias = ""
		return nil
	}, s.requireHomeRegion(account))
}

// SetPasswordPolicy sets the rules for new passwords. nil deletes them.
func (s *Service) SetPasswordPolicy(ctx context.Context, account string, p *PasswordPolicy) error {
	return s.updateAccount(ctx, "iam.SetPasswordPolicy", account, func(_ *directory, a *accountRecord) error {
		if p == nil && a.Passwords == nil {
			return notFound("The account policy with name PasswordPolicy cannot be found.")
		}
		a.Passwords = p
		return nil
	}, s.requireHomeRegion(account))
}

// SetTokenVersion records the version of session tokens that an account prefers. With one region, both versions behave
// the same.
func (s *Service) SetTokenVersion(ctx context.Context, account string, version int) error {
	return s.updateAccount(ctx, "iam.SetTokenVersion", account, func(_ *directory, a *accountRecord) error {
		a.TokenVersion = version
		return nil
	}, s.requireHomeRegion(account))
}

// SetReported records when a credential report was asked for.
func (s *Service) SetReported(ctx context.Context, account string, at time.Time) error {
	return s.updateAccount(ctx, "iam.SetReported", account, func(_ *directory, a *accountRecord) error {
		a.Reported = at.Unix()
		return nil
	})
}
