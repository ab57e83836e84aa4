package kms

import (
	"cmp"
	"context"
	"encoding/base64"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/awsapi/kms/model"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/kms"
)

// maxConstraint is the maximum length of a key or value in a grant constraint.
const maxConstraint = 384

// grantUse returns the permission needed to create a grant.
func grantUse(in *model.CreateGrantRequest, issuer string) (kms.Use, error) {
	constraints := opt.Value(in.Constraints)
	g := &kms.Grant{
		Name: in.Name, Issuer: issuer, Operations: in.Operations,
		Subset: constraints.EncryptionContextSubset, Equals: constraints.EncryptionContextEquals,
	}
	u := kms.Use{Grant: g, ContextKeys: conditionKeys{
		"kms:granteeprincipal": {in.GranteePrincipal}, "kms:grantoperations": in.Operations,
		"kms:grantisforawsresource": {"false"},
	}}
	if in.RetiringPrincipal != "" {
		u.ContextKeys["kms:retiringprincipal"] = []string{in.RetiringPrincipal}
	}
	switch {
	case len(g.Subset) > 0 && len(g.Equals) > 0:
		return u, invalid("A grant can have either EncryptionContextEquals or EncryptionContextSubset.")
	case len(g.Subset) > 0:
		u.Context, u.ContextKeys["kms:grantconstrainttype"] = g.Subset, []string{"EncryptionContextSubset"}
	case len(g.Equals) > 0:
		u.Context, u.ContextKeys["kms:grantconstrainttype"] = g.Equals, []string{"EncryptionContextEquals"}
	}
	for name, value := range u.Context {
		if max(len(name), len(value)) > maxConstraint {
			return u, invalid("The keys and values of a constraint can have at most %d bytes.", maxConstraint)
		}
	}
	return u, nil
}

func (s *service) findNewGrant(
	ctx context.Context, r *awsjson.Request, in *model.CreateGrantRequest,
) (call, error) {
	u, err := grantUse(in, r.Who.AccountID)
	if err != nil {
		return call{}, err
	}
	return s.key(ctx, r, in.KeyId, u)
}

func (s *service) createGrant(
	ctx context.Context, c call, in *model.CreateGrantRequest,
) (*model.CreateGrantResponse, error) {
	k, u := c.key, c.use
	err := k.CheckGrant(u.Grant)
	if err == nil {
		u.Grant.Grantee, err = kms.NewGrantee(ctx, s.iam, in.GranteePrincipal)
	}
	if err == nil && in.RetiringPrincipal != "" {
		u.Grant.Retiring, err = kms.NewGrantee(ctx, s.iam, in.RetiringPrincipal)
	}
	if err = orDryRun(err, in.DryRun); err != nil {
		return nil, err
	}
	id, err := s.keys.CreateGrant(ctx, k, *u.Grant)
	// The token only names the grant, and allows nothing. A grant is in effect as soon as it is created, so all actions
	// ignore their field GrantTokens.
	token := base64.RawURLEncoding.EncodeToString([]byte(k.ARN + " " + id))
	return &model.CreateGrantResponse{GrantId: &id, GrantToken: &token}, err
}

// grantPage returns a page of the given keys' grants, filtered by wanted.
func grantPage(
	marker string, limit *int, wanted func(kms.Grant) bool, of ...kms.Key,
) (*model.ListGrantsResponse, error) {
	var all []model.GrantListEntry
	for _, k := range of {
		for _, g := range k.Grants() {
			if wanted(g) {
				all = append(all, grantEntry(k, g))
			}
		}
	}
	items, next, err := page(all, func(g model.GrantListEntry) string { return *g.GrantId }, marker, limit)
	return &model.ListGrantsResponse{Grants: items, NextMarker: next, Truncated: new(next != nil)}, err
}

func grantEntry(k kms.Key, g kms.Grant) model.GrantListEntry {
	e := model.GrantListEntry{
		KeyId: &k.ARN, GrantId: &g.ID, Name: &g.Name, CreationDate: awsjson.Seconds(time.Unix(g.Created, 0)),
		GranteePrincipal: &g.Grantee.ARN, RetiringPrincipal: opt.NonZero(g.Retiring.ARN),
		IssuingAccount: new(kms.AccountGrantee(g.Issuer).ARN), Operations: g.Operations,
	}
	if len(g.Subset) > 0 {
		e.Constraints = &model.GrantConstraints{EncryptionContextSubset: g.Subset}
	} else if len(g.Equals) > 0 {
		e.Constraints = &model.GrantConstraints{EncryptionContextEquals: g.Equals}
	}
	return e
}

