package elb

import (
	"cmp"
	"maps"
	"slices"

	"github.com/aureole-cloud/aureole/awsapi/elb/model"
	"github.com/aureole-cloud/aureole/awsapi/internal/elbserver"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/balancer"
)

func createLoadBalancer(c *call, in *model.CreateAccessPointInput, out *model.CreateAccessPointOutput) error {
	internal := opt.Value(in.Scheme) == "internal"
	switch {
	// Any value other than the two schemes fails this round trip.
	case in.Scheme != nil && *in.Scheme != elbserver.Scheme(internal):
		return balancer.Refuse("InvalidScheme", "The scheme must be 'internal' or 'internet-facing'")
	case (len(in.Subnets) == 0) == (len(in.AvailabilityZones) == 0):
		return balancer.Invalid("Either AvailabilityZones or Subnets must be specified")
	}
	b, err := c.NewBalancer(balancer.Classic, *in.LoadBalancerName, internal)
	if err != nil {
		return err
	}
	defaults, err := c.DefaultSubnets(in.AvailabilityZones)
	if err != nil {
		return err
	}
	if err := c.SetSubnets(b, append(defaults, elbserver.Subnets(in.Subnets)...)); err != nil {
		return err
	}
	if err := c.SetSecurityGroups(b, in.SecurityGroups); err != nil {
		return err
	}
	if err := c.TagNew(&b.Tags); err != nil {
		return err
	}
	if err := addListeners(c, b, in.Listeners); err != nil {
		return err
	}
	b, err = c.CreateBalancer(b)
	c.AfterCommit = func() { out.DNSName = new(c.DNSName(b)) }
	return err
}

func deleteLoadBalancer(c *call, _ *model.DeleteAccessPointInput, _ *model.DeleteAccessPointOutput) error {
	return c.DeleteBalancer(c.Resource.Balancer)
}

func describeLoadBalancers(
	c *call, in *model.DescribeAccessPointsInput, out *model.DescribeAccessPointsOutput,
) (err error) {
	var names []string
	if len(in.LoadBalancerNames) > 0 {
		names, out.NextMarker, err = elbserver.Page(c, in.LoadBalancerNames, func(name string) string { return name })
	} else {
		var all []*balancer.Balancer
		all, out.NextMarker, err = elbserver.List(c, c.ClassicBalancers)
		names = opt.Map(all, (*balancer.Balancer).Name)
	}
	if err != nil {
		return err
	}
	// Try maps a function over a slice, stopping at the first error.
	out.LoadBalancerDescriptions, err = elbserver.Try(names, func(name string) (model.LoadBalancerDescription, error) {
		return describe(c, name)
	})
	return err
}

func describe(c *call, name string) (out model.LoadBalancerDescription, _ error) {
	r, err := c.Classic(name)
	if err != nil {
		return out, err
	}
	b := r.Balancer
	instances, err := encodeInstances(c, r.Group)
	listeners, err2 := encodeListeners(c, b)
	out = model.LoadBalancerDescription{
		LoadBalancerName: &name, DNSName: new(c.DNSName(b)), CanonicalHostedZoneNameID: new(elbserver.HostedZone),
		ListenerDescriptions: listeners, Policies: encodePolicyNames(b), Instances: instances, VPCId: &b.VPC,
		AvailabilityZones: zonesOf(b), Subnets: subnetsOf(b), HealthCheck: encodeHealthCheck(r.Group.Check),
		SecurityGroups: b.Groups, CreatedTime: &b.Created, Scheme: new(elbserver.Scheme(b.Internal)),
		SourceSecurityGroup: &model.SourceSecurityGroup{OwnerAlias: &b.Account, GroupName: new(c.SecurityGroupName(b))},
	}
	out.BackendServerDescriptions = opt.Map(slices.Sorted(maps.Keys(b.BackendPolicies)),
		func(port int) model.BackendServerDescription {
			return model.BackendServerDescription{InstancePort: &port, PolicyNames: b.BackendPolicies[port]}
		})
	if !b.Internal {
		out.CanonicalHostedZoneName = out.DNSName
	}
	return out, cmp.Or(err, err2)
}

func zonesOf(b *balancer.Balancer) []string {
	return opt.Map(b.Subnets, func(s balancer.Subnet) string { return s.Zone })
}

func subnetsOf(b *balancer.Balancer) []string {
	return opt.Map(b.Subnets, func(s balancer.Subnet) string { return s.ID })
}

func applySecurityGroupsToLoadBalancer(
	c *call, in *model.ApplySecurityGroupsToLoadBalancerInput, out *model.ApplySecurityGroupsToLoadBalancerOutput,
) error {
	out.SecurityGroups = in.SecurityGroups
	return c.SetSecurityGroups(c.Resource.Balancer, in.SecurityGroups)
}

func attachLoadBalancerToSubnets(
	c *call, in *model.AttachLoadBalancerToSubnetsInput, out *model.AttachLoadBalancerToSubnetsOutput,
) error {
	b := c.Resource.Balancer
	err := c.SetSubnets(b, slices.Concat(b.Subnets, elbserver.Subnets(in.Subnets)))
	out.Subnets = subnetsOf(b)
	return err
}

