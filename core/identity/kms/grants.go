package kms

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
)

var accountName = regexp.MustCompile(`^(?:([0-9]{12})|arn:aws:iam::([0-9]{12}):root)$`)

// AccountGrantee returns the grantee that is a whole account.
func AccountGrantee(account string) Grantee { return Grantee{ARN: "arn:aws:iam::" + account + ":root"} }

// NewGrantee returns the grantee for an account, or for the ARN of a user, a role or a session of a role that exists.
func NewGrantee(ctx context.Context, users *iam.Service, arn string) (Grantee, error) {
	if m := accountName.FindStringSubmatch(arn); m != nil {
		// Only one of the two groups has matched.
		return AccountGrantee(m[1] + m[2]), nil
	}
	ids, err := users.Named(ctx, &policy.Document{
		Statements: []policy.Statement{{Principal: &policy.PrincipalSet{AWS: []string{arn}}}},
	})
	if err != nil {
		return Grantee{}, err
	}
	id := ids[arn]
	if id == "" {
		return Grantee{}, errs.New(errs.Invalid, "InvalidArnException", "ARN does not refer to a valid principal: %s",
			arn)
	}
	return Grantee{arn, id}, nil
}

// Is reports whether the grantee is the principal, or the role of its session.
func (g Grantee) Is(p *iam.Principal) bool {
	// A grantee without an ID is a whole account.
	if g.ID == "" {
		return p.Root && g == AccountGrantee(p.AccountID)
	}
	// The UserID of a role session is ROLE-ID:SESSION.
	id, _, _ := strings.Cut(p.UserID, ":")
	account, _ := iam.SplitARN(g.ARN) // a paired region can reuse the id of a deleted user
	return id == g.ID && account == p.AccountID && (!strings.Contains(g.ARN, ":assumed-role/") || g.ARN == p.ARN)
}

// allows reports whether the operations and constraints of a grant cover a use, regardless of the caller.
func (g *Grant) allows(u *Use) bool {
	switch op := u.operation(); {
	case !slices.Contains(g.Operations, op):
		return false
	case op == "DescribeKey", op == "RetireGrant": // these operations have no encryption context
		return true
	// u.Grant is set only when the use creates another grant, which must be at least as constrained as g.
	case u.Grant == nil:
		return g.admits(u.Context)
	case slices.ContainsFunc(u.Grant.Operations, func(op string) bool { return !slices.Contains(g.Operations, op) }):
		return false // a grantee cannot grant more than it was granted
	case len(u.Grant.Equals) > 0:
		return g.admits(u.Grant.Equals)
	}
	return len(g.Equals) == 0 && g.admits(u.Grant.Subset)
}

// admits reports whether an encryption context meets the constraints of a grant.
func (g *Grant) admits(context map[string]string) bool {
	for name, want := range g.Subset {
		if have, ok := context[name]; !ok || have != want {
			return false
		}
	}
	return len(g.Equals) == 0 || maps.Equal(g.Equals, context)
}

// repeats reports whether g has a name and the same parameters as old.
func (g *Grant) repeats(old Grant) bool {
	return g.Name != "" && g.Name == old.Name && g.Grantee == old.Grantee && g.Retiring == old.Retiring &&
		g.Issuer == old.Issuer &&
		slices.Equal(g.Operations, old.Operations) && maps.Equal(g.Subset, old.Subset) &&
		maps.Equal(g.Equals, old.Equals)
}

// Grants returns the grants of the key. The caller must not change them.
func (k *Key) Grants() []Grant { return k.key.Grants }

// CheckGrant returns an error unless the operations and the constraints of a grant fit the type of the key.
func (k *Key) CheckGrant(g *Grant) error {
	for _, operation := range g.Operations {
		if !k.supports(operation) {
			return invalid("A key with the spec %s and the usage %s does not support the operation %s.", k.Spec,
				k.Usage, operation)
		}
	}
	if len(g.Subset)+len(g.Equals) > 0 && !k.IsSymmetric() {
		return invalid("A grant for a key with the spec %s cannot have an encryption context.", k.Spec)
	}
	return nil
}

// CreateGrant adds a grant to a key and returns its id. A grant with a name is created only once. The caller must
// have called CheckGrant.
func (s *Service) CreateGrant(ctx context.Context, of Key, g Grant) (string, error) {
	err := s.update(ctx, of, func(k *key) error {
		switch i := slices.IndexFunc(k.Grants, g.repeats); {
		case i >= 0:
			g.ID = k.Grants[i].ID
		case len(k.Grants) >= MaxGrants:
			return errs.New(errs.Limit, LimitExceeded, "A key can have at most %d grants.", MaxGrants)
		default:
			var id [32]byte
			rand.Read(id[:]) // never fails
			g.ID, g.Created = hex.EncodeToString(id[:]), time.Now().Unix()
			k.Grants = append(k.Grants, g)
		}
		return s.checkEnabled(k)
	})
	return g.ID, err
}

// DeleteGrant removes a grant from a key.
func (s *Service) DeleteGrant(ctx context.Context, of Key, id string) error {
	return s.update(ctx, of, func(k *key) error {
		i := slices.IndexFunc(k.Grants, func(g Grant) bool { return g.ID == id })
		if i < 0 {
			return notFound("Grant ID %s not found", id)
		}
		k.Grants = slices.Delete(k.Grants, i, i+1)
		return nil
	})
}
