package compute

import (
	"context"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// follow calls f at once and then whenever rows with a prefix are committed, until ctx is done. Commits during a call
// cause another call. f itself reads from the store what there is to do. If f fails, follow calls it again.
func (s *Service) follow(ctx context.Context, prefix string, f func(context.Context) error) {
	sub := kv.Subscription{Store: s.kv, Logger: s.log.With("rows", prefix), List: f, Apply: func(ctx context.Context, ev kv.Event) error {
		if !touches(ev, prefix) {
			return nil
		}
		return f(ctx)
	}}
	sub.Run(ctx)
}

func touches(ev kv.Event, prefix string) bool {
	for _, p := range ev.Puts {
		if len(p.Key) >= len(prefix) && string(p.Key[:len(prefix)]) == prefix { // copies nothing
			return true
		}
	}
	return false
}
