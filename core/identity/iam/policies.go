package iam

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Policy is an inline policy of a user, a group or a role.
type Policy struct {
	Holder   Holder
	Name     string
	Document string // JSON, as the client sent it
	Changed  time.Time
}

// Limits of inline policies.
const (
	MaxPolicyBytes = 20 << 10 // maximum size of all policies of one holder, without whitespace
	MaxPolicyName  = 128
)

// InlineQuota returns AWS's limit for the inline policies of a user, a group or a role. It is below MaxPolicyBytes.
func (k Kind) InlineQuota() int { return [...]int{KindUser: 2048, KindGroup: 5120, KindRole: 10240}[k] }

// InlineName returns the name of an inline policy in denial explanations.
func InlineName(h Holder, name string) string { return h.Kind.String() + "_" + h.Name + "_" + name }

// MalformedPolicyDocument is the error reason for an invalid policy document.
const MalformedPolicyDocument errs.Reason = "MalformedPolicyDocument"

func checkPolicyName(s string) error {
	if len(s) == 0 || len(s) > MaxPolicyName {
		return invalid("The name of a policy must have 1 to %d characters.", MaxPolicyName)
	}
	if !nameText(s) {
		return invalid("The name of a policy must consist of letters, digits and the characters +=,.@_-")
	}
	return nil
}

// checkDocument returns an error if a document cannot be a new identity policy.
func (s *Service) checkDocument(ctx context.Context, document []byte, managed bool) error {
	if err := policy.CheckGrammar(document, managed); err != nil {
		return MalformedDocument(err)
	}
	_, err := s.parsePolicy(ctx, document, policy.Identity)
	return err
}

// parsePolicy parses a new document.
func (s *Service) parsePolicy(ctx context.Context, document []byte, kind policy.Kind) (*policy.Document, error) {
	doc, err := policy.ParseLeniently(document, kind, policy.Lenience{IAM: true})
	if err == nil {
		err = doc.CheckEnforceable(ctx)
	}
	if err != nil {
		return nil, MalformedDocument(err)
	}
	return doc, nil
}

// MalformedDocument converts an error of package policy. IAM's messages do not say which statement is at fault.
func MalformedDocument(err error) error {
	_, message, _ := strings.Cut(err.Error(), policy.ErrMalformed.Error()+": ")
	return errs.New(errs.Invalid, MalformedPolicyDocument, "%s", message)
}

// compactLen returns the length of a document without whitespace.
func compactLen(document []byte) int {
	n := len(document)
	for _, c := range document {
		if c == ' ' || c == '\t' || c == '\n' || c == '\r' {
			n--
		}
	}
	return n
}

func noPolicy(h Holder, name string) error {
	return errs.New(errs.NotFound, NoSuchEntity, "The %s policy with name %s cannot be found.", h.Kind, name).On(name)
}

// parseStored parses a document that was validated when it was stored, perhaps by an older version that accepted more.
// On an error it also returns a policy that denies everything, because the document may contain denials.
func parseStored(name string, document []byte, kind policy.Kind) (*policy.Document, error) {
	doc, err := policy.ParseLeniently(document, kind, policy.Lenience{Repeats: true, IAM: true})
	if err != nil {
		return wildcardPolicy(name, policy.Deny), err
	}
	doc.Name = name
	return doc, nil
}

// PutPolicy stores an inline policy. It replaces the policy of the same name.
func (s *Service) PutPolicy(ctx context.Context, h Holder, name string, document []byte) error {
	return s.PutPolicyWithin(ctx, h, name, document, MaxPolicyBytes)
}

