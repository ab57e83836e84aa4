package notify_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/notify"
	"github.com/aureole-cloud/aureole/core/s3/object/outbox"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// target implements notify.Buckets and notify.Publisher for bucket 1, which has the target "hook".
type target struct {
	messages []string
	failure  error
}

func (*target) BucketByID(_ context.Context, id rows.BucketID) (*notify.Bucket, error) {
	if id != 1 {
		return nil, nil
	}
	return &notify.Bucket{
		Name: "bucket", Region: "eu-west-1", Account: "111111111111",
		Targets: []bucketconfig.NotificationTarget{{ID: "hook", ARN: "arn:hook"}},
	}, nil
}

func (*target) Find(context.Context, string, string) error { return nil }

func (p *target) Publish(_ context.Context, from notify.Source, arn string, message []byte) error {
	account := from.Account
	p.messages = append(p.messages, account+" "+arn+" "+string(message))
	return p.failure
}

func entry(bucket rows.BucketID, receiver string, age time.Duration) *outbox.Entry {
	return &outbox.Entry{
		Queue: outbox.Queue{Bucket: bucket, Kind: outbox.Notify, Receiver: receiver},
		Outbox: rows.Outbox{
			Event: uint8(bucketconfig.EventPut), Key: "a b/c", ID: make([]byte, 16),
			Time: time.Now().Add(-age).UnixMilli(),
		},
	}
}

func TestEventIsPublishedOnBehalfOfTheBucketOwner(t *testing.T) {
	p := &target{}
	testutil.Must(t,
		notify.New(p, p, now, slog.New(slog.DiscardHandler)).Deliver(t.Context(), entry(1, "hook", 23*time.Hour)))
	for _, want := range []string{
		"111111111111 arn:hook ", `"awsRegion":"eu-west-1"`, `"eventName":"ObjectCreated:Put"`, `"key":"a+b/c"`,
	} {
		if len(p.messages) != 1 || !strings.Contains(p.messages[0], want) {
			t.Errorf("published %q, want one message with %s", p.messages, want)
		}
	}
}

func TestObsoleteEventsAreDropped(t *testing.T) {
	p := &target{}
	s := notify.New(p, p, now, slog.New(slog.DiscardHandler))
	for name, e := range map[string]*outbox.Entry{
		"of a deleted bucket":  entry(2, "hook", 0),
		"for a deleted target": entry(1, "other", 0),
	} {
		if err := s.Deliver(t.Context(), e); !errors.Is(err, outbox.ErrDrop) {
			t.Errorf("delivering an event %s: %v, want %v", name, err, outbox.ErrDrop)
		}
	}
	if len(p.messages) != 0 || s.Expired() != 0 {
		t.Errorf("published %q and counted %d as expired, want neither", p.messages, s.Expired())
	}
}

func TestOldEventExpiresOnlyWhileItsTargetKeepsFailing(t *testing.T) {
	p := &target{}
	s := notify.New(p, p, now, slog.New(slog.DiscardHandler))
	deliver := func(age time.Duration, want error) {
		t.Helper()
		if err := s.Deliver(t.Context(), entry(1, "hook", age)); !errors.Is(err, want) {
			t.Fatalf("delivering an event that is %v old: %v, want %v", age, err, want)
		}
	}
	deliver(25*time.Hour, nil)
	p.failure = errors.New("the target is down")
	for range 10 {
		deliver(25*time.Hour, p.failure)
	}
	deliver(25*time.Hour, outbox.ErrDrop)
	deliver(23*time.Hour, p.failure)
	p.failure = nil
	deliver(23*time.Hour, nil)
	deliver(25*time.Hour, nil)
	if got := s.Expired(); got != 1 {
		t.Errorf("counted %d events as expired, want 1", got)
	}
}

func now() kv.Time { return kv.TrustedTime(time.Now()) }
