package sqs

import (
	"cmp"
	"context"
	"slices"

	"github.com/aureole-cloud/aureole/awsapi/sqs/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/queue"
)

func (s *service) findNew(ctx context.Context, r *awsjson.Request, in *model.CreateQueueRequest) (call, error) {
	ref := queue.Ref{Account: r.Who.AccountID, Name: *in.QueueName}
	if len(in.Tags) == 0 {
		return s.find(ctx, r, ref, nil)
	}
	return s.find(ctx, r, ref, tags.OfRequest(tags.FromMap(in.Tags)), "sqs:TagQueue")
}

func createQueue(ctx context.Context, c call, in *model.CreateQueueRequest) (*model.CreateQueueResult, error) {
	err := c.queues.Create(ctx, c.Tx, c.q, c.ref.Name, in.Attributes, tags.FromMap(in.Tags))
	return &model.CreateQueueResult{QueueUrl: new(c.urlOf(c.ref))}, err
}

func deleteQueue(_ context.Context, c call, _ *model.DeleteQueueRequest) (none, error) {
	return none{}, c.queues.Delete(c.Tx, c.q)
}

func purgeQueue(_ context.Context, c call, _ *model.PurgeQueueRequest) (none, error) {
	return none{}, c.queues.Purge(c.Tx, c.q)
}

func (s *service) findNamed(ctx context.Context, r *awsjson.Request, in *model.GetQueueUrlRequest) (call, error) {
	owner := cmp.Or(opt.Value(in.QueueOwnerAWSAccountId), r.Who.AccountID)
	return existing(s.find(ctx, r, queue.Ref{Account: owner, Name: *in.QueueName}, nil))
}

func getQueueURL(_ context.Context, c call, _ *model.GetQueueUrlRequest) (*model.GetQueueUrlResult, error) {
	return &model.GetQueueUrlResult{QueueUrl: new(c.urlOf(c.ref))}, nil
}

func getQueueAttributes(
	ctx context.Context, c call, in *model.GetQueueAttributesRequest,
) (*model.GetQueueAttributesResult, error) {
	all, err := c.queues.Attributes(ctx, c.q, in.AttributeNames)
	return &model.GetQueueAttributesResult{Attributes: nonEmpty(all)}, err
}

func setQueueAttributes(ctx context.Context, c call, in *model.SetQueueAttributesRequest) (none, error) {
	return none{}, c.queues.Set(ctx, c.Tx, c.q, in.Attributes)
}

func addPermission(ctx context.Context, c call, in *model.AddPermissionRequest) (none, error) {
	for _, action := range in.Actions {
		if action != "*" && !slices.Contains(sharedActions, action) {
			return none{}, queue.InvalidParameter("ActionName", "SQS:"+action,
				"Only the queue owner is allowed to invoke this action.")
		}
	}
	if !queue.IsEntryID(*in.Label) {
		return none{}, queue.InvalidParameter("Label", *in.Label,
			"Must be 1 to 80 alphanumeric characters, hyphens or underscores.")
	}
	g := &queue.Grant{Resource: c.queues.ARN(c.ref), Accounts: in.AWSAccountIds, Actions: in.Actions}
	return none{}, c.editPolicy(ctx, *in.Label, g, "Already exists.")
}

func removePermission(ctx context.Context, c call, in *model.RemovePermissionRequest) (none, error) {
	return none{}, c.editPolicy(ctx, *in.Label, nil, "can't find label.")
}

func (c call) editPolicy(ctx context.Context, label string, g *queue.Grant, refusal string) error {
	// A nil grant removes the labeled statement.
	if ok, err := c.q.Policy.Edit(label, g); err != nil {
		return queue.Invalid("%s", errs.Clip(err.Error()))
	} else if !ok {
		return queue.InvalidParameter("Label", label, refusal)
	}
	// With no attributes, Set just saves the edited queue.
	return c.queues.Set(ctx, c.Tx, c.q, nil)
}

