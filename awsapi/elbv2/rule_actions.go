package elbv2

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/elbv2/model"
	"github.com/aureole-cloud/aureole/awsapi/internal/elbserver"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/services/balancer"
)

// applyActions replaces the action of a rule, if the request has one.
func applyActions(c *call, rule *balancer.Rule, all []model.Action) (err error) {
	for i, in := range all {
		forwards := awsjson.Value(in.TargetGroupArn) != "" || in.ForwardConfig != nil
		a := balancer.Action{Order: awsjson.Value(in.Order)}
		switch t := *in.Type; {
		case t != "forward" && t != "redirect" && t != "fixed-response":
			return unsupported("an action's Type", t)
		case i > 0:
			return balancer.Refuse("InvalidLoadBalancerAction",
				"Only one of the actions 'forward', 'redirect' and 'fixed-response' can be specified")
		case forwards != (t == "forward"), (in.RedirectConfig != nil) != (t == "redirect"),
			(in.FixedResponseConfig != nil) != (t == "fixed-response"):
			return balancer.Invalid("An action of type '%s' needs the configuration of that type, and no other", t)
		case forwards:
			err = decodeForward(c, in, &a)
		case t == "redirect":
			r := in.RedirectConfig
			status, _ := strconv.Atoi(strings.TrimPrefix(*r.StatusCode, "HTTP_")) // the model has checked the value
			a.Redirect = &balancer.Redirect{
				Protocol: awsjson.Or(r.Protocol, "#{protocol}"), Host: awsjson.Or(r.Host, "#{host}"),
				Port: awsjson.Or(r.Port, "#{port}"), Path: awsjson.Or(r.Path, "/#{path}"),
				Query: awsjson.Or(r.Query, "#{query}"), Status: status,
			}
		default:
			r := in.FixedResponseConfig
			status, _ := strconv.Atoi(*r.StatusCode) // likewise
			a.Response = &balancer.FixedResponse{
				Status: status, ContentType: awsjson.Value(r.ContentType), Body: awsjson.Value(r.MessageBody),
			}
		}
		rule.Action = a
	}
	return err
}

func decodeForward(c *call, in model.Action, a *balancer.Action) (err error) {
	config := awsjson.Value(in.ForwardConfig)
	groups := config.TargetGroups
	switch arn := awsjson.Value(in.TargetGroupArn); {
	case len(groups) > balancer.MaxGroupsPerAction:
		return balancer.Invalid("An action can have at most %d target groups", balancer.MaxGroupsPerAction)
	case len(groups) == 0:
		groups = []model.TargetGroupTuple{{TargetGroupArn: &arn}}
	case arn != "" && (len(groups) > 1 || awsjson.Value(groups[0].TargetGroupArn) != arn):
		return balancer.Invalid("TargetGroupArn and ForwardConfig must specify the same single target group")
	}
	if sticky := awsjson.Value(config.TargetGroupStickinessConfig); awsjson.Value(sticky.Enabled) {
		if a.StickySeconds = awsjson.Value(sticky.DurationSeconds); a.StickySeconds == 0 {
			return balancer.Invalid("Target group stickiness duration must be between 1 and 604800 seconds")
		}
	} else {
		a.UnusedStickySeconds = awsjson.Value(sticky.DurationSeconds)
	}
	for _, t := range groups {
		r, err := c.Find(balancer.KindGroup, awsjson.Value(t.TargetGroupArn))
		if err != nil {
			return err
		}
		a.Forward = append(a.Forward, balancer.WeightedGroup{Group: r.Group.ID, Weight: awsjson.Or(t.Weight, 1)})
	}
	return nil
}

func encodeAction(c *call, a balancer.Action) []model.Action {
	out := model.Action{Order: awsjson.Optional(a.Order)}
	switch {
	case a.Redirect != nil:
		r := a.Redirect
		out.Type, out.RedirectConfig = new("redirect"), &model.RedirectActionConfig{
			Protocol: &r.Protocol, Host: &r.Host, Port: &r.Port, Path: &r.Path, Query: &r.Query,
			StatusCode: new(fmt.Sprint("HTTP_", r.Status)),
		}
	case a.Response != nil:
		out.Type, out.FixedResponseConfig = new("fixed-response"), &model.FixedResponseActionConfig{
			StatusCode: new(strconv.Itoa(a.Response.Status)), ContentType: awsjson.Optional(a.Response.ContentType),
			MessageBody: awsjson.Optional(a.Response.Body),
		}
	default:
		out.Type, out.ForwardConfig = new("forward"), &model.ForwardActionConfig{
			TargetGroups: elbserver.Each(a.Forward, func(w balancer.WeightedGroup) model.TargetGroupTuple {
				return model.TargetGroupTuple{TargetGroupArn: new(c.ARN(w.Group)), Weight: &w.Weight}
			}),
			TargetGroupStickinessConfig: &model.TargetGroupStickinessConfig{
				Enabled:         new(a.StickySeconds != 0),
				DurationSeconds: awsjson.Optional(cmp.Or(a.StickySeconds, a.UnusedStickySeconds)),
			},
		}
		if len(a.Forward) == 1 {
			out.TargetGroupArn = new(c.ARN(a.Forward[0].Group))
		}
	}
	return []model.Action{out}
}
