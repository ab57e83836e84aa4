package metric

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Config holds the dependencies and settings of a Store.
type Config struct {
	Store kv.Store
	// Shards is the number of shards to use, including the control shard. It must never change, so it is the embedded
	// store's shard count even if the object index is external.
	Shards int
	Quotas *quota.Service
}

// Store holds the metrics of all accounts. It is safe for concurrent use. Errors have a kind of package errs.
type Store struct {
	cfg Config
	// contended queues this node's retries after a conflict, fairly between accounts. It is indexed by shard.
	contended []*controller.FairSemaphore
}

// NewStore returns a Store. It reads nothing and starts no work.
func NewStore(cfg Config) *Store {
	s := &Store{cfg: cfg}
	for range cfg.Shards {
		s.contended = append(s.contended, controller.NewFairSemaphore(1, controller.SpareSlots))
	}
	cfg.Quotas.AddMeter(quota.MetricSeries, s.meter(seriesCountKey))
	cfg.Quotas.AddMeter(quota.MetricBytes, s.meter(bytesKey))
	return s
}

// shardOf returns the shard of an account or a node.
func (s *Store) shardOf(id string) kv.Shard {
	// Shard 0 is the control shard.
	return kv.Shard(1 + crc32.ChecksumIEEE([]byte(id))%uint32(s.cfg.Shards-1))
}

func (s *Store) view(ctx context.Context, shard kv.Shard, read func(kv.View) error) error {
	err := ctx.Err()
	if err == nil {
		err = kv.Read(ctx, s.cfg.Store, shard, read)
	}
	return controlstore.Failed("metric.Read", err)
}

// update is like controlstore.UpdateView for an index shard.
func (s *Store) update(ctx context.Context, shard kv.Shard, plan func(kv.View, *kv.Batch) error) error {
	attempt := func() error {
		var b kv.Batch
		err := s.view(ctx, shard, func(v kv.View) error { return plan(v, &b) })
		if err == nil && len(b.Ops) > 0 {
			_, err = s.cfg.Store.Commit(ctx, shard, &b)
		}
		return err
	}
	err := attempt()
	for n := 1; errors.Is(err, kv.ErrConditionFailed); n++ {
		if n == controlstore.MaxAttempts {
			return errs.Wrap("metric.Write", errs.Unavailable, err)
		}
		err = s.contended[shard].Do(ctx, attempt)
	}
	return controlstore.Failed("metric.Write", err)
}

// meter returns a function that reads a counter of an account.
func (s *Store) meter(key func(account string) []byte) func(context.Context, string) (int64, error) {
	return func(ctx context.Context, account string) (n int64, err error) {
		err = s.view(ctx, s.shardOf(account), func(v kv.View) (err error) {
			n, err = controlstore.Counter(v, key(account))
			return err
		})
		return n, err
	}
}

// Datum is data for a custom metric.
type Datum struct {
	Value
	Dimensions     []Dimension
	Time           time.Time // at most two weeks ago, and at most two hours ahead
	HighResolution bool      // also store the value at one-second resolution
}

// Limits on how far a datapoint's timestamp may be from now.
const (
	maxAge   = 14 * day
	maxAhead = 2 * time.Hour
)

// InRange reports whether CloudWatch accepts a number as a value. It is false for NaN.
func InRange(x float64) bool { return math.Abs(x) <= 0x1p360 }

func (d *Datum) check(at, namespace string) error {
	switch age := time.Since(d.Time); {
	case age > maxAge:
		return invalid(InvalidValue, "The parameter %sTimestamp must specify a time within the past two weeks.", at)
	case age < -maxAhead:
		return invalid(InvalidValue,
			"The parameter %sTimestamp must specify a time no more than two hours in the future.", at)
	case !InRange(d.Data.Count) || !InRange(d.Data.Sum) || !InRange(d.Data.Min) || !InRange(d.Data.Max):
		return invalid(InvalidValue, "The parameter %sValue must be in the range of -2^360 to 2^360.", at)
	}
	return checkSeries(at, namespace, d.Name, d.Dimensions)
}

