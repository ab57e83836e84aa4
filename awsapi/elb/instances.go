package elb

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/elb/model"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/balancer"
)

func decodeInstances(all []model.Instance) []balancer.TargetID {
	return opt.Map(all, func(i model.Instance) balancer.TargetID {
		return balancer.TargetID{ID: opt.Value(i.InstanceId)}
	})
}

func encodeInstances(c *call, g *balancer.TargetGroup) ([]model.Instance, error) {
	all, err := c.Targets(g)
	// Omit deregistered instances that are still draining.
	all = slices.DeleteFunc(all, func(t balancer.Target) bool { return !t.DrainUntil.IsZero() })
	return opt.Map(all, func(t balancer.Target) model.Instance { return model.Instance{InstanceId: &t.ID} }), err
}

func registerInstancesWithLoadBalancer(
	c *call, in *model.RegisterEndPointsInput, out *model.RegisterEndPointsOutput,
) (err error) {
	if err = c.Register(c.Resource.Group, decodeInstances(in.Instances)); err == nil {
		out.Instances, err = encodeInstances(c, c.Resource.Group)
	}
	return err
}

func deregisterInstancesFromLoadBalancer(
	c *call, in *model.DeregisterEndPointsInput, out *model.DeregisterEndPointsOutput,
) (err error) {
	if err = c.Deregister(c.Resource.Group, decodeInstances(in.Instances)); err == nil {
		out.Instances, err = encodeInstances(c, c.Resource.Group)
	}
	return err
}

func describeInstanceHealth(
	c *call, in *model.DescribeEndPointStateInput, out *model.DescribeEndPointStateOutput,
) error {
	all, err := c.Health(c.Resource.Group, decodeInstances(in.Instances))
	out.InstanceStates = opt.Map(all, func(h balancer.Health) model.InstanceState {
		state, cause, text := classicHealth(h)
		return model.InstanceState{InstanceId: &h.ID, State: &state, ReasonCode: &cause, Description: &text}
	})
	return err
}

func classicHealth(h balancer.Health) (state, cause, description string) {
	const in, out = "InService", "OutOfService"
	switch {
	case h.State == balancer.Healthy:
		return in, "N/A", "N/A"
	case h.State == balancer.Draining:
		return in, "N/A", "Instance deregistration currently in progress."
	case h.State == balancer.Initial:
		return out, "ELB", "Instance registration is still in progress."
	case h.State == balancer.Unhealthy:
		return out, "Instance", "Instance has failed at least the UnhealthyThreshold number of health checks consecutively."
	case h.Reason == balancer.NotRegistered:
		return out, "N/A", "Instance is not currently registered with the LoadBalancer."
	case h.Reason == balancer.NotInUse:
		return out, "ELB", "Instance is in the EC2 Availability Zone for which LoadBalancer is not configured to route traffic to."
	case h.Reason == balancer.InvalidState:
		return out, "Instance", "Instance is not in the running state."
	}
	return "Unknown", "ELB", h.Description
}

func configureHealthCheck(c *call, in *model.ConfigureHealthCheckInput, out *model.ConfigureHealthCheckOutput) error {
	// The health check is stored on the implicit target group, which the transaction saves when the action returns.
	g, given := c.Resource.Group, in.HealthCheck
	// Target has the form PROTOCOL:PORT[/PATH].
	name, rest, _ := strings.Cut(*given.Target, ":")
	number, _, _ := strings.Cut(rest, "/")
	protocol, err := decodeProtocol(name)
	port, err2 := balancer.ParsePort(number)
	g.Check = balancer.HealthCheck{
		Port: port, IntervalSeconds: *given.Interval, TimeoutSeconds: *given.Timeout,
		Healthy: *given.HealthyThreshold, Unhealthy: *given.UnhealthyThreshold,
	}
	g.SetCheckProtocol(protocol)
	g.Check.Path = rest[len(number):]
	out.HealthCheck = encodeHealthCheck(g.Check)
	return cmp.Or(err, err2)
}

func encodeHealthCheck(c balancer.HealthCheck) *model.HealthCheck {
	return &model.HealthCheck{
		Target: new(fmt.Sprintf("%s:%d%s", encodeProtocol(c.Protocol), c.Port, c.Path)), Interval: &c.IntervalSeconds,
		Timeout: &c.TimeoutSeconds, HealthyThreshold: &c.Healthy, UnhealthyThreshold: &c.Unhealthy,
	}
}
