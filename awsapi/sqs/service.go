// Package sqs serves Amazon SQS (https://docs.aws.amazon.com/AWSSimpleQueueService/latest/APIReference/) in the JSON
// and Query protocols. It authorizes requests and converts API types; core/services/queue has the business logic.
package sqs

import (
	"cmp"
	"context"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi"
	"github.com/aureole-cloud/aureole/awsapi/sqs/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/closure"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/queue"
)

type service struct {
	queues   *queue.Service
	endpoint string
}

// Service returns SQS.
func Service() awsapi.Service {
	return awsapi.Service{
		Declaration: queue.Declaration(), Open: open,
		Hooks: func(env awsapi.Environment) closure.Hooks { return env.Queues.Spools.AccountHooks() },
	}
}

func open(env awsapi.Environment) (awshttp.Service, error) {
	s := &service{env.Queues, env.PublicURL}
	actions := map[string]awsjson.Action{
		"CreateQueue":                awsjson.Do(s.findNew, createQueue),
		"DeleteQueue":                onQueue(s, deleteQueue),
		"PurgeQueue":                 onQueue(s, purgeQueue),
		"SetQueueAttributes":         onQueue(s, setQueueAttributes),
		"AddPermission":              onQueue(s, addPermission),
		"RemovePermission":           onQueue(s, removePermission),
		"ListQueues":                 awsjson.Do(s.findAll, listQueues),
		"ListDeadLetterSourceQueues": onQueue(s, listDeadLetterSourceQueues),
		"TagQueue":                   awsjson.Do(s.findTagged, tagQueue),
		"UntagQueue":                 awsjson.Do(s.findUntagged, untagQueue),
		"StartMessageMoveTask":       awsjson.Do(s.findMoved, startMessageMoveTask),
		"CancelMessageMoveTask":      awsjson.Do(s.findTask, cancelMessageMoveTask),
		"ListMessageMoveTasks":       awsjson.Do(s.findTasks, listMessageMoveTasks),
	}
	for name, action := range actions {
		actions[name] = awsjson.InTransaction(s.queues.Tables, action)
	}
	// These actions do not change the queue's record, so they run without a transaction.
	maps.Copy(actions, map[string]awsjson.Action{
		"GetQueueUrl":                  awsjson.Do(s.findNamed, getQueueURL),
		"GetQueueAttributes":           onQueue(s, getQueueAttributes),
		"ListQueueTags":                onQueue(s, listQueueTags),
		"SendMessage":                  onQueue(s, sendMessage),
		"SendMessageBatch":             onQueue(s, sendMessageBatch),
		"ReceiveMessage":               onQueue(s, receiveMessage),
		"DeleteMessage":                onQueue(s, deleteMessage),
		"DeleteMessageBatch":           onQueue(s, deleteMessageBatch),
		"ChangeMessageVisibility":      onQueue(s, changeMessageVisibility),
		"ChangeMessageVisibilityBatch": onQueue(s, changeMessageVisibilityBatch),
	})
	m := model.Service()
	m.Status = map[errs.Reason]int{
		"PurgeQueueInProgress": 403, "OverLimit": 403, "ResourceNotFoundException": 404, "ReceiptHandleIsInvalid": 404,
	}
	return awsjson.New(env.Config, awsjson.API{
		Model: m, Actions: actions, Invalid: string(queue.InvalidValue), Compatible: compatible(),
		MaxBody: 4 * queue.MaxMessage, Tagging: awshttp.Tagging{Service: "sqs", Action: tagAction},
	})
}

func compatible() *awsjson.Compatible {
	const prefix = "AWS.SimpleQueueService."
	c := &awsjson.Compatible{
		Name: "sqs", Version: "2012-11-05", Namespace: "http://queue.amazonaws.com/doc/2012-11-05/",
		Flat: flatName, PathMember: "QueueUrl",
		Codes: map[errs.Reason]string{
			queue.NotFound: prefix + "NonExistentQueue", "QueueNameExists": "QueueAlreadyExists",
			queue.KeyDenied: "KMS.AccessDeniedException",
		},
		Shapes: map[errs.Reason]string{
			queue.InvalidValue: "InvalidParameterValueException",
			"MissingParameter": "MissingRequiredParameterException",
		},
	}
	for _, name := range []errs.Reason{"BatchEntryIdsNotDistinct", "BatchRequestTooLong", "EmptyBatchRequest",
		"InvalidBatchEntryId", "PurgeQueueInProgress", "TooManyEntriesInBatchRequest"} {
		c.Codes[name] = prefix + string(name)
	}
	for reason, shape := range map[errs.Reason]string{
		"DisabledException": "KmsDisabled", "NotFoundException": "KmsNotFound",
		"KMSInvalidStateException": "KmsInvalidState", "InvalidKeyUsageException": "KmsInvalidKeyUsage",
	} {
		c.Shapes[reason], c.Codes[reason] = shape, "KMS."+string(reason)
	}
	return c
}

