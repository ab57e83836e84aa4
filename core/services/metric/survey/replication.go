package survey

import (
	"context"
	"log/slog"
	"time"

	"github.com/aureole-cloud/aureole/core/s3/object/replication"
	"github.com/aureole-cloud/aureole/core/services/metric"
)

// Replication returns a collector for S3's replication metrics. Each node records the queues that it processes.
func Replication(w *replication.Worker, to *metric.Recorder, log *slog.Logger) metric.Collector {
	return func(ctx context.Context, minute time.Time) {
		samples, err := w.Samples(ctx)
		if err != nil && ctx.Err() == nil {
			log.Warn("cannot measure the replication backlog", "err", err)
		}
		for flow, s := range samples {
			if flow.Rule == "" { // queued by an older release
				continue
			}
			source := metric.SourceOf(flow.Account, "AWS/S3", "DestinationBucket", flow.Destination)
			source.Dimensions = append(source.Dimensions,
				metric.Dimension{Name: "RuleId", Value: flow.Rule},
				metric.Dimension{Name: "SourceBucket", Value: flow.Bucket})
			to.Record(source, minute,
				metric.One("ReplicationLatency", "Seconds", s.LatencySeconds),
				metric.One("BytesPendingReplication", "Bytes", float64(s.PendingBytes)),
				metric.One("OperationsPendingReplication", "Count", float64(s.Pending)),
				metric.One("OperationsFailedReplication", "Count", float64(s.Refusals)))
		}
	}
}
