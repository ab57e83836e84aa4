//go:build linux

package netfw

import (
	"cmp"
	"context"
	"errors"
	"hash/crc32"
	"maps"
	"net/netip"
	"slices"
	"sync/atomic"

	"github.com/aureole-cloud/aureole/netfw/constraint"
	"github.com/aureole-cloud/aureole/netfw/link"
	"github.com/aureole-cloud/aureole/netfw/nft"
)

// routing holds the applied ACLs and routes of a network, and the state derived from them.
type routing struct {
	tables map[string]RouteTable // all route tables of the network, since other hosts route to next hops on this one
	policy nft.Policy            // policy of the subnets with interfaces on this host
	marks  map[string]uint32     // firewall marks, keyed by next hop or peering id
	hops   *link.NextHops        // nil if they are to be read from the kernel
	// origins holds, for each subnet, how its addresses reach the endpoint. It is replaced as a whole.
	origins           map[string]Origin
	interfaceEndpoint string // as in Network
	// nat64 holds the ids of the subnets with a usable route for constraint.NAT64Prefix. The resolver reads it.
	nat64 atomic.Pointer[map[string]bool]
	// rerouted indicates that connections may have begun with a translation that their current route does not have.
	rerouted atomic.Bool
}

// nextHop returns an interface that can be the target of routes, wherever it is. Its Host is zero if it is here.
func (n *network) nextHop(id string) (Remote, bool) {
	r := n.overlay.forwarders[id]
	if i, ok := n.desired[id]; ok && !i.Standby {
		r = Remote{ID: id, Addresses: i.Addresses, AnySource: i.AnySource, NATGateway: i.NATGateway}
	}
	// A next hop must have its source/destination check turned off.
	return r, r.AnySource && len(r.Addresses) > 0
}

// setPolicy derives the routing from a desired network, whose interfaces are in n.desired and n.overlay.
func (n *network) setPolicy(want *Network) {
	r, before := &n.routing, n.routing.policy.Routes
	r.interfaceEndpoint = want.InterfaceEndpoint
	r.tables = make(map[string]RouteTable, len(want.Routes))
	for id, table := range want.Routes {
		r.tables[id] = slices.Clone(table)
	}
	r.policy = nft.Policy{Subnets: map[string]nft.Subnet{}, ACLs: map[string]ACL{}, Routes: map[string][]nft.Route{}}
	n.setTargets()
	used := map[string]bool{}
	for k := range n.taps {
		used[n.taps[k].Subnet] = true
	}
	for _, s := range want.Subnets {
		if !used[s.ID] {
			continue
		}
		out := nft.Subnet{CIDR: s.CIDR, IPv6: s.IPv6}
		if acl, ok := want.ACLs[s.acl()]; ok {
			out.ACL, r.policy.ACLs[s.acl()] = s.acl(), cloneACL(acl)
		}
		if _, ok := r.tables[s.table()]; ok {
			if out.Routes = s.table(); r.policy.Routes[out.Routes] == nil {
				n.setRoutes(out.Routes, want.CIDRs, before[out.Routes])
			}
		}
		r.policy.Subnets[s.ID] = out
	}
	n.setOrigins()
}

// setOrigins derives from the route tables how the subnets of the policy reach the endpoint and NAT64.
func (n *network) setOrigins() {
	r := &n.routing
	r.origins = map[string]Origin{}
	nat64 := map[string]bool{}
	for id, s := range r.policy.Subnets {
		r.origins[id] = n.originBy(r.tables[s.Routes].Exits())
		s.Endpoint = r.origins[id].connects()
		r.policy.Subnets[id] = s
		nat64[id] = markFor(r.policy.Routes[s.Routes], constraint.NAT64Prefix().Addr()) != nft.Blackhole
	}
	r.nat64.Store(&nat64)
}

// markFor returns the mark of the most specific route to an address.
func markFor(routes []nft.Route, dst netip.Addr) uint32 {
	best := nft.Route{Mark: nft.Blackhole}
	for _, r := range routes {
		// Bits is -1 for the initial zero prefix, so a default route beats it.
		if r.Destination.Bits() > best.Destination.Bits() && r.Destination.Contains(dst) {
			best = r
		}
	}
	return best.Mark
}

