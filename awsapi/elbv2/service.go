// Package elbv2 implements version 2015-12-01 of Elastic Load Balancing, for application and network load balancers.
// Each action is a pair of functions. The first, in permissions.go or package elbserver, loads the resources and
// declares the required permissions. The second translates between the API model and core/services/balancer, which does
// the validation.
package elbv2

import (
	"fmt"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi"
	"github.com/aureole-cloud/aureole/awsapi/elbv2/model"
	"github.com/aureole-cloud/aureole/awsapi/internal/elbserver"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/core/services/balancer"
)

type call = elbserver.Call

// Service returns ELBv2.
func Service() awsapi.Service {
	return awsapi.Service{Declaration: balancer.Declaration(), Open: open}
}

func open(env awsapi.Environment) (awshttp.Service, error) {
	actions := map[string]elbserver.Action{
		"AddListenerCertificates":        elbserver.Do(elbserver.OnNamed, addListenerCertificates),
		"AddTags":                        elbserver.Do(elbserver.OnNamed, addTags),
		"CreateListener":                 elbserver.Do(findNewListener, createListener),
		"CreateLoadBalancer":             elbserver.Do(findNewBalancer, createLoadBalancer),
		"CreateRule":                     elbserver.Do(findNewRule, createRule),
		"CreateTargetGroup":              elbserver.Do(findNewGroup, createTargetGroup),
		"DeleteListener":                 elbserver.Do(elbserver.OnNamed, deleteListener),
		"DeleteLoadBalancer":             elbserver.Do(elbserver.OnNamedIfExists, deleteLoadBalancer),
		"DeleteRule":                     elbserver.Do(elbserver.OnNamed, deleteRule),
		"DeleteTargetGroup":              elbserver.Do(elbserver.OnNamedIfExists, deleteTargetGroup),
		"DeregisterTargets":              elbserver.Do(elbserver.OnNamed, deregisterTargets),
		"DescribeAccountLimits":          elbserver.Describe(describeAccountLimits),
		"DescribeCapacityReservation":    elbserver.Describe(describeCapacityReservation),
		"DescribeListenerAttributes":     elbserver.Describe(describeListenerAttributes),
		"DescribeListenerCertificates":   elbserver.Describe(describeListenerCertificates),
		"DescribeListeners":              elbserver.Describe(describeListeners),
		"DescribeLoadBalancerAttributes": elbserver.Describe(describeLoadBalancerAttributes),
		"DescribeLoadBalancers":          elbserver.Describe(describeLoadBalancers),
		"DescribeRules":                  elbserver.Describe(describeRules),
		"DescribeSSLPolicies":            elbserver.Describe(describeSSLPolicies),
		"DescribeTags":                   elbserver.Describe(describeTags),
		"DescribeTargetGroupAttributes":  elbserver.Describe(describeTargetGroupAttributes),
		"DescribeTargetGroups":           elbserver.Describe(describeTargetGroups),
		"DescribeTargetHealth":           elbserver.Describe(describeTargetHealth),
		"ModifyListener":                 elbserver.Do(findListener, modifyListener),
		"ModifyListenerAttributes":       elbserver.Do(elbserver.OnNamed, modifyListenerAttributes),
		"ModifyLoadBalancerAttributes":   elbserver.Do(elbserver.OnNamed, modifyLoadBalancerAttributes),
		"ModifyRule":                     elbserver.Do(elbserver.OnNamed, modifyRule),
		"ModifyTargetGroup":              elbserver.Do(elbserver.OnNamed, modifyTargetGroup),
		"ModifyTargetGroupAttributes":    elbserver.Do(elbserver.OnNamed, modifyTargetGroupAttributes),
		"RegisterTargets":                elbserver.Do(elbserver.OnNamed, registerTargets),
		"RemoveListenerCertificates":     elbserver.Do(elbserver.OnNamed, removeListenerCertificates),
		"RemoveTags":                     elbserver.Do(elbserver.OnNamed, removeTags),
		"SetIpAddressType":               elbserver.Do(elbserver.OnNamed, setIPAddressType),
		"SetRulePriorities":              elbserver.Do(elbserver.OnNamed, setRulePriorities),
		"SetSecurityGroups":              elbserver.Do(elbserver.OnNamed, setSecurityGroups),
		"SetSubnets":                     elbserver.Do(elbserver.OnNamed, setSubnets),

		"CreateTrustStore":               elbserver.Do(findNewTrustStore, createTrustStore),
		"ModifyTrustStore":               elbserver.Do(elbserver.OnNamed, modifyTrustStore),
		"DeleteTrustStore":               elbserver.Do(elbserver.OnNamed, deleteTrustStore),
		"AddTrustStoreRevocations":       elbserver.Do(elbserver.OnNamed, addTrustStoreRevocations),
		"RemoveTrustStoreRevocations":    elbserver.Do(elbserver.OnNamed, removeTrustStoreRevocations),
		"DescribeTrustStores":            elbserver.Describe(describeTrustStores),
		"DescribeTrustStoreAssociations": elbserver.Describe(describeTrustStoreAssociations),
		"DescribeTrustStoreRevocations":  elbserver.Describe(describeTrustStoreRevocations),
	}
	return elbserver.New(env.Config, env.LoadBalancers, elbserver.API{
		Version: "2015-12-01", Names: model.Actions(), Actions: actions,
		TagAction: tagAction,
	})
}

