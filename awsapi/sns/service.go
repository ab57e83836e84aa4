// Package sns serves Amazon SNS (https://docs.aws.amazon.com/sns/latest/api/). It authorizes requests and converts API
// types; core/services/topic has the business logic.
package sns

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/google/uuid"

	"github.com/aureole-cloud/aureole/awsapi"
	"github.com/aureole-cloud/aureole/awsapi/sns/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/queryauth"
	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/awshttp/queryserver"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/queue"
	"github.com/aureole-cloud/aureole/core/services/topic"
)

// call is one request. It runs in a transaction for the account of its topic.
type call struct {
	*queryserver.Request
	topics *topic.Service
	tx     table.Tx
	ref    queue.Ref
	t      *topic.Topic // nil if it does not exist
	sub    *topic.Subscription
	// sendConfirmation means that sub's confirmation token must be sent after the commit.
	sendConfirmation bool
}

// Within implements awshttp.Call.
func (c *call) Within(ctx context.Context, attempt func() error) error {
	err := c.topics.Tables.Update(ctx, c.Account(), func(tx table.Tx) error {
		c.tx, c.sendConfirmation = tx, false
		return attempt()
	})
	if err == nil && c.sendConfirmation {
		return c.topics.SendConfirmation(ctx, c.t, c.sub, c.Action == "Unsubscribe")
	}
	return err
}

// Authorize implements awshttp.Call.
func (c *call) Authorize(ctx context.Context, q iam.Request) error {
	err := c.Request.Authorize(ctx, q)
	if errs.KindOf(err) != errs.Denied {
		return err
	}
	e := errs.New(errs.Denied, unauthorized, "User: %s is not authorized to perform: %s on resource: %s %s", c.Who.ARN,
		q.Action, q.Resource, queryauth.Why(err, q.Action))
	e.Err = err
	return e
}

const unauthorized errs.Reason = "AuthorizationError"

// none is the result of an action that has no result.
type none struct{}

func actions() map[string]awshttp.Action[*call] {
	return map[string]awshttp.Action[*call]{
		"CreateTopic":               awshttp.NewAction(findNew, createTopic),
		"DeleteTopic":               awshttp.NewAction(findDeleted, deleteTopic),
		"GetTopicAttributes":        awshttp.NewAction(onTopic, getTopicAttributes),
		"SetTopicAttributes":        awshttp.NewAction(onTopic, setTopicAttributes),
		"AddPermission":             awshttp.NewAction(onTopic, addPermission),
		"RemovePermission":          awshttp.NewAction(onTopic, removePermission),
		"ListTopics":                awshttp.NewAction(onAccount, listTopics),
		"TagResource":               awshttp.NewAction(onResource, tagResource),
		"UntagResource":             awshttp.NewAction(onResource, untagResource),
		"ListTagsForResource":       awshttp.NewAction(onResource, listTagsForResource),
		"Subscribe":                 awshttp.NewAction(findSubscribed, subscribe),
		"ConfirmSubscription":       awshttp.NewAction(findConfirmed, confirmSubscription),
		"Unsubscribe":               awshttp.NewAction(onSubscription, unsubscribe),
		"GetSubscriptionAttributes": awshttp.NewAction(onSubscription, getSubscriptionAttributes),
		"SetSubscriptionAttributes": awshttp.NewAction(onSubscription, setSubscriptionAttributes),
		"ListSubscriptions":         awshttp.NewAction(onAccount, listSubscriptions),
		"ListSubscriptionsByTopic":  awshttp.NewAction(onTopic, listSubscriptionsByTopic),
		"Publish":                   awshttp.NewAction(findTarget, publish),
		"PublishBatch":              awshttp.NewAction(onTopic, publishBatch),
	}
}

// Service returns SNS.
func Service() awsapi.Service {
	return awsapi.Service{Declaration: topic.Declaration(), Open: open}
}

func open(env awsapi.Environment) (awshttp.Service, error) {
	topics := env.Topics
	all := actions()
	return queryserver.New(env.Config, queryserver.Service{
		Name: "SNS", Version: "2010-03-31", Namespace: "http://sns.amazonaws.com/doc/2010-03-31/",
		Actions: model.Actions(), Links: []string{"ConfirmSubscription", "Unsubscribe"}, MaxBody: 4 * queue.MaxMessage,
		Files:   map[string]func(context.Context) ([]byte, error){topic.CertificatePath: topics.Certificate},
		Tagging: awshttp.Tagging{Service: "sns", Action: tagAction},
		Run: func(ctx context.Context, r *queryserver.Request) (queryserver.Result, error) {
			run, ok := all[r.Action]
			if !ok {
				return nil, queryerr.New(queryerr.InvalidAction, "The action %s is not supported by this server.",
					r.Action)
			}
			out, err := run(ctx, &call{Request: r, topics: topics})
			return queryserver.ResultOf(out, translate(err))
		},
	})
}

