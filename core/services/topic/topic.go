// Package topic keeps the topics and subscriptions of SNS, and delivers their messages to queues, to HTTP endpoints and
// by mail. It also routes notifications from other services to topics and queues; see [Sources].
//
// # Guarantees
//
//   - One commit copies a published message to the delivery queues (spools) of all matching subscriptions. From there
//     it is delivered at least once, or given up as the delivery policy says. A slow subscriber delays no other.
//   - A FIFO topic keeps the order of each group.
//   - An endpoint gets no notification before it has confirmed, and is dialed only where the operator allows.
//
// # Out of scope
//
// Wire protocols and authorization, which the API front end handles.
package topic

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"

	"github.com/aureole-cloud/aureole/core/base/arn"
	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/egress"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/preset"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/metric"
	"github.com/aureole-cloud/aureole/core/services/queue"
	"github.com/aureole-cloud/aureole/core/services/queue/spool"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/lock"
)

var (
	topics = table.Table[Topic]{
		Prefix: "topic.t", Authority: topicAuthority,
		Quota:     quota.Define(quota.Spec{Name: "topics", Default: 1000, Reason: "TopicLimitExceeded"}),
		Service:   "sns",
		Resources: func(t *Topic, found func(string, tags.Set)) { found(t.Name, tags.FromMap(t.Tags)) },
		Usage:     table.OnlyCounts[Topic],
	}
	bytesQuota = quota.Define(quota.Spec{Name: "topic-bytes", Default: 1 << 30, Reason: "Throttled"})
)

// Declaration declares the rows of this package.
func Declaration() table.Declaration {
	return table.Join(billed(),
		topics.Declaration(), subscriptions.Declaration(), listings.Declaration(), signers.Declaration(),
		table.Quotas(bytesQuota), table.Declaration{Families: controlstore.Unowned(signers.Prefix)})
}

const invalidParameter errs.Reason = "InvalidParameter"

// Invalid returns the error for bad input.
func Invalid(format string, args ...any) error {
	return errs.New(errs.Invalid, invalidParameter, "Invalid parameter: "+format, args...)
}

// inAttributes converts an attribute error to the form used for requests with multiple attributes.
func inAttributes(err error) error {
	if e, ok := errors.AsType[*errs.E](err); ok && e.Reason == invalidParameter {
		return Invalid("Attributes Reason: %s", strings.TrimPrefix(e.Msg, "Invalid parameter: "))
	}
	return err
}

// ErrNotFound is the error for a topic that does not exist.
var ErrNotFound = errs.New(errs.NotFound, "NotFound", "Topic does not exist")

// Topic is a topic without its subscriptions. Every subscription change writes its row too.
type Topic struct {
	queue.Ref
	Spool    spool.ID          // numbers and deduplicates the messages
	Settings map[string]string // the attributes that were set
	Policy   queue.Policy
	Tags     map[string]string `json:",omitempty"`
}

// Config holds what a Service needs besides the queues.
type Config struct {
	URL    string // URL of the endpoint, for the links in messages
	Egress egress.Guard
	Mail   Mail
}

// Service manages the topics of all accounts. It is safe for concurrent use.
type Service struct {
	queue.Config
	own        Config
	queues     *queue.Service
	cipher     queue.Cipher
	tally      *metric.Tally
	clients    map[string]*http.Client
	deliveries *controller.Controller[string] // keyed by the ARN of a subscription or a topic
	mailRates  sync.Map                       // account -> *rate.Limiter
	external   sync.Map                       // account -> *semaphore.Weighted; see externalMemory
	failures   failureLog

	signing lock.Mutex
	signer  *signer // nil until it is needed
}

// NewService returns a Service. Messages are delivered only while [Service.Run] runs.
func NewService(queues *queue.Service, c Config) *Service {
	s := &Service{
		Config: queues.Config, own: c, queues: queues, clients: newClients(c.Egress), failures: newFailureLog(),
		cipher: queue.Cipher{IAM: queues.IAM, KMS: queues.KMS, Via: "sns", ContextKey: "aws:sns:topicArn"},
		tally:  metric.NewTally(queues.Recorder, "AWS/SNS", "TopicName"),
	}
	s.deliveries = s.newController()
	s.Tables.Quotas.AddMeter(bytesQuota, s.Spools.Meter(spool.Topics))
	return s
}

// ARN returns the ARN of a topic.
func (s *Service) ARN(r queue.Ref) string { return arn.Format("sns", s.Region, r.Account, r.Name) }

