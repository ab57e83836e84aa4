package topic

import (
	"cmp"
	"crypto/rand"
	"crypto/subtle"
	"encoding/hex"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/services/queue"
	"github.com/aureole-cloud/aureole/core/services/queue/spool"
	"github.com/aureole-cloud/aureole/core/services/topic/filter"
	"github.com/aureole-cloud/aureole/storage/kv"
)

var (
	subscriptions = table.Table[Subscription]{ // stored in the topic's account, keyed by "topic:ID"
		Prefix: "topic.s", Authority: subscriptionAuthority,
		Quota:   quota.Define(quota.Spec{Name: "subscriptions", Default: 10_000, Reason: tooManySubscriptions}),
		Secrets: func(s *Subscription) []*[]byte { return []*[]byte{&s.Sealed} },
	}
	// listings holds the ARN of each subscription in the accounts of its topic and of its owner.
	listings = table.Table[struct{}]{Prefix: "topic.l", NoAuthority: true}
)

const (
	tooManySubscriptions errs.Reason = "SubscriptionLimitExceeded"
	// maxSubscriptions is the per-topic limit. A publish writes a copy for every subscription in one commit.
	maxSubscriptions = 200
	// tokenTTL is how long a subscription can be confirmed.
	tokenTTL = 48 * time.Hour

	toQueue = "sqs"

	rawDelivery   = "RawMessageDelivery"
	filterPolicy  = "FilterPolicy"
	filterScope   = "FilterPolicyScope"
	redrivePolicy = "RedrivePolicy"
)

// Subscription is an endpoint that gets the messages of a topic.
type Subscription struct {
	Topic            queue.Ref
	ID               string
	Spool            spool.ID
	Owner, Principal string // the subscriber's account and ARN
	Protocol         string
	Endpoint         string // without a password
	Sealed           []byte // the confirmation token followed by the unredacted endpoint, encrypted
	Settings         map[string]string

	Pending       bool
	Asked         time.Time // when the token was last sent
	Authenticated bool      // only a signed request can end the subscription
}

const tokenLength = 64

func (sub *Subscription) name() string { return sub.Topic.Name + ":" + sub.ID }
func (sub *Subscription) row() string {
	return string(subscriptions.Key(sub.Topic.Account, sub.name()))
}
func (sub *Subscription) isHTTP() bool { return sub.Protocol == "http" || sub.Protocol == "https" }
func (sub *Subscription) isMail() bool {
	return sub.Protocol == "email" || sub.Protocol == "email-json"
}
func (sub *Subscription) onBody() bool { return sub.Settings[filterScope] == "MessageBody" }

// SubscriptionARN returns the ARN of a subscription.
func (s *Service) SubscriptionARN(sub *Subscription) string { return s.ARN(sub.Topic) + ":" + sub.ID }

func (s *Service) specOf(sub *Subscription) spool.Spec {
	const retention = 23 * 24 * time.Hour // the duration of AWS's longest retry policy
	return spool.Spec{ID: sub.Spool, ARN: s.SubscriptionARN(sub), FIFO: sub.Topic.FIFO(), Retention: retention}
}

func (s *Service) secretsOf(sub *Subscription) (token, endpoint string, _ error) {
	secret, err := s.IAM.Sealer().Open(sub.row(), sub.Sealed)
	if err != nil {
		return "", "", err
	}
	return secret.Reveal()[:tokenLength], secret.Reveal()[tokenLength:], nil
}

// Subscription returns a subscription, or nil if it does not exist. t may be nil.
func (t *Topic) Subscription(tx table.Tx, id string) (*Subscription, error) {
	if t == nil {
		return nil, nil
	}
	return subscriptions.Get(tx.View, t.Account, t.Name+":"+id)
}

// Subscriptions returns all subscriptions of a topic.
func (t *Topic) Subscriptions(tx table.Tx) (all []*Subscription, _ error) {
	for row, err := range subscriptions.List(tx.View, t.Account, table.Range{Prefix: t.Name + ":"}) {
		if err != nil {
			return nil, err
		}
		all = append(all, row.Record)
	}
	return all, nil
}

// EachSubscription calls f with the subscriptions of an account and of its topics, in the order of their ARNs, until
// f returns false.
func (s *Service) EachSubscription(tx table.Tx, arns table.Range, f func(*Subscription) bool) error {
	for row, err := range listings.List(tx.View, tx.Account, arns) {
		if err != nil {
			return err
		}
		account, name := iam.SplitARN(row.Name)
		sub, err := subscriptions.Get(tx.View, account, name) // nil if the topic's account has been deleted
		if err != nil || sub != nil && !f(sub) {
			return err
		}
	}
	return nil
}

// Save stores a subscription of t.
func (sub *Subscription) Save(tx table.Tx, t *Topic) error {
	return errors.Join(subscriptions.Put(tx, sub.name(), sub), t.Save(tx))
}

