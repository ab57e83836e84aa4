package iam

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// MaxAttachedPolicies is the maximum number of managed policies of one user, group or role.
const MaxAttachedPolicies = 10

// isARN distinguishes the ARN of a policy from the name of an inline one.
func isARN(name string) bool { return strings.Contains(name, ":") }

// checkAttachable returns an error if an account does not have a policy. The caller has locked the cache.
func (s *Service) checkAttachable(account, arn string) error {
	_, ok := s.cache.dir.lookup(Holder{KindPolicy, account, arn}).(*managedRecord)
	if !ok || !isARN(arn) {
		return notFound("Policy %s does not exist or is not attachable.", arn)
	}
	return nil
}

// AttachPolicy attaches a managed policy of the account or of AWS to a user, a group or a role. Attaching a policy
// again is not an error.
func (s *Service) AttachPolicy(ctx context.Context, h Holder, arn string) error {
	return change(ctx, s, h, func(d *directory, b *kv.Batch, r record) error {
		h := r.common().holder()
		if have := d.attached(h); len(have) >= MaxAttachedPolicies && !slices.Contains(have, arn) {
			return overQuota("PoliciesPer"+h.Kind.Title(), MaxAttachedPolicies)
		}
		// An attachment is a policy row without a document. The write is discarded if a check below fails.
		putPolicy(b, h, arn, nil)
		return cmp.Or(checkNotOwner(r), s.checkAttachable(h.Account, arn), checkNotReserved(h, arn))
	})
}

// DetachPolicy detaches a managed policy from its holder.
func (s *Service) DetachPolicy(ctx context.Context, h Holder, arn string) error {
	return change(ctx, s, h, func(d *directory, b *kv.Batch, r record) error {
		if !slices.Contains(d.attached(r.common().holder()), arn) {
			return KindPolicy.NotFound(arn)
		}
		b.Delete(policyRow(r.common().holder(), arn))
		return nil
	})
}

// AttachedPolicies returns the ARNs of the managed policies of a user, group or role, sorted.
func (s *Service) AttachedPolicies(_ context.Context, h Holder) ([]string, error) {
	return get(s, h, func(d *directory, r record) []string { return d.attached(r.common().holder()) })
}

func (d *directory) attached(h Holder) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(d.policies[h])), func(name string) bool { return !isARN(name) })
}

// PolicyHolders returns the entities of an account that have a managed policy attached, and those that have it as their
// boundary, in no order.
func (s *Service) PolicyHolders(_ context.Context, account, arn string) (attached, bounded []Entity, err error) {
	d, err := s.cache.lock(account)
	if err != nil {
		return nil, nil, err
	}
	defer s.cache.RUnlock()
	entities := func(holders map[Holder]bool) (all []Entity) {
		for h := range holders {
			if r := d.lookup(h); r != nil {
				all = append(all, r.common().entity())
			}
		}
		return all
	}
	return entities(d.holders[attachment{account, arn}]), entities(d.bounded[attachment{account, arn}]), nil
}

// SetBoundary sets the permissions boundary of a user or a role. An empty ARN removes it.
func (s *Service) SetBoundary(ctx context.Context, h Holder, arn string) error {
	return update(ctx, s, h, func(_ *directory, r record) error {
		e := r.common()
		if arn == "" && e.Boundary == "" {
			return notFound("The %s %s has no permissions boundary.", e.kind, e.Name)
		}
		e.Boundary = arn
		return cmp.Or(checkNotOwner(r), s.checkBoundary(e))
	})
}

func (s *Service) checkBoundary(e *entityRecord) error {
	if e.Boundary == "" {
		return nil
	}
	return s.checkAttachable(e.Account, e.Boundary)
}
