package elb

import (
	"cmp"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/elb/model"
	"github.com/aureole-cloud/aureole/awsapi/internal/elbserver"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/balancer"
)

func findNewBalancer(c *call, in *model.CreateAccessPointInput) error {
	arn := c.ARN("loadbalancer", *in.LoadBalancerName)
	c.RequireNewBalancer(arn, balancer.Classic, in.Scheme, in.SecurityGroups)
	return nil
}

func findNewPolicy(c *call, in *model.CreateLoadBalancerPolicyInput) error {
	named, err := c.FindNamed()
	keys := c.RequestKeys()
	for _, a := range in.PolicyAttributes {
		if value := opt.Value(a.AttributeValue); strings.HasPrefix(value, "ELBSecurityPolicy-") {
			keys.Add("securitypolicy", value)
		}
	}
	c.RequireOn(named, keys)
	return err
}

func findListenerPolicies(c *call, in *model.SetLoadBalancerPoliciesOfListenerInput) error {
	named, err := c.FindNamed()
	keys := c.RequestKeys()
	for _, name := range in.PolicyNames {
		p, _ := cmp.Or(c.Resource.Balancer, new(balancer.Balancer)).Policy(name) // the action reports the error
		if predefined := p.Value(balancer.ReferencePolicy); predefined != "" {
			keys.Add("securitypolicy", predefined)
		}
	}
	c.RequireOn(named, keys)
	return err
}

// findTagged finds the resources for RemoveTags, whose tags have only keys.
func findTagged(c *call, in *model.RemoveTagsInput) error {
	named, err := c.FindNamed()
	removed := opt.Map(in.Tags, func(t model.TagKeyOnly) string { return opt.Value(t.Key) })
	c.RequireOn(named, elbserver.Keys{"aws:tagkeys": removed})
	return err
}
