// Package elb implements version 2012-06-01 of Elastic Load Balancing, for classic load balancers. An action is a
// function that translates between the API model and the records of core/services/balancer, which checks the records.
// Package elbserver authorizes the call and finds its balancer and the balancer's group.
package elb

import (
	"fmt"

	"github.com/aureole-cloud/aureole/awsapi/elb/model"
	"github.com/aureole-cloud/aureole/awsapi/internal/elbserver"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/queryserver"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/services/balancer"
)

type call = elbserver.Call

// New returns the server of the classic API.
func New(cfg awshttp.Config, balancers *balancer.Service) (*queryserver.Server, error) {
	actions := map[string]elbserver.Action{
		"AddTags":                                 elbserver.Do(addTags),
		"ApplySecurityGroupsToLoadBalancer":       elbserver.Do(applySecurityGroupsToLoadBalancer),
		"AttachLoadBalancerToSubnets":             elbserver.Do(attachLoadBalancerToSubnets),
		"ConfigureHealthCheck":                    elbserver.Do(configureHealthCheck),
		"CreateAppCookieStickinessPolicy":         elbserver.Do(createAppCookieStickinessPolicy),
		"CreateLBCookieStickinessPolicy":          elbserver.Do(createLBCookieStickinessPolicy),
		"CreateLoadBalancer":                      elbserver.Do(createLoadBalancer),
		"CreateLoadBalancerListeners":             elbserver.Do(createLoadBalancerListeners),
		"CreateLoadBalancerPolicy":                elbserver.Do(createLoadBalancerPolicy),
		"DeleteLoadBalancer":                      elbserver.Do(deleteLoadBalancer),
		"DeleteLoadBalancerListeners":             elbserver.Do(deleteLoadBalancerListeners),
		"DeleteLoadBalancerPolicy":                elbserver.Do(deleteLoadBalancerPolicy),
		"DeregisterInstancesFromLoadBalancer":     elbserver.Do(deregisterInstancesFromLoadBalancer),
		"DescribeAccountLimits":                   elbserver.Do(describeAccountLimits),
		"DescribeInstanceHealth":                  elbserver.Do(describeInstanceHealth),
		"DescribeLoadBalancerAttributes":          elbserver.Do(describeLoadBalancerAttributes),
		"DescribeLoadBalancerPolicies":            elbserver.Do(describeLoadBalancerPolicies),
		"DescribeLoadBalancerPolicyTypes":         elbserver.Do(describeLoadBalancerPolicyTypes),
		"DescribeLoadBalancers":                   elbserver.Do(describeLoadBalancers),
		"DescribeTags":                            elbserver.Do(describeTags),
		"DetachLoadBalancerFromSubnets":           elbserver.Do(detachLoadBalancerFromSubnets),
		"DisableAvailabilityZonesForLoadBalancer": elbserver.Do(disableAvailabilityZonesForLoadBalancer),
		"EnableAvailabilityZonesForLoadBalancer":  elbserver.Do(enableAvailabilityZonesForLoadBalancer),
		"ModifyLoadBalancerAttributes":            elbserver.Do(modifyLoadBalancerAttributes),
		"RegisterInstancesWithLoadBalancer":       elbserver.Do(registerInstancesWithLoadBalancer),
		"RemoveTags":                              elbserver.Do(removeTags),
		"SetLoadBalancerListenerSSLCertificate":   elbserver.Do(setLoadBalancerListenerSSLCertificate),
		"SetLoadBalancerPoliciesForBackendServer": elbserver.Do(setLoadBalancerPoliciesForBackendServer),
		"SetLoadBalancerPoliciesOfListener":       elbserver.Do(setLoadBalancerPoliciesOfListener),
	}
	return elbserver.New(cfg, balancers, elbserver.API{
		Version: "2012-06-01", Names: model.Actions(), Actions: actions,
		Paths: []string{"/services/LoadBalancing"}, // of Eucalyptus
	})
}

func describeAccountLimits(
	c *call, _ *model.DescribeAccountLimitsInput, out *model.DescribeAccountLimitsOutput,
) (err error) {
	limit := func(name string, n int64) model.Limit { return model.Limit{Name: &name, Max: new(fmt.Sprint(n))} }
	out.Limits, out.NextMarker, err = elbserver.Page(c, []model.Limit{
		limit("classic-load-balancers", c.Limit(quota.LoadBalancers)),
		limit("classic-listeners", balancer.MaxListeners),
		limit("classic-registered-instances", balancer.MaxTargets),
	}, func(l model.Limit) string { return *l.Name })
	return err
}
