package idempotency

import (
	"context"
	"log/slog"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// RunSweeper removes expired records at once and then every hour, until ctx is done. One node of a cluster does this
// for all.
func RunSweeper(ctx context.Context, store kv.Store, log *slog.Logger, metrics *controller.Metrics) {
	var position []byte
	sweeper := controller.New(controller.Config[controller.Singleton]{
		Name: "client-tokens", Logger: log, Metrics: metrics,
		Sources: []controller.Source[controller.Singleton]{controller.Every(time.Hour)},
		Reconcile: func(ctx context.Context, _ controller.Singleton) (next controller.Result, err error) {
			now := kv.TimeOf(store)
			// A wrong clock could expire tokens early.
			if now.Untrusted != nil {
				return next, nil
			}
			_, err = Sweep(ctx, store, now.Earliest.Add(-Retention), &position)
			// The sweep stopped before the last record.
			if position != nil {
				next.AgainAfter = 10 * time.Second // otherwise one account's tokens would hold up the others' for days
			}
			return next, err
		},
	})
	kv.Coordinate(ctx, store, sweeper.Run)
}
