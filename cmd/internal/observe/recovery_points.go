package observe

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/aureole-cloud/aureole/core/s3/object/replication"
)

// RecoveryPoints returns a collector for the recovery points of the buckets that the paired region replicates to.
func RecoveryPoints(w *replication.Worker) prometheus.Collector {
	return &recoveryPoints{w, gauge("replication_recovery_point_timestamp_seconds",
		"Time up to which a bucket has all writes of its source in the paired region; 0 if unknown.", "bucket",
		"source")}
}

type recoveryPoints struct {
	worker *replication.Worker
	value
}

// Describe implements prometheus.Collector.
func (c *recoveryPoints) Describe(ch chan<- *prometheus.Desc) { ch <- c.desc }

// Collect implements prometheus.Collector.
func (c *recoveryPoints) Collect(ch chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	all, _ := c.worker.RecoveryPoints(ctx) // an unavailable object index must not fail the other metrics
	for _, b := range all {
		if b.Incoming {
			seconds := float64(max(b.RecoveryPoint.Unix(), 0))
			ch <- prometheus.MustNewConstMetric(c.desc, c.kind, seconds, b.Bucket, b.PeerBucket)
		}
	}
}