// Put adds data to the custom metrics of an account. A series is a metric with its dimensions and its unit. If new
// series or bytes would exceed a quota of the account, the error has the kind errs.Limit.
func (s *Store) Put(ctx context.Context, account, namespace string, data []Datum) error {
	if Reserved(namespace) || strings.HasPrefix(namespace, ":") {
		return invalid(InvalidValue, "The value %s for parameter Namespace is invalid.", errs.Clip(namespace))
	}
	listings, points := map[string]Listing{}, map[string]Distribution{}
	for i, d := range data {
		if err := d.check(fmt.Sprintf("MetricData.member.%d.", i+1), namespace); err != nil {
			return err
		}
		if d.Data.Count == 0 {
			continue
		}
		source, at := Source{account, namespace, sorted(d.Dimensions)}, d.Time.Unix()
		key, series := string(source.listingKey(d.Name+"\x00"+d.Unit)), source.hash(d.Name)
		// Round up to a day, so that the series' index entry is rewritten at most daily.
		until := max(listings[key].Until, d.Time.Truncate(day).Add(day).Unix())
		listings[key] = Listing{source, []string{d.Name}, until}
		add := func(f family, at int64) {
			key := string(f.key(series[:], at, d.Unit))
			sum := points[key]
			sum.Merge(d.Data)
			points[key] = sum
		}
		add(minuteRows, at-at%60)
		if d.HighResolution && at >= secondRows.oldest() {
			add(secondRows, at)
		}
	}
	return s.update(controller.ForAccount(ctx, account), s.shardOf(account), func(v kv.View, b *kv.Batch) error {
		if err := s.planSeries(v, b, account, listings); err != nil {
			return err
		}
		return s.planPoints(v, b, account, points)
	})
}

// planSeries adds the index entries (listings) of custom series to b, and charges new series to the account's quota.
func (s *Store) planSeries(v kv.View, b *kv.Batch, account string, listings map[string]Listing) error {
	var added int64
	for key, l := range listings {
		old, err := get(v, []byte(key))
		if err != nil {
			return err
		}
		// Revision 0 means that the row does not exist.
		if old.Revision == 0 {
			added++
		}
		if listedUntil(old.Data) < l.Until {
			b.IfRevision([]byte(key), old.Revision)
			b.Put([]byte(key), l.encode())
		}
	}
	return s.charge(v, b, account, quota.MetricSeries, seriesCountKey(account), added)
}

// charge adds to the counter of a quota. Only growth can be refused.
func (s *Store) charge(v kv.View, b *kv.Batch, account string, name quota.Name, counter []byte, added int64) error {
	b.Add(counter, added)
	if added <= 0 {
		return nil
	}
	limit := s.cfg.Quotas.Limit(account, name)
	used, err := controlstore.Counter(v, counter)
	if err == nil && added > limit-used {
		return s.cfg.Quotas.Exceeded(account, name)
	}
	b.IfCounterAtMost(counter, limit)
	return err
}

// planPoints merges data into its rows, and charges their growth to the account.
func (s *Store) planPoints(v kv.View, b *kv.Batch, account string, points map[string]Distribution) error {
	bySpan := map[string]int64{}
	for key, added := range points {
		old, err := get(v, []byte(key))
		var sum Distribution
		if old.Revision != 0 {
			r := decoder{rest: old.Data}
			sum = r.distribution()
			err = r.err
		}
		if err != nil {
			return err
		}
		sum.Merge(added)
		b.IfRevision([]byte(key), old.Revision)
		data := sum.appendTo(nil)
		b.Put([]byte(key), data)
		bySpan[key[:spanLength]] += int64(len(data) - len(old.Data))
		if old.Revision == 0 {
			bySpan[key[:spanLength]] += int64(len(key))
		}
	}
	var total int64
	// Count bytes per time bucket (span) too, so that they can be refunded when it expires.
	for span, grown := range bySpan {
		b.Add([]byte(span+account), grown)
		total += grown
	}
	return s.charge(v, b, account, quota.MetricBytes, bytesKey(account), total)
}
