package iam

import (
	"cmp"
	"context"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/closure"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// SetClosed closes or reopens an account. The keys and sessions of a closed account are refused when SetClosed returns,
// and so are other accounts' requests for its resources. Package closure does the rest in the background.
func (s *Service) SetClosed(ctx context.Context, id string, closed bool) error {
	var record *closure.Record
	err := s.update(ctx, id, "iam.SetClosed", func(b *kv.Batch) error {
		a, ok := s.cache.dir.accounts[id]
		state := closure.Closed
		switch {
		case !ok:
			return noAccount(id)
		case !closed:
			a.Closed, state = 0, closure.Reopening
		case id == s.cache.dir.root.Account:
			return invalid("The account of the server's root user cannot be closed.")
		default:
			a.Closed = cmp.Or(a.Closed, time.Now().Unix())
		}
		b.Put(accountRow(id), schema.Encode(&a))
		// record comes from the function below, which update runs first.
		return record.Enter(b, state)
	}, func() (err error) {
		record, err = closure.Read(ctx, s.store, id)
		return err
	})
	if err != nil || s.closures == nil {
		return err
	}
	return controlstore.Failed("iam.SetClosed", s.closures.CatchUp(ctx))
}

// refuseClosed returns an error if a request is for a resource of another account that is closed. The account's own
// principals have no valid keys, but the operator acts as its root, for example to disable a key before reopening.
func (s *Service) refuseClosed(r *Request) error {
	if r.ResourceAccount == r.Principal.AccountID || !s.closures.Closed(r.ResourceAccount) {
		return nil
	}
	// The message does not say why, because the caller may know no more than the id of the account.
	return &errs.E{Op: "iam.Authorize", Kind: errs.Denied, Reason: AccessDenied, Resource: r.Resource,
		Msg: "Access Denied"}
}

// AccountHooks returns IAM's account deletion hooks. It must come after the other services. A retained account keeps
// its users and roles, because the policies of its buckets and keys may admit nobody else.
func (s *Service) AccountHooks() closure.Hooks {
	return closure.Hooks{Name: "users and roles", Survey: s.survey, Remove: s.removeEntities, Final: true}
}

func (s *Service) survey(_ context.Context, account string, to *closure.Inventory) error {
	return s.cache.read(account, func(d *directory) {
		for kind := KindUser; int(kind) < len(kinds); kind++ {
			to.Add("iam-"+kinds[kind].resource, int64(len(d.entities[scope{kind, account}])))
		}
	})
}

// entitiesPerCommit is the number of users and roles that one commit of removeEntities deletes.
const entitiesPerCommit = 50

// removeEntities deletes users and roles with their last-used rows, whose keys contain no account id.
func (s *Service) removeEntities(ctx context.Context, account string) (done bool, err error) {
	for !done && err == nil {
		err = s.update(ctx, account, "iam.RemoveAccount", func(b *kv.Batch) error {
			d, left := s.cache.dir, entitiesPerCommit
			for _, kind := range []Kind{KindUser, KindRole} {
				for _, r := range d.entities[scope{kind, account}] {
					// A negative left means that entities remain for another commit.
					if left--; left < 0 {
						break
					}
					d.planDelete(b, r.common())
					if u, ok := r.(*userRecord); ok {
						for _, id := range u.Keys {
							deleteKey(b, id)
						}
					}
				}
			}
			done = left >= 0
			return nil
		})
	}
	return done, err
}