func (s *service) listGrants(
	ctx context.Context, c call, in *model.ListGrantsRequest,
) (*model.ListGrantsResponse, error) {
	k := c.key
	return grantPage(in.Marker, in.Limit, func(g kms.Grant) bool {
		return cmp.Or(in.GrantId, g.ID) == g.ID && cmp.Or(in.GranteePrincipal, g.Grantee.ARN) == g.Grantee.ARN
	}, k)
}

func (s *service) listRetirableGrants(
	ctx context.Context, r *awsjson.Request, in *model.ListRetirableGrantsRequest,
) (*model.ListGrantsResponse, error) {
	if f := strings.Split(in.RetiringPrincipal, ":"); len(f) < 6 || f[4] != r.Who.AccountID {
		return nil, errs.New(errs.Invalid, "InvalidArnException",
			"The retiring principal must be the ARN of a principal in your account.")
	}
	wanted := func(g kms.Grant) bool { return g.Retiring.ARN == in.RetiringPrincipal }
	of, err := s.keys.KeysRetirableBy(ctx, in.RetiringPrincipal)
	if err != nil {
		return nil, err
	}
	return grantPage(in.Marker, in.Limit, wanted, of...)
}

func (s *service) revokeGrant(
	ctx context.Context, c call, in *model.RevokeGrantRequest,
) (awsjson.None, error) {
	if _, err := grantOf(c.key, in.GrantId); err != nil || opt.Value(in.DryRun) {
		return awsjson.None{}, orDryRun(err, in.DryRun)
	}
	return awsjson.None{}, s.keys.DeleteGrant(ctx, c.key, in.GrantId)
}

func grantOf(k kms.Key, id string) (kms.Grant, error) {
	for _, g := range k.Grants() {
		if g.ID == id {
			return g, nil
		}
	}
	return kms.Grant{}, errs.New(errs.NotFound, kms.NotFound, "Grant ID %s not found", id)
}

func (s *service) findRetired(
	ctx context.Context, r *awsjson.Request, in *model.RetireGrantRequest,
) (none call, _ error) {
	if in.GrantToken != "" {
		text, err := base64.RawURLEncoding.DecodeString(in.GrantToken)
		if in.KeyId, in.GrantId, _ = strings.Cut(string(text), " "); err != nil || in.GrantId == "" {
			return none, errs.New(errs.Invalid, "InvalidGrantTokenException", "The grant token is not valid.")
		}
	} else if in.KeyId == "" || in.GrantId == "" {
		return none, invalid("Grant token OR (grant ID, key ID) must be specified")
	}
	k, err := s.find(ctx, r, in.KeyId)
	if err != nil {
		return none, err
	}
	g, err := grantOf(k, in.GrantId)
	if err != nil && k.Account != r.Who.AccountID {
		return none, crossAccountDenied(r, err)
	} else if err != nil {
		return none, err
	}
	return call{Request: r, key: k}, requireRetiring(r, k, g)
}

func (s *service) retireGrant(ctx context.Context, c call, in *model.RetireGrantRequest) (awsjson.None, error) {
	if err := orDryRun(nil, in.DryRun); err != nil {
		return awsjson.None{}, err
	}
	return awsjson.None{}, s.keys.DeleteGrant(ctx, c.key, in.GrantId)
}

// requireRetiring requires the permission to retire a grant. That permission comes from the grant itself, not from the
// key policy. An account that the grant names can delegate the permission by its policies.
func requireRetiring(r *awsjson.Request, k kms.Key, g kms.Grant) error {
	may := []kms.Grantee{g.Retiring, kms.AccountGrantee(g.Issuer)}
	if slices.Contains(g.Operations, "RetireGrant") {
		may = append(may, g.Grantee)
	}
	// The grant must name either the caller or the caller's account.
	named := slices.ContainsFunc(may, func(g kms.Grantee) bool { return g.Is(&r.Who) })
	if !named && !slices.Contains(may, kms.AccountGrantee(r.Who.AccountID)) {
		return crossAccountDenied(r, nil)
	}
	u := kms.Use{Principal: &r.Who, Action: r.Action}
	if len(g.Subset) > 0 {
		u.Context, u.ContextKeys = g.Subset, conditionKeys{"kms:grantconstrainttype": {"EncryptionContextSubset"}}
	} else if len(g.Equals) > 0 {
		u.Context, u.ContextKeys = g.Equals, conditionKeys{"kms:grantconstrainttype": {"EncryptionContextEquals"}}
	}
	keys := k.Request(u).Context
	foreign := k.Account != r.Who.AccountID // then the caller's own policies must allow it too
	q := iam.Request{Resource: k.ARN, ResourceAccount: k.Account, Context: keys, Granted: named || foreign}
	r.RequireOr(q, func(cause error) error {
		if foreign {
			return crossAccountDenied(r, cause)
		}
		return cause
	})
	return nil
}