func cloneACL(a ACL) ACL {
	return ACL{Ingress: slices.Clone(a.Ingress), Egress: slices.Clone(a.Egress)}
}

// originBy returns how addresses without a public address reach the endpoint.
func (n *network) originBy(e Exits) Origin {
	o := Origin{Endpoint: cmp.Or(e.Endpoint, n.routing.interfaceEndpoint)}
	if hop, ok := n.nextHop(e.Default); ok && hop.NATGateway {
		o.Public = hop.Addresses[0].Public
	}
	return o
}

// setTargets assigns a firewall mark to each peering and to each next hop of a route. A mark is a hash of the id, so it
// is stable across restarts.
func (n *network) setTargets() {
	r, targets := &n.routing, map[string]bool{}
	for id := range n.peerings {
		targets[id] = true
	}
	for id := range n.balancing.hops {
		targets[id] = true
	}
	for _, table := range r.tables {
		for _, route := range table {
			if id := route.Target.ID; route.Target.Kind == NextHop && !targets[id] {
				_, targets[id] = n.nextHop(id)
			}
		}
	}
	maps.DeleteFunc(targets, func(_ string, usable bool) bool { return !usable })
	before, taken := r.marks, map[uint32]bool{}
	for _, mark := range before {
		taken[mark] = true
	}
	r.marks, r.policy.NextHops, r.policy.Routers = map[string]uint32{}, map[[6]byte]uint32{}, nil
	for _, id := range slices.Sorted(maps.Keys(targets)) {
		mark := before[id]
		// Keep an existing mark. Otherwise probe from the hash for a free one.
		for sum := crc32.ChecksumIEEE([]byte(id)); mark == 0; sum++ {
			if m := link.MarkBase | sum&link.MarkMask; !taken[m] {
				mark, taken[m] = m, true
			}
		}
		r.marks[id] = mark
		hop, ok := n.nextHop(id)
		// by is the link behind which the hop lies: its tap if it is local, and otherwise the overlay.
		by := nft.Overlay
		if ok && !hop.Host.IsValid() {
			by, r.policy.NextHops[link.NextHopMAC(hop.Addresses[0].IP)] = TapName(n.host.cfg.Prefix, id), mark
		}
		if ok && !hop.NATGateway {
			r.policy.Routers = append(r.policy.Routers, by)
		}
	}
}

// setRoutes converts a route table for the firewall.
func (n *network) setRoutes(id string, blocks []netip.Prefix, before []nft.Route) {
	r := &n.routing
	routes := make([]nft.Route, 0, len(r.tables[id])+len(blocks))
	for _, route := range r.tables[id] {
		out := nft.Route{Destination: route.Destination, Mark: nft.Blackhole}
		switch kind := route.Target.Kind; {
		case kind != NextHop && kind != Blackhole && slices.ContainsFunc(blocks, func(p netip.Prefix) bool {
			return p.Bits() <= route.Destination.Bits() && p.Overlaps(route.Destination)
		}):
			continue // the destination has since become part of the network's own CIDR blocks
		case kind == InternetGateway, kind == EgressOnlyGateway && route.Destination.Addr().Is6():
			out.Mark, out.Inbound = nft.Direct, kind == InternetGateway
		case kind == NextHop, kind == PeeredNetwork:
			out.Mark = cmp.Or(r.marks[route.Target.ID], nft.Blackhole)
		}
		routes = append(routes, out)
	}
	for _, p := range blocks {
		routes = append(routes, nft.Route{Destination: p.Masked(), Mark: nft.Direct})
	}
	r.policy.Routes[id] = routes
	if !slices.Equal(before, routes) && r.tables[id].Exits().Internet {
		// This triggers endReroutedFlows.
		r.rerouted.Store(true)
	}
}

// nextHops returns where the packets with each mark go now.
func (n *network) nextHops() map[uint32]link.NextHop {
	all := make(map[uint32]link.NextHop, len(n.routing.marks))
	for id, mark := range n.routing.marks {
		out, ofBalancer := n.balancing.hops[id]
		if ofBalancer && n.overlay.device != nil {
			out.Link = n.overlay.device.Index()
		}
		if hop, ok := n.nextHop(id); ok {
			out = link.NextHop{Addr: hop.Addresses[0].IP, Host: hop.Host,
				IPv6: slices.ContainsFunc(hop.Addresses, func(a Address) bool { return a.IP.Is6() })}
			if !hop.Host.IsValid() {
				out.Link = n.tapIndex[id]
			} else if n.overlay.device != nil {
				out.Link = n.overlay.device.Index()
			}
		}
		all[mark] = out
	}
	return all
}

