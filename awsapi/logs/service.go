// Package logs serves CloudWatch Logs (https://docs.aws.amazon.com/AmazonCloudWatchLogs/latest/APIReference/). It
// authorizes requests and converts API types; core/services/loggroup has the business logic.
package logs

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi"
	"github.com/aureole-cloud/aureole/awsapi/logs/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/closure"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/loggroup"
)

// Service returns CloudWatch Logs.
func Service() awsapi.Service {
	return awsapi.Service{
		Declaration: loggroup.Declaration(), Open: open,
		Hooks: func(env awsapi.Environment) closure.Hooks { return env.LogGroups.AccountHooks() },
	}
}

func open(env awsapi.Environment) (awshttp.Service, error) {
	s := env.LogGroups
	actions := map[string]awsjson.Action{
		"CreateLogGroup":                on(s, anyGroup, createLogGroup),
		"DeleteLogGroup":                on(s, existing, deleteLogGroup),
		"DescribeLogGroups":             on(s, optional, describeLogGroups),
		"ListLogGroups":                 on(s, optional, listLogGroups),
		"PutRetentionPolicy":            on(s, existing, putRetentionPolicy),
		"DeleteRetentionPolicy":         on(s, existing, deleteRetentionPolicy),
		"AssociateKmsKey":               on(s, existing, associateKMSKey),
		"DisassociateKmsKey":            on(s, existing, disassociateKMSKey),
		"PutLogGroupDeletionProtection": on(s, existing, putDeletionProtection),

		"TagResource":         on(s, existing, changeTags[*model.TagResourceRequest]),
		"TagLogGroup":         on(s, existing, changeTags[*model.TagLogGroupRequest]),
		"UntagResource":       on(s, existing, changeTags[*model.UntagResourceRequest]),
		"UntagLogGroup":       on(s, existing, changeTags[*model.UntagLogGroupRequest]),
		"ListTagsForResource": on(s, existing, listTagsForResource),
		"ListTagsLogGroup":    on(s, existing, listTagsLogGroup),

		"CreateLogStream":    on(s, existing, createLogStream),
		"DeleteLogStream":    on(s, existing, deleteLogStream),
		"DescribeLogStreams": on(s, existing, describeLogStreams),
		"PutLogEvents":       on(s, existing, putLogEvents),
		"GetLogEvents":       on(s, existing, getLogEvents),
		"FilterLogEvents":    on(s, existing, filterLogEvents),

		"PutMetricFilter":             on(s, existing, putMetricFilter),
		"DeleteMetricFilter":          on(s, existing, deleteMetricFilter),
		"DescribeMetricFilters":       on(s, optional, describeMetricFilters),
		"TestMetricFilter":            awsjson.Do(awsjson.OnAccount, testMetricFilter),
		"DescribeSubscriptionFilters": on(s, existing, describeSubscriptionFilters),

		"PutResourcePolicy":        on(s, optional, putResourcePolicy),
		"DeleteResourcePolicy":     on(s, optional, deleteResourcePolicy),
		"DescribeResourcePolicies": on(s, optional, describeResourcePolicies),
	}
	return awsjson.New(env.Config, awsjson.API{
		Model: model.Service(), Actions: actions, Invalid: string(loggroup.InvalidParameter), MaxBody: 4 << 20,
		Gzip: true, Tagging: awshttp.Tagging{Service: "logs", Action: tagAction},
	})
}

type none = awsjson.None

var errToken = loggroup.Invalid("The specified nextToken is invalid.")

// call is a request with the group that it names. If it specifies none, the group has no name.
type call struct {
	*loggroup.Service
	tx table.Tx
	g  *loggroup.Group
}

func anyGroup(*loggroup.Group) error { return nil }

func optional(g *loggroup.Group) error {
	if g.Name != "" && !g.Exists() {
		return loggroup.ErrNotFound
	}
	return nil
}

func existing(g *loggroup.Group) error {
	if g.Name == "" {
		return loggroup.Invalid("The name or the ARN of a log group is required.")
	}
	return optional(g)
}

// on builds an action on the group that the request names, which must pass check.
func on[In, Out any](
	s *loggroup.Service, check func(*loggroup.Group) error, perform func(context.Context, call, In) (Out, error),
) awsjson.Action {
	find := func(_ context.Context, r *awsjson.Request, in In) (call, error) {
		c := call{Service: s, tx: r.Tx}
		if err := c.find(r, in); err != nil {
			return c, err
		}
		return c, cmp.Or(checkLimit(in), check(c.g))
	}
	return awsjson.InTransaction(s.Tables, awsjson.Do(find, perform))
}

// nameOf returns the log group name if identifier is an ARN in the caller's account. Otherwise it returns identifier
// unchanged.
func (c *call) nameOf(identifier string) string {
	if name, ok := strings.CutPrefix(identifier, c.ARN(c.tx.Account, "")); ok {
		return cmp.Or(strings.TrimSuffix(name, ":*"), identifier)
	}
	return identifier
}

// find loads the group of a request, and requires the permissions.
func (c *call) find(r *awsjson.Request, in any) (err error) {
	name := awshttp.Text(in, "LogGroupName")
	identifier := cmp.Or(awshttp.Text(in, "LogGroupIdentifier"), awshttp.Text(in, "ResourceArn"))
	// Names have at most 512 characters, so a truncated name still matches no group.
	if c.g, err = loggroup.Load(c.tx, fmt.Sprintf("%.513s", cmp.Or(name, c.nameOf(identifier)))); err != nil {
		return err
	}
	set, removed := tagsOf(in)
	conditions, stream := tags.Conditions{}, awshttp.Text(in, "LogStreamName")
	tags.AddRequest(conditions, tags.FromMap(set)...)
	if len(removed) > 0 {
		conditions["aws:tagkeys"] = removed
	}
	q, err := c.Permission(c.tx, r.Action, c.g, stream, conditions)
	if err != nil {
		return err
	}
	resources := []string{q.Resource}
	if stream == "" && c.g.Name != "" { // policies name a group with or without ":*"
		resources = append(resources, c.ARN(c.g.Account, c.g.Name))
	}
	requireAny(r, q, resources, r.Action)
	if r.Action == "logs:CreateLogGroup" && len(set) > 0 {
		requireAny(r, q, resources, "logs:TagLogGroup", "logs:TagResource")
	}
	if name != "" && identifier != "" {
		return errs.New(errs.Invalid, "ValidationException",
			"LogGroup name and LogGroup ARN are mutually exclusive parameters.")
	}
	return nil
}

// requireAny requires that one of the actions is allowed on one of the resources, and that none is denied explicitly.
func requireAny(r *awsjson.Request, q iam.Request, resources []string, actions ...string) {
	// left counts the pairs not yet denied. An implicit denial fails the call only if it is the last.
	left := len(resources) * len(actions)
	for _, q.Action = range actions {
		for _, q.Resource = range resources {
			r.RequireOr(q, func(cause error) error {
				left--
				if denial := iam.DenialOf(cause); denial != nil && !denial.Explicit && left > 0 {
					return nil
				}
				return cause
			})
		}
	}
}
