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

// openMeters starts usage metering. It must run before any service opens, so that none of their commits is missing from
// the journal.
func (s *Server) openMeters(context.Context) error {
	s.accounts.ledger = &ledger.Ledger{
		Store: s.index, Meters: s.declared.Meters, Logger: s.log.With("part", "usage"),
		Limit: func(account string) int64 { return s.accounts.quotas.Limit(account, ledger.Quota) },
	}
	if !s.node.ComputeOnly() {
		s.store.SetJournal(meter.Journal{Store: s.store, Meters: s.declared.Meters}.Extend)
		s.accounts.quotas.AddMeter(ledger.Quota, s.accounts.ledger.Used)
	}
	return nil
}

func (s *Server) openUsage(context.Context) error {
	s.accounts.ledger.Stocks = map[string]meter.Locate{
		"s3": s.s3.objects.Quotas.Stock, "logs": s.cloudWatch.logGroups.Events.Stock,
	}
	types := opt.Map(s.ec2.types.All(), func(t instancetype.Type) string { return t.Name })
	s.accounts.usage = usage.NewService(usage.Config{
		Ledger: s.accounts.ledger, Catalog: price.Catalog{Products: s.declared.Products, InstanceTypes: types},
		Region: s.cfg.Region, IAM: s.identity.iam, Objects: s.s3.objects, Recorder: s.cloudWatch.recorder,
		Metrics: &s.controllers,
	})
	if !s.node.ComputeOnly() {
		s.background("usage", s.accounts.usage.Run)
	}
	return nil
}
