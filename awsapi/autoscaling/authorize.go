package autoscaling

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/autoscaling/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/ec2policy"
	"github.com/aureole-cloud/aureole/core/ec2/launch"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/autoscaling"
)

func (c *call) caller() ec2policy.Caller {
	return ec2policy.Caller{Principal: c.Who, Keys: c.ConditionKeys(c.Region)}
}

func (c *call) groupARN(g autoscaling.Ref) string {
	return c.AutoScaling.ARN(g.Account, "autoScalingGroup", g.ID, "autoScalingGroupName/"+g.Name)
}

func (c *call) configurationARN(id, name string) string {
	return c.AutoScaling.ARN(c.Account(), "launchConfiguration", id, "launchConfigurationName/"+name)
}

// onAccount requires permission for a read-only action that has no resource-level permissions.
func onAccount[In any](_ context.Context, c *call, _ In) (*call, error) {
	c.Require(iam.Request{})
	return c, nil
}

func onConfiguration[In any](ctx context.Context, c *call, in In) (*call, error) {
	name := awshttp.Text(in, "LaunchConfigurationName")
	found, err := c.AutoScaling.Configuration(ctx, c.Account(), name)
	// A missing launch configuration is still authorized, under an ARN without its ID.
	if err := ec2policy.StoreFailure(err); err != nil {
		return nil, err
	}
	c.Require(iam.Request{Resource: c.configurationARN(opt.Value(found).ID, name), Context: c.requestKeys()})
	return c, nil
}

// onGroup loads the request's Auto Scaling group and requires permission for the action on it. Without a group name, it
// derives the group from the instance id or the scaling policy ARN.
func onGroup[In any](ctx context.Context, c *call, in In) (_ *call, err error) {
	name, instance := awshttp.Text(in, "AutoScalingGroupName"), awshttp.Text(in, "InstanceId")
	if name == "" && instance != "" {
		if name, err = c.AutoScaling.GroupOf(ctx, c.Account(), instance); err != nil {
			return nil, err
		}
	} else if name == "" {
		name = autoscaling.GroupInARN(awshttp.Text(in, "PolicyName"))
	}
	switch c.group, err = c.requireOn(ctx, name, c.requestKeys()); {
	// Only a not-found error for an empty group name needs a more specific message.
	case errs.KindOf(err) != errs.NotFound || name != "":
		return c, err
	case instance != "":
		return c, autoscaling.Invalid("Instance Id not found - No managed instance found for instance ID: %s", instance)
	}
	return c, autoscaling.Invalid("The request must name an Auto Scaling group.")
}

// onNewConfiguration requires permission to create a launch configuration. It first resolves any settings inherited
// from an instance, so that IAM conditions apply to them too.
func onNewConfiguration(ctx context.Context, c *call, in *model.CreateLaunchConfigurationType) (*call, error) {
	var refusal error
	if in.InstanceId != nil {
		if c.original, refusal = c.AutoScaling.Original(ctx, c.caller(), *in.InstanceId); refusal == nil {
			c.inherited = inherit(in, c.original)
		}
	}
	_, err := onConfiguration(ctx, c, in)
	return c, cmp.Or(err, refusal)
}

func onNewGroup(ctx context.Context, c *call, in *model.CreateAutoScalingGroupType) (_ *call, err error) {
	var refusal error
	if in.InstanceId != nil {
		// A group created from an instance gets a launch configuration with the group's name.
		c.inherited = launch.Parameters{"LaunchConfigurationName": *in.AutoScalingGroupName}
		c.original, refusal = c.AutoScaling.Original(ctx, c.caller(), *in.InstanceId)
		if refusal == nil && len(in.AvailabilityZones)+len(in.AvailabilityZoneIds) == 0 {
			fill(c.inherited, "VPCZoneIdentifier", &in.VPCZoneIdentifier, c.original.Subnet)
		}
	}
	// The group normally does not exist yet.
	if c.group, err = c.requireOn(ctx, *in.AutoScalingGroupName, c.requestKeys()); errs.KindOf(err) == errs.NotFound {
		err = nil
	}
	return c, cmp.Or(err, refusal)
}

