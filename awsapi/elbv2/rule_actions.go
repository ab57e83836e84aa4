package elbv2

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/elbv2/model"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/balancer"
)

// applyActions replaces the action of a rule, if the request has one.
func applyActions(c *call, rule *balancer.Rule, all []model.Action) (err error) {
	if len(all) == 0 {
		return nil
	}
	first, all, err := takeAuthentication(c, rule, all)
	if err != nil {
		return err
	}
	for i, in := range all {
		forwards := opt.Value(in.TargetGroupArn) != "" || in.ForwardConfig != nil
		a := balancer.Action{Order: opt.Value(in.Order), OIDC: first.OIDC, JWT: first.JWT}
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
				Protocol: opt.Or(r.Protocol, "#{protocol}"), Host: opt.Or(r.Host, "#{host}"),
				Port: opt.Or(r.Port, "#{port}"), Path: opt.Or(r.Path, "/#{path}"),
				Query: opt.Or(r.Query, "#{query}"), Status: status,
			}
		default:
			r := in.FixedResponseConfig
			status, _ := strconv.Atoi(*r.StatusCode) // likewise
			a.Response = &balancer.FixedResponse{
				Status: status, ContentType: opt.Value(r.ContentType), Body: opt.Value(r.MessageBody),
			}
		}
		rule.Action = a
	}
	return err
}

func decodeForward(c *call, in model.Action, a *balancer.Action) (err error) {
	config := opt.Value(in.ForwardConfig)
	groups := config.TargetGroups
	switch arn := opt.Value(in.TargetGroupArn); {
	case len(groups) > balancer.MaxGroupsPerAction:
		return balancer.Invalid("An action can have at most %d target groups", balancer.MaxGroupsPerAction)
	case len(groups) == 0:
		groups = []model.TargetGroupTuple{{TargetGroupArn: &arn}}
	case arn != "" && (len(groups) > 1 || opt.Value(groups[0].TargetGroupArn) != arn):
		return balancer.Invalid("TargetGroupArn and ForwardConfig must specify the same single target group")
	}
	if sticky := opt.Value(config.TargetGroupStickinessConfig); opt.Value(sticky.Enabled) {
		if a.StickySeconds = opt.Value(sticky.DurationSeconds); a.StickySeconds == 0 {
			return balancer.Invalid("Target group stickiness duration must be between 1 and 604800 seconds")
		}
	} else {
		// The duration has no effect, but is kept for Describe to return.
		a.UnusedStickySeconds = opt.Value(sticky.DurationSeconds)
	}
	for _, t := range groups {
		r, err := c.Find(balancer.KindGroup, opt.Value(t.TargetGroupArn))
		if err != nil {
			return err
		}
		a.Forward = append(a.Forward, balancer.WeightedGroup{Group: r.Group.ID, Weight: opt.Or(t.Weight, 1)})
	}
	return nil
}

func encodeAction(c *call, a balancer.Action) []model.Action {
	out := model.Action{Order: opt.NonZero(a.Order)}
	switch {
	case a.Redirect != nil:
		r := a.Redirect
		out.Type, out.RedirectConfig = new("redirect"), &model.RedirectActionConfig{
			Protocol: &r.Protocol, Host: &r.Host, Port: &r.Port, Path: &r.Path, Query: &r.Query,
			StatusCode: new(fmt.Sprint("HTTP_", r.Status)),
		}
	case a.Response != nil:
		out.Type, out.FixedResponseConfig = new("fixed-response"), &model.FixedResponseActionConfig{
			StatusCode: new(strconv.Itoa(a.Response.Status)), ContentType: opt.NonZero(a.Response.ContentType),
			MessageBody: opt.NonZero(a.Response.Body),
		}
	default:
		out.Type, out.ForwardConfig = new("forward"), &model.ForwardActionConfig{
			TargetGroups: opt.Map(a.Forward, func(w balancer.WeightedGroup) model.TargetGroupTuple {
				return model.TargetGroupTuple{TargetGroupArn: new(c.ARN(w.Group)), Weight: &w.Weight}
			}),
			TargetGroupStickinessConfig: &model.TargetGroupStickinessConfig{
				Enabled:         new(a.StickySeconds != 0),
				DurationSeconds: opt.NonZero(cmp.Or(a.StickySeconds, a.UnusedStickySeconds)),
			},
		}
		if len(a.Forward) == 1 {
			out.TargetGroupArn = new(c.ARN(a.Forward[0].Group))
		}
	}
	return append(encodeAuthentication(a), out)
}
