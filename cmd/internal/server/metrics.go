package server

import (
	"errors"

	"github.com/aureole-cloud/aureole/cmd/internal/buildinfo"
	"github.com/aureole-cloud/aureole/cmd/internal/observe"
)

// registerMetrics registers the metrics of all parts.
func (s *Server) registerMetrics() error {
	if err := s.registry.Register(observe.Cluster{Shards: s.cluster.Shards, Node: s.node.Peer, Differing: s.cluster.DifferingShards}); err != nil {
		return err
	}
	if err := s.registry.Register(observe.Controllers(&s.controllers)); err != nil {
		return err
	}
	return errors.Join(s.registry.Register(observe.Background(s.objects.Background)), s.registry.Register(observe.Instances{Count: s.compute.Instances.Count}), observe.Register(s.registry, observe.Sources{
		Build:    buildinfo.Read(),
		Requests: s.requests,
		Conns:    s.front.Conns,
		Store:    s.store.Usage,
		Devices:  s.devices.Manager.Pool().Usage,
		Ring:     s.devices.Manager.Ring,
		Repair:   s.repairer.Counters(),
	}))
}
