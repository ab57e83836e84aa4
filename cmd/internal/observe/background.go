package observe

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/aureole-cloud/aureole/core/s3/object"
)

// Background returns a collector for the background work of the object store.
func Background(of func() object.Background) prometheus.Collector {
	return &background{of: of, metrics: []backgroundMetric{
		{gauge("outbox_waiting", "Notifications and replicas waiting to be sent."),
			func(b object.Background) int64 { return b.Waiting }},
		{counter("outbox_given_up_total", "Notifications that were dropped, and replicas that were refused."),
			func(b object.Background) int64 { return b.GivenUp }},
		{gauge("replication_pending", "Versions and changes that this node has yet to replicate."),
			func(b object.Background) int64 { return b.Replication.Pending }},
		{gauge("replication_pending_bytes", "Bytes that this node has yet to replicate."),
			func(b object.Background) int64 { return b.Replication.PendingBytes }},
		{gauge("replication_age_seconds", "Age of this node's oldest pending replication."),
			func(b object.Background) int64 { return int64(b.Replication.AgeSeconds) }},
		{gauge("replication_failed", "Versions in this node's queues that a destination has refused."),
			func(b object.Background) int64 { return b.Replication.Failed }},
		{counter("outbox_failures_total", "Failed delivery attempts."), func(b object.Background) int64 {
			return b.Failures
		}},
		{counter("lifecycle_versions_total", "Object versions scanned by lifecycle passes."),
			func(b object.Background) int64 { return b.Lifecycle.Versions }},
		{counter("lifecycle_expired_total", "Object versions and delete markers expired by lifecycle rules."),
			func(b object.Background) int64 { return b.Lifecycle.Expired + b.Lifecycle.Noncurrent }},
		{counter("lifecycle_transitioned_total",
			"Object versions transitioned to another storage class by lifecycle rules."),
			func(b object.Background) int64 { return b.Lifecycle.Transitioned }},
		{counter("lifecycle_aborted_total", "Multipart uploads aborted by lifecycle rules."),
			func(b object.Background) int64 { return b.Lifecycle.Aborted }},
	}}
}

type background struct {
	of      func() object.Background
	metrics []backgroundMetric
}

type backgroundMetric struct {
	value
	of func(object.Background) int64
}

// Describe implements prometheus.Collector.
func (c *background) Describe(ch chan<- *prometheus.Desc) {
	for _, f := range c.metrics {
		ch <- f.desc
	}
}

// Collect implements prometheus.Collector.
func (c *background) Collect(ch chan<- prometheus.Metric) {
	b := c.of()
	for _, f := range c.metrics {
		ch <- prometheus.MustNewConstMetric(f.desc, f.kind, float64(f.of(b)))
	}
}