// ParseARN splits the ARN of a topic or of a subscription. It reports false unless the ARN is of this region.
func (s *Service) ParseARN(text string) (r queue.Ref, subscription string, ok bool) {
	a, _ := arn.Parse(text)
	if a.Service != "sns" || a.Region != s.Region || iam.CheckAccountID(a.Account) != nil {
		return r, "", false
	}
	r.Account = a.Account
	r.Name, subscription, _ = strings.Cut(a.Resource, ":")
	return r, subscription, true
}

// Load returns a topic, or nil if it does not exist.
func Load(tx table.Tx, name string) (*Topic, error) { return topics.Load(tx, name) }

// List returns the topics after a name.
func List(tx table.Tx, after string) iter.Seq2[table.Row[Topic], error] {
	return topics.List(tx.View, tx.Account, table.Range{After: after})
}

// Save stores a topic.
func (t *Topic) Save(tx table.Tx) error { return topics.Put(tx, t.Name, t) }

func (s *Service) spec(t *Topic) spool.Spec { return spool.Spec{ID: t.Spool, ARN: s.ARN(t.Ref)} }

var validName = regexp.MustCompile(`^[\w-]+(\.fifo)?$`)

// Create creates a topic. If one with that name exists (old is not nil), Create only checks that its attributes and
// tags match.
func (s *Service) Create(
	ctx context.Context, tx table.Tx, old *Topic, name string, attributes map[string]string, set tags.Set,
) error {
	t := &Topic{Ref: queue.Ref{Account: tx.Account, Name: name}, Spool: spool.NewID(spool.Topics, tx.Account)}
	t.Settings, t.Policy.Text = map[string]string{}, s.defaultPolicy(t)
	// Preset tags come from a calling service, such as CloudFormation.
	t.Tags = preset.Of(ctx).Tags
	different := Invalid("Attributes Reason: Topic already exists with different attributes")
	switch fifo := strings.EqualFold(attributes["FifoTopic"], "true"); {
	case old != nil && t.FIFO() && !fifo:
		return different
	case !validName.MatchString(name) || len(name) > 256 || fifo != t.FIFO():
		return Invalid("Topic Name")
	}
	for _, key := range slices.Sorted(maps.Keys(attributes)) {
		if err := s.Set(ctx, t, key, attributes[key]); err != nil {
			return inAttributes(err)
		}
		if old != nil && old.setting(key) != t.setting(key) {
			return different
		}
	}
	if err := t.Tag(set); err != nil {
		return err
	}
	if old == nil {
		return t.Save(tx)
	}
	for key, value := range t.Tags {
		if have, ok := old.Tags[key]; !ok || have != value {
			return Invalid("Tags Reason: Topic already exists with different tags")
		}
	}
	return nil
}

// Delete deletes a topic with its subscriptions and the messages that wait for them.
func (s *Service) Delete(tx table.Tx, t *Topic) error {
	all, err := t.Subscriptions(tx)
	for i := 0; i < len(all) && err == nil; i++ {
		err = s.Unsubscribe(tx, t, all[i])
	}
	return errors.Join(err, spool.Discard(tx, s.spec(t)), topics.Delete(tx, t.Name))
}

var tagRules = tags.Rules{
	Duplicate: tags.Refusal{Reason: invalidParameter, Message: "Invalid parameter: Duplicated keys are not allowed."},
	Reserved:  tags.Refusal{Reason: invalidParameter, Message: "Invalid parameter: Tag keys cannot start with aws:."},
	TooMany:   tags.Refusal{Reason: "TagLimitExceeded", Message: "A topic can have at most 50 tags."},
}

// Tag adds tags to t.
func (t *Topic) Tag(set tags.Set) (err error) {
	t.Tags, err = tagRules.Add(t.Tags, set)
	return err
}

func (s *Service) defaultPolicy(t *Topic) string {
	return fmt.Sprintf(`{"Version":"2008-10-17","Id":"__default_policy_ID","Statement":[{`+
		`"Sid":"__default_statement_ID","Effect":"Allow","Principal":{"AWS":"*"},"Action":["SNS:GetTopicAttributes",`+
		`"SNS:SetTopicAttributes","SNS:AddPermission","SNS:RemovePermission","SNS:DeleteTopic","SNS:Subscribe",`+
		`"SNS:ListSubscriptionsByTopic","SNS:Publish"],"Resource":%q,`+
		`"Condition":{"StringEquals":{"AWS:SourceOwner":%q}}}]}`, s.ARN(t.Ref), t.Account)
}

