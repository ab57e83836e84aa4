package loggroup

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/closure"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/services/loggroup/logstore"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// discardGrace is the time after which a deleted group is erased once more, to remove data written by requests that
// were in flight.
const discardGrace = 10 * time.Minute

// discard is a pending deletion of a log stream, or of the whole log group if no stream is set.
type discard struct {
	Group  logstore.GroupID
	Stream string `json:",omitempty"`
	Number int64  `json:",omitempty"`
	At     time.Time
}

var (
	discards = table.Table[discard]{Prefix: "logs.d", NoAuthority: true} // keyed by random names
	expiring = table.Table[struct{}]{                                    // the names of the groups with a retention
		Prefix: "logs.e", Authority: retentionAuthority,
	}
)

var retentions = []int{
	1, 3, 5, 7, 14, 30, 60, 90, 120, 150, 180, 365, 400, 545, 731, 1096, 1827, 2192, 2557, 2922, 3288, 3653,
}

// SetRetention sets the days after which events expire. With nil they never do.
func (g *Group) SetRetention(tx table.Tx, days *int) error {
	g.Retention = opt.Value(days)
	if days == nil {
		return errors.Join(expiring.Delete(tx, g.Name), g.Save(tx))
	}
	if !slices.Contains(retentions, *days) {
		return Invalid("Invalid retention value. Valid values are: %v", retentions)
	}
	return errors.Join(expiring.Put(tx, g.Name, &struct{}{}), g.Save(tx))
}

// horizon returns the time before which the events of a group have certainly expired.
func (s *Service) horizon(g *Group) int64 {
	clock := kv.TimeOf(s.Tables.KV)
	// Nothing expires without a retention, or while clock skew is suspected.
	if g.Retention == 0 || clock.Untrusted != nil {
		return 0
	}
	return max(0, clock.Earliest.UnixMilli()-int64(g.Retention)*day)
}

var errProtected = errs.New(errs.Invalid, "ValidationException", "The log group has deletion protection enabled.")

// Delete deletes a group, its metric filters and its policy, and schedules its streams and events for deletion.
func (g *Group) Delete(tx table.Tx) error {
	if g.Protected {
		return errProtected
	}
	for row, err := range Filters(tx, g.Name, "") {
		if err != nil {
			return err
		}
		tx.Batch.Delete(filters.Key(g.Account, row.Name))
	}
	return errors.Join(discards.Put(tx, uuid.NewString(), &discard{Group: g.GroupID, At: time.Now()}),
		policies.Delete(tx, g.Name), expiring.Delete(tx, g.Name), groups.Delete(tx, g.Name))
}

// DeleteStream deletes a stream. It stores the request first, so that a crash leaves no chunks behind.
func (s *Service) DeleteStream(ctx context.Context, g *Group, name string) error {
	if g.Protected {
		return errProtected
	}
	stream, err := s.Events.Stream(ctx, g.GroupID, name)
	if err != nil {
		return err
	}
	err = s.Tables.Update(ctx, g.Account, func(tx table.Tx) error {
		return discards.Put(tx, uuid.NewString(), &discard{g.GroupID, name, stream.Number, time.Now()})
	})
	if err == nil {
		_, err = s.Events.DeleteStream(ctx, g.GroupID, name, stream.Number)
	}
	return err
}

// AccountHooks returns the hooks that delete the events of an account.
func (s *Service) AccountHooks() closure.Hooks {
	return closure.Hooks{Name: "log events", Remove: s.Events.DeleteAccount}
}

// Run erases expired events and the data of deleted groups and streams, until ctx is done. In a cluster, only one node
// does this work.
func (s *Service) Run(ctx context.Context) {
	retention := s.job("log-retention", expiring.Prefix, s.expire)
	deletion := s.job("deleted-logs", discards.Prefix, s.erase)
	kv.Coordinate(ctx, s.Tables.KV, func(ctx context.Context) { controller.RunTogether(ctx, retention, deletion) })
}

// job returns a controller that calls step with the name of each row of a table. step returns when it should run next.
func (s *Service) job(
	name, prefix string, step func(context.Context, table.Tx, string) (time.Duration, error),
) controller.Starter {
	const accountLength = 12
	return controller.New(controller.Config[string]{
		Name: name, Logger: s.Logger, Metrics: s.Metrics,
		Sources: []controller.Source[string]{controller.Rows(s.Tables.KV, prefix)},
		Account: func(_ context.Context, key string) (string, error) { return key[:accountLength], nil },
		Reconcile: func(ctx context.Context, key string) (result controller.Result, err error) {
			// Deletion frees space, so it may use the reserved disk space.
			ctx = kv.WithReserve(ctx, kv.ReserveAll)
			err = s.Tables.Update(ctx, key[:accountLength], func(tx table.Tx) error {
				result.AgainAfter, err = step(ctx, tx, key[accountLength:])
				return err
			})
			return result, err
		},
	})
}

func (s *Service) expire(ctx context.Context, tx table.Tx, name string) (time.Duration, error) {
	g, err := Load(tx, name)
	if err != nil || g.Retention == 0 {
		return 0, err
	}
	if controller.Suspended(ctx, tx.Account, retentionWork+name) {
		return controller.SuspendedPoll, nil
	}
	// Continue at once if more remains. A delay of 0 would mean no further run.
	if done, err := s.Events.Expire(ctx, g.GroupID, s.horizon(g)); !done {
		return time.Millisecond, err
	}
	return time.Hour, nil
}

// erase performs one step of a pending deletion. It returns the delay before the next step, or 0 when done.
func (s *Service) erase(ctx context.Context, tx table.Tx, name string) (time.Duration, error) {
	d, err := discards.Load(tx, name)
	if d == nil {
		return 0, err
	}
	var done bool
	if d.Stream != "" {
		done, err = s.Events.DeleteStream(ctx, d.Group, d.Stream, d.Number)
	} else if done, err = s.Events.DeleteGroup(ctx, d.Group); done && time.Since(d.At).Abs() < discardGrace {
		return discardGrace, nil
	}
	if !done {
		return time.Millisecond, err
	}
	return 0, discards.Delete(tx, name)
}
