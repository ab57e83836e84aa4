package sqs

import (
	"cmp"
	"context"
	"crypto/md5"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/sqs/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/queue"
	"github.com/aureole-cloud/aureole/core/services/queue/spool"
)

const traceHeader = "AWSTraceHeader"

func digest(data []byte) *string {
	sum := md5.Sum(data)
	return new(hex.EncodeToString(sum[:]))
}

// digestOf returns the MD5 of attributes (SQS Developer Guide, "Message metadata"), or nil if there are none.
func digestOf(attributes map[string]queue.Attribute) *string {
	if len(attributes) == 0 {
		return nil
	}
	var b []byte
	add := func(s string) { b = append(binary.BigEndian.AppendUint32(b, uint32(len(s))), s...) }
	for _, name := range slices.Sorted(maps.Keys(attributes)) {
		a := attributes[name]
		add(name)
		add(a.Type)
		// The transport type is 1 for strings and numbers, and 2 for binary values.
		b = append(b, 1)
		if a.Kind() == "Binary" {
			b[len(b)-1] = 2
		}
		add(a.Value)
	}
	return digest(b)
}

// decodeMessage converts and validates a message. It returns the message even if validation fails.
func (c call) decodeMessage(e model.SendMessageBatchRequestEntry) (m *queue.Outgoing, err error) {
	m = &queue.Outgoing{Group: e.MessageGroupId, Deduplication: e.MessageDeduplicationId, Delay: e.DelaySeconds}
	m.Body, m.Attributes = opt.Value(e.MessageBody), map[string]queue.Attribute{}
	for name, v := range e.MessageAttributes {
		a := queue.Attribute{Type: opt.Value(v.DataType), Value: opt.Value(v.StringValue)}
		if a.Value != "" && len(v.BinaryValue) > 0 || len(v.StringListValues)+len(v.BinaryListValues) > 0 {
			err = queue.Invalid("Message (user) attribute '%s' must have a single value.", errs.Clip(name))
		}
		if a.Kind() == "Binary" {
			a.Value = string(v.BinaryValue)
		}
		m.Attributes[name] = a
	}
	for name, v := range e.MessageSystemAttributes {
		value := opt.Value(v.StringValue)
		if name != traceHeader || opt.Value(v.DataType) != "String" || value == "" || len(value) > 1024 {
			err = queue.Invalid("The only message system attribute is %s, a String of 1 to 1024 bytes.", traceHeader)
		}
		m.System = map[string]string{traceHeader: value}
	}
	return m, cmp.Or(err, c.q.Check(m))
}

func (c call) encodeSent(m *queue.Outgoing, sent spool.Message) *model.SendMessageResult {
	out := &model.SendMessageResult{
		MessageId: new(sent.ID.String()), SequenceNumber: opt.NonZero(c.q.SequenceNumber(sent)),
		MD5OfMessageBody: digest([]byte(m.Body)), MD5OfMessageAttributes: digestOf(m.Attributes),
	}
	if trace := m.System[traceHeader]; trace != "" {
		system := map[string]queue.Attribute{traceHeader: {Type: "String", Value: trace}}
		out.MD5OfMessageSystemAttributes = digestOf(system)
	}
	return out
}

func sendMessage(ctx context.Context, c call, in *model.SendMessageRequest) (*model.SendMessageResult, error) {
	m, err := c.decodeMessage(model.SendMessageBatchRequestEntry{
		MessageBody: in.MessageBody, DelaySeconds: in.DelaySeconds, MessageGroupId: in.MessageGroupId,
		MessageAttributes: in.MessageAttributes, MessageSystemAttributes: in.MessageSystemAttributes,
		MessageDeduplicationId: in.MessageDeduplicationId,
	})
	if err != nil {
		return nil, err
	}
	sent, err := c.queues.Send(ctx, c.Who, c.q, m)
	if err != nil {
		return nil, err
	}
	return c.encodeSent(m, sent[0]), nil
}