func enableAvailabilityZonesForLoadBalancer(
	c *call, in *model.AddAvailabilityZonesInput, out *model.AddAvailabilityZonesOutput,
) error {
	b := c.Resource.Balancer
	added, err := c.DefaultSubnets(in.AvailabilityZones)
	if err == nil {
		err = c.SetSubnets(b, slices.Concat(b.Subnets, added))
	}
	out.AvailabilityZones = zonesOf(b)
	return err
}

func detachLoadBalancerFromSubnets(
	c *call, in *model.DetachLoadBalancerFromSubnetsInput, out *model.DetachLoadBalancerFromSubnetsOutput,
) error {
	err := removeSubnets(c, func(s balancer.Subnet) bool { return slices.Contains(in.Subnets, s.ID) })
	out.Subnets = subnetsOf(c.Resource.Balancer)
	return err
}

func disableAvailabilityZonesForLoadBalancer(
	c *call, in *model.RemoveAvailabilityZonesInput, out *model.RemoveAvailabilityZonesOutput,
) error {
	err := removeSubnets(c, func(s balancer.Subnet) bool { return slices.Contains(in.AvailabilityZones, s.Zone) })
	out.AvailabilityZones = zonesOf(c.Resource.Balancer)
	return err
}

func removeSubnets(c *call, unwanted func(balancer.Subnet) bool) error {
	// The transaction validates and saves changes to c.Resource when the action returns.
	b := c.Resource.Balancer
	if b.Subnets = slices.DeleteFunc(b.Subnets, unwanted); len(b.Subnets) == 0 {
		return balancer.Refuse(balancer.InvalidConfiguration, "A load balancer must keep at least one subnet")
	}
	return nil
}

// The only additional attribute, and its default.
const desyncKey, desyncMode = "elb.http.desyncmitigationmode", "defensive"

func modifyLoadBalancerAttributes(
	c *call, in *model.ModifyLoadBalancerAttributesInput, out *model.ModifyLoadBalancerAttributesOutput,
) error {
	// Connection draining is stored on the classic load balancer's implicit target group.
	a, g, given := &c.Resource.Balancer.Attributes, c.Resource.Group, opt.Value(in.LoadBalancerAttributes)
	var refusals []error
	for _, other := range given.AdditionalAttributes {
		if key, value := opt.Value(other.Key), opt.Value(other.Value); key == desyncKey {
			a.Desync = value
		} else {
			refusals = append(refusals,
				balancer.Invalid("The value '%s' of %s is not supported by this server", value, key))
		}
	}
	a.CrossZone = opt.Or(opt.Value(given.CrossZoneLoadBalancing).Enabled, a.CrossZone)
	a.IdleSeconds = opt.Or(opt.Value(given.ConnectionSettings).IdleTimeout, a.IdleSeconds)
	if d := given.ConnectionDraining; d != nil {
		g.SkipDraining, g.DrainSeconds = !*d.Enabled, opt.Or(d.Timeout, g.DrainSeconds)
	}
	if log := given.AccessLog; log != nil {
		a.AccessLog = balancer.AccessLog{
			Enabled: *log.Enabled, Bucket: opt.Value(log.S3BucketName), Prefix: opt.Value(log.S3BucketPrefix),
			Minutes: opt.Or(log.EmitInterval, 60),
		}
	}
	out.LoadBalancerName, out.LoadBalancerAttributes = in.LoadBalancerName, encodeAttributes(c.Resource)
	return balancer.Join(append(refusals, c.Resource.Balancer.CheckAttributes(), g.CheckAttributes())...)
}

func describeLoadBalancerAttributes(
	c *call, _ *model.DescribeLoadBalancerAttributesInput, out *model.DescribeLoadBalancerAttributesOutput,
) error {
	out.LoadBalancerAttributes = encodeAttributes(c.Resource)
	return nil
}

func encodeAttributes(r balancer.Resource) *model.LoadBalancerAttributes {
	a, g := r.Balancer.Attributes, r.Group
	log := &model.AccessLog{Enabled: &a.AccessLog.Enabled}
	if a.AccessLog.Bucket != "" {
		log.S3BucketName, log.S3BucketPrefix = &a.AccessLog.Bucket, &a.AccessLog.Prefix
		log.EmitInterval = &a.AccessLog.Minutes
	}
	return &model.LoadBalancerAttributes{
		CrossZoneLoadBalancing: &model.CrossZoneLoadBalancing{Enabled: &a.CrossZone}, AccessLog: log,
		ConnectionDraining: &model.ConnectionDraining{Enabled: new(!g.SkipDraining), Timeout: &g.DrainSeconds},
		ConnectionSettings: &model.ConnectionSettings{IdleTimeout: &a.IdleSeconds},
		AdditionalAttributes: []model.AdditionalAttribute{
			{Key: new(desyncKey), Value: new(cmp.Or(a.Desync, desyncMode))},
		},
	}
}
