package stack

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// A claim reserves the name of a resource for one stack.
//
// Checking that a name is free is not enough. Two stacks can both pass the check, and actions such as CreateQueue
// succeed if the resource exists. Making those actions fail would not be enough either: after a crash, Type.Find could
// not tell whose resource it has found. Two invariants close both gaps:
//
//   - A step runs only while its stack holds all of State.Claims.
//   - A claim is acquired after the commit that lists it in State.Claims, and released by the commit that removes it.
//     So no claim is leaked, and a stack that does not hold a listed claim has never acted under that name.

// Claim returns an item of State.Claims. The name is hashed because it may be long or secret.
func Claim(resourceType, name string) string {
	return fmt.Sprintf("%.16x", sha256.Sum256([]byte(resourceType+"\x00"+name)))
}

// acquireClaims acquires all claims of a step or none. A deletion acquires none. The claims that the stack does not
// hold afterwards are removed from the request.
func (r *run) acquireClaims(ctx context.Context, t *task, q *Request) error {
	if len(q.Claims) == 0 {
		return nil
	}
	var held []string
	var rival string
	err := r.Tables.Update(ctx, r.stack.Account, func(tx table.Tx) error {
		var free []string
		held, rival = nil, ""
		for _, claim := range q.Claims {
			switch owner, err := owners.Load(tx, claim); {
			case err != nil:
				return err
			case owner == nil:
				free = append(free, claim)
			case *owner == r.stack.ARN:
				held = append(held, claim)
			default:
				rival = *owner
			}
		}
		if rival != "" || t.deleting() {
			return nil
		}
		for _, claim := range free {
			if err := owners.Put(tx, claim, &r.stack.ARN); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	// The stack held no claim before, so no earlier attempt can have created the resource.
	if q.ID == "" && len(held) == 0 {
		t.nothingCreated = true
	}
	switch {
	case t.deleting():
		q.Claims = held
	case rival != "":
		q.Claims = held
		return errs.New(errs.Exists, "AlreadyExists", "Resource of type '%s' with this identifier already exists in "+
			"stack %s. Choose another name, or remove the resource from that stack.", t.Type, rival)
	}
	return nil
}

// takenOverBy returns the ARN of another stack that has claimed the name of a resource without claims, or "". Resources
// with generated names have no claims, nor do those of development builds. If one is deleted manually, another stack
// can create a resource with the same ID.
func (r *run) takenOverBy(ctx context.Context, t *task, q *Request) (string, error) {
	if q.ID == "" || len(q.Claims) > 0 || t.kind.Claim == nil || t.Step == stepCreate {
		return "", nil
	}
	claim := t.kind.Claim(ctx, q)
	owner, err := read(ctx, r.Service, func(v kv.View) (*string, error) {
		return owners.Get(v, r.stack.Account, claim)
	})
	if opt.Value(owner) == r.stack.ARN {
		return "", err
	}
	return opt.Value(owner), err
}

// listedClaims returns the claims that the resources of the stack list.
func (r *run) listedClaims() map[string]bool {
	listed := map[string]bool{}
	for _, t := range r.order {
		for _, p := range append(slices.Clip(t.Obsolete), t.Current) {
			for _, claim := range opt.Value(p).Claims {
				listed[claim] = true
			}
		}
	}
	return listed
}

// releaseClaims releases the claims that the round has removed.
func (r *run) releaseClaims(tx table.Tx) error {
	listed := r.listedClaims()
	for claim := range r.claims {
		if listed[claim] {
			continue
		}
		owner, err := owners.Load(tx, claim)
		if err == nil && opt.Value(owner) == r.stack.ARN {
			err = owners.Delete(tx, claim)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