// translate maps quota and KMS errors to SNS statuses and codes.
func translate(err error) error {
	e, ok := errors.AsType[*errs.E](err)
	if !ok {
		return err
	}
	code := map[errs.Reason]string{
		queue.KeyDenied: "KMSAccessDenied", kms.Disabled: "KMSDisabled", kms.NotFound: "KMSNotFound",
		kms.InvalidState: "KMSInvalidState", kms.InvalidKeyUsage: "KMSInvalidState",
	}[e.Reason]
	switch {
	case code != "":
		return queryerr.New(code, "%s", e.Msg)
	case e.Reason == "Throttled":
		return &queryerr.Error{Status: 429, Code: string(e.Reason), Message: e.Msg}
	case e.Reason == "TopicLimitExceeded", e.Reason == "SubscriptionLimitExceeded":
		return &queryerr.Error{Status: 403, Code: string(e.Reason), Message: e.Msg}
	}
	return err
}

// sharedActions are the actions that a topic's policy can allow to other accounts.
var sharedActions = []string{"AddPermission", "DeleteTopic", "GetTopicAttributes", "ListSubscriptionsByTopic",
	"ListTagsForResource", "Publish", "Receive", "RemovePermission", "SetTopicAttributes", "Subscribe"}

// load loads the topic for a topic or subscription ARN, and returns the subscription ID, if any. parameter names the
// request parameter that held the ARN.
func (c *call) load(parameter, text string) (id string, err error) {
	ref, id, ok := c.topics.ParseARN(text)
	switch parts := strings.Count(text, ":") + 1; {
	case text == "":
		err = topic.Invalid("%s Reason: no value for required parameter", parameter)
	case parts < 6:
		err = topic.Invalid("%s Reason: An ARN must have at least 6 elements, not %d", parameter, parts)
	case parameter == "SubscriptionArn" && uuid.Validate(id) != nil:
		err = topic.Invalid("SubscriptionId")
	case !ok || parameter != "SubscriptionArn" && parts > 6:
		err = topic.Invalid("%s", parameter)
	default:
		c.ref, c.tx.Account = ref, ref.Account
		c.t, err = topic.Load(c.tx, ref.Name)
	}
	return id, err
}

// require requires permission for an action on the topic. With asOwner, the topic is treated as the caller's own, so
// that identity policies suffice across accounts.
func (c *call) require(action string, given tags.Conditions, asOwner bool) error {
	t := opt.Value(c.t)
	need, err := t.Policy.Permission("sns:"+action, c.topics.ARN(c.ref), t.Tags, given)
	own := c.ref.Account == c.Account()
	if !own && !slices.Contains(sharedActions, action) ||
		// Get or Set: the root user can always repair a policy.
		own && c.Who.Root && strings.HasSuffix(action, "etTopicAttributes") {
		// Ignore the topic policy, which can neither share this action nor lock out the root user.
		need.Policy = nil
	}
	if asOwner {
		need.ResourceAccount = c.Account()
	}
	c.Require(need)
	return err
}

// find loads the topic with the given ARN, which must exist, and requires permission for the request's action on it.
func (c *call) find(parameter, text string, given tags.Conditions) (*call, error) {
	_, err := c.load(parameter, text)
	if err == nil {
		// PublishBatch is authorized as Publish.
		err = c.require(strings.TrimSuffix(c.Action, "Batch"), given, false)
	}
	if err == nil && c.t == nil {
		return c, topic.ErrNotFound
	}
	return c, err
}

func onTopic[In any](_ context.Context, c *call, in In) (*call, error) {
	return c.find("TopicArn", awshttp.Text(in, "TopicArn"), nil)
}

func onAccount[In any](_ context.Context, c *call, _ In) (*call, error) {
	c.ref = queue.Ref{Account: c.Account(), Name: "*"}
	return c, c.require(c.Action, nil, false)
}

func newPager[T any](c *call, token *string) (*awshttp.Pager[T], error) {
	return awshttp.NewPager[T](c.Action, opt.Value(token), 100, topic.Invalid("NextToken"))
}
