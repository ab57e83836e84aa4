package topic

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/services/queue"
	"github.com/aureole-cloud/aureole/core/services/queue/spool"
	"github.com/aureole-cloud/aureole/core/services/topic/filter"
)

// The keys of queue.Content.System that a message of a topic can have, besides its deduplication ID.
const (
	Subject   = "Subject"
	Structure = "MessageStructure" // "json" if the body has a text for each protocol

	messageType  = "Type" // absent for a notification
	messageToken = "Token"
)

// filterSteps limits the work of all filters for one request.
const filterSteps = 32 << 20

// MaxSize returns the most bytes that a message or a batch can have.
func (t *Topic) MaxSize() int {
	n, _ := strconv.Atoi(t.setting(maxSize)) // already validated by Set
	return n
}

// texts returns a function that gives the text of a message for a protocol.
func texts(c *queue.Content) (func(protocol string) string, error) {
	if c.System[Structure] == "" {
		return func(string) string { return c.Body }, nil
	}
	var all map[string]any
	if json.Unmarshal([]byte(c.Body), &all) != nil {
		return nil, Invalid("Message Structure - JSON message body failed to parse")
	}
	byDefault, ok := all["default"].(string)
	if !ok {
		return nil, Invalid("Message Structure - No default entry in JSON message body")
	}
	return func(protocol string) string {
		text, _ := all[protocol].(string)
		return cmp.Or(text, byDefault)
	}, nil
}

func (t *Topic) check(m *queue.Outgoing) error {
	switch subject, has := m.System[Subject]; {
	case m.Body == "":
		return Invalid("Empty message")
	case m.Size() > t.MaxSize():
		return Invalid("Message too long")
	case has && (subject == "" || !isLine(subject)):
		return Invalid(Subject)
	case m.System[Structure] != "" && m.System[Structure] != "json":
		return Invalid(Structure)
	case !queue.IsToken(m.Group):
		return Invalid("MessageGroupId Reason: It must have 1 to 128 alphanumeric and punctuation characters.")
	case !queue.IsToken(m.Deduplication):
		return Invalid("MessageDeduplicationId Reason: It must have 1 to 128 alphanumeric and punctuation characters.")
	case t.FIFO() && m.Group == nil:
		return Invalid("The MessageGroupId parameter is required for FIFO topics")
	case t.FIFO() && m.Deduplication == nil && t.Settings[byContent] != "true":
		return Invalid("The topic should either have ContentBasedDeduplication enabled or MessageDeduplicationId " +
			"provided explicitly")
	case !t.FIFO() && m.Deduplication != nil:
		return Invalid("MessageDeduplicationId Reason: The request includes MessageDeduplicationId parameter that is " +
			"not valid for this topic type")
	}
	return nil
}

// audience is the confirmed subscriptions of a topic, for one request.
type audience struct {
	subscriptions []*Subscription
	filters       []*filter.Policy // nil for a subscription without one
	steps         int
}

func (t *Topic) audience(tx table.Tx) (*audience, error) {
	all, err := t.Subscriptions(tx)
	all = slices.DeleteFunc(all, func(sub *Subscription) bool { return sub.Pending })
	a := &audience{all, make([]*filter.Policy, len(all)), filterSteps}
	for i := 0; i < len(all) && err == nil; i++ {
		if text := all[i].Settings[filterPolicy]; text != "" {
			a.filters[i], err = filter.Parse(text, all[i].onBody())
		}
	}
	return a, err
}

// choose returns the indexes of the subscriptions whose filter policies accept a message.
func (a *audience) choose(c *queue.Content) (chosen []int, _ error) {
	textFor, err := texts(c)
	if err != nil {
		return nil, err
	}
	attributes, bodies := filterValues(c.Attributes), map[string]map[string]any{}
	for i, sub := range a.subscriptions {
		subject := attributes
		if a.filters[i] != nil && sub.onBody() {
			if _, decoded := bodies[sub.Protocol]; !decoded {
				bodies[sub.Protocol] = filter.Body(textFor(sub.Protocol))
			}
			subject = bodies[sub.Protocol]
		}
		// A message with nothing to filter on matches no filter policy.
		if a.filters[i] == nil || len(subject) > 0 && a.filters[i].Match(subject, &a.steps) {
			chosen = append(chosen, i)
		}
	}
	if a.steps < 0 {
		return nil, Invalid(
			"Message Reason: The filter policies of the topic are too expensive to evaluate for this message.")
	}
	return chosen, nil
}

