package autoscaling

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/ec2policy"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/services/autoscaling"
)

func (c *call) caller() ec2policy.Caller {
	return ec2policy.Caller{Principal: c.Who, Keys: c.ConditionKeys(c.Region)}
}

func (c *call) groupARN(g autoscaling.Ref) string {
	return c.Groups.ARN(g.Account, "autoScalingGroup", g.ID, "autoScalingGroupName/"+g.Name)
}

func (c *call) configurationARN(id, name string) string {
	return c.Groups.ARN(c.Account(), "launchConfiguration", id, "launchConfigurationName/"+name)
}

func (c *call) ask(ctx context.Context, resource string, keys map[string][]string) error {
	return c.IAM.Authorize(ctx,
		iam.Request{Principal: c.Who, Action: "autoscaling:" + c.Action, Resource: resource, Context: keys})
}

// authorize returns an error unless the caller may perform the action on each of its resources.
func authorize(ctx context.Context, c *call) (err error) {
	in := c.Input()
	name, instance := in.Get("AutoScalingGroupName"), in.Get("InstanceId")
	switch {
	case strings.HasPrefix(c.Action, "Describe"):
		return c.ask(ctx, "*", c.ConditionKeys(c.Region))
	case strings.HasSuffix(c.Action, "LaunchConfiguration"):
		var id string
		name = in.Get("LaunchConfigurationName")
		found, err := c.Groups.Configuration(ctx, c.Account(), name)
		if err == nil {
			id = found.ID
		}
		return cmp.Or(ec2policy.StoreFailure(err), c.ask(ctx, c.configurationARN(id, name), c.requestKeys()))
	case strings.HasSuffix(c.Action, "Tags"):
		return c.authorizeTags(ctx)
	case name == "" && instance != "":
		if name, err = c.Groups.GroupOf(ctx, c.Account(), instance); err != nil {
			return err
		}
	case name == "":
		name = autoscaling.GroupInARN(in.Get("PolicyName"))
	}
	switch c.group, err = c.authorizeOn(ctx, name, c.requestKeys()); {
	case errs.KindOf(err) != errs.NotFound:
	case c.Action == "CreateAutoScalingGroup":
		return nil
	case name == "" && instance != "":
		return autoscaling.Invalid("Instance Id not found - No managed instance found for instance ID: %s", instance)
	case name == "":
		return autoscaling.Invalid("The request must name an Auto Scaling group.")
	}
	return err
}

// authorizeOn returns a denial, or else the error for a group that does not exist.
func (c *call) authorizeOn(ctx context.Context, name string, keys map[string][]string) (autoscaling.Ref, error) {
	g, err := c.find(ctx, name)
	if err != nil {
		g = &autoscaling.Group{Ref: autoscaling.Ref{Account: c.Account(), Name: name}}
	}
	for _, t := range g.Tags {
		iam.AddTagCondition(keys, "aws:resourcetag/", t.Key, t.Value)
		iam.AddTagCondition(keys, "autoscaling:resourcetag/", t.Key, t.Value)
	}
	return g.Ref, cmp.Or(ec2policy.StoreFailure(err), c.ask(ctx, c.groupARN(g.Ref), keys), err)
}

// authorizeTags decides each group with the tags that the request has for that group.
func (c *call) authorizeTags(ctx context.Context) (err error) {
	p, byGroup := c.Input().Params(), map[string]map[string][]string{}
	for n := range c.Input().Values("Tags.member.*.Key") {
		item := "Tags.member." + strconv.Itoa(n+1) + "."
		name := p[item+"ResourceId"]
		if byGroup[name] == nil {
			byGroup[name] = c.ConditionKeys(c.Region)
		}
		addRequestTag(byGroup[name], p[item+"Key"], p[item+"Value"])
	}
	if len(byGroup) == 0 {
		return autoscaling.Invalid("Tags must have at least one member.")
	}
	c.tagged = map[string]autoscaling.Ref{}
	for _, name := range slices.Sorted(maps.Keys(byGroup)) {
		if c.tagged[name], err = c.authorizeOn(ctx, name, byGroup[name]); err != nil {
			return err
		}
	}
	return nil
}

func addRequestTag(keys map[string][]string, key, value string) {
	iam.AddTagCondition(keys, "aws:requesttag/", key, value)
	keys["aws:tagkeys"] = append(keys["aws:tagkeys"], key)
}

// requestKeys returns the condition keys of the request. A setting has its key by whichever parameter it is made.
func (c *call) requestKeys() map[string][]string {
	in, keys := c.Input(), c.ConditionKeys(c.Region)
	add := func(name string, values ...string) {
		if key := "autoscaling:" + strings.ToLower(name); len(values) > 0 {
			keys[key] = append(keys[key], values...)
		}
	}
	for name := range strings.FieldsSeq(`MinSize MaxSize LaunchConfigurationName ImageId InstanceType SpotPrice
		ForceDelete`) {
		add(name, in.Values(name)...)
		add(name, in.Values("ScheduledUpdateGroupActions.member.*."+name)...)
	}
	for _, name := range []string{"HttpTokens", "HttpEndpoint", "HttpPutResponseHopLimit"} {
		add("Metadata"+name, in.Values("MetadataOptions."+name)...)
	}
	add("VPCZoneIdentifiers", splitList(in.Get("VPCZoneIdentifier"))...)
	for _, name := range c.balancers() {
		add("TrafficSourceIdentifiers", name)
		if (autoscaling.Attachment{Name: name}).IsClassic() {
			add("LoadBalancerNames", name)
		} else {
			add("TargetGroupARNs", name)
		}
	}
	for _, template := range []string{"LaunchTemplate.", "DesiredConfiguration.LaunchTemplate."} {
		if in.Values(template+"*") != nil {
			_, err := strconv.Atoi(in.Get(template + "Version"))
			add("LaunchTemplateVersionSpecified", strconv.FormatBool(err == nil))
		}
	}
	in.Tags("Tags.member", func(key, value string) { addRequestTag(keys, key, value) })
	return keys
}

// splitList returns the items of a list with commas.
func splitList(text string) []string { return strings.Fields(strings.ReplaceAll(text, ",", " ")) }
