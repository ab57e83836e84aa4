package server

import (
	"context"

	"github.com/aureole-cloud/aureole/core/services/alarm"
	"github.com/aureole-cloud/aureole/core/services/alarm/ec2action"
	"github.com/aureole-cloud/aureole/core/services/loggroup"
	"github.com/aureole-cloud/aureole/core/services/metric"
	"github.com/aureole-cloud/aureole/core/services/metric/survey"
	"github.com/aureole-cloud/aureole/core/services/usage"
)

// openSeries opens the CloudWatch metric store, and the recorder of this node.
func (s *Server) openSeries(context.Context) error {
	log := s.log.With("part", "metric")
	s.cloudWatch.series = metric.NewStore(metric.Config{
		Store: s.index, Shards: s.store.Shards(), Quotas: s.accounts.quotas,
	})
	s.openRecorder()
	s.background("retention of metrics", func(ctx context.Context) {
		s.cloudWatch.series.RunSweeper(ctx, log, &s.controllers)
	})
	return nil
}

func (s *Server) openLogGroups(context.Context) error {
	s.cloudWatch.logGroups = loggroup.NewService(loggroup.Config{
		Region: s.cfg.Region, Tables: s.tables(), Index: s.index, IAM: s.identity.iam, KMS: s.identity.kms,
		Series: s.cloudWatch.series, Recorder: s.cloudWatch.recorder, Logger: s.log.With("part", "logs"),
		Metrics: &s.controllers,
	})
	if !s.node.ComputeOnly() {
		s.background("log groups", s.cloudWatch.logGroups.Run)
	}
	return nil
}

func (s *Server) openRecorder() {
	accept := usage.Accept(s.accounts.ledger, s.declared.Products, s.cloudWatch.series.Accept)
	s.cloudWatch.recorder = metric.NewRecorder(metric.RecorderConfig{
		Node: s.dir.ID(), Store: s.store, Deliver: s.node.ForwardMetrics(accept, s.hostServes),
		Logger: s.log.With("part", "metric"), Metrics: &s.controllers,
	})
}

// openAlarms opens the alarm service and starts the recorder, which must stop before the services that its collectors
// read. It needs EC2's authorizer.
func (s *Server) openAlarms() {
	if !s.node.ComputeOnly() {
		s.cloudWatch.recorder.Collect((&survey.Survey{
			Store: s.store, Buckets: s.s3.objects.Quotas, Hosts: s.ec2.compute.Hosting, Recorder: s.cloudWatch.recorder,
			Logger: s.log.With("part", "metric"),
		}).Collect)
		s.cloudWatch.recorder.Collect(
			survey.Replication(s.s3.objects.Replication.Worker, s.cloudWatch.recorder, s.log.With("part", "metric")))
	}
	s.recordHistory()
	s.background("recorder of metrics", s.cloudWatch.recorder.Run)
	s.cloudWatch.alarms = alarm.NewService(alarm.Config{
		Store: s.store, Region: s.cfg.Region, Metrics: s.cloudWatch.series, Quotas: s.accounts.quotas,
		Targets: s.sources(),
		Instances: ec2action.Instances{
			Policy: s.ec2.policy, Compute: s.ec2.compute.Instances, Hosts: s.ec2.compute.Hosting,
		},
		Account: s.identity.iam.Account,
	})
	s.background("alarms", func(ctx context.Context) {
		s.cloudWatch.alarms.Run(s.actingAs(ctx, "cloudwatch"), s.log.With("part", "alarm"), &s.controllers)
	})
}
