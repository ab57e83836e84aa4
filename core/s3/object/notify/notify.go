// Package notify turns the entries of the outbox into S3 event messages and sends them to the targets of their buckets.
//
// It guarantees that a message has Amazon's format, that it goes to the target that the bucket has when the message is
// sent, and that it is discarded only if it is a day old and its target keeps failing.
//
// It needs the notification configurations of buckets and a [Publisher]. It must not depend on how objects are stored,
// or by which protocol a target is reached.
package notify

import (
	"context"
	"encoding/json"
	"log/slog"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/outbox"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	maxAge         = 24 * time.Hour   // age at which an undeliverable notification is discarded
	publishTimeout = 30 * time.Second // publish timeout of one attempt
	// minFailures is how many attempts in a row must have failed before anything expires. With the outbox's backoff,
	// they take about ten minutes.
	minFailures = 10
)

// Publisher sends notifications to the target with an ARN, on behalf of the account that owns the bucket.
type Publisher interface {
	// Find returns an error if there is no target with that ARN that the account may use.
	Find(ctx context.Context, account, arn string) error
	// Publish sends one message. It returns when the target has received it.
	Publish(ctx context.Context, from Source, arn string, message []byte) error
}

// Source is the resource that a message is about. The policy of a queue or a topic may have a condition on it.
type Source struct {
	Account, ARN string
	Subject      string // subject of the message, for a topic
}

func (b *Bucket) source() Source {
	return Source{b.Account, "arn:aws:s3:::" + b.Name, "Amazon S3 Notification"}
}

// Bucket holds the bucket information that notifications need.
type Bucket struct {
	Name, Region         string
	Account, CanonicalID string // account and canonical ID of the owner
	Targets              []bucketconfig.NotificationTarget
}

// Buckets finds the buckets that entries of the outbox belong to.
type Buckets interface {
	// BucketByID returns nil if the bucket no longer exists.
	BucketByID(ctx context.Context, id rows.BucketID) (*Bucket, error)
}

// Sender is the outbox.Handler for notifications. It is safe for concurrent use.
type Sender struct {
	buckets   Buckets
	publisher Publisher
	now       func() kv.Time
	log       *slog.Logger
	expired   atomic.Int64
	outages   sync.Map // outbox.Queue -> outage
}

// outage is a series of failed attempts for a target. Age alone must not expire a notification, which may have waited
// for its account's rate limit or in quarantine. Failures are not counted per notification either: a target that hangs
// would then accumulate notifications faster than they expire.
type outage struct {
	failures int
	last     kv.Time
}

// New returns a Sender. If publisher is nil, no target exists.
func New(buckets Buckets, publisher Publisher, now func() kv.Time, log *slog.Logger) *Sender {
	return &Sender{buckets: buckets, publisher: publisher, now: now, log: log}
}

// Expired returns how many notifications were discarded since the start because they were too old.
func (s *Sender) Expired() int64 { return s.expired.Load() }

// Deliver sends one notification.
func (s *Sender) Deliver(ctx context.Context, e *outbox.Entry) error {
	b, err := s.buckets.BucketByID(ctx, e.Bucket)
	if err != nil {
		return err
	}
	if b == nil || s.publisher == nil {
		s.outages.Delete(e.Queue)
		return outbox.ErrDrop
	}
	i := slices.IndexFunc(b.Targets, func(t bucketconfig.NotificationTarget) bool { return t.ID == e.Receiver })
	if i < 0 {
		s.outages.Delete(e.Queue)
		return outbox.ErrDrop
	}
	stored, _ := s.outages.Load(e.Queue)
	down, _ := stored.(outage)
	deadline := time.UnixMilli(e.Time).Add(maxAge)
	// Discard only if the target keeps failing, and has failed at least once after the deadline.
	if down.failures >= minFailures && down.last.Passed(deadline) && s.now().Passed(deadline) {
		s.expired.Add(1)
		s.log.Warn("discarding a notification that is too old", "bucket", b.Name, "target", e.Receiver, "key", e.Key)
		return outbox.ErrDrop
	}
	message, err := json.Marshal(events{Records: []eventRecord{eventOf(b, e.Receiver, &e.Outbox)}})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, publishTimeout)
	defer cancel()
	if err := s.publisher.Publish(ctx, b.source(), b.Targets[i].ARN, message); err != nil {
		s.outages.Store(e.Queue, outage{down.failures + 1, s.now()})
		return err
	}
	s.outages.Delete(e.Queue)
	return nil
}

// TestTargets sends a test message to each target of n, as Amazon does. It returns an error if a target cannot be
// reached. requestID and hostID identify the request that puts the configuration.
func (s *Sender) TestTargets(
	ctx context.Context, b *Bucket, n *bucketconfig.Notifications, requestID, hostID string,
) error {
	message := testEvent{Service: "Amazon S3", Event: "s3:TestEvent", Time: time.Now().UTC().Format(eventTime),
		Bucket: b.Name, RequestID: requestID, HostID: hostID}
	data, err := json.Marshal(message)
	if err != nil {
		return err
	}
	detail := map[string]string{}
	refuse := func(arn, why string) {
		// Each refused target adds one numbered name and value pair.
		i := strconv.Itoa(len(detail)/2 + 1)
		detail["ArgumentName"+i], detail["ArgumentValue"+i] = arn, why
	}
	for i := range n.Targets {
		t := &n.Targets[i]
		what := map[string]string{
			bucketconfig.NotifyQueue: "queue", bucketconfig.NotifyTopic: "topic",
			bucketconfig.NotifyFunction: "Lambda function",
		}[t.Kind]
		if s.publisher == nil || s.publisher.Find(ctx, b.Account, t.ARN) != nil {
			refuse(t.ARN, "The destination "+what+" does not exist")
			continue
		}
		ctx, cancel := context.WithTimeout(ctx, publishTimeout)
		err := s.publisher.Publish(ctx, b.source(), t.ARN, data)
		cancel()
		if errs.KindOf(err) == errs.Denied {
			refuse(t.ARN, "Permissions on the destination "+what+" do not allow S3 to publish notifications from "+
				"this bucket")
		} else if err != nil {
			s.log.Warn("notification target test failed", "bucket", b.Name, "arn", t.ARN, "err", err)
			refuse(t.ARN, "The destination "+what+" could not be reached")
		}
	}
	if len(detail) == 0 {
		return nil
	}
	e := errs.New(errs.Invalid, bucketconfig.InvalidArgument,
		"Unable to validate the following destination configurations")
	e.Detail = detail
	return e
}
