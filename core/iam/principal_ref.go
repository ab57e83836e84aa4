package iam

import (
	"cmp"
	"context"
	"strings"

	"github.com/aureole-cloud/aureole/core/errs"
)

// PrincipalRef refers to a principal in stored data, for work that the server does later on the principal's behalf.
// That work is authorized with the permissions that the principal has at that later time.
type PrincipalRef struct {
	AccountID string
	UserName  string
	UserID    string // distinguishes the user or role from a later one of the same name
	RoleName  string `json:",omitempty"` // instead of UserName
	Session   string `json:",omitempty"` // of a session: its policies and tags, which limit the work too
}

// Ref returns a reference to the principal.
func (p *Principal) Ref() PrincipalRef {
	ref := PrincipalRef{AccountID: p.AccountID, UserName: p.UserName, UserID: p.UserID, RoleName: p.RoleName}
	if p.session != nil {
		ses := *p.session
		ses.Key, ses.Secret = "", ""
		ref.Session = ses.encode()
	}
	return ref
}

// Principal returns the principal that a reference refers to, with its present data. If the principal was deleted, the
// error is of kind Denied.
func (s *Service) Principal(_ context.Context, ref PrincipalRef) (Principal, error) {
	if id, name, ok := strings.Cut(ref.UserID, ":"); ok && ref.Session == "" { // older references have only the role
		ref.Session = (&session{Parent: id, Name: name}).encode()
	}
	if ref.Session == "" {
		s.mu.RLock()
		defer s.mu.RUnlock()
		d := s.mu.dir
		if r := cmp.Or(d.byID[ref.UserID], d.byARN["arn:aws:iam::"+ref.UserID+":root"]); r != nil &&
			d.accounts[ref.AccountID].Closed == 0 {
			return d.principal(r), nil
		}
	} else if ses := s.parseSession([]byte(ref.Session)); ses != nil {
		if p, ok := s.sessionPrincipal(ses); ok {
			return p, nil
		}
	}
	e := errs.New(errs.Denied, AccessDenied, "Access Denied")
	e.Err = deletedPrincipalError(ref)
	return Principal{}, e
}

// Lasting returns a name for the principal that remains valid after its session, for LastingPrincipal.
func (p *Principal) Lasting() string { return cmp.Or(p.Ref().Session, p.AccessKeyID) }

// LastingPrincipal returns the principal for a name that Lasting returned.
func (s *Service) LastingPrincipal(ctx context.Context, name string) (Principal, error) {
	switch {
	case strings.HasPrefix(name, "{"):
		return s.Principal(ctx, PrincipalRef{Session: name})
	case strings.Contains(name, ":"): // from an older program: the id of a role and the name of the session
		return s.Principal(ctx, PrincipalRef{UserID: name})
	}
	c, err := s.Secret(ctx, name)
	return c.Principal, err
}

// deletedPrincipalError means that the principal of a reference was deleted.
type deletedPrincipalError PrincipalRef

func (e deletedPrincipalError) Error() string {
	return "the user or role " + cmp.Or(e.UserName, e.RoleName) + " of account " + e.AccountID +
		", who asked for this, does not exist any more"
}

// Principals returns the users of an account as principals. An empty account means all accounts.
func (s *Service) Principals(_ context.Context, account string) []Principal {
	return list(s, KindUser, account, (*directory).principal)
}
