package server

import (
	"context"
	"net/netip"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// watchHostAddresses periodically excludes the IP addresses of this node, its routers and all hosts from allocation to
// tenants.
func (s *Server) watchHostAddresses(ctx context.Context) error {
	// A compute-only node has only its share of the metadata, and allocates no addresses.
	if s.hasShare() {
		return nil
	}
	_ = s.excludeMachines(ctx) // run once before serving; the controller reports persistent errors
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
	if err != nil && s.RunsVMs() { // a server without VMs may run in a sandbox without netlink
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
