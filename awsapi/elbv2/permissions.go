package elbv2

import (
	"cmp"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/elbv2/model"
	"github.com/aureole-cloud/aureole/awsapi/internal/elbserver"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/balancer"
)

func findNewBalancer(c *call, in *model.CreateLoadBalancerInput) error {
	t := balancer.Type(opt.Or(in.Type, string(balancer.Application)))
	arn := c.ARN("loadbalancer", t.Prefix()+*in.Name, "*")
	c.RequireNewBalancer(arn, t, in.Scheme, in.SecurityGroups)
	return nil
}

func findNewGroup(c *call, in *model.CreateTargetGroupInput) error {
	c.RequireNew(c.ARN("targetgroup", *in.Name, "*"), c.RequestKeys())
	return nil
}

func findNewListener(c *call, in *model.CreateListenerInput) error {
	named, err := c.FindNamed()
	keys := listenerKeys(c, in.Protocol, in.SslPolicy)
	c.RequireOn(named, keys)
	c.RequireTagging(strings.Replace(*in.LoadBalancerArn, ":loadbalancer/", ":listener/", 1)+"/*", keys)
	return err
}

func findListener(c *call, in *model.ModifyListenerInput) error {
	named, err := c.FindNamed()
	c.RequireOn(named, listenerKeys(c, in.Protocol, in.SslPolicy))
	return err
}

// listenerKeys returns the IAM condition keys for the protocol and the security policy that a listener will have.
func listenerKeys(c *call, givenProtocol, givenPolicy *string) elbserver.Keys {
	keys, old := c.RequestKeys(), opt.Value(c.Resource.Listener)
	protocol := cmp.Or(balancer.Protocol(opt.Value(givenProtocol)), old.Protocol)
	keys.Add("listenerprotocol", string(protocol))
	if protocol.IsSecure() {
		keys.Add("securitypolicy", cmp.Or(opt.Value(givenPolicy), old.TLS.Name, balancer.DefaultTLSPolicy))
	}
	return keys
}

func findNewRule(c *call, in *model.CreateRuleInput) error {
	err := elbserver.OnNamed(c, in)
	c.RequireTagging(strings.Replace(*in.ListenerArn, ":listener/", ":listener-rule/", 1)+"/*", c.RequestKeys())
	return err
}
