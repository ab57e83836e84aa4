package kms

import (
	"cmp"
	"context"
	"strconv"

	"github.com/aureole-cloud/aureole/awsapi/kms/model"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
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
	ctx context.Context, c call, in *model.GetKeyPolicyRequest,
) (*model.GetKeyPolicyResponse, error) {
	k := c.key
	return &model.GetKeyPolicyResponse{
		Policy: new(k.Policy()), PolicyName: new(policyName),
	}, checkPolicyName(in.PolicyName)
}

func (s *service) listKeyPolicies(
	ctx context.Context, c call, in *model.ListKeyPoliciesRequest,
) (*model.ListKeyPoliciesResponse, error) {
	items, next, err := page([]string{policyName}, func(name string) string { return name }, in.Marker, in.Limit)
	return &model.ListKeyPoliciesResponse{PolicyNames: items, NextMarker: next, Truncated: new(next != nil)}, err
}

func (s *service) findPolicy(
	ctx context.Context, r *awsjson.Request, in *model.PutKeyPolicyRequest,
) (call, error) {
	return s.key(ctx, r, in.KeyId, kms.Use{ContextKeys: bypassConditionKeys(
		opt.Value(in.BypassPolicyLockoutSafetyCheck))})
}

func (s *service) putKeyPolicy(
	ctx context.Context, c call, in *model.PutKeyPolicyRequest,
) (awsjson.None, error) {
	if err := checkPolicyName(in.PolicyName); err != nil {
		return awsjson.None{}, err
	}
	later := c.key.Request(kms.Use{Principal: &c.Who, Action: c.Action, ContextKeys: c.use.ContextKeys})
	p, err := s.newPolicy(ctx, c.Who, in.Policy, later, opt.Value(in.BypassPolicyLockoutSafetyCheck))
	if err != nil {
		return awsjson.None{}, err
	}
	return awsjson.None{}, s.keys.PutPolicy(ctx, c.key, p)
}

func bypassConditionKeys(bypass bool) conditionKeys {
	return conditionKeys{"kms:bypasspolicylockoutsafetycheck": {strconv.FormatBool(bypass)}}
}

// newPolicy validates a key policy. Unless bypass is set, the policy must still let the caller replace it: later is
// that PutKeyPolicy request.
func (s *service) newPolicy(
	ctx context.Context, who iam.Principal, text string, later iam.Request, bypass bool,
) (kms.Policy, error) {
	p, err := kms.NewPolicy(ctx, s.iam, text)
	later.Principal = who
	if err == nil && !bypass && s.iam.Authorize(ctx, p.Apply(later)) != nil {
		err = errs.New(errs.Invalid, kms.MalformedPolicy,
			"The new key policy will not allow you to update the key policy in the future.")
	}
	return p, err
}
