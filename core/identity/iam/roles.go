package iam

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
)

// Role limits.
const (
	MaxTrustBytes  = 2048 // maximum size of a trust policy, without whitespace
	DefaultSession = 3600 // seconds
	MaxSession     = 43200
)

// Role is an identity with its own policies, which other principals assume temporarily.
type Role struct {
	Entity
	Description string
	Trust       string // policy that says who may assume the role, as JSON
	MaxSession  int    // maximum length of a session in seconds

	named map[string]string // for updateNames
}

// RoleOptions holds the optional parameters of CreateRole.
type RoleOptions struct {
	Options
	Description string
	MaxSession  int // 0 means DefaultSession
}

// checkTrust returns an error if a document cannot be a trust policy, or else the ids of the users and roles that it
// names.
func (s *Service) checkTrust(ctx context.Context, document []byte) (map[string]string, error) {
	malformed := func(format string, args ...any) (map[string]string, error) {
		return nil, errs.New(errs.Invalid, MalformedPolicyDocument, format, args...)
	}
	doc, err := s.parsePolicy(ctx, document, policy.Trust)
	if err != nil {
		return nil, err
	}
	for _, st := range doc.Statements {
		switch { // checked here and not in the parser, which must still accept stored documents
		case st.NotPrincipal:
			return malformed("Has prohibited field NotPrincipal")
		case len(st.Principal.Canonical) > 0:
			return malformed("Invalid principal in policy: CanonicalUser")
		case slices.ContainsFunc(st.Actions, func(a string) bool {
			return !strings.HasPrefix(strings.ToLower(a), "sts:")
		}):
			return malformed("AssumeRole policy may only specify STS AssumeRole actions.")
		}
		for _, name := range slices.Concat(st.Principal.Service, st.Principal.Federated) {
			if name == "" || strings.ContainsAny(name, "*?") {
				return malformed("Invalid principal in policy: %q", name)
			}
		}
	}
	if compactLen(document) > MaxTrustBytes {
		return nil, overQuota("ACLSizePerRole", MaxTrustBytes)
	}
	ids, absent, err := s.cache.named(doc)
	if absent != "" {
		return malformed(`Invalid principal in policy: "AWS":%q`, absent)
	}
	return ids, err
}

func (r *roleRecord) check() error {
	if r.MaxSession < DefaultSession || r.MaxSession > MaxSession {
		return invalid("The maximum session duration of a role must be %d to %d seconds.", DefaultSession, MaxSession)
	}
	return checkDescription(r.Description)
}

// CreateRole creates a role in an account.
func (s *Service) CreateRole(ctx context.Context, account, name string, trust []byte, o RoleOptions) (Role, error) {
	named, err := s.checkTrust(ctx, trust)
	r := &roleRecord{
		Description: o.Description, Trust: trust, MaxSession: cmp.Or(o.MaxSession, DefaultSession), Named: named,
	}
	if err = cmp.Or(r.check(), checkRolePath(o.Path), err); err == nil {
		err = s.create(ctx, Holder{KindRole, account, name}, o.Options, r)
	}
	return Role{r.entity(), r.Description, string(trust), r.MaxSession, nil}, err
}

// Role returns a role by its name or ARN.
func (s *Service) Role(_ context.Context, account, name string) (Role, error) {
	r, err := get(s, Holder{KindRole, account, name}, (*directory).role)
	if err == nil {
		err = r.updateNames(s)
	}
	return r, err
}

// ListRoles returns the roles of an account, sorted by name.
func (s *Service) ListRoles(_ context.Context, account string) ([]Role, error) {
	all, err := list(s, KindRole, account, (*directory).role)
	for i := 0; i < len(all) && err == nil; i++ {
		err = all[i].updateNames(s)
	}
	return all, err
}

// UpdateRole changes the description and the maximum session length of a role. A nil argument leaves its field
// unchanged.
func (s *Service) UpdateRole(ctx context.Context, h Holder, description *string, maxSession *int) error {
	return updateMetadata(ctx, s, h, func(r *roleRecord) error {
		// A service-linked role's description may change, but not its session length.
		if err := checkNotLinked(r); err != nil && maxSession != nil && *maxSession != r.MaxSession {
			return err
		}
		r.Description, r.MaxSession = *cmp.Or(description, &r.Description), *cmp.Or(maxSession, &r.MaxSession)
		return r.check()
	})
}

// SetTrust replaces the trust policy of a role. Existing sessions remain valid.
func (s *Service) SetTrust(ctx context.Context, account, name string, trust []byte) error {
	named, err := s.checkTrust(ctx, trust)
	if err != nil {
		return err
	}
	return update(ctx, s, Holder{KindRole, account, name}, func(_ *directory, r *roleRecord) error {
		r.Trust, r.Named = trust, named
		return nil
	})
}

func (d *directory) role(r *roleRecord) Role {
	return Role{r.entity(), r.Description, string(r.Trust), r.MaxSession, r.Named}
}

// updateNames updates the trust policy with the current names of its principals. They may be in other accounts, so the
// cache must not be locked. r may be nil.
func (r *Role) updateNames(s *Service) (err error) {
	if r != nil {
		r.Trust, err = s.WithCurrentNames(r.Trust, r.named)
		r.named = nil
	}
	return err
}