// PutPolicyWithin is like PutPolicy, with a quota of bytes for all inline policies of the user, group or role.
func (s *Service) PutPolicyWithin(ctx context.Context, h Holder, name string, document []byte, quota int) error {
	tooLarge := errs.New(errs.Limit, LimitExceeded, "Maximum policy size of %d bytes exceeded for %s %s", quota, h.Kind,
		h.Name)
	if compactLen(document) > quota {
		return tooLarge
	}
	if err := cmp.Or(checkPolicyName(name), s.checkDocument(ctx, document, false)); err != nil {
		return err
	}
	return change(ctx, s, h, func(d *directory, b *kv.Batch, r record) error {
		h := r.common().holder()
		old, _ := d.inline(h, name)
		size := compactLen(document) - compactLen(old.Document)
		for _, p := range d.policies[h] {
			size += compactLen(p.Document)
		}
		if size > quota {
			return tooLarge
		}
		putPolicy(b, h, cmp.Or(old.Name, name), document)
		return checkNotOwner(r)
	})
}

func putPolicy(b *kv.Batch, h Holder, name string, document []byte) {
	b.Put(policyRow(h, name), schema.Encode(&policyRecord{
		Account: h.Account, Kind: uint8(h.Kind), Holder: h.Name, Name: name, Document: document,
		Changed: time.Now().Unix(),
	}))
}

// inline returns the inline policy with a name, ignoring case.
func (d *directory) inline(h Holder, name string) (found heldPolicy, err error) {
	for other, p := range d.policies[h] {
		// An exact match wins over names that differ only in case.
		if !isARN(other) && strings.EqualFold(other, name) && found.Name != name {
			found = p
		}
	}
	if found.Name == "" {
		return found, noPolicy(h, name)
	}
	return found, nil
}

func (p *policyRecord) public() Policy {
	return Policy{
		Holder: Holder{Kind(p.Kind), p.Account, p.Holder}, Name: p.Name, Document: string(p.Document),
		Changed: unixTime(p.Changed),
	}
}

// Policy returns an inline policy.
func (s *Service) Policy(_ context.Context, h Holder, name string) (Policy, error) {
	var absent error
	p, err := get(s, h, func(d *directory, r record) (p heldPolicy) {
		p, absent = d.inline(r.common().holder(), name)
		return p
	})
	if err := cmp.Or(err, absent); err != nil {
		return Policy{}, err
	}
	return p.public(), nil
}

// ListPolicies returns the inline policies of a user, group or role, sorted by name.
func (s *Service) ListPolicies(_ context.Context, h Holder) ([]Policy, error) {
	return get(s, h, func(d *directory, r record) (all []Policy) {
		for name, p := range d.policies[r.common().holder()] {
			if !isARN(name) {
				all = append(all, p.public())
			}
		}
		slices.SortFunc(all, func(a, b Policy) int { return strings.Compare(a.Name, b.Name) })
		return all
	})
}

// Documents returns the inline policies of an account, and the default versions of its own managed policies.
func (s *Service) Documents(_ context.Context, account string) (all []*policy.Document, err error) {
	d, err := s.cache.lock(account)
	if err != nil {
		return nil, err
	}
	defer s.cache.RUnlock()
	for _, r := range d.entities[scope{KindPolicy, account}] {
		all = append(all, r.(*managedRecord).doc)
	}
	for _, kind := range []Kind{KindUser, KindGroup, KindRole} {
		for _, r := range d.entities[scope{kind, account}] {
			all = append(all, r.common().doc) // the trust policy of a role
			for _, p := range d.policies[r.common().holder()] {
				all = append(all, p.doc)
			}
		}
	}
	all = slices.DeleteFunc(all, func(doc *policy.Document) bool { return doc == nil }) // attachments have no document
	slices.SortFunc(all, func(a, b *policy.Document) int { return strings.Compare(a.Name, b.Name) })
	return all, nil
}

// DeletePolicy deletes an inline policy.
func (s *Service) DeletePolicy(ctx context.Context, h Holder, name string) error {
	return change(ctx, s, h, func(d *directory, b *kv.Batch, r record) error {
		p, err := d.inline(r.common().holder(), name)
		b.Delete(policyRow(r.common().holder(), p.Name))
		return err
	})
}

func (d *directory) checkNoPolicies(h Holder) error {
	switch {
	case len(d.attached(h)) > 0:
		return inUse("must detach all policies first")
	case len(d.policies[h]) > 0:
		return inUse("must delete policies first")
	}
	return nil
}
