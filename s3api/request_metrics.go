package s3api

import (
	"cmp"
	"context"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/services/metric"
)

// maxActiveFilters limits the configurations per account for which a node records request metrics in a minute. No quota
// counts the bytes of these metrics.
const maxActiveFilters = 1000

// requestMetrics aggregates the requests of the buckets that have a metrics configuration, for CloudWatch.
type requestMetrics struct {
	recorder *metric.Recorder
	log      *slog.Logger

	mu   sync.Mutex
	sums map[string]map[metricsFilter][]metric.Value // keyed by account
}

type metricsFilter struct{ bucket, id string }

// matchedFilters are the metrics configurations that select a request.
type matchedFilters struct {
	account, bucket string
	ids             []string
}

func (m *requestMetrics) add(to *matchedFilters, values ...metric.Value) {
	for _, id := range to.ids {
		m.addToFilter(to.account, metricsFilter{to.bucket, id}, values)
	}
}

func (m *requestMetrics) addToFilter(account string, f metricsFilter, values []metric.Value) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.sums == nil {
		m.sums = map[string]map[metricsFilter][]metric.Value{}
	}
	if m.sums[account] == nil {
		m.sums[account] = map[metricsFilter][]metric.Value{}
	}
	sums := m.sums[account][f]
	if sums == nil && len(m.sums[account]) == maxActiveFilters {
		return
	}
	for _, v := range values {
		if i := slices.IndexFunc(sums, func(sum metric.Value) bool { return sum.Name == v.Name }); i >= 0 {
			sums[i].Data.Merge(v.Data)
		} else {
			sums = append(sums, v)
		}
	}
	m.sums[account][f] = sums
}

// collect is a metric.Collector.
func (m *requestMetrics) collect(_ context.Context, minute time.Time) {
	m.mu.Lock()
	sums := m.sums
	m.sums = nil
	m.mu.Unlock()
	for account, filters := range sums {
		if len(filters) == maxActiveFilters {
			m.log.Warn("an account has reached the limit of active metrics configurations", "account", account)
		}
		for f, values := range filters {
			source := metric.SourceOf(account, "AWS/S3", "BucketName", f.bucket)
			source.Dimensions = append(source.Dimensions, metric.Dimension{Name: "FilterId", Value: f.id})
			// Sort the metrics, because the recorder registers a source again whenever their order changes.
			slices.SortFunc(values, func(a, b metric.Value) int { return strings.Compare(a.Name, b.Name) })
			m.recorder.Record(source, minute, values...)
		}
	}
}

// matchFilters returns the bucket's metrics configurations that match the key, or nil if none do.
func (r *request) matchFilters(bucket, key, version string) *matchedFilters {
	account, ids := r.srv.objects.Configs.MatchMetricsFilters(r.ctx, bucket, key, version)
	if ids == nil {
		return nil
	}
	return &matchedFilters{account, strings.Clone(bucket), ids}
}

// measure adds a finished request to the metrics of its bucket. The names are from the Amazon S3 User Guide, "Metrics
// and dimensions".
func (r *request) measure() {
	total, status := time.Since(r.start), r.fctx.Response.StatusCode()
	if r.filters == nil {
		if r.filters = r.matchFilters(r.bucket, r.key, r.query.get("versionId")); r.filters == nil {
			return
		}
	}
	values := make([]metric.Value, 0, 10)
	count := func(name string, yes bool) {
		n := 0.0
		if yes {
			n = 1
		}
		values = append(values, metric.One(name, "Count", n))
	}
	sample := func(name, unit string, x float64) {
		v := metric.One(name, unit, x)
		v.Data.Rounded = 48 // histogram rounding: few bins, with percentiles accurate to about 3 %
		values = append(values, v)
	}
	count("AllRequests", true)
	count("4xxErrors", status/100 == 4)
	count("5xxErrors", status/100 == 5)
	if kind := r.metricOfKind(); kind != "" {
		count(kind, true)
	}
	sample("TotalRequestLatency", "Milliseconds", total.Seconds()*1000)
	sample("FirstByteLatency", "Milliseconds", max(cmp.Or(r.responded, total)-r.received, 0).Seconds()*1000)
	if r.bytesIn > 0 {
		sample("BytesUploaded", "Bytes", float64(r.bytesIn))
	}
	if r.bytesOut > 0 {
		sample("BytesDownloaded", "Bytes", float64(r.bytesOut))
	}
	if s := r.selected; s != nil {
		sample("SelectBytesScanned", "Bytes", float64(s.runner.Scanned()))
		sample("SelectBytesReturned", "Bytes", float64(s.returned))
	}
	r.srv.metrics.add(r.filters, values...)
}

// measureSource counts a copy as a GET of its source.
func (r *request) measureSource(src *copiedFrom) {
	if to := r.matchFilters(src.bucket, src.key, src.version); to != nil {
		r.srv.metrics.add(to, metric.One("GetRequests", "Count", 1))
	}
}

// metricOfKind returns the metric that counts requests like this one, or "".
func (r *request) metricOfKind() string {
	switch name := r.op.name; {
	case name == "ListObjects", name == "ListObjectsV2", name == "ListObjectVersions":
		return "ListRequests"
	case name == "SelectObjectContent":
		return "SelectRequests"
	case name == "DeleteObjects", r.method == http.MethodDelete && r.key != "":
		return "DeleteRequests"
	case r.method == http.MethodHead:
		return "HeadRequests"
	case r.method == http.MethodPost:
		return "PostRequests"
	case r.method == http.MethodPut && r.key != "":
		return "PutRequests"
	case r.method == http.MethodGet && (r.key != "" || r.op == &opWebsite) && !strings.HasPrefix(name, "List"):
		return "GetRequests"
	}
	return ""
}
