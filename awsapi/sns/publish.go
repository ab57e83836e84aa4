package sns

import (
	"cmp"
	"context"
	"regexp"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/sns/model"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/queue"
	"github.com/aureole-cloud/aureole/core/services/topic"
)

func invalidAttribute(format string, args ...any) error {
	return errs.New(errs.Invalid, "ParameterValueInvalid", format, args...)
}

var notInName = regexp.MustCompile(`[^\w.-]`)

func checkAttributeName(name string) error {
	switch {
	case name == "" || len(name) > 256:
		return invalidAttribute("Length of message attribute name must be less than 256 bytes.")
	case notInName.MatchString(name):
		return invalidAttribute("Invalid non-alphanumeric character '#x%X' was found in the message attribute name. "+
			"Can only include alphanumeric characters, hyphens, underscores, or dots.", notInName.FindString(name))
	case name[0] == '.':
		return invalidAttribute("Invalid message attribute name starting with character '.' was found.")
	case strings.HasSuffix(name, "."):
		return invalidAttribute("Invalid message attribute name ending with character '.' was found.")
	case strings.Contains(name, ".."):
		return invalidAttribute("Message attribute name can not have successive '.' character.")
	}
	return nil
}

func decodeAttribute(name string, v model.MessageAttributeValue) (a queue.Attribute, err error) {
	a = queue.Attribute{Type: opt.Value(v.DataType), Value: opt.Value(v.StringValue)}
	// field names the value field that the type uses; other holds the one that must be empty.
	field, other := "String", string(v.BinaryValue)
	if a.Kind() == "Binary" {
		field, a.Value, other = "Binary", other, a.Value
	}
	switch kind := a.Kind(); {
	case kind != field && kind != "Number" || a.Type == kind+"." || len(a.Type) > 256:
		err = invalidAttribute("The message attribute '%s' has an invalid message attribute type, the set of "+
			"supported type prefixes is Binary, Number, and String.", name)
	case other != "":
		err = invalidAttribute("The message attribute '%s' with type '%s' must use field '%s'.", name, a.Type, field)
	case a.Value == "":
		err = invalidAttribute("The message attribute '%s' must contain non-empty message attribute value for "+
			"message attribute type '%s'.", name, a.Type)
	case kind == "Number" && !a.IsNumber():
		err = invalidAttribute("Could not cast message attribute '%s' value to number.", name)
	}
	return a, cmp.Or(checkAttributeName(name), err)
}

func decodeMessage(e model.PublishBatchRequestEntry) (m *queue.Outgoing, err error) {
	m = &queue.Outgoing{Group: e.MessageGroupId, Deduplication: e.MessageDeduplicationId, Content: queue.Content{
		Body: opt.Value(e.Message), Attributes: map[string]queue.Attribute{},
		System: map[string]string{topic.Structure: opt.Value(e.MessageStructure)},
	}}
	if e.Subject != nil {
		m.System[topic.Subject] = *e.Subject
	}
	for name, v := range e.MessageAttributes {
		if m.Attributes[name], err = decodeAttribute(name, v); err != nil {
			return nil, err
		}
	}
	return m, nil
}

func findTarget(_ context.Context, c *call, in *model.PublishInput) (*call, error) {
	switch {
	case in.TargetArn == nil && in.TopicArn != nil && *in.TopicArn == "":
		return c, topic.Invalid("TopicArn Reason: An ARN must have at least 6 elements, not 1")
	case in.TargetArn == nil:
		return c.find("TopicArn", opt.Value(in.TopicArn), nil)
	case in.TopicArn != nil:
		return c, topic.Invalid("Both TopicArn and TargetArn specified. Use only one or the other")
	case strings.Contains(*in.TargetArn, ":endpoint/"):
		return c, topic.Invalid("TargetArn Reason: No endpoint found for the target arn specified")
	}
	return c.find("TargetArn", *in.TargetArn, nil)
}

func publish(ctx context.Context, c *call, in *model.PublishInput) (*model.PublishResponse, error) {
	m, err := decodeMessage(model.PublishBatchRequestEntry{
		Message: in.Message, Subject: in.Subject, MessageStructure: in.MessageStructure,
		MessageAttributes: in.MessageAttributes, MessageGroupId: in.MessageGroupId,
		MessageDeduplicationId: in.MessageDeduplicationId,
	})
	if err != nil {
		return nil, err
	}
	sent, err := c.topics.Publish(ctx, c.tx, c.Who, c.t, m)
	if err != nil {
		return nil, err
	}
	number := opt.NonZero(c.t.SequenceNumber(sent[0]))
	return &model.PublishResponse{MessageId: new(sent[0].ID.String()), SequenceNumber: number}, nil
}

func checkBatch(entries []model.PublishBatchRequestEntry) error {
	const subject = "The Id of a batch entry in the batch request "
	if len(entries) == 0 {
		return errs.New(errs.Invalid, "EmptyBatchRequest", "The batch request doesn't contain any entries.")
	}
	if len(entries) > 10 {
		return errs.New(errs.Invalid, "TooManyEntriesInBatchRequest",
			"The batch request contains more entries than permissible.")
	}
	seen := map[string]bool{}
	for _, e := range entries {
		switch id := opt.Value(e.Id); {
		case len(id) > 80:
			return errs.New(errs.Invalid, "InvalidBatchEntryId", subject+"is too long: %s", errs.Clip(id))
		case !queue.IsEntryID(id):
			return errs.New(errs.Invalid, "InvalidBatchEntryId", subject+"contains an impermissible character: %s", id)
		case seen[id]:
			return errs.New(errs.Invalid, "BatchEntryIdsNotDistinct",
				"Two or more batch entries in the request have the same Id.")
		}
		seen[*e.Id] = true
	}
	return nil
}

func publishBatch(ctx context.Context, c *call, in *model.PublishBatchInput) (*model.PublishBatchResponse, error) {
	entries, size := in.PublishBatchRequestEntries, 0
	if err := checkBatch(entries); err != nil {
		return nil, err
	}
	var all []*queue.Outgoing
	for _, e := range entries {
		m, err := decodeMessage(e)
		if err != nil {
			return nil, err
		}
		all, size = append(all, m), size+m.Size()
	}
	if size > c.t.MaxSize() {
		return nil, errs.New(errs.Invalid, "BatchRequestTooLong",
			"The length of all the messages put together is more than the limit.")
	}
	sent, err := c.topics.Publish(ctx, c.tx, c.Who, c.t, all...)
	out := &model.PublishBatchResponse{Failed: []model.BatchResultErrorEntry{}}
	for i, m := range sent {
		out.Successful = append(out.Successful, model.PublishBatchResultEntry{
			Id: entries[i].Id, MessageId: new(m.ID.String()), SequenceNumber: opt.NonZero(c.t.SequenceNumber(m)),
		})
	}
	return out, err
}