// checkBatch checks the number and the IDs of the entries of a batch.
func checkBatch[Entry any](entries []Entry) error {
	if len(entries) == 0 {
		return errs.New(errs.Invalid, "EmptyBatchRequest", "There should be at least one %s in the request.",
			reflect.TypeFor[Entry]().Name())
	}
	if len(entries) > 10 {
		return errs.New(errs.Invalid, "TooManyEntriesInBatchRequest",
			"Maximum number of entries per request are 10. You have sent %d.", len(entries))
	}
	seen := map[string]bool{}
	for i := range entries {
		id := awshttp.Text(&entries[i], "Id")
		if !queue.IsEntryID(id) {
			return errs.New(errs.Invalid, "InvalidBatchEntryId", "A batch entry id can only contain alphanumeric "+
				"characters, hyphens and underscores. It can be at most 80 letters long.")
		}
		if seen[id] {
			return errs.New(errs.Invalid, "BatchEntryIdsNotDistinct", "Id %s repeated.", id)
		}
		seen[id] = true
	}
	return nil
}

func failure(id *string, refusal error) model.BatchResultErrorEntry {
	e, _ := errors.AsType[*errs.E](refusal) // all refusals of entries have that type
	text := strings.Replace(e.Msg, "parameters are invalid", "parameters cannot be validated", 1)
	return model.BatchResultErrorEntry{Id: id, SenderFault: new(true), Code: new(string(e.Reason)), Message: &text}
}

func sendMessageBatch(
	ctx context.Context, c call, in *model.SendMessageBatchRequest,
) (*model.SendMessageBatchResult, error) {
	if err := checkBatch(in.Entries); err != nil {
		return nil, err
	}
	out, size := new(model.SendMessageBatchResult), 0
	var valid []*queue.Outgoing
	var ids []*string
	for _, e := range in.Entries {
		m, err := c.decodeMessage(e)
		// An invalid FIFO parameter fails the whole batch; other errors fail only their entry.
		if refusal, ok := errors.AsType[*errs.E](c.q.CheckOrdering(m)); ok {
			return nil, queue.Invalid("%s", refusal.Msg)
		}
		size += m.Size()
		if err != nil {
			out.Failed = append(out.Failed, failure(e.Id, err))
		} else {
			valid, ids = append(valid, m), append(ids, e.Id)
		}
	}
	if size > queue.MaxMessage {
		return nil, errs.New(errs.Invalid, "BatchRequestTooLong",
			"Batch requests cannot be longer than %d bytes. You have sent %d bytes.", queue.MaxMessage, size)
	}
	sent, err := c.queues.Send(ctx, c.Who, c.q, valid...)
	for i := range sent {
		r := c.encodeSent(valid[i], sent[i])
		out.Successful = append(out.Successful, model.SendMessageBatchResultEntry{
			Id: ids[i], MessageId: r.MessageId, SequenceNumber: r.SequenceNumber, MD5OfMessageBody: r.MD5OfMessageBody,
			MD5OfMessageAttributes:       r.MD5OfMessageAttributes,
			MD5OfMessageSystemAttributes: r.MD5OfMessageSystemAttributes,
		})
	}
	return out, err
}

// selects reports whether a receive asks for an attribute.
func selects(patterns []string, name string) bool {
	return slices.ContainsFunc(patterns, func(p string) bool {
		prefix, wild := strings.CutSuffix(p, ".*")
		return p == name || p == "All" || p == "*" || wild && strings.HasPrefix(name, prefix)
	})
}

