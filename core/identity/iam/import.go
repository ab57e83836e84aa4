package iam

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// ImportAccount creates an account from the result of [Service.ExportAccount] in another region, or updates its
// identities to match. The callback also may add to the same commit. No export can change another account. The error
// has the kind Invalid for a malformed export, and Conflict if another account has one of its ids. An alias, an e-mail
// address or a root user name that another account has is omitted. Credentials that were revoked here stay revoked.
func (s *Service) ImportAccount(ctx context.Context, account string, export []byte, also func(*kv.Batch) error) error {
	theirs, err := s.parseExport(account, export)
	if err != nil {
		return err
	}
	audited := beginImport(ctx, account)
	var next identities
	var changed int
	err = s.update(ctx, account, opImport, func(b *kv.Batch) error {
		next.revoke(account, s.cache.dir.accounts[account].Revocations)
		if err := s.cache.dir.planImport(b, account, next); err != nil {
			return err
		}
		changed = len(b.Ops)
		return also(b)
	}, func() (err error) {
		// This check runs before the function above. Each attempt needs a fresh copy, because both modify next.
		if next, err = theirs.identitiesOf(account); err != nil {
			return err
		}
		if err := s.checkClashes(ctx, account, next); err != nil {
			return err
		}
		return s.avoidTakenNames(ctx, account, next)
	})
	if err == nil {
		audited(changed)
	}
	return err
}

const opImport = "iam.ImportAccount"

// beginImport returns the function that writes the audit record of an import.
func beginImport(ctx context.Context, account string) func(changed int) {
	who := AccountRoot(account)
	audited := BeginServiceCall(ctx, &who, "iam:ImportAccount")
	return func(changed int) {
		if changed > 0 {
			audited.End(map[string]any{"AccountId": account}, map[string]any{"ChangedRecords": changed}, nil)
		}
	}
}

func conflictf(format string, args ...any) error { return errs.New(errs.Conflict, "", format, args...) }

// checkClashes returns an error if another account has an id that must be unique among all accounts.
func (s *Service) checkClashes(ctx context.Context, account string, all identities) error {
	for _, r := range all {
		switch r := r.(type) {
		case *accountRecord:
			if err := s.checkSameAccount(ctx, r); err != nil {
				return err
			}
		case *keyRecord:
			if k, err := s.cache.key(r.ID); err != nil {
				return err
			} else if k.ID != "" && k.Account != account {
				return conflictf("The account %s of this region has the access key %s too. Give one of the two users a new "+
					"key, and delete the old one.", k.Account, k.ID)
			}
			if other, err := s.cache.byID(r.ID, account); err != nil {
				return err
			} else if other != nil { // the two would share their times of last use
				return conflictf("An access key has the id of %s.", other.common().arn)
			}
		case record:
			if other, err := s.cache.byID(r.common().ID, account); err != nil {
				return err
			} else if other != nil && (other.common().Account != account || regional(other)) {
				return conflictf("%s has the id of %s.", r.common().arn, other.common().arn)
			}
		}
	}
	return nil
}

// checkSameAccount returns an error unless an account is new here, or is the same in both regions.
func (s *Service) checkSameAccount(ctx context.Context, a *accountRecord) error {
	own, err := s.cache.account(a.ID)
	if err != nil {
		return err
	}
	holder, err := s.AccountByCanonicalID(ctx, a.CanonicalID)
	if err != nil && errs.KindOf(err) != errs.NotFound {
		return err
	}
	switch _, root := s.Root(); {
	// Both ids must lead to the same local account, or to none. The server root's account is never replaced.
	case holder.ID != own.ID, a.ID == root.Principal.AccountID:
		return conflictf("This region has another account with the id or the canonical id of %s. Share a new account; "+
			"docs/reference/regions.md explains how to move buckets to it.", a.ID)
	case own.Closed != 0:
		return conflictf("The account %s is closed in this region.", a.ID)
	case own.ID == "":
		return s.cache.checkAccountQuota()
	}
	return nil
}

