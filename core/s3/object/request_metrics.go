package object

import (
	"context"
	"sync"

	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// hasMetricsFilters reports whether a bucket has a configuration of request metrics.
func hasMetricsFilters(view kv.View, name string) (bool, error) {
	prefix := configListPrefix(name, NamedMetrics)
	it := view.Scan(kv.ScanOptions{Lower: prefix, Upper: keys.PrefixEnd(prefix)})
	found := it.First()
	return found, it.Close()
}

// MatchMetricsFilters returns the owner of a bucket, and the IDs of its configurations of request metrics that select a
// request. It does not authorize. As at Amazon the metrics are best effort: what cannot be read selects nothing.
func (s *ConfigService) MatchMetricsFilters(
	ctx context.Context, bucket, key, version string,
) (account string, ids []string) {
	b, err := s.catalog.bucket(ctx, bucket)
	if err != nil || !b.settings.measured || s.catalog.checkOpen(b) != nil {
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

func (s *ConfigService) metricsFilters(ctx context.Context, b *bucket) []bucketconfig.MetricsFilter {
	cache := &s.catalog.filters
	if cached := cache.get(b.Name); cached != nil && cached.ID == b.ID {
		return cached.settings.filters
	}
	gen := cache.gen.Load()
	page, err := s.scanConfigEntries(ctx, b, NamedMetrics, "", MaxNamed)
	if err != nil {
		return nil
	}
	var all []bucketconfig.MetricsFilter
	for _, doc := range page.Docs {
		if f, err := bucketconfig.ParseMetricsFilter(doc); err == nil {
			all = append(all, f)
		}
	}
	cache.put(gen, &bucket{Bucket: b.Bucket, settings: &bucketConfigs{filters: all}})
	return all
}
