package iam

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// User is a user of an account.
type User struct {
	Entity
	Owner      bool // it is the account's root user
	Account    Account
	AccessKeys []string      // access key ids
	Groups     []string      // group names
	Login      *LoginProfile // nil without a password
	PublicKeys []PublicKey
	HasMFA     bool // an MFA device is enabled
	// PasswordUsed is when the user last signed in with a password, or zero.
	PasswordUsed time.Time
}

// CreateUserOptions holds the optional parameters of CreateUser.
type CreateUserOptions struct {
	Options
	// AccountID is the account of the user. If it is empty, or if there is no such account, CreateUser creates a new
	// account that the user owns.
	AccountID   string
	AccessKeyID string // together with Secret, or empty to generate both
	Secret      Secret
	NoAccessKey bool   // create no access key
	DisplayName string // display name of a new account; empty means the user's name
	Email       string // email of a new account
}

func (o CreateUserOptions) validate(name string) error {
	err := CheckUserName(name)
	if (o.AccessKeyID == "") != o.Secret.IsZero() {
		err = errors.Join(err, invalid("An access key id and a secret must be specified together."))
	}
	if o.AccessKeyID != "" {
		err = errors.Join(err, CheckAccessKeyID(o.AccessKeyID), CheckSecret(o.Secret))
	}
	if o.AccountID != "" {
		err = errors.Join(err, CheckAccountID(o.AccountID))
	}
	return errors.Join(err, checkTags(o.Tags, false), checkText("display name", o.DisplayName),
		checkText("e-mail address", o.Email))
}

// CreateUser creates a user and, unless o says otherwise, one access key, and returns both. The secret is returned only
// by this call.
func (s *Service) CreateUser(ctx context.Context, name string, o CreateUserOptions) (u User, key AccessKey, err error) {
	if err := o.validate(name); err != nil {
		return u, key, err
	}
	var owned string // the account whose root user already has this name, if any
	err = s.update(ctx, o.AccountID, "iam.CreateUser", func(b *kv.Batch) (err error) {
		// A root named after its account marks a member of the organization.
		if _, joins := s.cache.dir.accounts[o.AccountID]; !joins && name == o.AccountID {
			return invalid("The name of an account must differ from its id.")
		} else if !joins && owned != "" {
			return exists("User with name", name)
		}
		u, key, err = s.planUser(b, name, o)
		return err
	}, s.requireHomeRegion(o.AccountID), s.cache.keyUnused(o.AccessKeyID, o.AccountID), func() (err error) {
		// The checks run before the function above, so owned is set by then.
		owned, err = s.cache.ownedBy(name)
		return err
	})
	return u, key, err
}

// planUser adds a new user to b, and its account if that is new. The caller has locked the cache.
func (s *Service) planUser(b *kv.Batch, name string, o CreateUserOptions) (u User, key AccessKey, err error) {
	d := s.cache.dir
	a, joins := d.accounts[o.AccountID]
	switch {
	case joins && (o.DisplayName != "" || o.Email != ""):
		return u, key, invalid("Display name and e-mail belong to the account: specify them when you create it.")
	case !joins:
		if a, err = s.newAccount(d, o.AccountID, cmp.Or(o.DisplayName, name), o.Email, time.Now().Unix()); err != nil {
			return u, key, err
		}
		putAccount(b, a)
		b.IfAbsent(ownerRow(name))
		b.Put(ownerRow(name), []byte(a.ID))
	}
	r := &userRecord{Owner: !joins}
	if !o.NoAccessKey {
		key, err = s.planKey(b, a.ID, name, o.AccessKeyID, o.Secret)
		r.Keys = []string{key.ID}
	}
	err = cmp.Or(s.planEntity(b, Holder{KindUser, a.ID, name}, o.Options, r), err)
	u = d.user(r)
	u.Account = a.public()
	return u, key, err
}

// newAccount returns the record of a new account. The caller has locked the cache.
func (s *Service) newAccount(d *directory, id, display, email string, now int64) (accountRecord, error) {
	for id == "" {
		drawn, err := s.make.accountID()
		if err != nil {
			return accountRecord{}, err
		}
		if _, taken := d.accounts[drawn]; !taken { // putAccount's commit condition covers uncached accounts
			id = drawn
		}
	}
	canonical, err := s.make.canonicalID()
	return accountRecord{ID: id, CanonicalID: canonical, DisplayName: display, Email: email, Created: now}, err
}

func putAccount(b *kv.Batch, a accountRecord) {
	b.IfAbsent(accountRow(a.ID))
	b.Put(accountRow(a.ID), schema.Encode(&a))
	b.IfAbsent(canonicalRow(a.CanonicalID))
	b.Put(canonicalRow(a.CanonicalID), []byte(a.ID))
}

func exists(what, name string) error {
	return errs.New(errs.Exists, EntityAlreadyExists, "%s %s already exists.", what, name).On(name)
}

// DeleteRoot deletes the root user of an account, its keys and its MFA devices. The account stays, because resources
// may belong to it.
func (s *Service) DeleteRoot(ctx context.Context, account string) error {
	return change(ctx, s, Holder{KindUser, account, "arn:aws:iam::" + account + ":root"},
		func(d *directory, b *kv.Batch, u *userRecord) error {
			if u.Account == d.root.Account {
				return errs.New(errs.Conflict, DeleteConflict, "The server's root user cannot be deleted.").On(u.Name)
			}
			d.planDelete(b, u.common())
			for _, id := range u.Keys {
				deleteKey(b, id)
			}
			d.planDeleteDevices(b, u)
			b.Delete(ownerRow(u.Name))
			return nil
		})
}

// User returns a user. If account is empty, the name must match exactly one user in all accounts.
func (s *Service) User(_ context.Context, account, name string) (User, error) {
	return get(s, Holder{KindUser, account, name}, (*directory).user)
}

// ListUsers returns the users of an account, sorted by account and name. An empty account means all accounts.
func (s *Service) ListUsers(ctx context.Context, account string) ([]User, error) {
	if _, err := s.Account(ctx, account); err != nil && account != "" {
		return nil, err
	}
	return list(s, KindUser, account, (*directory).user)
}

func (d *directory) user(r *userRecord) User {
	u := User{
		Entity: r.entity(), Owner: r.Owner, Account: d.accounts[r.Account].public(), AccessKeys: slices.Clone(r.Keys),
		Groups:     slices.Clone(r.Groups),
		PublicKeys: slices.Clone(r.PublicKeys), HasMFA: len(r.Devices) > 0,
	}
	if r.PasswordUsed != 0 {
		u.PasswordUsed = unixTime(r.PasswordUsed)
	}
	if l := r.Login; l != nil {
		u.Login = &LoginProfile{
			ResetRequired: l.ResetRequired, Created: unixTime(l.Created), Changed: unixTime(l.Changed),
		}
	}
	return u
}
