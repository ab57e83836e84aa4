package iam

import (
	"cmp"
	"context"
	"iter"
	"regexp"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// MaxAccounts is the maximum number of accounts that CreateAccount allows, including closed accounts.
const MaxAccounts = 10000

// CreateAccount creates a member account of the organization in one commit. Its root user is named after the account id
// and has no access key. It also gets an administrator role that trusts the account of the server's root user. The
// error is of kind Exists if another account has the e-mail address.
func (s *Service) CreateAccount(ctx context.Context, name, email, role string) (made Account, err error) {
	if err := cmp.Or(checkText("display name", name), checkText("e-mail address", email)); err != nil {
		return made, err
	}
	err = s.update(ctx, "", "iam.CreateAccount", func(b *kv.Batch) error {
		d := s.cache.dir
		a, err := s.newAccount(d, "", name, email, 0) // only to pick an unused id
		if err != nil {
			return err
		}
		root, _, err := s.planUser(b, a.ID, CreateUserOptions{
			AccountID: a.ID, DisplayName: name, Email: email, NoAccessKey: true,
		})
		made = root.Account
		h := Holder{KindRole, a.ID, role}
		trust := `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":"arn:aws:iam::` +
			d.root.Account + `:root"},"Action":"sts:AssumeRole"}]}`
		if err == nil {
			err = s.planEntity(b, h, Options{}, &roleRecord{Trust: []byte(trust), MaxSession: DefaultSession})
		}
		// An ARN without a document attaches a managed policy.
		putPolicy(b, h, "arn:aws:iam::aws:policy/AdministratorAccess", nil)
		return err
	}, s.cache.checkAccountQuota, func() error {
		if ids, err := s.cache.withEmail(email); err != nil || len(ids) == 0 {
			return err
		}
		return exists("An account with the address", email)
	})
	return made, err
}

var tenantAlias = regexp.MustCompile(`^([a-z0-9][a-z0-9-]{1,61}[a-z0-9])?$`)

// CreateTenant creates an account outside of the organization in one commit, as Eucalyptus does: with an alias, which
// may be empty, and with the administrator "admin". Nobody has an access key yet. The error is of kind Exists if the
// alias is in use.
func (s *Service) CreateTenant(ctx context.Context, alias string) (made Account, err error) {
	if !tenantAlias.MatchString(alias) || CheckAccountID(alias) == nil {
		return made, invalid(
			"An account name must have 3 to 63 lower-case letters, digits and hyphens, and cannot be an account ID.")
	}
	err = s.update(ctx, "", "iam.CreateTenant", func(b *kv.Batch) error {
		d := s.cache.dir
		a, err := s.newAccount(d, "", alias, "", time.Now().Unix())
		if err != nil {
			return err
		}
		root, admin := Holder{KindUser, a.ID, "root-" + a.ID}, Holder{KindUser, a.ID, "admin"}
		a.Alias = alias
		made = a.public()
		putAccount(b, a)
		b.Put(ownerRow(root.Name), []byte(a.ID))
		err = s.planEntity(b, root, Options{}, &userRecord{Owner: true})
		if err == nil {
			err = s.planEntity(b, admin, Options{}, &userRecord{})
		}
		putPolicy(b, admin, "arn:aws:iam::aws:policy/AdministratorAccess", nil)
		return err
	}, s.cache.checkAccountQuota, func() error { return s.cache.checkAlias(alias) })
	return made, err
}

// Organization returns the id of the organization that an account is in, or "" if the account is in none. The members
// are the account of the server's root and those that CreateAccount created. All other accounts are unrelated tenants.
//
// If the metadata store cannot be read, the error is logged and the result is "". So use the result only to grant
// access: a denial that relied on it would fail open.
func (s *Service) Organization(account string) string {
	id, err := s.cache.organization(account)
	if err != nil {
		s.log.Error("the organization of an account is unknown", "account", account, "err", err)
	}
	return id
}

// InOrganization reports whether an account is a member of the organization.
func (s *Service) InOrganization(_ context.Context, account string) (bool, error) {
	id, err := s.cache.organization(account)
	return id != "", err
}

// Accounts yields the accounts whose ids come after an id, which may be "", in ascending order. It reads a page at a
// time and adds nothing to the cache. An error ends the sequence.
func (s *Service) Accounts(ctx context.Context, after string) iter.Seq2[Account, error] {
	const page = 1000
	return func(yield func(Account, error) bool) {
		for last, more := after, true; more; {
			ids, err := s.cache.accountIDs(last, page)
			if err != nil {
				yield(Account{}, err)
				return
			}
			for _, last = range ids {
				if a, err := s.Account(ctx, last); !yield(a, err) || err != nil {
					return
				}
			}
			more = len(ids) == page
		}
	}
}

// Owner returns the root user of an account, and adds nothing to the cache. The error is of kind NotFound if the root
// was deleted.
func (s *Service) Owner(_ context.Context, a Account) (u User, err error) {
	arn := "arn:aws:iam::" + a.ID + ":root"
	look := func(d *directory) {
		if r, ok := d.byARN[arn].(*userRecord); ok {
			u = d.user(r)
			u.Account = a
		}
	}
	// If the account is not in memory, find its root through the index and read only that row.
	if !s.cache.ifCovered(a.ID, look) {
		var names []string
		if names, err = s.cache.indexed(term("owner", a.ID)); err == nil && len(names) > 0 {
			err = s.cache.peek(kinds[KindUser].row, a.ID, names[0], look)
		}
	}
	if !u.Owner {
		return u, cmp.Or(err, KindUser.NotFound(arn))
	}
	return u, nil
}
