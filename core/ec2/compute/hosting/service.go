package hosting

import (
	"context"
	"log/slog"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/compute/snapshot"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Config holds the dependencies and settings of a Service.
type Config struct {
	Records   *records.Store
	Snapshots *snapshot.Service
	Logger    *slog.Logger
}

// Service is the interface to the EC2 records for host agents and the cluster coordinator. It is safe for concurrent
// use.
type Service struct {
	store     *records.Store
	snapshots *snapshot.Service
	log       *slog.Logger
}

// New returns a Service.
func New(c Config) *Service {
	return &Service{
		store:     c.Records,
		snapshots: c.Snapshots,
		log:       c.Logger,
	}
}

// Controllers returns the background work of the package, which one node of a cluster runs for all. Call it again for
// each term of the coordinator, so that no host lease is counted from an earlier term.
func (s *Service) Controllers(metrics *controller.Metrics) []func(context.Context) {
	hosts := controller.New(controller.Config[string]{
		Name: "hosts", Reconcile: s.hostReconciler(), Logger: s.log, Metrics: metrics,
		MinBackoff: hostTick, MaxBackoff: 2 * hostTick,
	})
	m := &hostMonitor{store: s.store, log: s.log, hosts: map[string]*watchedHost{}, wakeHost: hosts.Add}
	all := []func(context.Context){hosts.Run,
		func(ctx context.Context) { s.store.Subscribe(ctx, s.log, m.list, m.apply) }}
	job := func(name string, f func(context.Context, controller.Singleton) (controller.Result, error)) (wake func()) {
		c := controller.New(controller.Config[controller.Singleton]{
			Name: name, Reconcile: f, Logger: s.log, Metrics: metrics, MinBackoff: hostTick, MaxBackoff: 2 * hostTick,
		})
		all = append(all, c.Run)
		return func() { c.AddNow(controller.Singleton{}) }
	}
	m.wakeSelf = job("host-leases", m.reconcile)
	m.wakeBalancers = job("balancer-hosts", controller.Job(m.placeBalancers))
	m.wakeGateways = job("nat-gateways", func(ctx context.Context, _ controller.Singleton) (controller.Result, error) {
		return m.placeNATGateways(ctx, time.Now())
	})
	return append(all, controller.New(controller.Config[controller.Singleton]{
		Name: "host-digest", Reconcile: s.digestHosts, Logger: s.log, Metrics: metrics,
		Sources: []controller.Source[controller.Singleton]{s.store.OnPut(records.HostPrefix)},
	}).Run)
}

// withReserve lets a change succeed on a full disk. Stops, terminations and deletions complete only with their host's
// report, and this package changes only resources that already exist.
func withReserve(ctx context.Context) context.Context { return kv.WithReserve(ctx, kv.ReserveAll) }