// setEndpoint validates and sets a new subscription's endpoint. Every endpoint needs confirmation, except a queue in
// the subscriber's own account.
func (s *Service) setEndpoint(sub *Subscription, endpoint string) error {
	sub.Endpoint, sub.Pending = endpoint, true
	switch {
	case len(endpoint) > 2048:
		return Invalid("Endpoint")
	case sub.Protocol == toQueue:
		to, ok := s.queues.ParseARN(endpoint)
		if !ok {
			return Invalid("SQS endpoint ARN")
		}
		if to.FIFO() && !sub.Topic.FIFO() {
			return Invalid("Invalid parameter: Endpoint Reason: FIFO SQS Queues can not be subscribed to standard " +
				"SNS topics")
		}
		sub.Pending, sub.Authenticated = to.Account != sub.Owner, to.Account == sub.Owner
	case slices.Contains([]string{"sms", "application", "lambda", "firehose"}, sub.Protocol):
		return Invalid("Protocol Reason: This server does not support the protocol %s.", sub.Protocol)
	case !sub.isHTTP() && !sub.isMail():
		return Invalid("Amazon SNS does not support this protocol string: %s", errs.Clip(sub.Protocol))
	case sub.Topic.FIFO():
		return Invalid("Invalid protocol type: %s", sub.Protocol)
	case sub.isHTTP():
		return s.setURL(sub)
	case s.own.Mail.URL == "":
		return Invalid("Protocol Reason: This server sends no mail, because the operator has not set --smtp-url.")
	case !isAddress(endpoint):
		return Invalid("Email address")
	}
	return nil
}

// Subscribe returns the subscription of an endpoint, which it creates unless it exists. If the result is pending,
// call [Service.SendConfirmation] after the commit.
func (s *Service) Subscribe(
	tx table.Tx, who iam.Principal, t *Topic, protocol, endpoint string, attributes map[string]string,
) (*Subscription, error) {
	sub := &Subscription{
		Topic: t.Ref, ID: uuid.NewString(), Spool: spool.NewID(spool.Topics, t.Account), Protocol: protocol,
		Owner: who.AccountID, Principal: who.Issuer(), Asked: kv.TimeOf(s.Tables.KV).Latest,
		Settings: map[string]string{rawDelivery: "false", filterScope: "MessageAttributes"},
	}
	if err := s.setEndpoint(sub, endpoint); err != nil {
		return nil, err
	}
	if err := s.SetSubscription(sub, attributes); err != nil {
		return nil, inAttributes(err)
	}
	old, err := s.pruneAndFindDuplicate(tx, t, sub, endpoint)
	if err != nil {
		return nil, err
	}
	if old != nil {
		for name := range attributes {
			if old.Settings[name] != sub.Settings[name] {
				return nil, Invalid("Attributes Reason: Subscription already exists with different attributes")
			}
		}
		old.Asked = sub.Asked
		return old, old.Save(tx, t)
	}
	token := make([]byte, tokenLength/2)
	rand.Read(token) // never fails
	sub.Sealed = s.IAM.Sealer().Seal(sub.row(), iam.NewSecret(hex.EncodeToString(token)+endpoint))
	err = sub.Save(tx, t)
	// Index the subscription in both accounts. tx is a copy, so the caller's Account is unaffected.
	for _, tx.Account = range []string{t.Account, sub.Owner} {
		err = errors.Join(err, listings.Put(tx, s.SubscriptionARN(sub), &struct{}{}))
	}
	return sub, err
}

// pruneAndFindDuplicate deletes the subscriptions that were not confirmed in time. It returns the existing subscription
// that sub would duplicate, if any, or an error if the topic is full.
func (s *Service) pruneAndFindDuplicate(
	tx table.Tx, t *Topic, sub *Subscription, endpoint string,
) (*Subscription, error) {
	all, err := t.Subscriptions(tx)
	count := len(all)
	for _, old := range all {
		if old.Pending && kv.TimeOf(s.Tables.KV).Passed(old.Asked.Add(tokenTTL)) {
			count, err = count-1, errors.Join(err, s.Unsubscribe(tx, t, old))
		} else if old.Protocol == sub.Protocol && old.Endpoint == sub.Endpoint && old.Owner == sub.Owner {
			// Endpoint omits the password, so compare the full URLs too.
			if _, whole, unread := s.secretsOf(old); whole == endpoint || unread != nil {
				return old, cmp.Or(err, unread)
			}
		}
	}
	if count >= maxSubscriptions {
		return nil, errs.New(errs.Limit, tooManySubscriptions, "A topic can have at most %d subscriptions.", count)
	}
	return nil, err
}

