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

// barrier returns the destinations that guests must not connect to.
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
	changed, err := s.dir.NoteGuestsOutside()
	if changed {
		s.log.Warn("changed by this version: instances cannot begin connections to private networks or to nodes; "+
			"name each range that they need by --guest-reach", "closed", nft.PrivateBlocks(), "open", s.cfg.GuestReach)
	}
	return err
}

// followNodes keeps the addresses of the cluster's nodes up to date, for the barrier.
func (s *Server) followNodes(ctx context.Context) error {
	resolved := map[string][]netip.Addr{} // a name keeps its addresses while the resolver fails
	read := func(ctx context.Context) error {
		p := s.node.Peer()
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
