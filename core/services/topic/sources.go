package topic

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/s3/object/notify"
	"github.com/aureole-cloud/aureole/core/services/queue"
)

// Sources routes notifications from buckets, alarms and Auto Scaling groups to the topic or the queue with an ARN. It
// implements notify.Publisher, and passes an ARN that names neither to the notification targets that the operator has
// configured.
type Sources struct {
	Topics   *Service
	Operator notify.Publisher
}

// Find implements notify.Publisher.
func (d Sources) Find(ctx context.Context, account, to string) error {
	_, err := d.Topics.queues.Find(ctx, to)
	if errors.Is(err, queue.ErrNotFound) {
		err = d.Topics.withTopic(ctx, to, func(table.Tx, *Topic) error { return nil })
	}
	if errors.Is(err, ErrNotFound) {
		return d.Operator.Find(ctx, account, to)
	}
	return err
}

// Publish implements notify.Publisher. The policy of a topic or a queue must allow the service of the source.
func (d Sources) Publish(ctx context.Context, from notify.Source, to string, message []byte) error {
	err := d.Topics.Notify(ctx, queue.ServicePrincipal(from.Account, from.ARN), to, from.Subject, string(message))
	if errs.KindOf(err) == errs.NotFound {
		return d.Operator.Publish(ctx, from, to, message)
	}
	return err
}

// Notify sends a message to the topic or queue whose ARN is to, if who is authorized.
func (s *Service) Notify(ctx context.Context, who iam.Principal, to, subject, body string) error {
	m := &queue.Outgoing{Content: queue.Content{Body: body}}
	if _, ok := s.queues.ParseARN(to); ok {
		return s.queues.Deliver(ctx, who, to, m)
	}
	return s.withTopic(ctx, to, func(tx table.Tx, t *Topic) error {
		request, err := t.Policy.Permission("sns:Publish", to, t.Tags, nil)
		request.Principal = who
		if err == nil {
			err = s.IAM.Authorize(ctx, request)
		}
		m.System = map[string]string{Subject: fmt.Sprintf("%.100s", subject)}
		if err == nil {
			_, err = s.Publish(ctx, tx, who, t, m)
		}
		return err
	})
}

// withTopic calls read with the topic that has an ARN, or returns ErrNotFound.
func (s *Service) withTopic(ctx context.Context, name string, read func(table.Tx, *Topic) error) error {
	r, _, _ := s.ParseARN(name)
	return s.Tables.Update(ctx, r.Account, func(tx table.Tx) error {
		t, err := Load(tx, r.Name)
		// The comparison rejects invalid ARNs and those of subscriptions.
		if t == nil || s.ARN(r) != name {
			return cmp.Or[error](err, ErrNotFound)
		}
		return read(tx, t)
	})
}
