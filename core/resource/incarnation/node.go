package incarnation

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// MarkCloned records that a storage node has started from copied files. nodes lists all storage nodes of its cluster.
//
// One node cannot tell whether the whole cluster was copied or only its own disk was replaced. So the region is
// unconfirmed until one of the other nodes runs [Watch] without having called MarkCloned. Nodes that join later prove
// nothing, and do not count.
func MarkCloned(ctx context.Context, store kv.Store, node string, nodes []string) error {
	return update(ctx, store, func(s *state) {
		if s.Reason == "" {
			s.Reason, s.Vouchers = "its data directory was copied", slices.Clone(nodes)
		}
		s.Vouchers = slices.DeleteFunc(s.Vouchers, func(id string) bool { return id == node })
	})
}

// ErrRenamed means that a copy was started with another region name than the original.
var ErrRenamed = errors.New("ARNs and encrypted secrets depend on the region's name")

// KeepName records the name of the region. In an unconfirmed copy it returns ErrRenamed instead of changing the name: a
// copy has none of the original's settings, so a different name is an oversight.
func KeepName(ctx context.Context, store kv.Store, name string) error {
	s, _, err := load(ctx, store)
	if err != nil || s.Region == name {
		return err
	}
	if s.Reason != "" && s.Region != "" {
		return fmt.Errorf("this server is a copy of the region %s, not of %s, and %w; start it with --region %[1]s",
			s.Region, name, ErrRenamed)
	}
	return update(ctx, store, func(s *state) { s.Region = name })
}

// Watch returns the subscription that a storage node runs, after MarkCloned if that applies. It passes the result of
// [Check] to pause whenever that may have changed. pause must make the error part of kv.Time.Untrusted.
func Watch(store kv.Store, node string, log *slog.Logger, pause func(error)) *kv.Subscription {
	var logged string
	refresh := func(ctx context.Context) error {
		s, _, err := load(ctx, store)
		if err != nil {
			return err
		}
		pause(s.err())
		if slices.Contains(s.Vouchers, node) {
			return update(ctx, store, func(s *state) {
				if slices.Contains(s.Vouchers, node) {
					s.Reason, s.Vouchers = "", nil
				}
			})
		}
		if s.Reason != "" && logged == "" {
			log.Warn("replication, backups, expiration and changes to external storage are paused", "err", s.err())
		} else if s.Reason == "" && logged != "" {
			log.Info("this server is confirmed as the original")
		}
		logged = s.Reason
		return nil
	}
	return &kv.Subscription{
		Store: store, Logger: log, Prefix: row, Cache: true, List: refresh,
		Apply: func(ctx context.Context, ev kv.Event) error {
			for _, put := range ev.Puts {
				if string(put.Key) == row {
					return refresh(ctx)
				}
			}
			return nil
		},
	}
}

// Paused is [Check] from memory, for frequent calls. It works only on storage nodes, which run [Watch].
func Paused(store kv.Store) error {
	if err := kv.TimeOf(store).Untrusted; errors.Is(err, ErrUnconfirmed) {
		return err
	}
	return nil
}
