package iam

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

// PrincipalRef refers to a principal in stored data, for work that the server does later on the principal's behalf.
// That work is authorized with the permissions that the principal has at that later time.
type PrincipalRef struct {
	AccountID string
	UserName  string
	UserID    string // distinguishes the user or role from a later one of the same name
	RoleName  string `json:",omitempty"` // instead of UserName
	Session   string `json:",omitempty"` // the session's policies and tags, which also restrict background work
}

// AccountRoot returns the principal for work that the server does on behalf of a whole account.
func AccountRoot(account string) Principal {
	return Principal{AccountID: account, UserID: account, ARN: "arn:aws:iam::" + account + ":root", Root: true}
}

// Ref returns a reference to the principal.
func (p *Principal) Ref() PrincipalRef {
	ref := PrincipalRef{AccountID: p.AccountID, UserName: p.UserName, UserID: p.UserID, RoleName: p.RoleName}
	if p.session != nil {
		ses := *p.session
		ses.Key, ses.Secret, ses.ParentProof, ses.SignIn = "", "", nil, nil // the work continues after signing out
		ref.Session = ses.encode()
	}
	return ref
}

// Principal returns the principal that a reference refers to, with its current data. If the principal was deleted, the
// error is of kind Denied.
func (s *Service) Principal(_ context.Context, ref PrincipalRef) (Principal, error) {
	if id, name, ok := strings.Cut(ref.UserID, ":"); ok && ref.Session == "" { // older references have only the role
		ref.Session = (&session{Parent: id, Name: name}).encode()
	}
	if ref.Session == "" {
		d, err := s.cache.lock(ref.AccountID)
		if err != nil {
			return Principal{}, err
		}
		defer s.cache.RUnlock()
		// A root's UserID is its account id, so a root is found by ARN.
		if r := cmp.Or(d.byID[ref.UserID], d.byARN["arn:aws:iam::"+ref.UserID+":root"]); r != nil &&
			(ref.AccountID == "" || r.common().Account == ref.AccountID) && d.accounts[ref.AccountID].Closed == 0 {
			return d.principal(r), nil
		}
	} else if ses, err := s.parseSession([]byte(ref.Session), ref.AccountID); err != nil {
		return Principal{}, err
	} else if ses != nil {
		if p, err := s.sessionPrincipal(ses); !errors.Is(err, ErrToken) {
			return p, err
		}
	}
	e := errs.New(errs.Denied, AccessDenied, "Access Denied")
	e.Err = deletedPrincipalError(ref)
	return Principal{}, e
}

// RequestKeys are the condition keys of a request, by lower-case name. They implement ContextKeys.
type RequestKeys map[string][]string

// Conditions implements ContextKeys.
func (k RequestKeys) Conditions() map[string][]string { return k }

// Author is the stored identity of the caller who configured background work.
type Author struct {
	Principal PrincipalRef
	// the request's condition keys, so that background work is subject to the same policy conditions
	Keys RequestKeys
}

// Author returns the principal with the condition keys of its request.
func (p *Principal) Author() Author {
	a := Author{Principal: p.Ref()}
	if p.ContextKeys != nil {
		a.Keys = p.ContextKeys.Conditions()
	}
	return a
}

// Resume is like [Service.Principal], and gives the principal the condition keys of the author's request, and a new
// [Budget]. So call Resume again for each round of work.
func (s *Service) Resume(ctx context.Context, a Author) (Principal, error) {
	p, err := s.Principal(ctx, a.Principal)
	p.ContextKeys, p.Budget = a.Keys, new(Budget)
	return p, err
}

// SerializePrincipal serializes a principal for DeserializePrincipal. The result stays valid after the session expires.
// It includes the request's condition keys, so deferred work cannot bypass a policy condition that applied to the
// request.
func (s *Service) SerializePrincipal(p *Principal) string {
	name := cmp.Or(p.Ref().Session, p.AccessKeyID)
	if p.ContextKeys == nil {
		return name
	}
	keys, _ := json.Marshal(p.ContextKeys.Conditions()) // encoding strings cannot fail
	return name + "\n" + string(keys)
}

// DeserializePrincipal returns the principal for a name that SerializePrincipal returned.
func (s *Service) DeserializePrincipal(ctx context.Context, name string) (Principal, error) {
	name, text, hasKeys := strings.Cut(name, "\n")
	p, err := s.deserializePrincipal(ctx, name)
	if err != nil || !hasKeys {
		return p, err
	}
	var keys RequestKeys
	if err := json.Unmarshal([]byte(text), &keys); err != nil {
		return Principal{}, fmt.Errorf("iam: condition keys of a stored principal: %w", err)
	}
	p.ContextKeys = keys
	return p, nil
}

func (s *Service) deserializePrincipal(ctx context.Context, name string) (Principal, error) {
	switch {
	// A session is stored as JSON. The default case is an access key id.
	case strings.HasPrefix(name, "{"):
		return s.Principal(ctx, PrincipalRef{Session: name})
	case strings.Contains(name, ":"): // from an older release: the id of a role and the name of the session
		return s.Principal(ctx, PrincipalRef{UserID: name})
	}
	c, err := s.Secret(ctx, name)
	return c.Principal, err
}

// deletedPrincipalError means that the principal of a reference was deleted.
type deletedPrincipalError PrincipalRef

func (e deletedPrincipalError) Error() string {
	return "the user or role " + cmp.Or(e.UserName, e.RoleName) + " of account " + e.AccountID +
		", who requested this, no longer exists"
}

// Principals returns the users of an account as principals. An empty account means all accounts.
func (s *Service) Principals(_ context.Context, account string) ([]Principal, error) {
	return list(s, KindUser, account, (*directory).principal)
}
