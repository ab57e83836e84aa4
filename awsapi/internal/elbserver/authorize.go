package elbserver

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/services/balancer"
)

const (
	prefix       = "elasticloadbalancing:"
	maxResources = 100 // of a request
)

// resourceParameter is a parameter that names a resource of a call. Without a kind, any ARN is allowed.
type resourceParameter struct {
	pattern string
	kind    balancer.Kind
}

const classic balancer.Kind = "classic" // named without an ARN

var resourceParameters = [...]resourceParameter{
	{"LoadBalancerArn", balancer.KindBalancer}, {"ListenerArn", balancer.KindListener}, {"RuleArn", balancer.KindRule},
	{"TargetGroupArn", balancer.KindGroup}, {"LoadBalancerName", classic}, {"LoadBalancerNames.member.*", classic},
	{"ResourceArns.member.*", ""}, {"RulePriorities.member.*.RuleArn", balancer.KindRule},
}

// authorize sets c.Resource, and returns an error unless the policies allow the call. missing says that a resource
// does not exist, which only a caller with the permission may learn.
func (c *Call) authorize(ctx context.Context) (missing, _ error) {
	resources, created := map[string]balancer.Tags{}, c.createdARN()
	for _, p := range resourceParameters {
		names := c.Input().Values(p.pattern)
		if len(names) > maxResources {
			return nil, balancer.Invalid("A request can name at most %d resources", maxResources)
		}
		for _, arn := range names {
			var err error
			if p.kind != classic {
				c.Resource, err = c.Find(p.kind, arn)
			} else if c.Action != "CreateLoadBalancer" {
				c.Resource, err = c.Classic(arn)
				arn = c.ARN("loadbalancer", arn)
			} else {
				continue
			}
			if resources[arn], missing = nil, cmp.Or(missing, err); err == nil {
				resources[arn] = *c.Resource.Tags()
			}
		}
	}
	if c.reads() || len(resources) == 0 { // as at AWS, descriptions have no resource
		resources = map[string]balancer.Tags{cmp.Or(created, "*"): nil}
	}
	keys := c.conditionKeys()
	for _, arn := range slices.Sorted(maps.Keys(resources)) {
		if err := c.may(ctx, c.Action, arn, resources[arn], keys); err != nil {
			return nil, err
		}
	}
	if created == "" || c.RequestTags() == nil {
		return missing, nil
	}
	keys[prefix+"createaction"] = []string{c.Action}
	return missing, c.may(ctx, "AddTags", created, nil, keys)
}

func (c *Call) may(ctx context.Context, action, arn string, tags balancer.Tags, keys map[string][]string) error {
	keys = maps.Clone(keys)
	for key, value := range tags {
		iam.AddTagCondition(keys, "aws:resourcetag/", key, value)
		iam.AddTagCondition(keys, prefix+"resourcetag/", key, value)
	}
	return c.cfg.IAM.Authorize(ctx, iam.Request{Principal: c.Who, Action: prefix + action, Resource: arn,
		Context: keys})
}

// createdARN returns the ARN of the resource that the call creates, with * for its random part, or "".
func (c *Call) createdARN() string {
	in := c.Input()
	switch c.Action {
	case "CreateLoadBalancer":
		if name := in.Get("LoadBalancerName"); name != "" {
			return c.ARN("loadbalancer", name)
		}
		t := cmp.Or(balancer.Type(in.Get("Type")), balancer.Application)
		return c.ARN("loadbalancer", t.Prefix()+in.Get("Name"), "*")
	case "CreateTargetGroup":
		return c.ARN("targetgroup", in.Get("Name"), "*")
	case "CreateListener":
		return strings.Replace(in.Get("LoadBalancerArn"), ":loadbalancer/", ":listener/", 1) + "/*"
	case "CreateRule":
		return strings.Replace(in.Get("ListenerArn"), ":listener/", ":listener-rule/", 1) + "/*"
	}
	return ""
}

// conditionKeys returns the keys of the request. They include the defaults that the action applies, so that leaving a
// parameter out does not evade a Deny.
func (c *Call) conditionKeys() map[string][]string {
	in, keys := c.Input(), c.ConditionKeys(c.cfg.Region)
	add := func(key string, values ...string) {
		if len(values) > 0 {
			keys[key] = append(keys[key], values...)
		}
	}
	add("aws:tagkeys", in.Values("TagKeys.member.*")...)
	for _, t := range c.RequestTags() {
		if add("aws:tagkeys", t.Key); c.Action != "RemoveTags" {
			iam.AddTagCondition(keys, "aws:requesttag/", t.Key, t.Value)
		}
	}
	add(prefix+"securitygroup", in.Values("SecurityGroups.member.*")...)
	add(prefix+"subnet", slices.Concat(in.Values("Subnets.member.*"), in.Values("SubnetMappings.member.*.SubnetId"))...)
	defaults, _ := c.DefaultSubnets(in.Values("AvailabilityZones.member.*")) // the action reports the error
	for _, s := range defaults {
		add(prefix+"subnet", s.ID)
	}
	for _, p := range in.Values("Listeners.member.*.Protocol") {
		add(prefix+"listenerprotocol", strings.ToUpper(p))
	}
	switch r := c.Resource; c.Action {
	case "CreateLoadBalancer":
		add(prefix+"scheme", cmp.Or(in.Get("Scheme"), Scheme(false)))
	case "CreateListener", "ModifyListener":
		old := cmp.Or(r.Listener, new(balancer.Listener))
		protocol := cmp.Or(balancer.Protocol(in.Get("Protocol")), old.Protocol)
		if add(prefix+"listenerprotocol", string(protocol)); protocol.IsSecure() {
			add(prefix+"securitypolicy", cmp.Or(in.Get("SslPolicy"), old.TLS.Name, balancer.DefaultTLSPolicy))
		}
	case "CreateLoadBalancerPolicy":
		for _, value := range in.Values("PolicyAttributes.member.*.AttributeValue") {
			if strings.HasPrefix(value, "ELBSecurityPolicy-") {
				add(prefix+"securitypolicy", value)
			}
		}
	case "SetLoadBalancerPoliciesOfListener":
		for _, name := range in.Values("PolicyNames.member.*") {
			p, _ := cmp.Or(r.Balancer, new(balancer.Balancer)).Policy(name) // the action reports the error
			if predefined := p.Value(balancer.ReferencePolicy); predefined != "" {
				add(prefix+"securitypolicy", predefined)
			}
		}
	}
	return keys
}
