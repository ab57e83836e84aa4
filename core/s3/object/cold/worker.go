package cold

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/resource/incarnation"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	bucketsAtOnce = 4
	rowsAtOnce    = 8 // rows processed concurrently per bucket or shard
	rowsPerPage   = 64
)

// Run moves and deletes tiered data until ctx is done, for the shards that are assigned to this node.
func (s *Service) Run(ctx context.Context) {
	period := max(s.cfg.Grace/4, 100*time.Millisecond)
	controller.RunTogether(ctx, controller.New(controller.Config[rows.BucketID]{
		Name: "cold-moves", Logger: s.cfg.Logger, Metrics: s.cfg.Controllers,
		Reconcile: s.settleBucket, Workers: bucketsAtOnce, Account: s.cfg.Objects.Owner, RateLimited: true,
		IgnorePauses: true, // the operator must be able to empty a remote tier that has data of closed accounts
		Sources:      []controller.Source[rows.BucketID]{controller.Resync(min(period, 5*time.Second), s.listWork)},
	}), controller.New(controller.Config[kv.Shard]{
		Name: "cold-deletions", Logger: s.cfg.Logger, Metrics: s.cfg.Controllers, Reconcile: s.collect,
		Sources: []controller.Source[kv.Shard]{controller.Resync(period, s.shardsWith(tagGarbage))},
	}), controller.New(controller.Config[kv.Shard]{
		Name: "cold-lock-renewals", Logger: s.cfg.Logger, Metrics: s.cfg.Controllers, Reconcile: s.renewLocks,
		Sources: []controller.Source[kv.Shard]{controller.Resync(time.Hour, s.shardsWith(tagRenewal))},
	}))
}

// assigned returns the shards in which this node has to look for work.
func (s *Service) assigned(ctx context.Context) ([]kv.Shard, error) {
	if all, err := s.settings(ctx); err != nil || len(all.Stores) == 0 {
		return nil, err
	}
	if err := incarnation.Check(ctx, s.cfg.Store); errors.Is(err, incarnation.ErrUnconfirmed) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	return kv.Assigned(ctx, s.cfg.Store)
}

// shardsWith returns a function that lists this node's shards that have rows with a tag.
func (s *Service) shardsWith(tag byte) func(context.Context, func(kv.Shard)) error {
	return func(ctx context.Context, add func(kv.Shard)) error {
		shards, err := s.assigned(ctx)
		if err != nil || len(shards) == 0 {
			return err
		}
		shards, err = kv.Occupied(ctx, s.cfg.Store, shards, span(rowKey(tag)))
		for _, shard := range shards {
			add(shard)
		}
		return err
	}
}

func (s *Service) listWork(ctx context.Context, add func(rows.BucketID)) error {
	shards, err := s.assigned(ctx)
	if err != nil || len(shards) == 0 {
		return err
	}
	return s.bucketsWithWork(ctx, shards, add)
}

func workOf(b rows.BucketID) kv.ScanOptions {
	return span(keys.AppendUint64(rowKey(tagWork), uint64(b)))
}

func (s *Service) bucketsWithWork(ctx context.Context, shards []kv.Shard, add func(rows.BucketID)) error {
	shards, err := kv.Occupied(ctx, s.cfg.Store, shards, span(rowKey(tagWork)))
	for _, shard := range shards {
		for rest := span(rowKey(tagWork)); rest.Lower != nil; {
			page, err := s.nextPage(ctx, shard, &rest, 1)
			if err != nil {
				return err
			}
			for _, first := range page {
				bucket := rows.BucketID(binary.BigEndian.Uint64(first.key[2:]))
				add(bucket)
				// Skip the bucket's remaining entries.
				rest.Lower = workOf(bucket).Upper
			}
		}
	}
	return err
}

func (s *Service) settleBucket(ctx context.Context, b rows.BucketID) (controller.Result, error) {
	shard := s.cfg.Shards.Bucket(b).Home()
	err := s.walk(ctx, shard, workOf(b), func(_ *settings, work row) error {
		controller.CountCall(ctx)
		return s.settle(ctx, shard, work)
	})
	if controller.Throttled(ctx) {
		// The account's rate limit cut the walk short, so requeue the bucket.
		return controller.Result{AgainAfter: time.Nanosecond}, err
	}
	return controller.Result{}, err
}

type row struct {
	key []byte
	kv.Value
}

// nextPage reads up to n rows, and advances rest. Its lower bound is nil after the last row.
func (s *Service) nextPage(ctx context.Context, shard kv.Shard, rest *kv.ScanOptions, n int) (page []row, _ error) {
	rest.Expect = n + 1
	err := kv.Read(ctx, s.cfg.Store, shard, func(view kv.View) error {
		it := view.Scan(*rest)
		for ok := it.First(); ok && len(page) < n; ok = it.Next() {
			value := kv.Value{Data: bytes.Clone(it.Value()), Revision: it.Revision()}
			page = append(page, row{bytes.Clone(it.Key()), value})
		}
		return it.Close()
	})
	rest.Lower = nil
	if len(page) == n {
		rest.Lower = keys.Next(page[n-1].key)
	}
	return page, err
}

// walk calls visit for the rows of a queue, passing settings that were read after the row, and returns the first error.
// After many failures it stops, and the next walk continues there. So a tier that is down gets few requests, and rows
// that keep failing block no others. It also stops at the account's rate limit.
func (s *Service) walk(
	ctx context.Context, shard kv.Shard, rest kv.ScanOptions, visit func(*settings, row) error,
) (first error) {
	queue := fmt.Sprint(shard, rest.Lower)
	if at, ok := s.cursors.LoadAndDelete(queue); ok {
		// Keep the earlier failure, because its rows are still queued.
		rest.Lower, first = at.(cursor).next, at.(cursor).failure
	}
	var failures atomic.Int64
	for rest.Lower != nil && bytes.Compare(rest.Lower, rest.Upper) < 0 {
		if failures.Load() >= rowsPerPage || controller.Throttled(ctx) {
			s.cursors.Store(queue, cursor{rest.Lower, first})
			break
		}
		page, err := s.nextPage(ctx, shard, &rest, rowsPerPage)
		if err != nil || len(page) == 0 {
			return cmp.Or(err, first)
		}
		if shards, err := s.assigned(ctx); err != nil || !slices.Contains(shards, shard) {
			return err
		}
		all, err := s.settings(ctx)
		if err != nil {
			return err
		}
		var visits errgroup.Group
		visits.SetLimit(rowsAtOnce)
		for _, r := range page {
			visits.Go(func() error {
				err := visit(all, r)
				if err == nil || errors.Is(err, ErrChanged) || errors.Is(err, kv.ErrConditionFailed) {
					return nil // after a conflict the row stays for the next walk
				}
				failures.Add(1)
				return err
			})
		}
		err = visits.Wait()
		if first == nil {
			first = err
		}
	}
	return first
}

// cursor is where a walk has stopped, and why.
type cursor struct {
	next    []byte
	failure error
}
