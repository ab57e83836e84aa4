package server

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/netfw"
	"github.com/aureole-cloud/aureole/netfw/nft"
)

// barrier returns the firewall settings that keep guests from connecting to cluster nodes and private networks.
func (s *Server) barrier() netfw.Barrier {
	b := netfw.Barrier{Open: prefixes(s.cfg.GuestReach), Pool: s.addressPool()}
	if nodes := s.host.nodeAddresses.Load(); nodes != nil {
		b.Nodes = *nodes
	}
	return b
}

// announceBarrier tells the operator once that an upgrade has closed the private networks to the guests.
func (s *Server) announceBarrier() error {
	if !s.RunsVMs() {
		return nil
	}
	changed, err := s.dir.RecordGuestIsolation()
	if changed {
		s.log.Warn("changed in this version: instances cannot open connections to private networks or to nodes; "+
			"allow each range that they need with --guest-reach",
			"closed", nft.PrivateBlocks(), "open", s.cfg.GuestReach)
	}
	return err
}

// watchNodes keeps the addresses of the cluster's nodes up to date, for the barrier.
func (s *Server) watchNodes(ctx context.Context) error {
	resolved := map[string][]netip.Addr{} // a name keeps its addresses while the resolver fails
	read := func(ctx context.Context) error {
		p := s.node.Peer()
		// A standalone server has no other nodes.
		if p == nil {
			return nil
		}
		ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
		defer cancel()
		var all []netip.Addr
		for _, m := range p.Roster().Current() {
			host, _, _ := net.SplitHostPort(m.Address)
			if a, err := netip.ParseAddr(host); err == nil {
				all = append(all, a)
				continue
			}
			if found, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host); err == nil {
				resolved[host] = found
			}
			all = append(all, resolved[host]...)
		}
		all = opt.Map(all, func(a netip.Addr) netip.Addr { return a.Unmap().WithZone("") })
		slices.SortFunc(all, netip.Addr.Compare)
		s.host.nodeAddresses.Store(new(slices.Compact(all)))
		return nil
	}
	err := read(ctx)
	s.background("addresses of nodes", controller.New(controller.Config[controller.Singleton]{
		Name: "node-addresses", Logger: s.log, Metrics: &s.controllers, Reconcile: controller.Job(read),
		Sources: []controller.Source[controller.Singleton]{controller.Every(10 * time.Second)},
	}).Run)
	return err
}
