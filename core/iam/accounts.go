package iam

import (
	"cmp"
	"context"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// MaxAccounts is the maximum number of accounts that CreateAccount allows, including closed accounts.
const MaxAccounts = 10000

// CreateAccount creates a member of the organization in one commit, with a root that has no access key and is named
// after the account's id, and with a role for administrators that trusts the account of the server's root. The error is
// of kind Exists if another account has the e-mail address.
func (s *Service) CreateAccount(ctx context.Context, name, email, role string) (made Account, err error) {
	if err := cmp.Or(checkText("display name", name), checkText("e-mail address", email)); err != nil {
		return made, err
	}
	err = s.update(ctx, "iam.CreateAccount", func(b *kv.Batch) error {
		d := s.mu.dir
		if len(d.accounts) >= MaxAccounts {
			return overQuota("Accounts", MaxAccounts)
		}
		for _, a := range d.accounts {
			if strings.EqualFold(a.Email, email) {
				return exists("An account with the address", email)
			}
		}
		a, err := s.newAccount(d, "", name, email, 0) // until an unused id is found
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
		err = cmp.Or(err, s.planEntity(b, h, Options{}, &roleRecord{Trust: []byte(trust), MaxSession: DefaultSession}))
		putPolicy(b, h, "arn:aws:iam::aws:policy/AdministratorAccess", nil)
		return err
	})
	return made, err
}

var tenantAlias = regexp.MustCompile(`^([a-z0-9][a-z0-9-]{1,61}[a-z0-9])?$`)

// CreateTenant creates an account outside of the organization in one commit, as Eucalyptus does: with an alias, which
// may be empty, and with the administrator "admin". Nobody has an access key yet. The error is of kind Exists if the
// alias is in use.
func (s *Service) CreateTenant(ctx context.Context, alias string) (made Account, err error) {
	if !tenantAlias.MatchString(alias) || CheckAccountID(alias) == nil {
		return made, invalid("An account name has 3 to 63 lower-case letters, digits and hyphens, and is no account id.")
	}
	err = s.update(ctx, "iam.CreateTenant", func(b *kv.Batch) error {
		d := s.mu.dir
		if len(d.accounts) >= MaxAccounts {
			return overQuota("Accounts", MaxAccounts)
		}
		for _, a := range d.accounts {
			if alias != "" && a.Alias == alias {
				return exists("The account alias", alias)
			}
		}
		a, err := s.newAccount(d, "", alias, "", time.Now().Unix())
		if err != nil {
			return err
		}
		root, admin := Holder{KindUser, a.ID, "root-" + a.ID}, Holder{KindUser, a.ID, "admin"}
		a.Alias = alias
		made = a.public()
		putAccount(b, a)
		b.Put(ownerRow(root.Name), []byte(a.ID))
		err = cmp.Or(s.planEntity(b, root, Options{}, &userRecord{Owner: true}),
			s.planEntity(b, admin, Options{}, &userRecord{}))
		putPolicy(b, admin, "arn:aws:iam::aws:policy/AdministratorAccess", nil)
		return err
	})
	return made, err
}

// Organization returns the id of the organization that an account is in, or "" if the account is in none. The members
// are the account of the server's root and those that CreateAccount created. All other accounts are unrelated tenants.
func (s *Service) Organization(account string) string {
	s.mu.RLock()
	defer s.mu.RUnlock()
	// Only CreateAccount names a root after its account, and a root cannot be renamed.
	if d := s.mu.dir; account != "" && (account == d.root.Account || d.owners[account] == account) {
		return "o-" + d.root.Account
	}
	return ""
}

// Accounts returns all accounts, sorted by id.
func (s *Service) Accounts(context.Context) []Account {
	s.mu.RLock()
	defer s.mu.RUnlock()
	var all []Account
	for _, id := range slices.Sorted(maps.Keys(s.mu.dir.accounts)) {
		all = append(all, s.mu.dir.accounts[id].public())
	}
	return all
}

// SetClosed closes or reopens an account. The keys and sessions of a closed account are refused, but its resources
// remain.
func (s *Service) SetClosed(ctx context.Context, id string, closed bool) error {
	return s.updateAccount(ctx, "iam.SetClosed", id, func(d *directory, a *accountRecord) error {
		switch {
		case !closed:
			a.Closed = 0
		case id == d.root.Account:
			return invalid("The account of the server's root cannot be closed.")
		default:
			a.Closed = cmp.Or(a.Closed, time.Now().Unix())
		}
		return nil
	})
}
