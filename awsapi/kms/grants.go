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
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/kms"
)

// maxConstraint is the length of a key or a value in the constraints of a grant.
const maxConstraint = 384

// grantUse returns what the caller needs permission for to create a grant.
func grantUse(in *model.CreateGrantRequest, issuer string) (kms.Use, error) {
	constraints := awsjson.Value(in.Constraints)
	g := &kms.Grant{
		Name: in.Name, Issuer: issuer, Operations: in.Operations,
		Subset: constraints.EncryptionContextSubset, Equals: constraints.EncryptionContextEquals,
	}
	u := kms.Use{Grant: g, Facts: facts{
		"kms:granteeprincipal": {in.GranteePrincipal}, "kms:grantoperations": in.Operations,
		"kms:grantisforawsresource": {"false"},
	}}
	if in.RetiringPrincipal != "" {
		u.Facts["kms:retiringprincipal"] = []string{in.RetiringPrincipal}
	}
	switch {
	case len(g.Subset) > 0 && len(g.Equals) > 0:
		return u, invalid("A grant has either EncryptionContextEquals or EncryptionContextSubset.")
	case len(g.Subset) > 0:
		u.Context, u.Facts["kms:grantconstrainttype"] = g.Subset, []string{"EncryptionContextSubset"}
	case len(g.Equals) > 0:
		u.Context, u.Facts["kms:grantconstrainttype"] = g.Equals, []string{"EncryptionContextEquals"}
	}
	for name, value := range u.Context {
		if max(len(name), len(value)) > maxConstraint {
			return u, invalid("The keys and values of a constraint have at most %d bytes.", maxConstraint)
		}
	}
	return u, nil
}

func (s *service) createGrant(
	ctx context.Context, r *awsjson.Request, in *model.CreateGrantRequest,
) (*model.CreateGrantResponse, error) {
	u, err := grantUse(in, r.Who.AccountID)
	if err != nil {
		return nil, err
	}
	k, err := s.key(ctx, r, in.KeyId, u)
	if err == nil {
		err = k.CheckGrant(u.Grant)
	}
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
	// The token only names the grant, and allows nothing. A grant is in force as soon as it is created, so all actions
	// ignore their member GrantTokens.
	token := base64.RawURLEncoding.EncodeToString([]byte(k.ARN + " " + id))
	return &model.CreateGrantResponse{GrantId: &id, GrantToken: &token}, err
}

// grantPage returns a page of the wanted grants of keys.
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
		GranteePrincipal: &g.Grantee.ARN, RetiringPrincipal: awsjson.Optional(g.Retiring.ARN),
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
	ctx context.Context, r *awsjson.Request, in *model.ListGrantsRequest,
) (*model.ListGrantsResponse, error) {
	k, err := s.key(ctx, r, in.KeyId, kms.Use{})
	if err != nil {
		return nil, err
	}
	return grantPage(in.Marker, in.Limit, func(g kms.Grant) bool {
		return cmp.Or(in.GrantId, g.ID) == g.ID && cmp.Or(in.GranteePrincipal, g.Grantee.ARN) == g.Grantee.ARN
	}, k)
}

func (s *service) listRetirableGrants(
	ctx context.Context, r *awsjson.Request, in *model.ListRetirableGrantsRequest,
) (*model.ListGrantsResponse, error) {
	if err := r.Authorize(ctx, iam.Request{}); err != nil {
		return nil, err
	}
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
	ctx context.Context, r *awsjson.Request, in *model.RevokeGrantRequest,
) (awsjson.None, error) {
	return s.change(ctx, r, in.KeyId, nil, func(k kms.Key) error {
		if _, err := grantOf(k, in.GrantId); err != nil || awsjson.Value(in.DryRun) {
			return orDryRun(err, in.DryRun)
		}
		return s.keys.DeleteGrant(ctx, k, in.GrantId)
	})
}

func grantOf(k kms.Key, id string) (kms.Grant, error) {
	for _, g := range k.Grants() {
		if g.ID == id {
			return g, nil
		}
	}
	return kms.Grant{}, errs.New(errs.NotFound, kms.NotFound, "Grant ID %s not found", id)
}

func (s *service) retireGrant(
	ctx context.Context, r *awsjson.Request, in *model.RetireGrantRequest,
) (none awsjson.None, _ error) {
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
	if err == nil {
		err = mayRetire(ctx, r, k, g)
	}
	if err != nil && k.Account != r.Who.AccountID {
		err = hidden(r, err)
	}
	if err = orDryRun(err, in.DryRun); err != nil {
		return none, err
	}
	return none, s.keys.DeleteGrant(ctx, k, g.ID)
}

// mayRetire returns an error unless the caller may retire a grant. The grant decides that, not the key policy. An
// account that the grant names can delegate the permission by its policies.
func mayRetire(ctx context.Context, r *awsjson.Request, k kms.Key, g kms.Grant) error {
	may := []kms.Grantee{g.Retiring, kms.AccountGrantee(g.Issuer)}
	if slices.Contains(g.Operations, "RetireGrant") {
		may = append(may, g.Grantee)
	}
	named := slices.ContainsFunc(may, func(g kms.Grantee) bool { return g.Is(&r.Who) })
	if !named && !slices.Contains(may, kms.AccountGrantee(r.Who.AccountID)) {
		return hidden(r, nil)
	}
	return r.Authorize(ctx, iam.Request{Resource: k.ARN, Granted: named})
}