// maxNamed limits the names or ARNs in a request.
const maxNamed = 20

// findAll returns the resources with the given ARNs.
func findAll(c *call, kind balancer.Kind, arns []string) ([]balancer.Resource, error) {
	if len(arns) > maxNamed {
		return nil, balancer.Invalid("At most %d ARNs can be specified", maxNamed)
	}
	return elbserver.Try(arns, func(arn string) (balancer.Resource, error) { return c.Find(kind, arn) })
}

// checkSelection returns an error if a request has more than one of the given parameters, or fewer than least.
func checkSelection(c *call, least int, members ...string) error {
	given := slices.DeleteFunc(c.Input().Names(), func(name string) bool { return !slices.Contains(members, name) })
	switch {
	case len(given) > 1:
		return balancer.Invalid("%s cannot be specified at the same time", strings.Join(given, " and "))
	case len(given) < least:
		return balancer.Invalid("You must specify either %s", strings.Join(members, " or "))
	case len(c.Input().Values("Names.member.*")) > maxNamed:
		return balancer.Invalid("At most %d names can be specified", maxNamed)
	}
	return nil
}

func describeAccountLimits(
	c *call, _ *model.DescribeAccountLimitsInput, out *model.DescribeAccountLimitsOutput,
) (err error) {
	limit := func(name string, n int64) model.Limit { return model.Limit{Name: &name, Max: new(fmt.Sprint(n))} }
	out.Limits, out.NextMarker, err = elbserver.Page(c, []model.Limit{
		limit("application-load-balancers", c.Limit(balancer.BalancerQuota)),
		limit("network-load-balancers", c.Limit(balancer.BalancerQuota)),
		limit("target-groups", c.Limit(balancer.GroupQuota)),
		limit("targets-per-target-group", balancer.MaxTargets),
		limit("listeners-per-application-load-balancer", balancer.MaxListeners),
		limit("listeners-per-network-load-balancer", balancer.MaxListeners),
		limit("rules-per-application-load-balancer", balancer.MaxRules),
		limit("certificates-per-application-load-balancer", balancer.MaxSNICertificates),
		limit("certificates-per-network-load-balancer", balancer.MaxSNICertificates),
		limit("condition-values-per-alb-rule", balancer.MaxConditionValues),
		limit("condition-wildcards-per-alb-rule", balancer.MaxWildcards),
		limit("target-groups-per-application-load-balancer", balancer.MaxGroups),
		limit("target-groups-per-action-on-application-load-balancer", balancer.MaxGroupsPerAction),
		limit("target-groups-per-action-on-network-load-balancer", balancer.MaxGroupsPerAction),
	}, func(l model.Limit) string { return *l.Name })
	return err
}
