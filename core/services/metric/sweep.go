package metric

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// sweepRows is how many rows one step of the sweeper reads.
const sweepRows = 2000

// RunSweeper deletes expired metric data, once an hour on the coordinator, until ctx is done.
func (s *Store) RunSweeper(ctx context.Context, log *slog.Logger, metrics *controller.Metrics) {
	controller.Sleep(ctx, 10*time.Minute) // a server that starts has more urgent work
	kv.Coordinate(ctx, s.cfg.Store, controller.New(controller.Config[controller.Singleton]{
		Name: "metric-retention", Logger: log, Metrics: metrics, Reconcile: controller.TimedJob(s.cfg.Store, s.sweep),
		Sources:    []controller.Source[controller.Singleton]{controller.Every(time.Hour)},
		MinBackoff: time.Minute, MaxBackoff: time.Hour,
	}).Run)
}

func (s *Store) sweep(ctx context.Context, now time.Time) (err error) {
	for shard := kv.Control + 1; int(shard) < s.cfg.Shards; shard++ {
		for _, f := range []family{secondRows, minuteRows, blockRows} {
			expired := kv.ScanOptions{Lower: []byte(f), Upper: f.prefix(nil, f.oldestAt(now))}
			err = errors.Join(err, s.sweepRange(ctx, shard, expired, planDeletion))
		}
		// Listings are not sorted by time, so the shards are swept in rotation.
		if now.Unix()/3600%int64(s.cfg.Shards-1) == int64(shard-1) {
			plan := func(it kv.Iterator, b *kv.Batch) error { return planExpiry(it, b, now) }
			err = errors.Join(err, s.sweepRange(ctx, shard, below([]byte(listingPrefix)), plan))
		}
	}
	return err
}

// planDeletion deletes a row of an expired time bucket. If the row is a byte counter, its bytes are refunded to the
// account's quota.
func planDeletion(it kv.Iterator, b *kv.Batch) error {
	key := bytes.Clone(it.Key())
	b.Delete(key)
	account := accountOfSpan(key)
	if account == "" {
		return nil
	}
	used, err := kv.DecodeCounter(it.Value())
	b.IfRevision(key, it.Revision())
	b.Add(bytesKey(account), -used)
	return err
}

// planExpiry deletes a metric's index entry (listing) once all its data has expired.
func planExpiry(it kv.Iterator, b *kv.Batch, now time.Time) error {
	if listedUntil(it.Value()) > minuteRows.oldestAt(now) {
		return nil
	}
	key := bytes.Clone(it.Key())
	b.IfRevision(key, it.Revision())
	b.Delete(key)
	l, err := decodeListing(it.Value())
	// Only custom series count toward the series quota.
	if !Reserved(l.Namespace) {
		b.Add(seriesCountKey(l.Account), -1)
	}
	return err
}

// sweepRange calls plan for each row within the bounds, and commits in steps.
func (s *Store) sweepRange(
	ctx context.Context, shard kv.Shard, bounds kv.ScanOptions, plan func(kv.Iterator, *kv.Batch) error,
) error {
	for {
		var next []byte
		began := time.Now()
		err := s.update(ctx, shard, func(v kv.View, b *kv.Batch) (err error) {
			it := v.Scan(bounds)
			ok := it.First()
			for n := 0; ok && n < sweepRows && err == nil; n, ok = n+1, it.Next() {
				err = plan(it, b)
			}
			next = nil
			if ok {
				next = bytes.Clone(it.Key())
			}
			return errors.Join(err, it.Close())
		})
		if err != nil || next == nil {
			return err
		}
		bounds.Lower = next
		controller.Sleep(ctx, 4*time.Since(began)) // throttle, because the S3 object index shares the shard
	}
}
