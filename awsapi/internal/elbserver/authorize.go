package elbserver

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/balancer"
)

const (
	prefix       = "elasticloadbalancing:"
	maxResources = 100 // per request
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
	{"TrustStoreArn", balancer.KindTrustStore},
}

// Named maps the ARNs of the resources in a request to their tags. A resource that does not exist maps to nil.
type Named map[string]balancer.Tags

// FindNamed sets c.Resource, and returns all resources that the request names. The error may say that one of them does
// not exist.
func (c *Call) FindNamed() (named Named, missing error) {
	named = Named{}
	for _, p := range resourceParameters {
		names := c.Input().Values(p.pattern)
		if len(names) > maxResources {
			return nil, balancer.Invalid("A request can name at most %d resources", maxResources)
		}
		for _, arn := range names {
			var err error
			if p.kind == classic {
				c.Resource, err = c.Classic(arn)
				arn = c.ARN("loadbalancer", arn)
			} else {
				c.Resource, err = c.Find(p.kind, arn)
			}
			named[arn], missing = nil, cmp.Or(missing, err)
			if err == nil {
				named[arn] = *c.Resource.Tags()
			}
		}
	}
	return named, missing
}

// RequireOn requires permission for the call's action on each named resource, or on "*" if there are none.
func (c *Call) RequireOn(named Named, keys Keys) {
	if len(named) == 0 {
		c.Require(iam.Request{Context: keys})
	}
	for _, arn := range slices.Sorted(maps.Keys(named)) {
		all := maps.Clone(keys)
		tags.AddResource(all, named[arn].Sorted(), "elasticloadbalancing")
		c.Require(iam.Request{Resource: arn, Context: all})
	}
}

// RequireTagging requires the permission to give the request's tags to a new resource. Its ARN has * for the random
// part.
func (c *Call) RequireTagging(arn string, keys Keys) {
	if c.RequestTags() != nil {
		keys = maps.Clone(keys)
		keys.Add("createaction", c.Action)
		c.Require(iam.Request{Action: prefix + "AddTags", Resource: arn, Context: keys})
	}
}

// RequireNew requires the permissions to create a top-level resource with the request's tags.
func (c *Call) RequireNew(arn string, keys Keys) {
	c.RequireOn(Named{arn: nil}, keys)
	c.RequireTagging(arn, keys)
}

// RequireNewBalancer is like RequireNew for a load balancer. If groups is empty, the condition key holds the default
// security group.
func (c *Call) RequireNewBalancer(arn string, t balancer.Type, scheme *string, groups []string) {
	keys := c.RequestKeys()
	keys.Add("scheme", opt.Or(scheme, Scheme(false)))
	if len(groups) == 0 {
		groups = c.DefaultSecurityGroups(t, keys[prefix+"subnet"])
	}
	if len(groups) > 0 {
		keys[prefix+"securitygroup"] = groups
	}
	c.RequireNew(arn, keys)
}

// OnNamed is a find function for [Do]. It loads the resources that the request names, and requires permission for the
// action on each.
func OnNamed[In any](c *Call, _ In) error {
	named, err := c.FindNamed()
	c.RequireOn(named, c.RequestKeys())
	return err
}

// OnNamedIfExists is like OnNamed for a deletion that succeeds if there is nothing to delete.
func OnNamedIfExists[In any](c *Call, in In) error {
	err := OnNamed(c, in)
	if c.gone = errs.KindOf(err) == errs.NotFound; c.gone {
		return nil
	}
	return err
}

// Keys holds the values of condition keys, by lower-case name.
type Keys map[string][]string

// Add adds values to an elasticloadbalancing condition key, such as "scheme".
func (k Keys) Add(name string, values ...string) {
	if len(values) > 0 {
		k[prefix+name] = append(slices.Clip(k[prefix+name]), values...)
	}
}

// RequestKeys returns the condition keys for the parameters that mean the same in all actions.
func (c *Call) RequestKeys() Keys {
	in, keys := c.Input(), Keys(tags.OfRequest(c.RequestTags()))
	if removed := in.Values("TagKeys.member.*"); removed != nil {
		keys["aws:tagkeys"] = removed
	}
	keys.Add("securitygroup", in.Values("SecurityGroups.member.*")...)
	keys.Add("subnet", slices.Concat(in.Values("Subnets.member.*"), in.Values("SubnetMappings.member.*.SubnetId"))...)
	defaults, _ := c.DefaultSubnets(in.Values("AvailabilityZones.member.*")) // the action reports the error
	for _, s := range defaults {
		keys.Add("subnet", s.ID)
	}
	keys.Add("listenerprotocol", opt.Map(in.Values("Listeners.member.*.Protocol"), strings.ToUpper)...)
	return keys
}