// Confirm confirms the subscription with the given token. t may be nil.
func (s *Service) Confirm(tx table.Tx, t *Topic, token string, authenticate bool) (*Subscription, error) {
	id, err := uuid.Parse(token[min(tokenLength, len(token)):]) // see SendConfirmation
	if err != nil {
		return nil, Invalid("Token")
	}
	sub, err := t.Subscription(tx, id.String())
	if sub == nil {
		return nil, cmp.Or(err, Invalid("Token"))
	}
	want, _, err := s.secretsOf(sub)
	if subtle.ConstantTimeCompare([]byte(want), []byte(token[:tokenLength])) != 1 || time.Since(sub.Asked) > tokenTTL {
		return nil, cmp.Or(err, Invalid("Token"))
	}
	// Confirming again can turn on AuthenticateOnUnsubscribe, but never turn it off.
	if !sub.Pending && (sub.Authenticated || !authenticate) {
		return sub, nil
	}
	sub.Pending, sub.Authenticated = false, authenticate
	return sub, sub.Save(tx, t)
}

// Unsubscribe deletes a subscription with the messages that wait for it.
func (s *Service) Unsubscribe(tx table.Tx, t *Topic, sub *Subscription) error {
	err := errors.Join(subscriptions.Delete(tx, sub.name()), spool.Discard(tx, s.specOf(sub)), t.Save(tx))
	for _, tx.Account = range []string{t.Account, sub.Owner} {
		err = errors.Join(err, listings.Delete(tx, s.SubscriptionARN(sub)))
	}
	return err
}

// SetSubscription validates attributes and sets them on sub.
func (s *Service) SetSubscription(sub *Subscription, attributes map[string]string) error {
	for _, name := range slices.Sorted(maps.Keys(attributes)) {
		value, err := s.normalize(sub, name, attributes[name])
		if err != nil {
			return err
		}
		sub.Settings[name] = value
		if value == "" {
			delete(sub.Settings, name)
		}
	}
	if _, err := filter.Parse(cmp.Or(sub.Settings[filterPolicy], "{}"), sub.onBody()); err != nil {
		return Invalid("%s", err)
	}
	return nil
}

type redrive struct {
	Target string `json:"deadLetterTargetArn"`
}

func (s *Service) normalize(sub *Subscription, name, value string) (string, error) {
	switch lower := strings.ToLower(value); {
	case name != filterPolicy && len(value) > 2048:
		return "", Invalid("AttributeValue")
	case name == rawDelivery && lower != "true" && lower != "false":
		return "", Invalid("%s: Invalid value [%s]. Must be true or false.", name, errs.Clip(value))
	case name == rawDelivery && lower == "true" && sub.isMail():
		return "", Invalid("Delivery protocol [%s] does not support raw message delivery.", sub.Protocol)
	case name == rawDelivery:
		return lower, nil
	case name == filterScope && value != "MessageBody" && value != "MessageAttributes":
		return "", Invalid("%s: Invalid value [%s]. Please use either MessageBody or MessageAttributes", name,
			errs.Clip(value))
	case !slices.Contains([]string{filterScope, filterPolicy, redrivePolicy, deliveryPolicy}, name):
		return "", Invalid("AttributeName")
	case value == "" || value == "{}":
		return "", nil
	case name == deliveryPolicy && !sub.isHTTP():
		return "", Invalid("Delivery protocol [%s] does not support a delivery policy.", sub.Protocol)
	case name == deliveryPolicy:
		var p subscriptionPolicy
		decoded := queue.DecodeStrictly(value, &p)
		return toJSON(p), p.check(decoded)
	case name == redrivePolicy:
		var r redrive
		if !queue.DecodeStrictly(value, &r) {
			return "", Invalid("RedrivePolicy: failed to parse JSON.")
		}
		if to, _ := s.queues.ParseARN(r.Target); to.Account != sub.Owner {
			return "", Invalid("RedrivePolicy: deadLetterTargetArn is an invalid arn")
		} else if to.FIFO() != (sub.Protocol == toQueue && strings.HasSuffix(sub.Endpoint, ".fifo")) {
			return "", Invalid("RedrivePolicy: must use a FIFO queue as DLQ for a FIFO Subscription to a FIFO Topic.")
		}
	}
	return value, nil
}

// SubscriptionAttributes returns all attributes of a subscription.
func (s *Service) SubscriptionAttributes(t *Topic, sub *Subscription) map[string]string {
	out := map[string]string{
		"SubscriptionArn": s.SubscriptionARN(sub), "TopicArn": s.ARN(t.Ref), "Protocol": sub.Protocol,
		"Endpoint": sub.Endpoint, "Owner": sub.Owner, "SubscriptionPrincipal": sub.Principal,
		"PendingConfirmation":          strconv.FormatBool(sub.Pending),
		"ConfirmationWasAuthenticated": strconv.FormatBool(sub.Authenticated),
	}
	maps.Copy(out, sub.Settings)
	if out[filterPolicy] == "" {
		delete(out, filterScope)
	}
	if sub.isHTTP() {
		out["EffectiveDeliveryPolicy"] = toJSON(t.policyOf(sub))
	}
	if last, ok := s.failures.last.Peek(s.SubscriptionARN(sub)); ok { // AWS has no such attributes
		out["LastDeliveryFailure"] = last.reason
		out["LastDeliveryFailureTime"] = last.time.UTC().Format(time.RFC3339)
	}
	return out
}
