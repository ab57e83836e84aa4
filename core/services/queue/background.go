package queue

import (
	"context"
	"errors"
	"math"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/services/metric"
	"github.com/aureole-cloud/aureole/core/services/queue/spool"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const namespace = "AWS/SQS"

// refOf parses a controller key, which is an account ID followed by a queue name.
func refOf(key string) Ref { return Ref{key[:12], key[12:]} }

func accountOf(_ context.Context, key string) (string, error) { return refOf(key).Account, nil }

// Run expires messages, runs message move tasks, and records the depths of the queues, until ctx is done.
func (s *Service) Run(ctx context.Context) {
	// The first sweep creates the spool head row (the message counters) of a new or purged queue, so that its depth is
	// recorded before it has a message.
	none := func(context.Context, func(string)) error { return nil }
	sweeper := controller.New(controller.Config[string]{
		Name: "queue-retention", Logger: s.Logger, Metrics: s.Metrics, Workers: 4, Reconcile: s.sweep,
		Account: accountOf,
		Sources: []controller.Source[string]{controller.Watch(s.Tables.KV, none, controller.Written(queues.Prefix))},
	})
	mover := controller.New(controller.Config[string]{
		Name: "message-moves", Logger: s.Logger, Metrics: s.Metrics, Workers: 4, Reconcile: s.move, Account: accountOf,
		RateLimited: true,
		Sources:     []controller.Source[string]{controller.Rows(s.Tables.KV, moves.Prefix)},
	})
	// Register the per-minute survey now, and unregister it on return.
	defer s.Recorder.Collect(func(ctx context.Context, minute time.Time) {
		s.Metrics.RecordRound("queue-metrics", s.survey(ctx, minute, sweeper.Add))
	})()
	defer sweeper.Start(ctx)()
	kv.Coordinate(ctx, s.Tables.KV, mover.Run)
}

func (s *Service) sweep(ctx context.Context, key string) (result controller.Result, _ error) {
	q, err := s.Get(ctx, refOf(key))
	if q == nil {
		return result, err
	}
	out, err := s.Spools.Do(ctx, &spool.Request{Spec: s.spec(q), Sweep: true})
	// The queue was purged or deleted meanwhile.
	if errors.Is(err, spool.ErrDropped) {
		return result, nil
	}
	if err == nil && out.More {
		result.AgainAfter = time.Millisecond
	}
	return result, err
}

// survey records the depths of the queues in this node's shards, and sweeps expired messages from the non-empty ones.
func (s *Service) survey(ctx context.Context, minute time.Time, sweep func(key string)) error {
	var calls errgroup.Group
	calls.SetLimit(32)
	err := s.Spools.Each(ctx, spool.Queues, func(spec spool.Spec, empty bool) {
		account, name := iam.SplitARN(spec.ARN)
		record := func(out *spool.Response) {
			s.Recorder.Record(metric.SourceOf(account, namespace, "QueueName", name), minute,
				metric.One("ApproximateNumberOfMessagesVisible", "Count", float64(out.Depth.Visible)),
				metric.One("ApproximateNumberOfMessagesNotVisible", "Count", float64(out.Depth.InFlight)),
				metric.One("ApproximateNumberOfMessagesDelayed", "Count", float64(out.Depth.Delayed)),
				metric.One("ApproximateAgeOfOldestMessage", "Seconds", math.Floor(out.Age.Seconds())))
		}
		if empty {
			record(new(spool.Response))
			return
		}
		sweep(account + name)
		calls.Go(func() error {
			// spec has no retention, so this expires no messages.
			out, err := s.Spools.Do(ctx, &spool.Request{Spec: spec, Sweep: true})
			if err == nil {
				record(out)
			}
			return err
		})
	})
	return errors.Join(err, calls.Wait())
}

func (s *Service) count(q *Queue, name string, n int) {
	s.tally.Add(q.Account, q.Name, name, "Count", n)
}
