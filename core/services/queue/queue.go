// Package queue keeps the SQS queues: their settings in the control shard, and their messages in per-queue message
// stores (package spool). Package topic shares its [Policy] and its [Cipher].
//
// # Guarantees
//
//   - The guarantees of package spool apply to every message operation.
//   - The body and the attributes of every message are encrypted in the metadata store.
//   - Work in the background, and a message from another service, needs the permissions that a request would need.
//
// # Out of scope
//
// Wire protocols and authorization, which the API front end handles.
package queue

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/aureole-cloud/aureole/core/base/arn"
	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/metric"
	"github.com/aureole-cloud/aureole/core/services/queue/spool"
	"github.com/aureole-cloud/aureole/storage/kv"
)

var (
	queues = table.Table[Queue]{
		Prefix: "queue.q", Authority: queueAuthority,
		Quota:     quota.Define(quota.Spec{Name: "queues", Default: 1000, Reason: overLimit}),
		Service:   "sqs",
		Resources: func(q *Queue, found func(string, tags.Set)) { found(q.Name, tags.FromMap(q.Tags)) },
		Usage:     table.OnlyCounts[Queue],
	}
	bytesQuota = quota.Define(quota.Spec{Name: "queue-bytes", Default: 10 << 30, Reason: overLimit})
)

// Declaration declares the rows of this package and of package spool.
func Declaration() table.Declaration {
	return table.Join(billed(),
		queues.Declaration(), moves.Declaration(), table.Quotas(bytesQuota), spool.Declaration())
}

// Error reasons, which are the names of the exceptions of SQS.
const (
	NotFound     errs.Reason = "QueueDoesNotExist"
	InvalidValue errs.Reason = "InvalidParameterValue"
	KeyDenied    errs.Reason = "KmsAccessDenied"
	overLimit    errs.Reason = "OverLimit"
)

// ErrNotFound is the error for a queue that does not exist.
var ErrNotFound = errs.New(errs.NotFound, NotFound, "The specified queue does not exist.")

// Invalid returns the error for bad input.
func Invalid(format string, args ...any) error {
	return errs.New(errs.Invalid, InvalidValue, format, args...)
}

// InvalidParameter returns the error for a bad value of a parameter.
func InvalidParameter(name string, value any, reason string) error {
	return Invalid("Value %s for parameter %s is invalid. Reason: %s", errs.Clip(fmt.Sprint(value)), name, reason)
}

// Ref identifies a queue or a topic, which need not exist.
type Ref struct{ Account, Name string }

// Queue is a queue without its messages.
type Queue struct {
	Ref
	Spool             spool.ID // a purge replaces it
	Created, Modified int64    // Unix seconds
	Purged            int64    `json:",omitempty"`

	Settings map[string]string `json:",omitempty"` // the attributes that differ from their defaults
	Policy   Policy            `json:",omitzero"`
	Tags     map[string]string `json:",omitempty"`
}

// FIFO reports whether the name belongs to a FIFO queue or topic.
func (r Ref) FIFO() bool { return strings.HasSuffix(r.Name, ".fifo") }

// Config holds the dependencies and settings of a Service.
type Config struct {
	Region   string
	Tables   table.Store
	Spools   *spool.Store
	IAM      *iam.Service
	KMS      *kms.Service
	Recorder *metric.Recorder
	Logger   *slog.Logger
	Metrics  *controller.Metrics
}

// Service manages the queues of all accounts. It is safe for concurrent use.
type Service struct {
	Config
	cipher Cipher
	tally  *metric.Tally
}

// NewService returns a Service. Messages expire and move only while [Service.Run] runs.
func NewService(c Config) *Service {
	c.Tables.Quotas.AddMeter(bytesQuota, c.Spools.Meter(spool.Queues))
	return &Service{c, Cipher{c.IAM, c.KMS, "sqs", "aws:sqs:arn"}, metric.NewTally(c.Recorder, namespace, "QueueName")}
}

// ARN returns the ARN of a queue.
func (s *Service) ARN(r Ref) string { return arn.Format("sqs", s.Region, r.Account, r.Name) }

// ParseARN reports false unless text is the ARN of a queue of this region.
func (s *Service) ParseARN(text string) (Ref, bool) {
	a, _ := arn.Parse(text)
	if a.Service != "sqs" || a.Region != s.Region || iam.CheckAccountID(a.Account) != nil {
		return Ref{}, false
	}
	return Ref{a.Account, a.Resource}, true
}

// latest is a table.Reader that does point reads, which is faster than opening a view.
type latest func(key []byte) (kv.Value, error)

func (get latest) Get(key []byte) (kv.Value, error) { return get(key) }

// Get returns a queue, or nil if it does not exist.
func (s *Service) Get(ctx context.Context, r Ref) (*Queue, error) {
	get := func(key []byte) (kv.Value, error) { return s.Tables.KV.Get(ctx, kv.Control, key) }
	q, err := queues.Get(latest(get), r.Account, r.Name)
	return q, controlstore.Failed("queue.Get", err)
}

