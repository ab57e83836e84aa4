package server

import (
	"context"
	"slices"
	"strings"
	"time"

	"golang.org/x/time/rate"

	"github.com/aureole-cloud/aureole/awsapi"
	"github.com/aureole-cloud/aureole/awshttp/throttle"
	"github.com/aureole-cloud/aureole/cmd/internal/observe"
	"github.com/aureole-cloud/aureole/cmd/internal/services"
	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/resource/budget"
	"github.com/aureole-cloud/aureole/core/resource/closure"
	"github.com/aureole-cloud/aureole/core/resource/idempotency"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

// limitAccounts enables the per-account limits on API calls and on the size of control plane records.
func (s *Server) limitAccounts(ctx context.Context) error {
	if s.hasShare() {
		return nil
	}
	ledger, err := budget.Open(ctx, budget.Config{
		Store: s.store, Logger: s.log.With("part", "budget"),
		Limit:    func(account string) int64 { return s.accounts.quotas.Limit(account, quota.RecordBytes) },
		Families: s.declared.Families,
		Numerous: []budget.Numerous{
			{Prefix: records.InstancePrefix}, {Prefix: records.VolumePrefix}, {Prefix: tags.RowPrefix},
			{Prefix: idempotency.RowPrefix},
			{Prefix: network.InterfacePrefix, IDs: s.interfacesOf},
		},
	})
	if err != nil {
		return err
	}
	s.onClose("budget", ledger.Close)
	// From here on, commits are checked against the account's record-bytes quota.
	s.store.SetGuard(ledger.Admit)
	s.accounts.quotas.AddMeter(quota.RecordBytes, ledger.Used)
	limits := func(account string) throttle.Limits {
		return throttle.Limits{
			Rate:       s.accounts.quotas.Limit(account, quota.CallRate),
			Concurrent: s.accounts.quotas.Limit(account, quota.ConcurrentCalls),
		}
	}
	s.front.clients.Accounts = throttle.New(throttle.Config{Limits: limits, Load: s.cfg.Machine.CPULoad})
	s.background("limits of calls", s.front.clients.Accounts.Run)
	return s.monitor.registry.Register(observe.Accounts{
		Calls: &s.front.clients.Accounts.Counts, RecordBytes: ledger.Total, PolicySteps: s.identity.iam.CostlySteps,
	})
}

// interfacesOf returns the ids of the network interfaces of an account.
func (s *Server) interfacesOf(ctx context.Context, account string) (ids []string, err error) {
	nets, err := s.ec2.networks.Account(account)
	if err != nil {
		return nil, err
	}
	defer nets.Release()
	err = s.ec2.networks.CatchUp(ctx)
	// Start at the beginning, with no limit.
	for _, e := range nets.InterfacesAfter("", 0) {
		ids = append(ids, e.ID)
	}
	return ids, err
}

// watchClosedAccounts keeps the set of closed accounts in memory. A node with only part of the metadata (see hasShare)
// skips this, because it neither authorizes requests nor runs tenants' background work.
func (s *Server) watchClosedAccounts(ctx context.Context) (err error) {
	if s.hasShare() {
		return nil
	}
	if s.accounts.closed, err = closure.Watch(ctx, s.store, s.log.With("part", "closure")); err != nil {
		return err
	}
	s.onClose("closed accounts", func() error { s.accounts.closed.Close(); return nil })
	return nil
}

// openGate sets up admission control for tenants' background work: rate limits, pauses, and quarantine of items that
// crash the server.
func (s *Server) openGate(context.Context) error {
	if s.hasShare() {
		return nil
	}
	warning := rate.Sometimes{Interval: time.Hour}
	quarantine := controller.OpenQuarantine(s.dir.CrashJournal(), func(journal []byte) {
		if err := s.dir.SaveCrashJournal(journal); err != nil {
			warning.Do(func() {
				s.log.Warn("cannot write the crash journal; crash loops will not be detected",
					"err", err)
			})
		}
	})
	s.onClose("quarantine", func() error { quarantine.Close(); return nil })
	s.accounts.gate = controller.Gate{
		Rates: controller.NewRates(func(account string) int64 {
			return s.accounts.quotas.Limit(account, quota.CallRate)
		}),
		Pauses: s.accounts.closed.Pauses(), Quarantine: quarantine, Memory: new(controller.Memory),
	}
	s.monitor.symptoms.Gate.Store(&s.accounts.gate)
	return nil
}

// openClosures starts the work that suspends, reopens and deletes accounts.
func (s *Server) openClosures(env awsapi.Environment) {
	hooks := []closure.Hooks{s.s3.objects.AccountHooks()}
	for _, service := range services.All(s.addressPool()) {
		if service.Hooks != nil {
			hooks = append(hooks, service.Hooks(env))
		}
	}
	hooks = append(hooks, s.ec2.compute.AccountHooks()...)
	s.accounts.closures = &closure.Service{
		Store: s.store, Closed: s.accounts.closed, Declared: s.declared, Quotas: s.accounts.quotas,
		Logger: s.log.With("part", "closure"),
		Hooks: append(hooks, s.ec2.networks.AccountHooks(), s.cloudWatch.series.AccountHooks(),
			s.identity.kms.AccountHooks(), s.accounts.usage.AccountHooks(), s.identity.iam.AccountHooks()),
		Retains: retainedRow,
	}
	if !s.node.ComputeOnly() {
		s.background("closing of accounts", func(ctx context.Context) { s.accounts.closures.Run(ctx, &s.controllers) })
	}
}

// retainedRow reports whether a deleted account's row must be kept so that its locked data or shared keys remain
// readable. By then, the S3 and EC2 hooks have deleted the unlocked resources.
func retainedRow(account, row string) bool {
	return slices.ContainsFunc([]string{
		"s3.", "region.", records.Prefix, tags.RowPrefix + account + "snap-", kms.RowPrefix, iam.RowPrefix,
		quota.CounterPrefix, quota.LimitsPrefix, "closure.",
	}, func(prefix string) bool { return strings.HasPrefix(row, prefix) })
}