// requireOn requires permission for the action on the named group. It does so even if the group does not exist, and
// then returns a not-found error.
func (c *call) requireOn(ctx context.Context, name string, keys map[string][]string) (autoscaling.Ref, error) {
	g, err := c.find(ctx, name)
	if ec2policy.StoreFailure(err) != nil {
		return autoscaling.Ref{}, err
	} else if err != nil {
		g = &autoscaling.Group{Ref: autoscaling.Ref{Account: c.Account(), Name: name}}
	}
	tags.AddResource(keys, opt.Map(g.Tags, func(t autoscaling.Tag) tags.Tag { return t.Tag }), "autoscaling")
	c.Require(iam.Request{Resource: c.groupARN(g.Ref), Context: keys})
	return g.Ref, err
}

// onTags requires permission for a tagging action on each group in the request, using that group's tags from the
// request as condition keys.
func onTags[In any](ctx context.Context, c *call, _ In) (_ *call, err error) {
	p, byGroup := c.Input().Params(), map[string][]tags.Tag{}
	for n := range c.Input().Values("Tags.member.*.Key") {
		item := "Tags.member." + strconv.Itoa(n+1) + "."
		name := p[item+"ResourceId"]
		byGroup[name] = append(byGroup[name], tags.Tag{Key: p[item+"Key"], Value: p[item+"Value"]})
	}
	if len(byGroup) == 0 {
		return nil, autoscaling.Invalid("Tags must have at least one member.")
	}
	c.tagged = map[string]autoscaling.Ref{}
	for _, name := range slices.Sorted(maps.Keys(byGroup)) {
		if c.tagged[name], err = c.requireOn(ctx, name, tags.OfRequest(byGroup[name])); err != nil {
			return nil, err
		}
	}
	return c, nil
}

// requestKeys returns the condition keys of the request. If several parameters can specify the same setting, they all
// map to its key.
func (c *call) requestKeys() map[string][]string {
	in, keys := c.Input(), map[string][]string{}
	add := func(name string, values ...string) {
		key := "autoscaling:" + strings.ToLower(name)
		if len(values) > 0 {
			keys[key] = append(keys[key], values...)
		}
	}
	values := func(name string) []string {
		if value, ok := c.inherited[name]; ok {
			return []string{value}
		}
		return in.Values(name)
	}
	for name := range strings.FieldsSeq(`MinSize MaxSize LaunchConfigurationName ImageId InstanceType SpotPrice
		ForceDelete`) {
		add(name, values(name)...)
		add(name, in.Values("ScheduledUpdateGroupActions.member.*."+name)...)
	}
	for _, name := range []string{"HttpTokens", "HttpEndpoint", "HttpPutResponseHopLimit"} {
		add("Metadata"+name, values("MetadataOptions."+name)...)
	}
	add("VPCZoneIdentifiers", splitList(cmp.Or(values("VPCZoneIdentifier")...))...)
	add("CapacityReservationIds",
		in.Values("CapacityReservationSpecification.CapacityReservationTarget.CapacityReservationIds.member.*")...)
	for _, name := range c.balancers() {
		add("TrafficSourceIdentifiers", name)
		if (autoscaling.Attachment{Name: name}).IsClassic() {
			add("LoadBalancerNames", name)
		} else {
			add("TargetGroupARNs", name)
		}
	}
	if c.Action == "PutWarmPool" { // MinSize is the warm pool's, not the group's
		delete(keys, "autoscaling:minsize")
	}
	const mixed = "MixedInstancesPolicy.LaunchTemplate."
	// LaunchTemplateVersionSpecified is true only if every template has a numeric version, rather than $Latest or
	// $Default.
	templates, numbered := 0, 0
	for _, prefix := range []string{"", "DesiredConfiguration."} {
		add("ImageId", in.Values(prefix+mixed+"Overrides.member.*.ImageId")...)
		add("InstanceTypes", in.Values(prefix+mixed+"Overrides.member.*.InstanceType")...)
		for _, at := range []string{"LaunchTemplate.", mixed + "LaunchTemplateSpecification.",
			mixed + "Overrides.member.*.LaunchTemplateSpecification."} {
			templates += len(in.Values(prefix+at+"LaunchTemplateId")) + len(in.Values(prefix+at+"LaunchTemplateName"))
			for _, version := range in.Values(prefix + at + "Version") {
				if _, err := strconv.Atoi(version); err == nil {
					numbered++
				}
			}
		}
	}
	if templates > 0 {
		add("LaunchTemplateVersionSpecified", strconv.FormatBool(numbered == templates))
	}
	in.Tags("Tags.member", func(key, value string) { tags.AddRequest(keys, tags.Tag{Key: key, Value: value}) })
	return keys
}

// splitList splits a comma-separated list.
func splitList(text string) []string { return strings.Fields(strings.ReplaceAll(text, ",", " ")) }
