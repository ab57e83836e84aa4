// Package survey records the metrics that no individual host can observe: the sizes of buckets, and the failed status
// checks of the instances on lost hosts. Only the coordinator records them. The sizes come from the counters that
// buckets keep for their quotas, so no request to S3 does any work for them. Every node records the backlog of its
// replication.
package survey

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/compute/hosting"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/core/services/metric"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// bucketsPerMinute is how many buckets one call of Collect reads.
const bucketsPerMinute = 2000

// Survey collects metrics by periodically scanning resources. All exported fields are required.
type Survey struct {
	Store    kv.Store
	Buckets  *object.QuotaService
	Hosts    *hosting.Service
	Recorder *metric.Recorder
	Logger   *slog.Logger

	hour time.Time // hour in which the last bucket scan began
	next string    // the bucket with which that pass continues, or empty
}

// Collect is a metric.Collector. Calls must not overlap.
func (s *Survey) Collect(ctx context.Context, minute time.Time) {
	if !kv.Coordinates(ctx, s.Store) {
		return
	}
	if err := errors.Join(s.lostHosts(ctx, minute), s.buckets(ctx, minute)); err != nil && ctx.Err() == nil {
		s.Logger.Warn("cannot collect some metrics", "err", err)
	}
}

func (s *Survey) lostHosts(ctx context.Context, minute time.Time) error {
	hosts, err := s.Hosts.Hosts(ctx)
	for _, h := range hosts {
		if h.State != records.HostLost {
			continue
		}
		instances, err := s.Hosts.InstancesOn(ctx, h.ID)
		if err != nil {
			return err
		}
		for _, i := range instances {
			if i.State == records.Running && i.Host == h.ID {
				s.Recorder.Record(metric.SourceOf(i.Account, "AWS/EC2", "InstanceId", i.ID), minute,
					metric.One("StatusCheckFailed", "Count", 1), metric.One("StatusCheckFailed_System", "Count", 1))
			}
		}
	}
	return err
}

// buckets records each bucket's size and object count once an hour, for up to bucketsPerMinute buckets per call. As at
// AWS, an empty bucket has no such metrics, so it costs no writes.
func (s *Survey) buckets(ctx context.Context, minute time.Time) (err error) {
	if s.next == "" {
		if minute.Truncate(time.Hour).Equal(s.hour) {
			return nil
		}
		s.hour = minute.Truncate(time.Hour)
	}
	s.next, err = s.Buckets.EachUsage(ctx, s.next, bucketsPerMinute, func(b *object.Bucket, u object.Usage) {
		if u.Versions == 0 && u.UploadBytes == 0 {
			return
		}
		record := func(storageType string, v metric.Value) {
			source := metric.SourceOf(b.Owner.AccountID, "AWS/S3", "BucketName", b.Name)
			source.Dimensions = append(source.Dimensions, metric.Dimension{Name: "StorageType", Value: storageType})
			s.Recorder.Record(source, minute, v)
		}
		record("StandardStorage", metric.One("BucketSizeBytes", "Bytes", float64(u.Bytes+u.UploadBytes)))
		record("AllStorageTypes", metric.One("NumberOfObjects", "Count", float64(u.Versions)))
	})
	return err
}
