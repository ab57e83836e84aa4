package object

import (
	"context"
	"sync"

	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// hasMetricsFilters reports whether a bucket has a request metrics configuration.
func hasMetricsFilters(view kv.View, name string) (bool, error) {
	prefix := configListPrefix(name, NamedMetrics)
	it := view.Scan(kv.ScanOptions{Lower: prefix, Upper: keys.PrefixEnd(prefix)})
	found := it.First()
	return found, it.Close()
}

// MatchMetricsFilters returns the owner of a bucket, and the IDs of its request metrics configurations that match a
// request. It does not authorize. As in Amazon S3 the metrics are best effort: an unreadable configuration matches
// nothing.
func (s *ConfigService) MatchMetricsFilters(
	ctx context.Context, bucket, key, version string,
) (account string, ids []string) {
	b, err := s.catalog.bucket(ctx, bucket)
	if err != nil || !b.settings.hasMetrics || s.catalog.checkOpen(b) != nil {
		return "", nil
	}
	tags := sync.OnceValue(func() []string {
		if f, err := s.access.index.find(ctx, b, key, version); err == nil {
			return f.Detail.Tags
		}
		return nil
	})
	for _, f := range s.metricsFilters(ctx, b) {
		if f.Selects(key, tags) {
			ids = append(ids, f.ID)
		}
	}
	return b.Owner.AccountID, ids
}

// parsedFilters holds a bucket's parsed request metrics configurations. The entry is cached before it is filled, so
// that no invalidation is missed and concurrent requests share the work.
type parsedFilters struct {
	bucket rows.BucketID
	once   sync.Once
	all    []bucketconfig.MetricsFilter
}

func (s *ConfigService) metricsFilters(ctx context.Context, b *bucket) []bucketconfig.MetricsFilter {
	cache := &s.catalog.filters
	entry, _ := cache.LoadOrStore(b.Name, &parsedFilters{bucket: b.ID})
	p := entry.(*parsedFilters)
	// The entry belongs to another bucket that had this name.
	if p.bucket != b.ID {
		cache.CompareAndDelete(b.Name, p)
		return nil
	}
	p.once.Do(func() {
		page, err := s.scanConfigEntries(context.WithoutCancel(ctx), b, NamedMetrics, "", MaxNamed)
		if err != nil {
			cache.CompareAndDelete(b.Name, p)
			return
		}
		for _, doc := range page.Docs {
			if f, err := bucketconfig.ParseMetricsFilter(doc); err == nil {
				p.all = append(p.all, f)
			}
		}
	})
	return p.all
}
