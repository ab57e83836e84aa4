package controlstore

import (
	"context"
	"log/slog"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// Invalidate tells a cache which entries to drop, until ctx is done or the metadata store is closed. It calls changed
// for every row that is put or deleted, and clear if it may have missed commits.
func Invalidate(ctx context.Context, store kv.Store, log *slog.Logger, clear func(), changed func(row []byte)) {
	sub := kv.Subscription{
		Store: store, Logger: log, Lost: clear, Cache: true,
		List: func(context.Context) error { clear(); return nil },
		Apply: func(_ context.Context, ev kv.Event) error {
			for _, p := range ev.Puts {
				changed(p.Key)
			}
			for _, row := range ev.Deletes {
				changed(row)
			}
			return nil
		},
	}
	sub.Run(ctx)
}
