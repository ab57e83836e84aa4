package elbv2

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/elbv2/model"
	"github.com/aureole-cloud/aureole/awsapi/internal/elbserver"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/balancer"
)

const trafficPort = "traffic-port"

func createTargetGroup(c *call, in *model.CreateTargetGroupInput, out *model.CreateTargetGroupOutput) error {
	targetType := opt.Or(in.TargetType, "instance")
	if in.Protocol == nil || in.Port == nil || in.VpcId == nil {
		return balancer.Invalid("A protocol, a port and a VPC ID must be specified")
	}
	g, err := c.NewGroup(*in.Name, *in.VpcId, balancer.Protocol(*in.Protocol), *in.Port)
	if err != nil {
		return err
	}
	version := strings.ToUpper(opt.Value(in.ProtocolVersion))
	if version != "" && (!g.Protocol.IsHTTP() || version != "HTTP1" && version != "HTTP2" && version != "GRPC") {
		return unsupported("ProtocolVersion", version)
	}
	g.ByIP, g.HTTP2, g.GRPC = targetType == "ip", version == "HTTP2", version == "GRPC"
	g.IPv6 = opt.Value(in.IpAddressType) == ipv6
	// HideClient is the inverse of preserve_client_ip, which defaults to off for TLS, and for TCP with IP or IPv6
	// targets.
	g.HideClient = (g.ByIP || g.IPv6) && g.Protocol == balancer.TCP || g.Protocol == balancer.TLS
	if g.ToBalancer = targetType == "alb"; g.ToBalancer {
		g.SetCheckProtocol(balancer.HTTP)
		if g.Protocol != balancer.TCP {
			return balancer.Invalid("The target type alb needs the protocol TCP")
		}
	}
	if g.GRPC { // every server responds to an unknown method with UNIMPLEMENTED
		g.HTTP2, g.Check.Path, g.Check.Codes = true, "/AWS.ALB/healthcheck", "12"
	}
	// Keep the default timeout below the requested interval.
	if interval := in.HealthCheckIntervalSeconds; interval != nil && *interval <= g.Check.TimeoutSeconds {
		g.Check.TimeoutSeconds = *interval - 1
	}
	if err := c.TagNew(&g.Tags); err != nil {
		return err
	}
	if err := applyHealthCheck(g, &model.ModifyTargetGroupInput{
		HealthCheckProtocol: in.HealthCheckProtocol, HealthCheckPort: in.HealthCheckPort, Matcher: in.Matcher,
		HealthCheckPath: in.HealthCheckPath, HealthCheckIntervalSeconds: in.HealthCheckIntervalSeconds,
		HealthCheckTimeoutSeconds: in.HealthCheckTimeoutSeconds, HealthyThresholdCount: in.HealthyThresholdCount,
		UnhealthyThresholdCount: in.UnhealthyThresholdCount,
	}); err != nil {
		return err
	}
	if g, err = c.CreateGroup(g); err == nil {
		out.TargetGroups = encodeGroups(c, g)
	}
	return err
}

func applyHealthCheck(g *balancer.TargetGroup, in *model.ModifyTargetGroupInput) (err error) {
	if in.HealthCheckProtocol != nil {
		g.SetCheckProtocol(balancer.Protocol(*in.HealthCheckProtocol))
	}
	check := &g.Check
	check.Path = opt.Or(in.HealthCheckPath, check.Path)
	httpCodes, grpcCodes := opt.Value(opt.Value(in.Matcher).HttpCode), opt.Value(opt.Value(in.Matcher).GrpcCode)
	if g.GRPC && httpCodes != "" || !g.GRPC && grpcCodes != "" {
		return balancer.Invalid(
			"The matcher must have a GrpcCode for the protocol version GRPC, and an HttpCode otherwise")
	}
	check.Codes = cmp.Or(httpCodes, grpcCodes, check.Codes)
	check.IntervalSeconds = opt.Or(in.HealthCheckIntervalSeconds, check.IntervalSeconds)
	check.TimeoutSeconds = opt.Or(in.HealthCheckTimeoutSeconds, check.TimeoutSeconds)
	check.Healthy = opt.Or(in.HealthyThresholdCount, check.Healthy)
	check.Unhealthy = opt.Or(in.UnhealthyThresholdCount, check.Unhealthy)
	if port := opt.Value(in.HealthCheckPort); port == trafficPort {
		check.Port = 0
	} else if port != "" {
		check.Port, err = balancer.ParsePort(port)
	}
	return err
}

func modifyTargetGroup(c *call, in *model.ModifyTargetGroupInput, out *model.ModifyTargetGroupOutput) error {
	// The transaction validates and saves changes to c.Resource when the action returns.
	err := applyHealthCheck(c.Resource.Group, in)
	out.TargetGroups = encodeGroups(c, c.Resource.Group)
	return err
}

func deleteTargetGroup(c *call, _ *model.DeleteTargetGroupInput, _ *model.DeleteTargetGroupOutput) error {
	return c.DeleteGroup(c.Resource.Group)
}

