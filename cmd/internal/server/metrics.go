package server

import (
	"context"
	"errors"

	"github.com/aureole-cloud/aureole/cmd/internal/buildinfo"
	"github.com/aureole-cloud/aureole/cmd/internal/observe"
	"github.com/aureole-cloud/aureole/core/cluster"
)

// registerMetrics registers the metrics of all parts.
func (s *Server) registerMetrics() error {
	r, ring := s.monitor.registry, s.storage.devices.Manager
	if !s.hasShare() { // region-wide counts need the full metadata
		if err := errors.Join(r.Register(observe.Instances{Count: s.ec2.compute.Instances.Count}),
			r.Register(observe.Redundancy(func(ctx context.Context) cluster.Redundancy {
				now, _ := s.cluster.Redundancy(ctx, ring.Ring())
				return now
			}))); err != nil {
			return err
		}
	}
	return errors.Join(
		r.Register(observe.Cluster{Shards: s.cluster.Shards, Node: s.node.Peer, Differing: s.cluster.DifferingShards}),
		r.Register(observe.Health(s.monitor.health.Survey)),
		r.Register(observe.Controllers(&s.controllers)),
		r.Register(observe.Background(s.s3.objects.Background)),
		r.Register(observe.RecoveryPoints(s.s3.objects.Replication.Worker)),
		r.Register(observe.BucketLogs(s.front.s3.DroppedLogRecords)),
		observe.Register(r, observe.Sources{
			Build: buildinfo.Read(), Requests: s.monitor.requests, Conns: s.front.api.Conns, Store: s.store.Usage,
			Devices: ring.Pool().Usage, Ring: ring.Ring, Repair: s.storage.repairer.Counters(),
		}),
	)
}
