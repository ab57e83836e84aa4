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

// Salvage merges into a state store all data that survives on a cluster's stopped nodes. It is the last resort when the
// majority is lost permanently, and none of those nodes may ever rejoin its groups.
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

// salvagedLog is the log of a shard on a stopped node.
type salvagedLog struct {
	*logStore
	first uint64 // index of the first entry, which may be a snapshot placeholder
	last  *raft.Log
}

// replayNewest applies the newest log that continues the state. usable returns nil for an error after which another
// log may be tried.
func replayNewest(
	ctx context.Context, state *local.Store, logs []*local.Store, s kv.Shard, usable func(error) error,
) error {
	var all []salvagedLog
	for _, log := range logs {
		l := salvagedLog{logStore: &logStore{st: &Store{cfg: Config{Log: log}, lifetime: ctx}, shard: s}}
		index, err := l.LastIndex()
		if err == nil {
			l.first, err = l.FirstIndex()
		}
		if err == nil && index > 0 {
			if l.last, err = l.read(ctx, index); err == nil {
				all = append(all, l)
			}
		}
		if err := usable(err); err != nil {
			return err
		}
	}
	slices.SortFunc(all, func(a, b salvagedLog) int {
		return cmp.Or(cmp.Compare(b.last.Term, a.last.Term), cmp.Compare(b.last.Index, a.last.Index))
	})
	for index := state.Position(s); ; index++ {
		e, err := entryAfter(ctx, all, index, usable)
		if e == nil && err == nil {
			return nil
		}
		if err == nil {
			err = applyEntry(ctx, state, s, e)
		}
		if err != nil {
			return usable(fmt.Errorf("entry %d: %w", index+1, err))
		}
	}
}

// applyEntry applies an entry to the state of a stopped node, without a sync. A batch that is refused is not an error.
func applyEntry(ctx context.Context, state *local.Store, s kv.Shard, e *raft.Log) (err error) {
	var c command
	if e.Type == raft.LogCommand {
		if c, err = decodeCommand(e, new(kv.Batch)); err != nil {
			return err
		}
	}
	_, err = state.Apply(ctx, s, c.batch, e.Index)
	if errors.Is(err, kv.ErrConditionFailed) || errors.Is(err, kv.ErrInvalid) {
		return nil
	}
	return err
}

// entryAfter returns the entry after an index from the first log that can read the entry, or nil at the end. A log
// whose term at the index differs from that of a newer log is from a deposed leader, and is omitted.
func entryAfter(ctx context.Context, newestFirst []salvagedLog, index uint64, usable func(error) error) (
	*raft.Log, error,
) {
	var term uint64
	for _, l := range newestFirst {
		if index < l.first {
			continue
		} else if index >= l.last.Index {
			break
		}
		if previous, err := l.read(ctx, index); err == nil {
			if term = cmp.Or(term, previous.Term); previous.Term != term {
				continue
			}
		}
		e, err := l.read(ctx, index+1)
		if err == nil {
			return e, nil
		} else if !errors.Is(err, kv.ErrNotFound) && usable(err) != nil {
			return nil, err
		}
	}
	return nil, nil
}
