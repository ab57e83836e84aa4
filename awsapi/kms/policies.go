package kms

import (
	"cmp"
	"context"
	"strconv"

	"github.com/aureole-cloud/aureole/awsapi/kms/model"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/kms"
)

// policyName is the name of the only policy of a key.
const policyName = "default"

func checkPolicyName(name string) error {
	if cmp.Or(name, policyName) != policyName {
		return errs.New(errs.NotFound, kms.NotFound, "No such policy exists")
	}
	return nil
}

func (s *service) getKeyPolicy(
	ctx context.Context, r *awsjson.Request, in *model.GetKeyPolicyRequest,
) (*model.GetKeyPolicyResponse, error) {
	k, err := s.key(ctx, r, in.KeyId, kms.Use{})
	if err != nil {
		return nil, err
	}
	return &model.GetKeyPolicyResponse{
		Policy: new(k.Policy()), PolicyName: new(policyName),
	}, checkPolicyName(in.PolicyName)
}

func (s *service) listKeyPolicies(
	ctx context.Context, r *awsjson.Request, in *model.ListKeyPoliciesRequest,
) (*model.ListKeyPoliciesResponse, error) {
	if _, err := s.key(ctx, r, in.KeyId, kms.Use{}); err != nil {
		return nil, err
	}
	items, next, err := page([]string{policyName}, func(name string) string { return name }, in.Marker, in.Limit)
	return &model.ListKeyPoliciesResponse{PolicyNames: items, NextMarker: next, Truncated: new(next != nil)}, err
}

func (s *service) putKeyPolicy(
	ctx context.Context, r *awsjson.Request, in *model.PutKeyPolicyRequest,
) (awsjson.None, error) {
	bypass := awsjson.Value(in.BypassPolicyLockoutSafetyCheck)
	f := bypassFacts(bypass)
	return s.change(ctx, r, in.KeyId, f, func(k kms.Key) error {
		later := k.Request(kms.Use{Principal: &r.Who, Action: r.Action, Facts: f})
		p, err := s.newPolicy(ctx, r, in.Policy, later, bypass)
		if err = cmp.Or(checkPolicyName(in.PolicyName), err); err != nil {
			return err
		}
		return s.keys.PutPolicy(ctx, k, p)
	})
}

func bypassFacts(bypass bool) facts {
	return facts{"kms:bypasspolicylockoutsafetycheck": {strconv.FormatBool(bypass)}}
}

// newPolicy validates a key policy. Unless bypass is set, the policy must allow the caller a later request that
// replaces it.
func (s *service) newPolicy(
	ctx context.Context, r *awsjson.Request, text string, later iam.Request, bypass bool,
) (kms.Policy, error) {
	p, err := kms.NewPolicy(ctx, s.iam, text)
	later.Principal = r.Who
	if err == nil && !bypass && s.iam.Authorize(ctx, p.Apply(later)) != nil {
		err = errs.New(errs.Invalid, kms.MalformedPolicy,
			"The new key policy will not allow you to update the key policy in the future.")
	}
	return p, err
}
