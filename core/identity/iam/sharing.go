package iam

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Sharing describes how an account is shared with a paired region. The zero value means that it is not shared.
type Sharing struct {
	Exposed bool   // the other region knows access keys of the account
	Guarded bool   // nobody may weaken its retention locks or KMS keys
	Home    string // the name of the other region, if the account's identities are replicated from there
}

// guardOfSharing is the policy type shown in denials caused by Sharing.Guarded.
const guardOfSharing policy.Type = `guard of an account that two regions share; see "aureole region unlock"`

// weakensLock reports whether a request removes a lock, or can make locked data unreadable.
func (r *Request) weakensLock() bool {
	switch r.Action {
	case "s3:BypassGovernanceRetention", "ec2:UnlockSnapshot", "kms:DisableKey", "kms:ScheduleKeyDeletion":
		return true
	case "kms:PutKeyPolicy":
		return !strings.HasSuffix(r.Resource, "*") // "*" comes from CreateKey, whose key does not exist yet
	}
	return r.RemovesLock
}

// origins returns the account of a principal, and the accounts that its role chain has passed through.
func (p *Principal) origins() []string {
	if p.session == nil {
		return []string{p.AccountID}
	}
	return append(slices.Clip(p.session.Via), p.AccountID)
}

// Guarded reports whether a principal may not weaken locks, because its keys may be known to a paired region.
func (s *Service) Guarded(p *Principal) bool {
	return slices.ContainsFunc(p.origins(), func(account string) bool { return s.sharing(account).Guarded })
}

// checkGuard returns an error of kind Denied if the principal or the resource of a request is guarded.
func (s *Service) checkGuard(r *Request) error {
	own := s.Guarded(&r.Principal)
	if !own && !s.sharing(r.ResourceAccount).Guarded {
		return nil
	}
	d := &Denial{
		Principal: r.Principal.ARN, Action: r.Action, Resource: r.Resource, Explicit: true, By: guardOfSharing,
		Account: r.Principal.AccountID, ResourceAccount: r.ResourceAccount, PolicyAccount: r.ResourceAccount,
		Foreign: !own,
	}
	return &errs.E{
		Op: "iam.Authorize", Kind: errs.Denied, Reason: AccessDenied, Resource: r.Resource, Err: d,
		Msg: d.ForCaller().Error(),
	}
}

// checkEntersOperator denies a role in the operator's account to a principal whose role chain includes an account
// exposed to a paired region.
func (s *Service) checkEntersOperator(who *Principal, role *roleRecord) error {
	exposed := func(account string) bool { return s.sharing(account).Exposed }
	if _, root := s.Root(); role.Account != root.Principal.AccountID || !slices.ContainsFunc(who.origins(), exposed) {
		return nil
	}
	return errs.New(errs.Denied, AccessDenied, "User: %s is not authorized to perform: sts:AssumeRole on resource: %s "+
		"because an account that two regions share cannot assume roles of the operator's account", who.ARN, role.arn)
}

// requireHomeRegion returns a check for update that fails if the account's identities are replicated from another
// region.
func (s *Service) requireHomeRegion(account string) func() error {
	return func() error {
		if home := s.sharing(account).Home; home != "" {
			return errs.New(errs.Denied, AccessDenied, "The users, roles, policies and keys of the account %s are "+
				"replicated from its home region. Change them at the endpoint of %s.", account, home)
		}
		return nil
	}
}

// requireEntityHome is like requireHomeRegion. Server certificates and service-linked roles belong to one region.
func (s *Service) requireEntityHome(h Holder) func() error {
	return func() error {
		refusal := s.requireHomeRegion(h.Account)()
		if refusal == nil || h.Kind == KindCertificate {
			return nil
		}
		// own is true for a service-linked role, and false after an error.
		if own, _ := get(s, h, func(_ *directory, r record) bool { return regional(r) }); own {
			return nil
		}
		return refusal
	}
}

// RevokeCredentials revokes all sessions of an account, deactivates the access keys of its users, and deletes its
// passwords, MFA devices and identity providers. It replaces the root's access keys with a new one, which it returns,
// and creates the root if it was deleted. A large account takes several commits, so the call must be repeated after an
// error.
func (s *Service) RevokeCredentials(ctx context.Context, account string) (key AccessKey, err error) {
	for more := true; more && err == nil; {
		err = s.update(ctx, account, "iam.RevokeCredentials", func(b *kv.Batch) (err error) {
			d := s.cache.dir
			a, ok := d.accounts[account]
			if !ok {
				return noAccount(account)
			}
			a.Revoked = time.Now().UnixMilli()
			b.Put(accountRow(account), schema.Encode(&a))
			for id := range d.signIns[account] {
				b.Delete(signInRow(account, id))
			}
			for _, r := range d.entities[scope{KindProvider, account}] {
				b.Delete(r.common().row())
			}
			var root *userRecord
			root, more = d.planRevokeUsers(b, account)
			key, err = s.planOnlyRootKey(b, account, root)
			return err
		})
	}
	return key, err
}

// planRevokeUsers deactivates the keys of all users but the root, and deletes as many passwords and MFA devices as fit
// in a commit. It returns the root user, if any, with its password and devices cleared, and whether another commit is
// needed.
func (d *directory) planRevokeUsers(b *kv.Batch, account string) (root *userRecord, more bool) {
	capacity, postponed := kv.MaxBatchLen/4, map[string]bool{}
	for _, r := range d.entities[scope{KindUser, account}] {
		u := *r.(*userRecord)
		changes := u.Login != nil || len(u.Devices) > 0
		u.Login, u.Devices = nil, nil
		switch {
		case u.Owner:
			root = &u
			continue
		case changes && capacity > 0:
			capacity -= u.Msgsize()
			putRecord(b, &u)
		case changes:
			postponed[u.ID] = true
		}
		for _, id := range u.Keys {
			k := d.keys[id]
			k.Off = true
			b.Put(keyRow(id), schema.Encode(&k))
		}
	}
	for _, r := range d.entities[scope{KindMFADevice, account}] {
		if !postponed[r.(*deviceRecord).User] {
			b.Delete(r.common().row())
		}
	}
	return root, len(postponed) > 0
}

// planOnlyRootKey replaces the keys of an account's root. If root is nil, it creates the root.
func (s *Service) planOnlyRootKey(b *kv.Batch, account string, root *userRecord) (AccessKey, error) {
	if root == nil {
		id, err := s.make.base32ID(kinds[KindUser].idPrefix, 17)
		if err != nil {
			return AccessKey{}, err
		}
		root = &userRecord{Owner: true, entityRecord: entityRecord{ // with a name that no user can have taken
			kind: KindUser, Account: account, Name: "root-" + id, ID: id, Path: "/", Created: time.Now().Unix(),
		}}
		b.Put(ownerRow(root.Name), []byte(account))
	}
	for _, id := range root.Keys {
		deleteKey(b, id)
	}
	key, err := s.planKey(b, account, root.Name, "", Secret{})
	root.Keys = []string{key.ID}
	putRecord(b, root)
	return key, err
}
