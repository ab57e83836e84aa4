package server

import (
	"context"

	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/instancetype"
	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/core/services/usage"
	"github.com/aureole-cloud/aureole/core/services/usage/ledger"
	"github.com/aureole-cloud/aureole/core/services/usage/price"
)

// openMeters comes before all services, so that none of their commits is missing from the journal.
func (s *Server) openMeters(context.Context) error {
	s.ledger = &ledger.Ledger{
		Store: s.index, Meters: s.declared.Meters, Logger: s.log.With("part", "usage"),
		Limit: func(account string) int64 { return s.quotas.Limit(account, ledger.Quota) },
	}
	if !s.node.ComputeOnly() {
		s.store.SetJournal(meter.Journal{Store: s.store, Meters: s.declared.Meters}.Extend)
		s.quotas.AddMeter(ledger.Quota, s.ledger.Used)
	}
	return nil
}

func (s *Server) openUsage(context.Context) error {
	s.ledger.Stocks = map[string]meter.Locate{"s3": s.objects.Quotas.Stock, "logs": s.logGroups.Events.Stock}
	types := opt.Map(s.types.All(), func(t instancetype.Type) string { return t.Name })
	s.usage = usage.NewService(usage.Config{
		Ledger: s.ledger, Catalog: price.Catalog{Products: s.declared.Products, InstanceTypes: types},
		Region: s.cfg.Region, IAM: s.iam, Objects: s.objects, Recorder: s.metricRecorder, Metrics: &s.controllers,
	})
	if !s.node.ComputeOnly() {
		s.background("usage", s.usage.Run)
	}
	return nil
}