// flatName implements awsjson.Flattening. It supplies the Query protocol's element names, which AWS's API model no
// longer includes.
func flatName(member reflect.StructField) (item, key string) {
	switch member.Name {
	case "Entries", "Successful", "Failed", "Results":
		return member.Type.Elem().Name(), ""
	case "Actions":
		return "ActionName", ""
	case "Tags":
		return "Tag", "Key"
	}
	return strings.TrimSuffix(member.Name, "s"), "Name"
}

// call is a request with the queue that it names. Its transaction, if it has one, is for the account of the queue.
type call struct {
	*awsjson.Request
	*service
	ref queue.Ref
	q   *queue.Queue // nil if it does not exist
}

// sharedActions are the actions that a queue's policy can allow to other accounts.
var sharedActions = []string{"SendMessage", "ReceiveMessage", "DeleteMessage", "ChangeMessageVisibility",
	"GetQueueAttributes", "GetQueueUrl", "ListDeadLetterSourceQueues", "PurgeQueue"}

// find loads a queue, which need not exist, and requires permission on it for the request's action and any further
// actions.
func (s *service) find(
	ctx context.Context, r *awsjson.Request, ref queue.Ref, given tags.Conditions, further ...string,
) (c call, err error) {
	if iam.CheckAccountID(ref.Account) != nil {
		ref = queue.Ref{Account: r.Who.AccountID} // the empty name matches no queue
	}
	c = call{Request: r, service: s, ref: ref}
	r.Tx.Account = ref.Account
	// View is nil for actions that run without a transaction.
	if r.Tx.View != nil {
		c.q, err = queue.Load(r.Tx, ref.Name)
	} else {
		c.q, err = s.queues.Get(ctx, ref)
	}
	if err != nil {
		return c, err
	}
	need, err := s.queues.Permission(strings.TrimSuffix(r.Action, "Batch"), ref, c.q, given)
	own := ref.Account == r.Who.AccountID
	if !own && !slices.Contains(sharedActions, need.Action[len("sqs:"):]) ||
		// Get or Set: the root user can always repair a policy.
		own && r.Who.Root && strings.HasSuffix(r.Action, "etQueueAttributes") {
		// Ignore the queue policy, which can neither share this action nor lock out the root user.
		need.Policy = nil
	}
	r.Require(need)
	for _, need.Action = range further {
		r.Require(need)
	}
	return c, err
}

// existing adds the error for a missing queue to the results of find.
func existing(c call, err error) (call, error) {
	switch {
	case err != nil || c.q != nil:
		return c, err
	case c.IsQuery():
		return c, errs.New(errs.NotFound, queue.NotFound, "The specified queue does not exist for this wsdl version.")
	}
	return c, queue.ErrNotFound
}

// parseURL returns the queue that the last two parts of a URL name, whatever its host is. A name alone is accepted too.
func parseURL(r *awsjson.Request, text string) queue.Ref {
	text = strings.TrimSuffix(text, "/")
	end := strings.LastIndexByte(text, '/')
	if end < 0 {
		return queue.Ref{Account: r.Who.AccountID, Name: text}
	}
	return queue.Ref{Account: text[strings.LastIndexByte(text[:end], '/')+1 : end], Name: text[end+1:]}
}

// urlOf returns the URL of a queue. It has the host of the request, because some clients send their calls there.
func (c call) urlOf(ref queue.Ref) string {
	return cmp.Or(c.Endpoint(), c.endpoint) + "/" + ref.Account + "/" + ref.Name
}

// onQueue builds an action that operates on the queue named by the QueueUrl parameter, which must exist.
func onQueue[In, Out any](s *service, perform func(context.Context, call, In) (Out, error)) awsjson.Action {
	return awsjson.Do(func(ctx context.Context, r *awsjson.Request, in In) (call, error) {
		return existing(s.find(ctx, r, parseURL(r, awshttp.Text(in, "QueueUrl")), nil))
	}, perform)
}

type none = awsjson.None

// nonEmpty returns nil for an empty map, which SQS omits from its responses.
func nonEmpty[V any](m map[string]V) map[string]V {
	if len(m) == 0 {
		return nil
	}
	return m
}
