package sns

import (
	"context"
	"net/url"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/awsapi/sns/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/topic"
)

func findSubscribed(_ context.Context, c *call, in *model.SubscribeInput) (*call, error) {
	return c.find("TopicArn", *in.TopicArn,
		tags.Conditions{"sns:protocol": {*in.Protocol}, "sns:endpoint": {withoutUser(opt.Value(in.Endpoint))}})
}

// withoutUser removes the user and the password of a URL, which could pose as its host in a condition.
func withoutUser(endpoint string) string {
	u, err := url.Parse(endpoint)
	if err != nil || u.User == nil {
		return endpoint
	}
	u.User = nil
	return u.String()
}

func subscribe(_ context.Context, c *call, in *model.SubscribeInput) (_ *model.SubscribeResponse, err error) {
	c.sub, err = c.topics.Subscribe(c.tx, c.Who, c.t, *in.Protocol, opt.Value(in.Endpoint), in.Attributes)
	if err != nil {
		return nil, err
	}
	if c.sendConfirmation = c.sub.Pending; c.sendConfirmation && !opt.Value(in.ReturnSubscriptionArn) {
		return &model.SubscribeResponse{SubscriptionArn: new("pending confirmation")}, nil
	}
	return &model.SubscribeResponse{SubscriptionArn: new(c.topics.SubscriptionARN(c.sub))}, nil
}

// byLink reports whether the request is unsigned, as from a confirmation or unsubscribe link. Its token or subscription
// ID then serves as the credential.
func (c *call) byLink() bool { return c.Account() == "" }

func findConfirmed(_ context.Context, c *call, in *model.ConfirmSubscriptionInput) (*call, error) {
	if _, err := c.load("TopicArn", *in.TopicArn); err != nil || c.byLink() {
		c.RequireNothing()
		return c, err
	}
	return c, c.require(c.Action, nil, true)
}

func confirmSubscription(
	_ context.Context, c *call, in *model.ConfirmSubscriptionInput,
) (*model.ConfirmSubscriptionResponse, error) {
	authenticate := strings.EqualFold(opt.Value(in.AuthenticateOnUnsubscribe), "true")
	if authenticate && c.byLink() {
		return nil, errs.New(errs.Denied, unauthorized, "AuthenticateOnUnsubscribe needs a signed request.")
	}
	sub, err := c.topics.Confirm(c.tx, c.t, *in.Token, authenticate)
	if err != nil {
		return nil, err
	}
	// Copy the audit record to the topic's owner.
	c.Who.Owners.Add(c.ref.Account)
	return &model.ConfirmSubscriptionResponse{SubscriptionArn: new(c.topics.SubscriptionARN(sub))}, nil
}

// onSubscription finds a subscription for its owner, or for the owner of its topic.
func onSubscription[In any](_ context.Context, c *call, in In) (*call, error) {
	id, err := c.load("SubscriptionArn", awshttp.Text(in, "SubscriptionArn"))
	if err == nil {
		c.sub, err = c.t.Subscription(c.tx, id)
	}
	if err != nil || c.byLink() && c.Action == "Unsubscribe" {
		c.RequireNothing()
		return c, err
	}
	// A subscriber needs only its own identity policies, even for another account's topic.
	err = c.require(c.Action, nil, c.sub == nil || c.sub.Owner == c.Account())
	if err == nil && c.sub == nil && c.Action != "Unsubscribe" {
		err = errNoSubscription
	}
	return c, err
}

var errNoSubscription = errs.New(errs.NotFound, "NotFound", "Subscription does not exist")

// unsubscribe removes a subscription. A request through the email link only makes it pending, because a mail scanner
// may have followed the link.
func unsubscribe(_ context.Context, c *call, _ *model.UnsubscribeInput) (*none, error) {
	switch {
	case c.byLink() && (c.sub == nil || c.sub.Pending): // a success would let anybody fill the audit log
		return nil, errNoSubscription
	case c.sub == nil:
		return nil, nil
	case !c.byLink():
		return nil, c.topics.Unsubscribe(c.tx, c.t, c.sub)
	case c.sub.Authenticated:
		return nil, errs.New(errs.Denied, unauthorized, "Only a signed request can delete this subscription.")
	}
	c.Who.Owners.Add(c.ref.Account)
	c.sub.Pending, c.sub.Asked, c.sendConfirmation = true, time.Now(), true
	return nil, c.sub.Save(c.tx, c.t)
}

func getSubscriptionAttributes(
	_ context.Context, c *call, _ *model.GetSubscriptionAttributesInput,
) (*model.GetSubscriptionAttributesResponse, error) {
	return &model.GetSubscriptionAttributesResponse{Attributes: c.topics.SubscriptionAttributes(c.t, c.sub)}, nil
}

func setSubscriptionAttributes(_ context.Context, c *call, in *model.SetSubscriptionAttributesInput) (*none, error) {
	err := c.topics.SetSubscription(c.sub, map[string]string{*in.AttributeName: opt.Value(in.AttributeValue)})
	if err != nil {
		return nil, err
	}
	return nil, c.sub.Save(c.tx, c.t)
}

// subscriptions returns a page of the subscriptions whose ARNs have a prefix.
func (c *call) subscriptions(prefix string, token *string) (*model.ListSubscriptionsResponse, error) {
	p, err := newPager[model.Subscription](c, token)
	if err != nil {
		return nil, err
	}
	arns := table.Range{Prefix: prefix, After: p.After}
	err = c.topics.EachSubscription(c.tx, arns, func(s *topic.Subscription) bool {
		name := c.topics.SubscriptionARN(s)
		item := model.Subscription{
			SubscriptionArn: &name, TopicArn: new(c.topics.ARN(s.Topic)), Owner: &s.Owner, Protocol: &s.Protocol,
			Endpoint: &s.Endpoint,
		}
		if s.Pending {
			item.SubscriptionArn = new("PendingConfirmation")
		}
		return p.Add(item, name)
	})
	return &model.ListSubscriptionsResponse{Subscriptions: p.Items, NextToken: p.Next}, err
}

func listSubscriptions(
	_ context.Context, c *call, in *model.ListSubscriptionsInput,
) (*model.ListSubscriptionsResponse, error) {
	return c.subscriptions("", in.NextToken)
}

func listSubscriptionsByTopic(
	_ context.Context, c *call, in *model.ListSubscriptionsByTopicInput,
) (*model.ListSubscriptionsByTopicResponse, error) {
	out, err := c.subscriptions(*in.TopicArn+":", in.NextToken)
	return (*model.ListSubscriptionsByTopicResponse)(out), err
}
