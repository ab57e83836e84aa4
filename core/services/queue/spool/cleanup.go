package spool

import (
	"bytes"
	"cmp"
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/resource/closure"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	// dropGrace is how long a discarded spool's head row is kept as a tombstone, to reject the requests that were in
	// progress.
	dropGrace = 10 * time.Minute
	pageRows  = 1000
)

type discard struct {
	Spec
	At time.Time
}

// discards holds the spools that are to be deleted, by ID. A spool is never deleted merely because no queue refers to
// it.
var discards = table.Table[discard]{Prefix: "spool.d", NoAuthority: true}

// Declaration declares the rows of this package in the control shard.
func Declaration() table.Declaration { return discards.Declaration() }

// Discard schedules a spool for background deletion after the commit.
func Discard(tx table.Tx, spec Spec) error {
	return discards.Put(tx, string(spec.ID), &discard{spec, time.Now()})
}

// Run deletes discarded spools until ctx is done. In a cluster, only one node does this work.
func (s *Store) Run(ctx context.Context, log *slog.Logger, metrics *controller.Metrics) {
	kv.Coordinate(ctx, s.KV, controller.New(controller.Config[string]{
		Name: "discarded-messages", Logger: log, Metrics: metrics, Workers: 2, Reconcile: s.drop,
		// A key is a 12-digit account ID followed by a spool ID.
		Account: func(_ context.Context, key string) (string, error) { return key[:12], nil },
		Sources: []controller.Source[string]{controller.Rows(s.KV, discards.Prefix)},
	}).Run)
}

func (s *Store) drop(ctx context.Context, key string) (result controller.Result, err error) {
	var d *discard
	tables, account, id := table.Store{KV: s.KV}, key[:12], key[12:]
	err = tables.View(ctx, func(v kv.View) error {
		d, err = discards.Get(v, account, id)
		return err
	})
	if d == nil || err != nil {
		return result, err
	}
	if _, err := s.Do(ctx, &Request{Spec: d.Spec, Drop: true}); err != nil {
		return result, err
	}
	if err := s.erase(ctx, account, rowPrefix+id); err != nil || time.Since(d.At).Abs() < dropGrace {
		return controller.Result{AgainAfter: dropGrace}, err
	}
	if err := s.erase(ctx, account, headPrefix+id); err != nil {
		return result, err
	}
	return result, tables.Update(ctx, account, func(tx table.Tx) error { return discards.Delete(tx, id) })
}

// pages calls row for each row with a prefix, under the rules of kv.Read, and flush after each page.
func (s *Store) pages(
	ctx context.Context, shard kv.Shard, prefix string, row func(kv.Iterator), flush func() error,
) error {
	for bounds, more := below(prefix), true; more; {
		err := kv.Read(ctx, s.KV, shard, func(v kv.View) error {
			it, began := v.Scan(bounds), time.Now()
			more = it.First()
			for n := 0; more && n < pageRows && (n == 0 || time.Since(began) < groupTime); n, more = n+1, it.Next() {
				row(it)
			}
			if more {
				bounds.Lower = bytes.Clone(it.Key())
			}
			return it.Close()
		})
		if err == nil {
			err = flush()
		}
		if err != nil {
			return controlstore.Failed("spool.Scan", err)
		}
	}
	return nil
}

// erase deletes the rows with a prefix in small commits, as an external database requires.
func (s *Store) erase(ctx context.Context, account, prefix string) error {
	b, shard := new(kv.Batch), s.shardOf(account)
	return s.pages(ctx, shard, prefix, func(it kv.Iterator) { b.Delete(bytes.Clone(it.Key())) }, func() (err error) {
		if len(b.Ops) > 0 {
			_, err = s.KV.Commit(ctx, shard, b)
		}
		b = new(kv.Batch)
		return err
	})
}

// AccountHooks returns the hooks that delete the messages of an account.
func (s *Store) AccountHooks() closure.Hooks {
	return closure.Hooks{Name: "messages", Remove: func(ctx context.Context, account string) (bool, error) {
		for _, prefix := range []string{headPrefix, rowPrefix, usedPrefix} {
			for _, service := range []Service{Queues, Topics} {
				if err := s.erase(ctx, account, prefix+string(service)+account); err != nil {
					return false, err
				}
			}
		}
		return true, nil
	}}
}

// Each calls found with the ID and the ARN of each spool of a service in the shards that are assigned to this node. An
// empty spool has neither messages nor deduplication records. An unreadable shard or head row does not stop the
// iteration.
func (s *Store) Each(ctx context.Context, service Service, found func(spec Spec, empty bool)) error {
	prefix := headPrefix + string(service)
	shards, err := kv.Assigned(ctx, s.KV)
	if err == nil {
		shards = slices.DeleteFunc(shards, func(shard kv.Shard) bool { return int(shard) >= s.Shards })
		shards, err = kv.Occupied(ctx, s.KV, shards, below(prefix))
	}
	for _, shard := range shards {
		page := map[Spec]bool{}
		unread := s.pages(ctx, shard, prefix, func(it kv.Iterator) {
			h, spec := head{}, Spec{ID: ID(it.Key()[len(headPrefix):])}
			if damage := decode(it.Value(), &h, &spec.ARN); damage != nil {
				err = damage
			} else if !h.Dropped {
				page[spec] = h.Bytes == 0
			}
		}, func() error {
			for spec, empty := range page {
				found(spec, empty)
			}
			clear(page)
			return nil
		})
		err = cmp.Or(err, unread)
	}
	return err
}