func receiveMessage(ctx context.Context, c call, in *model.ReceiveMessageRequest) (*model.ReceiveMessageResult, error) {
	all, err := c.queues.Receive(ctx, c.Who, c.q, queue.Receive{
		Max: in.MaxNumberOfMessages, Visibility: in.VisibilityTimeout, Wait: in.WaitTimeSeconds,
		Attempt: in.ReceiveRequestAttemptId, Caller: c.Request,
	})
	out := new(model.ReceiveMessageResult)
	for _, m := range all {
		maps.DeleteFunc(m.System, func(name, value string) bool {
			return value == "" || !selects(in.AttributeNames, name) && !selects(in.MessageSystemAttributeNames, name)
		})
		attributes := map[string]model.MessageAttributeValue{}
		for name, a := range m.Attributes {
			switch {
			case !selects(in.MessageAttributeNames, name):
				delete(m.Attributes, name)
			case a.Kind() == "Binary":
				attributes[name] = model.MessageAttributeValue{DataType: &a.Type, BinaryValue: []byte(a.Value)}
			default:
				attributes[name] = model.MessageAttributeValue{DataType: &a.Type, StringValue: &a.Value}
			}
		}
		out.Messages = append(out.Messages, model.Message{
			MessageId: &m.ID, ReceiptHandle: &m.Handle, Body: &m.Body, MD5OfBody: digest([]byte(m.Body)),
			Attributes: nonEmpty(m.System), MessageAttributes: nonEmpty(attributes),
			MD5OfMessageAttributes: digestOf(m.Attributes),
		})
	}
	return out, err
}

func deleteMessage(ctx context.Context, c call, in *model.DeleteMessageRequest) (none, error) {
	// A Change without a Visibility deletes the message.
	refusals, err := c.queues.Change(ctx, c.q, queue.Change{Handle: *in.ReceiptHandle})
	return none{}, cmp.Or(err, cmp.Or(refusals...))
}

func changeMessageVisibility(ctx context.Context, c call, in *model.ChangeMessageVisibilityRequest) (none, error) {
	change := queue.Change{Handle: *in.ReceiptHandle, Visibility: in.VisibilityTimeout}
	refusals, err := c.queues.Change(ctx, c.q, change)
	return none{}, cmp.Or(err, cmp.Or(refusals...))
}

// changeBatch makes the changes of a batch, and returns the IDs of the entries that have succeeded.
func changeBatch[Entry any](
	ctx context.Context, c call, entries []Entry, decode func(Entry) queue.Change,
) (done []*string, failed []model.BatchResultErrorEntry, _ error) {
	if err := checkBatch(entries); err != nil {
		return nil, nil, err
	}
	refusals, err := c.queues.Change(ctx, c.q, opt.Map(entries, decode)...)
	for i, refusal := range refusals {
		id := new(awshttp.Text(&entries[i], "Id"))
		if refusal != nil {
			failed = append(failed, failure(id, refusal))
		} else {
			done = append(done, id)
		}
	}
	return done, failed, err
}

func deleteMessageBatch(
	ctx context.Context, c call, in *model.DeleteMessageBatchRequest,
) (*model.DeleteMessageBatchResult, error) {
	done, failed, err := changeBatch(ctx, c, in.Entries, func(e model.DeleteMessageBatchRequestEntry) queue.Change {
		return queue.Change{Handle: *e.ReceiptHandle}
	})
	out := &model.DeleteMessageBatchResult{Failed: failed}
	for _, id := range done {
		out.Successful = append(out.Successful, model.DeleteMessageBatchResultEntry{Id: id})
	}
	return out, err
}

func changeMessageVisibilityBatch(
	ctx context.Context, c call, in *model.ChangeMessageVisibilityBatchRequest,
) (*model.ChangeMessageVisibilityBatchResult, error) {
	decode := func(e model.ChangeMessageVisibilityBatchRequestEntry) queue.Change {
		return queue.Change{Handle: *e.ReceiptHandle, Visibility: new(opt.Value(e.VisibilityTimeout))}
	}
	done, failed, err := changeBatch(ctx, c, in.Entries, decode)
	out := &model.ChangeMessageVisibilityBatchResult{Failed: failed}
	for _, id := range done {
		out.Successful = append(out.Successful, model.ChangeMessageVisibilityBatchResultEntry{Id: id})
	}
	return out, err
}
