package elb

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/aureole-cloud/aureole/awsapi/elb/model"
	"github.com/aureole-cloud/aureole/awsapi/internal/elbserver"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/balancer"
)

func addPolicy(c *call, name, policyType string, attributes ...balancer.Pair) error {
	// The transaction validates and saves changes to c.Resource when the action returns.
	return c.Resource.Balancer.AddPolicy(balancer.Policy{Name: name, Type: policyType, Attributes: attributes})
}

func createLoadBalancerPolicy(
	c *call, in *model.CreateLoadBalancerPolicyInput, _ *model.CreateLoadBalancerPolicyOutput,
) error {
	attributes := opt.Map(in.PolicyAttributes, func(a model.PolicyAttribute) balancer.Pair {
		return balancer.Pair{Key: opt.Value(a.AttributeName), Value: opt.Value(a.AttributeValue)}
	})
	return addPolicy(c, *in.PolicyName, *in.PolicyTypeName, attributes...)
}

func createAppCookieStickinessPolicy(
	c *call, in *model.CreateAppCookieStickinessPolicyInput, _ *model.CreateAppCookieStickinessPolicyOutput,
) error {
	return addPolicy(c, *in.PolicyName, balancer.AppCookiePolicy,
		balancer.Pair{Key: balancer.CookieName, Value: *in.CookieName})
}

func createLBCookieStickinessPolicy(
	c *call, in *model.CreateLBCookieStickinessPolicyInput, _ *model.CreateLBCookieStickinessPolicyOutput,
) error {
	return addPolicy(c, *in.PolicyName, balancer.BalancerCookiePolicy,
		balancer.Pair{Key: balancer.CookieLifetime, Value: fmt.Sprint(opt.Value(in.CookieExpirationPeriod))})
}

func deleteLoadBalancerPolicy(
	c *call, in *model.DeleteLoadBalancerPolicyInput, _ *model.DeleteLoadBalancerPolicyOutput,
) error {
	return c.Resource.Balancer.RemovePolicy(*in.PolicyName)
}

func setLoadBalancerPoliciesOfListener(
	c *call, in *model.SetLoadBalancerPoliciesOfListenerInput, _ *model.SetLoadBalancerPoliciesOfListenerOutput,
) error {
	l, err := c.Resource.Balancer.ListenerOn(*in.LoadBalancerPort)
	if err == nil {
		l.Backend.Policies = in.PolicyNames
	}
	return err
}

func setLoadBalancerPoliciesForBackendServer(
	c *call, in *model.SetLoadBalancerPoliciesForBackendServerInput,
	_ *model.SetLoadBalancerPoliciesForBackendServerOutput,
) error {
	return c.Resource.Balancer.SetBackendPolicies(*in.InstancePort, in.PolicyNames)
}

func describeLoadBalancerPolicies(
	c *call, in *model.DescribeLoadBalancerPoliciesInput, out *model.DescribeLoadBalancerPoliciesOutput,
) (err error) {
	b := c.Resource.Balancer
	// Without a load balancer name, describe the predefined policies.
	if b == nil {
		b = &balancer.Balancer{Policies: opt.Map(balancer.TLSPolicies(), balancer.TLSPolicy.Classic)}
	}
	all := b.Policies
	if len(in.PolicyNames) > 0 {
		all, err = elbserver.Try(distinct(in.PolicyNames), b.Policy)
	}
	out.PolicyDescriptions = opt.Map(all, func(p balancer.Policy) model.PolicyDescription {
		attributes := opt.Map(p.Attributes, func(a balancer.Pair) model.PolicyAttributeDescription {
			return model.PolicyAttributeDescription{AttributeName: &a.Key, AttributeValue: &a.Value}
		})
		return model.PolicyDescription{
			PolicyName: &p.Name, PolicyTypeName: &p.Type, PolicyAttributeDescriptions: attributes,
		}
	})
	return err
}

func distinct(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }

func describeLoadBalancerPolicyTypes(
	_ *call, in *model.DescribeLoadBalancerPolicyTypesInput, out *model.DescribeLoadBalancerPolicyTypesOutput,
) (err error) {
	all := balancer.PolicyTypes()
	if len(in.PolicyTypeNames) > 0 {
		all, err = elbserver.Try(distinct(in.PolicyTypeNames), balancer.PolicyTypeNamed)
	}
	out.PolicyTypeDescriptions = opt.Map(all, func(t balancer.PolicyType) model.PolicyTypeDescription {
		cardinality := "ZERO_OR_ONE"
		if t.Required {
			cardinality = "ONE"
		}
		attributes := opt.Map(t.Attributes, func(a balancer.Pair) model.PolicyAttributeTypeDescription {
			return model.PolicyAttributeTypeDescription{
				AttributeName: &a.Key, AttributeType: &a.Value, Cardinality: &cardinality,
			}
		})
		return model.PolicyTypeDescription{
			PolicyTypeName: &t.Name, Description: &t.Description, PolicyAttributeTypeDescriptions: attributes,
		}
	})
	return err
}

func encodePolicyNames(b *balancer.Balancer) *model.Policies {
	out := &model.Policies{
		AppCookieStickinessPolicies: []model.AppCookieStickinessPolicy{},
		LBCookieStickinessPolicies:  []model.LBCookieStickinessPolicy{}, OtherPolicies: []string{},
	}
	for _, p := range b.Policies {
		switch p.Type {
		case balancer.AppCookiePolicy:
			out.AppCookieStickinessPolicies = append(out.AppCookieStickinessPolicies,
				model.AppCookieStickinessPolicy{PolicyName: &p.Name, CookieName: new(p.Value(balancer.CookieName))})
		case balancer.BalancerCookiePolicy:
			seconds, _ := strconv.ParseInt(p.Value(balancer.CookieLifetime), 10, 64) // may be absent
			out.LBCookieStickinessPolicies = append(out.LBCookieStickinessPolicies,
				model.LBCookieStickinessPolicy{PolicyName: &p.Name, CookieExpirationPeriod: opt.NonZero(seconds)})
		default:
			out.OtherPolicies = append(out.OtherPolicies, p.Name)
		}
	}
	return out
}
