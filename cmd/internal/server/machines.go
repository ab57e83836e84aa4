package server

import (
	"context"
	"net/netip"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// followMachines keeps the addresses of this node, of its routers and of all hosts from being given to tenants.
func (s *Server) followMachines(ctx context.Context) error {
	if s.hasShare() {
		return nil
	}
	_ = s.excludeMachines(ctx) // before the first request; the controller reports an error that lasts
	s.background("addresses of machines", controller.New(controller.Config[controller.Singleton]{
		Name: "machine-addresses", Logger: s.log, Metrics: &s.controllers,
		Sources:   []controller.Source[controller.Singleton]{controller.Every(10 * time.Second)},
		Reconcile: controller.Job(s.excludeMachines),
	}).Run)
	return nil
}

func (s *Server) excludeMachines(ctx context.Context) error {
	var hosts []*records.Host
	err := s.ec2.compute.Records.View(ctx, func(v kv.View) error {
		return s.ec2.compute.Records.EachHost(v, func(h *records.Host) error {
			hosts = append(hosts, h)
			return nil
		})
	})
	if err != nil {
		return err
	}
	taken, err := takenAddresses()
	if err != nil && s.RunsVMs() { // any other server may be in a sandbox without netlink
		return err
	}
	for _, h := range hosts {
		for _, text := range append([]string{h.Address}, h.OtherAddresses...) {
			if a, err := netip.ParseAddr(text); err == nil && !h.Removed {
				taken = append(taken, a)
			}
		}
	}
	s.ec2.networks.Excluded.Set(taken)
	return nil
}