// The names of attributes that are used in several places.
const (
	byContent       = "ContentBasedDeduplication"
	deliveryPolicy  = "DeliveryPolicy"
	masterKey       = "KmsMasterKeyId"
	maxSize         = "MaximumMessageSize"
	throughputScope = "FifoThroughputScope"
)

func (t *Topic) setting(name string) string {
	return cmp.Or(t.Settings[name], map[string]string{
		"Policy": t.Policy.Text, byContent: "false", maxSize: "262144", "SignatureVersion": "1",
	}[name])
}

var feedback = regexp.MustCompile(
	`^(HTTP|SQS|Application|Lambda|Firehose)(SuccessFeedbackSampleRate|(Success|Failure)FeedbackRoleArn)$`)

// Set validates an attribute and sets it on t. An empty value restores the default.
func (s *Service) Set(ctx context.Context, t *Topic, name, value string) (err error) {
	valid := true
	n, notNumber := strconv.Atoi(value)
	switch {
	case name == "Policy":
		t.Policy, err = queue.NewPolicy(ctx, s.IAM, cmp.Or(value, s.defaultPolicy(t)))
		if errors.Is(err, policy.ErrMalformed) {
			return Invalid("Policy Error: %s", errs.Clip(err.Error()))
		}
		return err
	// These values only restate what the topic's type implies.
	case name == "FifoTopic" && strings.EqualFold(value, strconv.FormatBool(t.FIFO())),
		name == byContent && !t.FIFO() && strings.EqualFold(value, "false"):
		return nil
	case name == byContent && t.FIFO():
		value = strings.ToLower(value)
		valid = value == "true" || value == "false"
	case name == throughputScope && t.FIFO():
		valid = value == "Topic" || value == "MessageGroup"
	case name == deliveryPolicy:
		value, err = normalizeTopicPolicy(value)
	case name == "DisplayName":
		valid = isLine(value)
	case name == masterKey:
		valid = len(value) <= 2048
	case name == maxSize:
		valid = n >= 1024 && n <= queue.MaxMessage
	case name == "SignatureVersion":
		valid = value == "1" || value == "2"
	case name == "TracingConfig":
		valid = value == "PassThrough" || value == "Active"
	case feedback.MatchString(name) && strings.HasSuffix(name, "Rate"):
		valid = notNumber == nil && n >= 0 && n <= 100
	case feedback.MatchString(name), name == "ArchivePolicy":
		if value = strings.Trim(value, "{}"); value != "" {
			return Invalid("%s: This server neither logs deliveries nor archives messages.", name)
		}
	default:
		return Invalid("AttributeName")
	}
	t.Settings[name] = value
	if value == "" {
		delete(t.Settings, name)
	} else if !valid || len(value) > 2048 {
		return Invalid("%s: Invalid value [%s].", name, errs.Clip(value))
	}
	return err
}

// isLine reports whether a text is valid as a subject or a display name.
func isLine(s string) bool {
	return utf8.RuneCountInString(s) <= 100 && !strings.ContainsFunc(s, unicode.IsControl)
}

// Attributes returns all attributes of a topic.
func (s *Service) Attributes(tx table.Tx, t *Topic) (map[string]string, error) {
	all, err := t.Subscriptions(tx)
	count := map[bool]int{}
	for _, sub := range all {
		count[sub.Pending]++
	}
	out := map[string]string{
		"TopicArn": s.ARN(t.Ref), "Owner": t.Account, "Policy": t.Policy.Text, "DisplayName": "",
		"SubscriptionsConfirmed": strconv.Itoa(count[false]), "SubscriptionsPending": strconv.Itoa(count[true]),
		"SubscriptionsDeleted": "0", "EffectiveDeliveryPolicy": toJSON(t.effectivePolicy()),
	}
	if t.FIFO() {
		out["FifoTopic"], out[byContent] = "true", "false"
	}
	maps.Copy(out, t.Settings)
	return out, err
}

func toJSON(v any) string {
	var b strings.Builder
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	_ = e.Encode(v) // the types of this package cannot fail
	return strings.TrimSuffix(b.String(), "\n")
}

// EachPolicy calls found for the policies of an account's topics. It is for operators and does not authorize.
func (s *Service) EachPolicy(ctx context.Context, account string, found func(string, *policy.Document)) error {
	return s.Tables.View(ctx, func(v kv.View) error {
		for row, err := range topics.List(v, account, table.Range{}) {
			if err != nil {
				return err
			}
			name := s.ARN(queue.Ref{Account: account, Name: row.Name})
			if err := policy.Visit(name, row.Record.Policy.Text, found); err != nil {
				return err
			}
		}
		return nil
	})
}