// filterValues returns attributes as filters see them. Filters ignore binary attributes.
func filterValues(attributes map[string]queue.Attribute) map[string]any {
	values := map[string]any{}
	for name, a := range attributes {
		var list []any
		switch {
		case a.Type == "String.Array" && json.Unmarshal([]byte(a.Value), &list) == nil:
			values[name] = list
		case a.Kind() == "Number":
			values[name], _ = strconv.ParseFloat(a.Value, 64) // infinite if it is out of range
		case a.Kind() == "String":
			values[name] = a.Value
		}
	}
	return values
}

// Publish publishes messages with valid attributes, all or none. It only reads tx.
func (s *Service) Publish(
	ctx context.Context, tx table.Tx, who iam.Principal, t *Topic, all ...*queue.Outgoing,
) ([]spool.Message, error) {
	if err := cmp.Or(opt.Map(all, t.check)...); err != nil {
		return nil, err
	}
	key, err := s.cipher.Key(ctx, who, "kms:GenerateDataKey", s.ARN(t.Ref), t.Settings[masterKey])
	if err != nil {
		return nil, err
	}
	a, err := t.audience(tx)
	if err != nil {
		return nil, err
	}
	messages := make([]spool.Outgoing, len(all))
	for i, m := range all {
		messages[i] = m.Identify(t.FIFO(), t.Settings[throughputScope] == "MessageGroup")
		if messages[i].To, err = a.choose(&m.Content); err != nil {
			return nil, err
		}
		if messages[i].Body, err = s.cipher.Seal(ctx, t.Account, key, &m.Content); err != nil {
			return nil, err
		}
	}
	sent, err := s.fanOut(ctx, t, a.subscriptions, messages)
	for i, m := range sent {
		if !m.Duplicate {
			s.count(t, "NumberOfMessagesPublished", 1)
			s.count(t, "NumberOfNotificationsFilteredOut", len(a.subscriptions)-len(messages[i].To))
			s.tally.Add(t.Account, t.Name, "PublishSize", "Bytes", all[i].Size())
		}
	}
	return sent, err
}

func (s *Service) count(t *Topic, name string, n int) {
	s.tally.Add(t.Account, t.Name, name, "Count", n)
}

// fanOut copies messages to the subscriptions' delivery queues (spools) in one commit, subject to the account's byte
// quota.
func (s *Service) fanOut(
	ctx context.Context, t *Topic, to []*Subscription, messages []spool.Outgoing,
) ([]spool.Message, error) {
	send := &spool.Send{Messages: messages, FanOut: true, Targets: opt.Map(to, s.specOf)}
	send.Limit = s.Tables.Quotas.Limit(t.Account, bytesQuota)
	if send.Bytes() > spool.MaxSendBytes {
		return nil, Invalid("Message too long: its copies for all subscriptions can have at most %d MiB together.",
			spool.MaxSendBytes>>20)
	}
	out, err := s.Spools.Do(ctx, &spool.Request{Spec: s.spec(t), Send: send})
	if err != nil {
		return nil, err
	}
	if out.Full {
		return nil, s.Tables.Quotas.Exceeded(t.Account, bytesQuota)
	}
	return out.Messages, nil
}

// SendConfirmation sends the token of a pending subscription to its endpoint, at most once in five minutes. ended means
// that the unsubscribe link was just used.
func (s *Service) SendConfirmation(ctx context.Context, t *Topic, sub *Subscription, ended bool) error {
	token, _, err := s.secretsOf(sub)
	if err != nil {
		return err
	}
	kind, text := "SubscriptionConfirmation", "subscribe to the topic "+s.ARN(t.Ref)+".\nTo confirm"
	if ended {
		kind = "UnsubscribeConfirmation"
		text = "deactivate subscription " + s.SubscriptionARN(sub) + ".\nTo cancel this operation and restore"
	}
	// The deduplication key enforces the five minutes. To indexes the one-element list passed to fanOut.
	m := spool.Outgoing{Key: kind + " " + sub.ID, Group: kind, To: []int{0}}
	m.Body, err = s.cipher.Seal(ctx, t.Account, "", &queue.Content{
		Body:   "You have chosen to " + text + " the subscription, visit the SubscribeURL included in this message.",
		System: map[string]string{messageType: kind, messageToken: token + strings.ReplaceAll(sub.ID, "-", "")},
	})
	if err == nil {
		_, err = s.fanOut(ctx, t, []*Subscription{sub}, []spool.Outgoing{m})
	}
	return err
}
