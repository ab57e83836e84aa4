// Package elb implements version 2012-06-01 of Elastic Load Balancing, for classic load balancers. Each action is a
// pair of functions. The first, in permissions.go or package elbserver, loads the resources and declares the required
// permissions. The second translates between the API model and core/services/balancer, which does the validation.
package elb

import (
	"fmt"

	"github.com/aureole-cloud/aureole/awsapi"
	"github.com/aureole-cloud/aureole/awsapi/elb/model"
	"github.com/aureole-cloud/aureole/awsapi/internal/elbserver"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/core/services/balancer"
)

type call = elbserver.Call

// Service returns the Classic Load Balancer API. Its tables are declared by ELBv2.
func Service() awsapi.Service { return awsapi.Service{Open: open} }

func open(env awsapi.Environment) (awshttp.Service, error) {
	actions := map[string]elbserver.Action{
		"AddTags":                             elbserver.Do(elbserver.OnNamed, addTags),
		"ApplySecurityGroupsToLoadBalancer":   elbserver.Do(elbserver.OnNamed, applySecurityGroupsToLoadBalancer),
		"AttachLoadBalancerToSubnets":         elbserver.Do(elbserver.OnNamed, attachLoadBalancerToSubnets),
		"ConfigureHealthCheck":                elbserver.Do(elbserver.OnNamed, configureHealthCheck),
		"CreateAppCookieStickinessPolicy":     elbserver.Do(elbserver.OnNamed, createAppCookieStickinessPolicy),
		"CreateLBCookieStickinessPolicy":      elbserver.Do(elbserver.OnNamed, createLBCookieStickinessPolicy),
		"CreateLoadBalancer":                  elbserver.Do(findNewBalancer, createLoadBalancer),
		"CreateLoadBalancerListeners":         elbserver.Do(elbserver.OnNamed, createLoadBalancerListeners),
		"CreateLoadBalancerPolicy":            elbserver.Do(findNewPolicy, createLoadBalancerPolicy),
		"DeleteLoadBalancer":                  elbserver.Do(elbserver.OnNamedIfExists, deleteLoadBalancer),
		"DeleteLoadBalancerListeners":         elbserver.Do(elbserver.OnNamed, deleteLoadBalancerListeners),
		"DeleteLoadBalancerPolicy":            elbserver.Do(elbserver.OnNamed, deleteLoadBalancerPolicy),
		"DeregisterInstancesFromLoadBalancer": elbserver.Do(elbserver.OnNamed, deregisterInstancesFromLoadBalancer),
		"DescribeAccountLimits":               elbserver.Describe(describeAccountLimits),
		"DescribeInstanceHealth":              elbserver.Describe(describeInstanceHealth),
		"DescribeLoadBalancerAttributes":      elbserver.Describe(describeLoadBalancerAttributes),
		"DescribeLoadBalancerPolicies":        elbserver.Describe(describeLoadBalancerPolicies),
		"DescribeLoadBalancerPolicyTypes":     elbserver.Describe(describeLoadBalancerPolicyTypes),
		"DescribeLoadBalancers":               elbserver.Describe(describeLoadBalancers),
		"DescribeTags":                        elbserver.Describe(describeTags),
		"DetachLoadBalancerFromSubnets":       elbserver.Do(elbserver.OnNamed, detachLoadBalancerFromSubnets),
		"DisableAvailabilityZonesForLoadBalancer": elbserver.Do(elbserver.OnNamed,
			disableAvailabilityZonesForLoadBalancer),
		"EnableAvailabilityZonesForLoadBalancer": elbserver.Do(elbserver.OnNamed,
			enableAvailabilityZonesForLoadBalancer),
		"ModifyLoadBalancerAttributes":      elbserver.Do(elbserver.OnNamed, modifyLoadBalancerAttributes),
		"RegisterInstancesWithLoadBalancer": elbserver.Do(elbserver.OnNamed, registerInstancesWithLoadBalancer),
		"RemoveTags":                        elbserver.Do(findTagged, removeTags),
		"SetLoadBalancerListenerSSLCertificate": elbserver.Do(elbserver.OnNamed,
			setLoadBalancerListenerSSLCertificate),
		"SetLoadBalancerPoliciesForBackendServer": elbserver.Do(elbserver.OnNamed,
			setLoadBalancerPoliciesForBackendServer),
		"SetLoadBalancerPoliciesOfListener": elbserver.Do(findListenerPolicies,
			setLoadBalancerPoliciesOfListener),
	}
	return elbserver.New(env.Config, env.LoadBalancers, elbserver.API{
		Version: "2012-06-01", Names: model.Actions(), Actions: actions, TagAction: tagAction,
		Paths: []string{"/services/LoadBalancing"}, // for compatibility with Eucalyptus
	})
}

func describeAccountLimits(
	c *call, _ *model.DescribeAccountLimitsInput, out *model.DescribeAccountLimitsOutput,
) (err error) {
	limit := func(name string, n int64) model.Limit { return model.Limit{Name: &name, Max: new(fmt.Sprint(n))} }
	out.Limits, out.NextMarker, err = elbserver.Page(c, []model.Limit{
		limit("classic-load-balancers", c.Limit(balancer.BalancerQuota)),
		limit("classic-listeners", balancer.MaxListeners),
		limit("classic-registered-instances", balancer.MaxTargets),
	}, func(l model.Limit) string { return *l.Name })
	return err
}
