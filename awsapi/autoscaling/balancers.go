package autoscaling

import (
	"context"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/autoscaling/model"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/autoscaling"
)

// The types of traffic sources.
const (
	classic     = "elb"
	targetGroup = "elbv2"
)

func trafficType(name string) string {
	if (autoscaling.Attachment{Name: name}).IsClassic() {
		return classic
	}
	return targetGroup
}

// balancers returns the target groups and classic load balancers that the request names.
func (c *call) balancers() []string {
	in := c.Input()
	return slices.Concat(in.Values("LoadBalancerNames.member.*"), in.Values("TargetGroupARNs.member.*"),
		in.Values("TrafficSources.member.*.Identifier"))
}

// checkBalancers returns an error if a name is not of the type that its parameter says.
func checkBalancers(names, arns []string, sources []model.TrafficSourceIdentifier) (err error) {
	check := func(kind string, list ...string) {
		for _, name := range list {
			if kind != "" && kind != trafficType(name) {
				err = autoscaling.Invalid("'%s' is not a traffic source of the type %s.", errs.Clip(name), kind)
			}
		}
	}
	check(classic, names...)
	check(targetGroup, arns...)
	for _, s := range sources {
		check(opt.Value(s.Type), *s.Identifier)
	}
	return err
}

// changeBalancers attaches or detaches load balancers, depending on the action name.
func (c *call) changeBalancers(ctx context.Context, names, arns []string,
	sources []model.TrafficSourceIdentifier) error {
	if err := checkBalancers(names, arns, sources); err != nil {
		return err
	}
	if strings.HasPrefix(c.Action, "Attach") {
		return c.Groups.Attach(ctx, c.group, c.balancers())
	}
	return c.Groups.Detach(ctx, c.group, c.balancers())
}

func attachLoadBalancers(
	ctx context.Context, c *call, in *model.AttachLoadBalancersType,
) (*model.AttachLoadBalancersResultType, error) {
	return &model.AttachLoadBalancersResultType{}, c.changeBalancers(ctx, in.LoadBalancerNames, nil, nil)
}

func attachLoadBalancerTargetGroups(
	ctx context.Context, c *call, in *model.AttachLoadBalancerTargetGroupsType,
) (*model.AttachLoadBalancerTargetGroupsResultType, error) {
	return &model.AttachLoadBalancerTargetGroupsResultType{}, c.changeBalancers(ctx, nil, in.TargetGroupARNs, nil)
}

func attachTrafficSources(
	ctx context.Context, c *call, in *model.AttachTrafficSourcesType,
) (*model.AttachTrafficSourcesResultType, error) {
	return &model.AttachTrafficSourcesResultType{}, c.changeBalancers(ctx, nil, nil, in.TrafficSources)
}

func detachLoadBalancers(
	ctx context.Context, c *call, in *model.DetachLoadBalancersType,
) (*model.DetachLoadBalancersResultType, error) {
	return &model.DetachLoadBalancersResultType{}, c.changeBalancers(ctx, in.LoadBalancerNames, nil, nil)
}

func detachLoadBalancerTargetGroups(
	ctx context.Context, c *call, in *model.DetachLoadBalancerTargetGroupsType,
) (*model.DetachLoadBalancerTargetGroupsResultType, error) {
	return &model.DetachLoadBalancerTargetGroupsResultType{}, c.changeBalancers(ctx, nil, in.TargetGroupARNs, nil)
}

func detachTrafficSources(
	ctx context.Context, c *call, in *model.DetachTrafficSourcesType,
) (*model.DetachTrafficSourcesResultType, error) {
	return &model.DetachTrafficSourcesResultType{}, c.changeBalancers(ctx, nil, nil, in.TrafficSources)
}

// attachments lists the attachments of the request's group that have a type, or all for "".
func attachments[T any](ctx context.Context, c *call, kind string,
	encode func(name, state *string) T) func(*page[T]) error {
	return func(p *page[T]) error {
		g, err := c.find(ctx, c.Input().Get("AutoScalingGroupName"))
		for n := 0; err == nil && n < len(g.Balancers); n++ {
			if a := g.Balancers[n]; kind == "" || kind == trafficType(a.Name) {
				a.State, err = c.Groups.AttachmentState(ctx, g, a)
				p.add(encode(&a.Name, &a.State), a.Name)
			}
		}
		return err
	}
}

func describeLoadBalancers(
	ctx context.Context, c *call, in *model.DescribeLoadBalancersRequest,
) (*model.DescribeLoadBalancersResponse, error) {
	encode := func(name, state *string) model.LoadBalancerState {
		return model.LoadBalancerState{LoadBalancerName: name, State: state}
	}
	items, next, err := paged(c, in.NextToken, in.MaxRecords, attachments(ctx, c, classic, encode))
	return &model.DescribeLoadBalancersResponse{LoadBalancers: items, NextToken: next}, err
}

func describeLoadBalancerTargetGroups(
	ctx context.Context, c *call, in *model.DescribeLoadBalancerTargetGroupsRequest,
) (*model.DescribeLoadBalancerTargetGroupsResponse, error) {
	encode := func(arn, state *string) model.LoadBalancerTargetGroupState {
		return model.LoadBalancerTargetGroupState{LoadBalancerTargetGroupARN: arn, State: state}
	}
	items, next, err := paged(c, in.NextToken, in.MaxRecords, attachments(ctx, c, targetGroup, encode))
	return &model.DescribeLoadBalancerTargetGroupsResponse{LoadBalancerTargetGroups: items, NextToken: next}, err
}

func describeTrafficSources(
	ctx context.Context, c *call, in *model.DescribeTrafficSourcesRequest,
) (*model.DescribeTrafficSourcesResponse, error) {
	encode := func(id, state *string) model.TrafficSourceState {
		return model.TrafficSourceState{Identifier: id, TrafficSource: id, State: state, Type: new(trafficType(*id))}
	}
	items, next,
		err := paged(c, in.NextToken, in.MaxRecords, attachments(ctx, c, opt.Value(in.TrafficSourceType), encode))
	return &model.DescribeTrafficSourcesResponse{TrafficSources: items, NextToken: next}, err
}