// avoidTakenNames clears an imported alias or e-mail address, and renames the root user, if another account in this
// region uses it. Clients need none of these to sign requests.
func (s *Service) avoidTakenNames(ctx context.Context, account string, all identities) error {
	a := all[rowAccount+account].(*accountRecord)
	// findAccount returns its argument if no account has the alias.
	if holder, err := s.cache.findAccount(a.Alias); err != nil {
		return err
	} else if holder != a.Alias && holder != account {
		a.Alias = ""
	}
	if a.Email != "" {
		if holders, err := s.cache.withEmail(a.Email); err != nil {
			return err
		} else if len(holders) > 0 && !slices.Contains(holders, account) {
			a.Email = ""
		}
	}
	for _, r := range all {
		if root, ok := r.(*userRecord); ok && root.Owner {
			return s.renameRoot(ctx, all, root)
		}
	}
	return nil
}

// renameRoot renames an imported root user to its local name, or to an unused name. It avoids names that look like
// account ids, because such a name marks a member of the organization.
func (s *Service) renameRoot(ctx context.Context, all identities, root *userRecord) error {
	names := []string{root.Name, "root-" + root.ID}
	if own, err := s.Owner(ctx, Account{ID: root.Account}); err == nil {
		names = slices.Insert(names, 0, own.Name)
	} else if errs.KindOf(err) != errs.NotFound {
		return err
	}
	delete(all, string(root.row()))
	maps.DeleteFunc(all, func(row string, _ controlstore.Record) bool { // no policy applies to a root
		return strings.HasPrefix(row, string(policyRow(root.holder(), "")))
	})
	for _, root.Name = range names {
		holder, err := s.cache.ownedBy(root.Name)
		if err != nil {
			return err
		}
		free := holder == root.Account || holder == "" && CheckAccountID(root.Name) != nil
		if free && all[string(root.row())] == nil {
			all[string(root.row())] = root
			for _, id := range root.Keys {
				all[rowKey+id].(*keyRecord).User = root.Name
			}
			return nil
		}
	}
	return conflictf("The name of the account's root is taken in this region.")
}

// planImport adds the differences between the identities of an account and next to b.
func (d *directory) planImport(b *kv.Batch, account string, next identities) error {
	old, err := d.identitiesOf(account)
	if err != nil {
		return err
	}
	d.planEndSignIns(b, account, next)
	had, has := old.dependentRows(), next.dependentRows()
	for row := range had {
		if !has[row] {
			b.Delete([]byte(row))
		}
	}
	for row := range has {
		if !had[row] && !strings.HasPrefix(row, rowUsage) {
			b.Put([]byte(row), []byte(account))
		}
	}
	for row := range old {
		if next[row] == nil {
			b.Delete([]byte(row))
		}
	}
	for row, r := range next {
		if old[row] != nil && canonical(old[row]) == canonical(r) {
			continue
		}
		// own is the local record, whose region-local fields are preserved.
		var own any = new(d.accounts[account])
		if entity, ok := r.(record); ok {
			own = d.byID[entity.common().ID]
			if other := d.lookup(entity.common().holder()); other != nil && regional(other) {
				return conflictf("%s has the name of a service-linked role of this region.", entity.common().arn)
			}
		}
		keepRegional(r, own)
		b.Put([]byte(row), d.encodeSealed(row, r))
	}
	return nil
}

// dependentRows returns the keys of the auxiliary rows: name uniqueness rows and last-used times.
func (all identities) dependentRows() map[string]bool {
	rows := map[string]bool{}
	for _, r := range all {
		switch r := r.(type) {
		case *accountRecord:
			rows[rowCanonical+r.CanonicalID] = true
		case *keyRecord:
			rows[rowUsage+r.ID] = true
		case record:
			rows[rowUsage+r.common().ID] = true
			if isOwner(r) {
				rows[rowOwner+r.common().Name] = true
			}
		}
	}
	return rows
}

// planEndSignIns revokes the sign-ins that deactivating a key, or resetting MFA, would have revoked in the home region.
func (d *directory) planEndSignIns(b *kv.Batch, account string, next identities) {
	ended := map[string]bool{} // ids of keys and users
	for _, r := range next {
		if u, ok := r.(*userRecord); ok {
			ended[u.ID] = u.Resets != valueOf[userRecord](d.byID[u.ID]).Resets
			for _, id := range u.Keys {
				ended[id] = ended[u.ID] || next[rowKey+id].(*keyRecord).Off
			}
		}
	}
	for id, in := range d.signIns[account] {
		if ended[in.Key] || ended[strings.TrimPrefix(in.Holder, grantsOf)] {
			b.Delete(signInRow(account, id))
		}
	}
}