// Find returns the queue with an ARN, or [ErrNotFound].
func (s *Service) Find(ctx context.Context, text string) (*Queue, error) {
	// An invalid ARN gives the zero Ref, which matches no queue.
	r, _ := s.ParseARN(text)
	q, err := s.Get(ctx, r)
	if q == nil && err == nil {
		return nil, ErrNotFound
	}
	return q, err
}

// Load is like [Service.Get] in a transaction.
func Load(tx table.Tx, name string) (*Queue, error) { return queues.Load(tx, name) }

// List returns queues, sorted by name.
func List(tx table.Tx, names table.Range) iter.Seq2[table.Row[Queue], error] {
	return queues.List(tx.View, tx.Account, names)
}

// Permission builds the IAM authorization request for an action on a queue. q is nil if the queue does not exist.
func (s *Service) Permission(action string, r Ref, q *Queue, given tags.Conditions) (iam.Request, error) {
	have := opt.Value(q)
	return have.Policy.Permission(action, s.ARN(r), have.Tags, given)
}

func (s *Service) authorize(ctx context.Context, who iam.Principal, action string, q *Queue) error {
	request, err := s.Permission(action, q.Ref, q, nil)
	if err != nil {
		return err
	}
	request.Principal = who
	return s.IAM.Authorize(ctx, request)
}

func (s *Service) spec(q *Queue) spool.Spec {
	return spool.Spec{ID: q.Spool, ARN: s.ARN(q.Ref), FIFO: q.FIFO(), Retention: seconds(q.Number(retention))}
}

func seconds(n int) time.Duration { return time.Duration(n) * time.Second }

var validName = regexp.MustCompile(`^[\w-]+(\.fifo)?$`)

// Create creates a queue. If one with that name exists (old is not nil), Create only checks that its attributes match.
func (s *Service) Create(
	ctx context.Context, tx table.Tx, old *Queue, name string, attributes map[string]string, set tags.Set,
) error {
	q := &Queue{Ref: Ref{tx.Account, name}, Spool: spool.NewID(spool.Queues, tx.Account), Created: time.Now().Unix()}
	switch fifo := strings.EqualFold(attributes[fifoQueue], "true"); {
	case validName.MatchString(name) && len(name) <= 80 && fifo == q.FIFO():
	case fifo:
		return Invalid("The name of a FIFO queue can only include alphanumeric characters, hyphens, or underscores, " +
			"must end with .fifo suffix and be 1 to 80 in length.")
	default:
		return Invalid("Can only include alphanumeric characters, hyphens, or underscores. 1 to 80 in length")
	}
	if err := s.apply(ctx, tx, q, attributes); err != nil {
		return err
	}
	if old == nil {
		// Tag also stores the queue.
		return q.Tag(tx, set, nil)
	}
	for _, name := range slices.Sorted(maps.Keys(attributes)) {
		if q.Setting(name) != old.Setting(name) {
			return errs.New(errs.Exists, "QueueNameExists",
				"A queue already exists with the same name and a different value for attribute %s", name)
		}
	}
	return nil
}

// Set changes attributes of a queue.
func (s *Service) Set(ctx context.Context, tx table.Tx, q *Queue, attributes map[string]string) error {
	if err := s.apply(ctx, tx, q, attributes); err != nil {
		return err
	}
	return queues.Put(tx, q.Name, q)
}

// Delete deletes a queue with its messages.
func (s *Service) Delete(tx table.Tx, q *Queue) error {
	return errors.Join(spool.Discard(tx, s.spec(q)), moves.Delete(tx, q.Name), queues.Delete(tx, q.Name))
}

// Purge deletes all messages of a queue.
func (s *Service) Purge(tx table.Tx, q *Queue) error {
	if time.Since(time.Unix(q.Purged, 0)).Abs() < time.Minute {
		return errs.New(errs.Conflict, "PurgeQueueInProgress",
			"Only one PurgeQueue operation on %s is allowed every 60 seconds.", q.Name)
	}
	if err := spool.Discard(tx, s.spec(q)); err != nil {
		return err
	}
	q.Spool, q.Purged = spool.NewID(spool.Queues, q.Account), time.Now().Unix()
	return queues.Put(tx, q.Name, q)
}

var tagRules = tags.Rules{
	Reserved: tags.Refusal{Reason: InvalidValue, Message: "Tag keys cannot start with aws:."},
	TooMany:  tags.Refusal{Reason: InvalidValue, Message: "Too many tags added for queue."},
}

// Tag adds the tags in set and deletes the keys in remove.
func (q *Queue) Tag(tx table.Tx, set tags.Set, remove []string) (err error) {
	for _, t := range set {
		if t.Key == "" || utf8.RuneCountInString(t.Key) > 128 || utf8.RuneCountInString(t.Value) > 256 {
			return Invalid("A tag must have a key of 1 to 128 characters, and a value of at most 256.")
		}
	}
	if q.Tags, err = tagRules.Add(q.Tags, set); err != nil {
		return err
	}
	for _, key := range remove {
		delete(q.Tags, key)
	}
	return queues.Put(tx, q.Name, q)
}
