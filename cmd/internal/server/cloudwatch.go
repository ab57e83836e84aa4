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

// openSeries opens the store of CloudWatch's metrics, and the recorder of this node.
func (s *Server) openSeries(context.Context) error {
	log := s.log.With("part", "metric")
	s.series = metric.NewStore(metric.Config{Store: s.index, Shards: s.store.Shards(), Quotas: s.quotas})
	s.openRecorder()
	s.background("retention of metrics", func(ctx context.Context) { s.series.RunSweeper(ctx, log, &s.controllers) })
	return nil
}

func (s *Server) openLogGroups(context.Context) error {
	s.logGroups = loggroup.NewService(loggroup.Config{
		Region: s.cfg.Region, Tables: s.tables(), Index: s.index, IAM: s.iam, KMS: s.keys, Series: s.series,
		Recorder: s.metricRecorder, Logger: s.log.With("part", "logs"), Metrics: &s.controllers,
	})
	if !s.node.ComputeOnly() {
		s.background("log groups", s.logGroups.Run)
	}
	return nil
}

func (s *Server) openRecorder() {
	accept := usage.Accept(s.ledger, s.declared.Products, s.series.Accept)
	s.metricRecorder = metric.NewRecorder(metric.RecorderConfig{
		Node: s.dir.ID(), Store: s.store, Deliver: s.node.ForwardMetrics(accept, s.hostServes),
		Logger: s.log.With("part", "metric"), Metrics: &s.controllers,
	})
}

// openAlarms also starts the recorder, which must stop before the services that its collectors read. It needs
// EC2's authorizer.
func (s *Server) openAlarms() {
	if !s.node.ComputeOnly() {
		s.metricRecorder.Collect((&survey.Survey{
			Store: s.store, Buckets: s.objects.Quotas, Hosts: s.compute.Hosting, Recorder: s.metricRecorder,
			Logger: s.log.With("part", "metric"),
		}).Collect)
		s.metricRecorder.Collect(
			survey.Replication(s.objects.Replication.Worker, s.metricRecorder, s.log.With("part", "metric")))
	}
	s.recordHistory()
	s.background("recorder of metrics", s.metricRecorder.Run)
	s.alarms = alarm.NewService(alarm.Config{
		Store: s.store, Region: s.cfg.Region, Metrics: s.series, Quotas: s.quotas, Targets: s.sources(),
		Instances: ec2action.Instances{Policy: s.ec2Policy, Compute: s.compute.Instances, Hosts: s.compute.Hosting},
		Account:   s.iam.Account,
	})
	s.background("alarms", func(ctx context.Context) {
		s.alarms.Run(s.actingAs(ctx, "cloudwatch"), s.log.With("part", "alarm"), &s.controllers)
	})
}
