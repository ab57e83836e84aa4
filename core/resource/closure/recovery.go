package closure

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// An intruder can leave work behind that needs none of the stolen credentials, such as a stack that waits for a signal
// and then creates an administrator. Nothing tells that work from the owner's. So recovery suspends all work that the
// account has stored, deletes none of it, and the owner releases what has passed a review. Work that is stored later
// runs as usual, so the owner can clean up.

// suspendedPrefix is the key prefix of the empty rows that mark work as suspended. The account and the resource follow
// it.
const suspendedPrefix = "closure.s"

func suspendedKey(w controller.Work) []byte { return []byte(suspendedPrefix + w.Account + w.Resource) }

func suspendedWork(key []byte) (controller.Work, bool) {
	if !bytes.HasPrefix(key, []byte(suspendedPrefix)) {
		return controller.Work{}, false
	}
	account := strings.Clone(controlstore.AccountInKey(key))
	return controller.Work{Account: account, Resource: string(key[len(suspendedPrefix)+len(account):])}, true
}

// applySuspensions updates the suspensions after a commit.
func (s *Set) applySuspensions(ev kv.Event) {
	changes := map[controller.Work]bool{}
	for _, put := range ev.Puts {
		if w, ok := suspendedWork(put.Key); ok {
			changes[w] = true
		}
	}
	for _, key := range ev.Deletes {
		if w, ok := suspendedWork(key); ok {
			changes[w] = false
		}
	}
	if len(changes) == 0 {
		return
	}
	next := maps.Clone(s.pauses.SuspendedWork())
	maps.Copy(next, changes)
	maps.DeleteFunc(next, func(_ controller.Work, suspended bool) bool { return !suspended })
	s.pauses.SetSuspended(next)
}

// Review lists what could let an intruder back into an account whose credentials have been replaced.
type Review struct {
	Suspended []table.Authority `json:"suspended"` // work that waits for its release
	Active    []table.Authority `json:"active"`    // work that is not suspended
	Grants    []table.Authority `json:"grants"`    // access for others; never suspended
}

// Review lists an account's stored background work and the access that it grants to others.
func (s *Service) Review(ctx context.Context, account string) (*Review, error) {
	r := &Review{Suspended: []table.Authority{}, Active: []table.Authority{}, Grants: []table.Authority{}}
	if err := s.Closed.CatchUp(ctx); err != nil {
		return nil, err
	}
	return r, controlstore.View(ctx, s.Store, "closure.Review", func(v kv.View) error {
		return s.Declared.EachAuthority(v, account, func(_ string, a table.Authority) {
			switch {
			// ActsLater marks stored background work, as opposed to granted access.
			case !a.ActsLater:
				r.Grants = append(r.Grants, a)
			case s.Closed.pauses.Suspended(account, a.Resource):
				r.Suspended = append(r.Suspended, a)
			default:
				r.Active = append(r.Active, a)
			}
		})
	})
}

// maxSuspendPasses limits SuspendWork while clients keep storing new work.
const maxSuspendPasses = 5

// SuspendWork suspends all stored work of an account, or of all accounts if account is empty. Running work can store
// more work, as a stack does with a nested stack, so SuspendWork repeats its search until that finds nothing new.
// It reports whether it has suspended anything.
func (s *Service) SuspendWork(ctx context.Context, account string) (bool, error) {
	for pass := range maxSuspendPasses {
		if err := s.Closed.CatchUp(ctx); err != nil {
			return false, err
		}
		found := map[controller.Work]bool{}
		err := controlstore.View(ctx, s.Store, "closure.SuspendWork", func(v kv.View) error {
			return s.Declared.EachAuthority(v, account, func(owner string, a table.Authority) {
				if a.ActsLater && !s.Closed.pauses.Suspended(owner, a.Resource) {
					found[controller.Work{Account: owner, Resource: a.Resource}] = true
				}
			})
		})
		if err != nil || len(found) == 0 {
			return pass > 0, err
		}
		if err := s.setSuspended(ctx, found, true); err != nil {
			return false, err
		}
	}
	return true, nil
}

// ReleaseWork lets some suspended resources of an account continue, or all if resources is empty. If one of them is not
// suspended, ReleaseWork releases none, and the error has the kind errs.NotFound.
func (s *Service) ReleaseWork(ctx context.Context, account string, resources []string) error {
	if err := s.Closed.CatchUp(ctx); err != nil {
		return err
	}
	suspended, chosen := s.Closed.pauses.SuspendedWork(), map[controller.Work]bool{}
	for _, resource := range resources {
		w := controller.Work{Account: account, Resource: resource}
		if !suspended[w] {
			return errs.New(errs.NotFound, "", "%q is not suspended in account %s. Use a name that aureole admin "+
				"recovery review lists.", errs.Clip(resource), account)
		}
		chosen[w] = true
	}
	if len(resources) == 0 {
		for w := range suspended {
			if w.Account == account {
				chosen[w] = true
			}
		}
	}
	return s.setSuspended(ctx, chosen, false)
}

// suspensionsPerCommit keeps a commit small enough for a full disk.
const suspensionsPerCommit = 50

func (s *Service) setSuspended(ctx context.Context, all map[controller.Work]bool, suspended bool) error {
	for some := range slices.Chunk(slices.Collect(maps.Keys(all)), suspensionsPerCommit) {
		var b kv.Batch
		for _, w := range some {
			if suspended {
				b.Put(suspendedKey(w), nil)
			} else {
				b.Delete(suspendedKey(w))
			}
		}
		if _, err := s.Store.Commit(ctx, kv.Control, &b); err != nil {
			return controlstore.Failed("closure.Suspend", err)
		}
	}
	return s.Closed.CatchUp(ctx)
}