func describeTargetGroups(c *call, in *model.DescribeTargetGroupsInput, out *model.DescribeTargetGroupsOutput) error {
	// At most one of these parameters may be given.
	if err := checkSelection(c, 0, "LoadBalancerArn", "TargetGroupArns", "Names"); err != nil {
		return err
	}
	// Try maps a function over a slice, stopping at the first error.
	all, err := elbserver.Try(in.Names, c.GroupNamed)
	// Balancer is set if the request has a LoadBalancerArn.
	if b := c.Resource.Balancer; b != nil {
		all, err = elbserver.Try(b.TargetGroups(), c.Group)
	}
	found, err2 := findAll(c, balancer.KindGroup, in.TargetGroupArns)
	if err := cmp.Or(err, err2); err != nil {
		return err
	}
	for _, r := range found {
		all = append(all, r.Group)
	}
	if len(all) > 0 || in.LoadBalancerArn != nil {
		all, out.NextMarker, err = elbserver.Page(c, all, (*balancer.TargetGroup).Name)
	} else {
		all, out.NextMarker, err = elbserver.List(c, c.Groups)
	}
	out.TargetGroups = encodeGroups(c, all...)
	return err
}

func encodeGroups(c *call, all ...*balancer.TargetGroup) []model.TargetGroup {
	return opt.Map(all, func(g *balancer.TargetGroup) model.TargetGroup {
		check := g.Check
		out := model.TargetGroup{
			TargetGroupArn: new(c.ARN(g.ID)), TargetGroupName: new(g.Name()), Protocol: new(string(g.Protocol)),
			Port: &g.Port, VpcId: &g.VPC, TargetType: new("instance"), IpAddressType: new(ipv4),
			HealthCheckEnabled: new(true), HealthCheckProtocol: new(string(check.Protocol)),
			HealthCheckPort: new(trafficPort), HealthCheckPath: opt.NonZero(check.Path),
			HealthCheckIntervalSeconds: &check.IntervalSeconds, HealthCheckTimeoutSeconds: &check.TimeoutSeconds,
			HealthyThresholdCount: &check.Healthy, UnhealthyThresholdCount: &check.Unhealthy,
			LoadBalancerArns: []string{},
		}
		if check.Port != 0 {
			out.HealthCheckPort = new(strconv.Itoa(check.Port))
		}
		if check.Codes != "" {
			out.Matcher = &model.Matcher{HttpCode: &check.Codes}
		}
		if g.Balancer != "" {
			out.LoadBalancerArns = []string{c.BalancerARN(g.Balancer)}
		}
		if g.IPv6 {
			out.IpAddressType = new(ipv6)
		}
		if g.ByIP {
			out.TargetType = new("ip")
		} else if g.ToBalancer {
			out.TargetType = new("alb")
		}
		if g.GRPC {
			out.ProtocolVersion, out.Matcher = new("GRPC"), &model.Matcher{GrpcCode: &check.Codes}
		} else if g.HTTP2 {
			out.ProtocolVersion = new("HTTP2")
		} else if g.Protocol.IsHTTP() {
			out.ProtocolVersion = new("HTTP1")
		}
		return out
	})
}

func decodeTargets(c *call, all []model.TargetDescription) []balancer.TargetID {
	return opt.Map(all, func(t model.TargetDescription) balancer.TargetID {
		return balancer.TargetID{ID: *t.Id, Port: opt.Or(t.Port, c.Resource.Group.Port)}
	})
}

func registerTargets(c *call, in *model.RegisterTargetsInput, _ *model.RegisterTargetsOutput) error {
	if err := c.Register(c.Resource.Group, decodeTargets(c, in.Targets)); err != nil {
		return err
	}
	for _, t := range in.Targets {
		if err := c.CheckReachable(c.Resource.Group, *t.Id); err != nil {
			return err
		}
		if given := opt.Value(t.AvailabilityZone); given != "" {
			if zone, err := c.Zone(c.Resource.Group, *t.Id); zone != given {
				return cmp.Or(err, balancer.Invalid("The target '%s' is not in the Availability Zone '%s'", *t.Id,
					given))
			}
		}
	}
	return nil
}

func deregisterTargets(c *call, in *model.DeregisterTargetsInput, _ *model.DeregisterTargetsOutput) error {
	return c.Deregister(c.Resource.Group, decodeTargets(c, in.Targets))
}

func describeTargetHealth(c *call, in *model.DescribeTargetHealthInput, out *model.DescribeTargetHealthOutput) error {
	g := c.Resource.Group
	all, err := c.Health(g, decodeTargets(c, in.Targets))
	out.TargetHealthDescriptions = opt.Map(all, func(h balancer.Health) model.TargetHealthDescription {
		target := &model.TargetDescription{Id: &h.ID, Port: &h.Port}
		if g.ByIP {
			zone, _ := c.Zone(g, h.ID) // cannot fail: IP targets need no metadata store read
			target.AvailabilityZone = opt.NonZero(zone)
		}
		return model.TargetHealthDescription{
			Target: target, HealthCheckPort: new(strconv.Itoa(cmp.Or(g.Check.Port, h.Port))),
			TargetHealth: &model.TargetHealth{
				State: &h.State, Reason: opt.NonZero(h.Reason), Description: opt.NonZero(h.Description),
			},
		}
	})
	return err
}