// addRoutingRules adds the policy routing rules for the next hops' marks. Call it before each firewall change.
func (n *network) addRoutingRules(ipv6 bool) error {
	if n.routing.hops == nil {
		n.routing.hops = n.ns.OpenNextHops()
	}
	return n.routing.hops.AddRules(n.nextHops(), ipv6)
}

// ensureNextHops updates the routes to the next hops. Call it after each link change.
func (n *network) ensureNextHops() error {
	if n.routing.hops == nil || n.router == nil {
		return nil // the next Apply repairs the network
	}
	return n.routing.hops.Set(n.nextHops(), n.router.hasIPv6())
}

func (n *Network) hasIPv6() bool {
	return slices.ContainsFunc(n.CIDRs, func(p netip.Prefix) bool { return p.Addr().Is6() })
}

// ErrNeedsApply means that a Delta cannot be applied incrementally, because it has wider effects or the network needs
// repair.
var ErrNeedsApply = nft.ErrNeedsApply

// Update puts a Delta in effect, in one transaction, at a cost that does not depend on the number of interfaces. After
// any error, call Apply with the whole network.
func (h *Host) Update(ctx context.Context, networkID string, d Delta) error {
	n, err := h.network(networkID, false)
	if err := cmp.Or(err, ctx.Err()); err != nil {
		return err
	}
	return n.whileOpen(func() error { return n.update(d) })
}

func (n *network) update(d Delta) error {
	r := &n.routing
	if n.router == nil || n.damaged {
		return ErrNeedsApply
	}
	for id, acl := range d.ACLs {
		if acl.Validate() != nil {
			return ErrNeedsApply
		}
		if _, used := r.policy.ACLs[id]; used {
			r.policy.ACLs[id] = cloneACL(acl)
		}
	}
	for id, table := range d.Routes {
		have, ok := r.tables[id]
		// Gaining or losing an internet gateway changes which public addresses are in effect.
		if !ok || table.validate() != nil || have.Exits().Internet != table.Exits().Internet {
			return ErrNeedsApply
		}
		r.tables[id] = slices.Clone(table)
	}
	if len(d.Routes) == 0 {
		return n.table.Update(d.Groups, r.policy)
	}
	n.setTargets()
	for id := range d.Routes {
		if before, used := r.policy.Routes[id]; used {
			n.setRoutes(id, n.router.CIDRs, before)
		}
	}
	n.setOrigins()
	if v := *n.view.Load(); !maps.Equal(v.origins, r.origins) {
		v.origins = r.origins
		n.setView(&v)
		n.resetEndpointClients(&v)
	}
	return errors.Join(n.addRoutingRules(n.router.hasIPv6()), n.table.Update(d.Groups, r.policy), n.ensureNextHops())
}

// endReroutedFlows deletes the connections of public addresses that have moved to or from an internet gateway. A
// connection keeps the translation that it began with, and its packets would be dropped for as long as they come.
// The search takes longer than the change of a route, and so follows that change in the background.
func (n *network) endReroutedFlows() error {
	if !n.routing.rerouted.Swap(false) {
		return nil
	}
	return n.whileOpen(func() error {
		v, policy := n.view.Load(), &n.routing.policy
		if v == nil || len(n.public) == 0 {
			return nil
		}
		return n.ns.EndFlows(func(f link.Flow) bool {
			if !n.bindings[f.Src].public.IsValid() || v.network.contains(f.Dst) || !f.Dst.IsGlobalUnicast() {
				return false
			}
			mark := markFor(policy.Routes[policy.Subnets[v.interfaces[v.byAddr[f.Src]].Subnet].Routes], f.Dst)
			// A connection must have SNAT exactly if it is routed to the internet gateway. Delete it otherwise.
			return mark != nft.Blackhole && (mark == nft.Direct) != (f.ReplyDst != f.Src)
		})
	})
}
