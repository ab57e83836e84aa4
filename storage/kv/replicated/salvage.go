package replicated

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local"
)

// Salvage gives a state all that the stopped nodes of a cluster have left. It is the last resort when the majority is
// lost permanently, and none of those nodes may ever rejoin its groups.
//
// For each shard, state gets the newest of the other states, which have only committed entries. Then it gets the rest
// of the log that would win an election among logs, including entries that may not be committed. A damaged state or
// log is reported to the logger, and the next best is used. Only state is changed. Salvage can be repeated.
func Salvage(ctx context.Context, state *local.Store, others, logs []*local.Store, logger *slog.Logger) error {
	for _, o := range slices.Concat(others, logs) {
		if o.Shards() != state.Shards() {
			return fmt.Errorf("%w: one has %d shards, and another %d", ErrMismatch, state.Shards(), o.Shards())
		}
	}
	for s := range kv.Shard(state.Shards()) {
		usable := func(err error) error {
			if errors.Is(err, local.ErrDamaged) {
				logger.Warn("a replica is damaged; the next newest is used", "shard", s, "err", err)
				return nil
			}
			return err
		}
		newestFirst := func(a, b *local.Store) int { return cmp.Compare(b.Position(s), a.Position(s)) }
		for _, o := range slices.SortedFunc(slices.Values(others), newestFirst) {
			if err := usable(copyShard(ctx, state, o, s)); err != nil {
				return fmt.Errorf("replicated: copy shard %d: %w", s, err)
			}
		}
		if err := replayNewest(ctx, state, logs, s, usable); err != nil {
			return fmt.Errorf("replicated: replay shard %d: %w", s, err)
		}
	}
	return state.Sync()
}

// replayNewest applies the newest log that continues the state. usable returns nil for an error after which another
// log may be tried.
func replayNewest(
	ctx context.Context, state *local.Store, logs []*local.Store, s kv.Shard, usable func(error) error,
) error {
	type candidate struct {
		log  *logStore
		last *raft.Log
	}
	var all []candidate
	for _, log := range logs {
		c := candidate{log: &logStore{st: &Store{cfg: Config{Log: log}, life: ctx}, shard: s}}
		index, err := c.log.LastIndex()
		if err == nil && index > 0 {
			if c.last, err = c.log.read(ctx, index); err == nil {
				all = append(all, c)
			}
		}
		if err := usable(err); err != nil {
			return err
		}
	}
	slices.SortFunc(all, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(b.last.Term, a.last.Term), cmp.Compare(b.last.Index, a.last.Index))
	})
	for _, c := range all {
		err := c.log.replay(ctx, state, c.last.Index)
		if err == nil {
			return nil
		}
		if err = usable(err); err != nil && !errors.Is(err, kv.ErrNotFound) { // the log begins after the state
			return err
		}
	}
	return nil
}

// replay applies the entries after the position of a state, up to the entry last.
func (l *logStore) replay(ctx context.Context, state *local.Store, last uint64) error {
	if first, err := l.FirstIndex(); err != nil || state.Position(l.shard) < first {
		return cmp.Or(err, kv.ErrNotFound) // the first entry may be a placeholder
	}
	for index := state.Position(l.shard) + 1; index <= last; index++ {
		var c command
		e, err := l.read(ctx, index)
		if err == nil && e.Type == raft.LogCommand {
			c, err = decodeCommand(e, new(kv.Batch))
		}
		if err == nil {
			_, err = state.Apply(ctx, l.shard, c.batch, index)
		}
		if err != nil && !errors.Is(err, kv.ErrConditionFailed) && !errors.Is(err, kv.ErrInvalid) {
			return fmt.Errorf("entry %d: %w", index, err)
		}
	}
	return nil
}