func (s *service) findAll(_ context.Context, r *awsjson.Request, _ *model.ListQueuesRequest) (call, error) {
	r.Require(iam.Request{Resource: s.queues.ARN(queue.Ref{Account: r.Who.AccountID})})
	return call{Request: r, service: s}, nil
}

// list returns a page of URLs of the queues whose names begin with prefix. If deadLetters is set, it lists only queues
// that use that dead-letter queue.
func (c call) list(prefix, deadLetters string, token *string, limit *int) (urls []string, next *string, _ error) {
	size := opt.Or(limit, 1000)
	if size < 1 || size > 1000 {
		return nil, nil, queue.InvalidParameter("MaxResults", size, "MaxResults must be an integer between 1 and 1000.")
	}
	p, err := awshttp.NewPager[string](c.Action, opt.Value(token), size, queue.Invalid("Invalid NextToken value."))
	if err != nil {
		return nil, nil, err
	}
	for row, err := range queue.List(c.Tx, table.Range{Prefix: prefix, After: p.After}) {
		if err != nil {
			return nil, nil, err
		}
		q := row.Record
		if (deadLetters == "" || q.Redrive().Target == deadLetters) && !p.Add(c.urlOf(q.Ref), q.Name) {
			break
		}
	}
	return p.Items, p.Next, nil
}

func listQueues(_ context.Context, c call, in *model.ListQueuesRequest) (*model.ListQueuesResult, error) {
	urls, next, err := c.list(opt.Value(in.QueueNamePrefix), "", in.NextToken, in.MaxResults)
	if len(urls) == 0 {
		urls = nil
	}
	return &model.ListQueuesResult{QueueUrls: urls, NextToken: next}, err
}

func listDeadLetterSourceQueues(
	_ context.Context, c call, in *model.ListDeadLetterSourceQueuesRequest,
) (*model.ListDeadLetterSourceQueuesResult, error) {
	urls, next, err := c.list("", c.queues.ARN(c.ref), in.NextToken, in.MaxResults)
	return &model.ListDeadLetterSourceQueuesResult{QueueUrls: urls, NextToken: next}, err
}

func (s *service) findTagged(ctx context.Context, r *awsjson.Request, in *model.TagQueueRequest) (call, error) {
	return existing(s.find(ctx, r, parseURL(r, *in.QueueUrl), tags.OfRequest(tags.FromMap(in.Tags))))
}

func tagQueue(_ context.Context, c call, in *model.TagQueueRequest) (none, error) {
	return none{}, c.q.Tag(c.Tx, tags.FromMap(in.Tags), nil)
}

func (s *service) findUntagged(ctx context.Context, r *awsjson.Request, in *model.UntagQueueRequest) (call, error) {
	return existing(s.find(ctx, r, parseURL(r, *in.QueueUrl), tags.Conditions{"aws:tagkeys": in.TagKeys}))
}

func untagQueue(_ context.Context, c call, in *model.UntagQueueRequest) (none, error) {
	return none{}, c.q.Tag(c.Tx, nil, in.TagKeys)
}

func listQueueTags(_ context.Context, c call, _ *model.ListQueueTagsRequest) (*model.ListQueueTagsResult, error) {
	return &model.ListQueueTagsResult{Tags: nonEmpty(c.q.Tags)}, nil
}

// tagAction translates a Resource Groups Tagging API change into an action of this service and its input.
func tagAction(change awshttp.TagChange) (string, any) {
	name := new(change.Resource.Account + "/" + change.Resource.Resource)
	if len(change.Add) == 0 {
		return "UntagQueue", &model.UntagQueueRequest{QueueUrl: name, TagKeys: change.Remove}
	}
	in := &model.TagQueueRequest{QueueUrl: name, Tags: map[string]string{}}
	for _, t := range change.Add {
		in.Tags[t.Key] = t.Value
	}
	return "TagQueue", in
}
