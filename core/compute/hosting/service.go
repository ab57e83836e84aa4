package hosting

import (
	"context"
	"log/slog"
	"time"

	"github.com/aureole-cloud/aureole/core/compute/records"
	"github.com/aureole-cloud/aureole/core/compute/snapshot"
	"github.com/aureole-cloud/aureole/core/controller"
	"github.com/aureole-cloud/aureole/core/network"
)

// Config holds what a Service needs.
type Config struct {
	Records   *records.Store
	Snapshots *snapshot.Service
	Logger    *slog.Logger
}

// Service is the side of the records that hosts and their coordinator use. It is safe for concurrent use.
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

// rescueInterval is the longest time between two searches for volumes on lost hosts.
const rescueInterval = time.Minute

// Controllers returns the background work of the package, which one node of a cluster runs for all. Call it again for
// each term of the coordinator, so that no host lease is counted from an earlier term.
func (s *Service) Controllers(metrics *controller.Metrics) []func(context.Context) {
	return []func(context.Context){
		controller.New(controller.Config[controller.Singleton]{
			Name: "host-leases", Reconcile: s.newLeaseMonitor().reconcile, Logger: s.log, Metrics: metrics,
			Sources:    []controller.Source[controller.Singleton]{s.store.OnPut(records.HostPrefix)},
			MinBackoff: hostTick, MaxBackoff: 2 * hostTick,
		}).Run,
		controller.New(controller.Config[string]{
			Name: "hosts", Reconcile: s.hostReconciler(), Logger: s.log, Metrics: metrics,
			Sources:    []controller.Source[string]{s.store.WatchRows(records.HostPrefix)},
			MinBackoff: hostTick, MaxBackoff: 2 * hostTick,
		}).Run,
		controller.New(controller.Config[controller.Singleton]{
			Name: "lost-volumes", Reconcile: controller.Job(s.RescueVolumes), Logger: s.log, Metrics: metrics,
			Sources: []controller.Source[controller.Singleton]{
				controller.Every(rescueInterval), s.store.OnPut(records.HostPrefix),
			},
		}).Run,
		controller.New(controller.Config[controller.Singleton]{
			Name: "nat-gateways", Logger: s.log, Metrics: metrics, MinBackoff: hostTick, MaxBackoff: 2 * hostTick,
			Reconcile: func(ctx context.Context, _ controller.Singleton) (controller.Result, error) {
				return s.PlaceNATGateways(ctx, time.Now())
			},
			Sources: []controller.Source[controller.Singleton]{
				s.store.OnPut(records.HostPrefix), s.store.OnPut(network.NATRowPrefix),
			},
		}).Run,
		controller.New(controller.Config[controller.Singleton]{
			Name: "balancer-hosts", Reconcile: controller.Job(s.PlaceBalancers), Logger: s.log, Metrics: metrics,
			MinBackoff: hostTick, MaxBackoff: 2 * hostTick,
			Sources: []controller.Source[controller.Singleton]{
				s.store.OnPut(records.HostPrefix), s.store.OnPut(network.FrontendRowPrefix),
			},
		}).Run,
	}
}
