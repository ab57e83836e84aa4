package reachability

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/dataplane"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/netfw"
)

// maxHops limits the work of one analysis: the total number of hops on all paths that it tries.
const maxHops = 50_000

// search looks for a connection that satisfies a query. It tries pairs of addresses, and all ports at once.
type search struct {
	*Tracer
	query             *Query
	from, to          terminal
	through, avoiding []string
	home              *vpc // VPC of the source, or of the destination if the source is a gateway
	guest             Guest
}

func (s *Service) newSearch(ctx context.Context, account string, q *Query) (_ *search, err error) {
	nets, err := s.cfg.Network.Account(account)
	if err != nil {
		return nil, err
	}
	defer nets.Release()
	src, dst := q.addresses()
	x := &search{query: q}
	if x.from, err = s.terminal(ctx, nets, account, q.Source, src); err == nil && q.Destination != "" {
		x.to, err = s.terminal(ctx, nets, account, q.Destination, dst)
	}
	if err == nil && (x.from.kind == ids.VPCEndpoint || x.from.isGateway() && x.to.isGateway()) {
		err = invalid("No connection can lead from %s to the destination.", q.Source)
	}
	running := map[string]bool{"": true} // as in AWS, an interface without an instance can be analyzed
	for _, g := range nets.NATGateways() {
		running[g.ID] = g.Host != "" && g.ServedBy == g.Host
	}
	var barrier *netfw.Barrier
	if s.cfg.Barrier != nil {
		barrier = new(s.cfg.Barrier())
	}
	x.Tracer = New(Config{Network: s.cfg.Network, EndpointPort: s.cfg.EndpointPort, Account: account, Barrier: barrier,
		Guest: func(string) Guest { return x.guest },
		Runs: func(n *network.Interface) bool {
			// id is the interface's instance, or else its NAT gateway.
			id := cmp.Or(n.Attachment, &network.Attachment{Instance: n.NATGateway}).Instance
			if _, known := running[id]; !known && n.Attachment != nil {
				i, err := s.cfg.Instance(ctx, account, id)
				running[id] = err == nil && i.State == records.Running
				if errs.KindOf(err) != errs.NotFound {
					x.readErr = cmp.Or(x.readErr, err)
				}
			}
			return running[id]
		}})
	return x, err
}

func blocked(code, id string) Outcome {
	return Outcome{Result: Result{Forward: Path{Code: code, Last: Hop{ID: id}}}}
}

// findHome sets s.home, and reports whether anything connects the two terminals.
func (s *search) findHome(dst netip.Addr) bool {
	for _, id := range s.from.vpcs {
		if s.home = s.vpc(id); s.home == nil {
			continue
		}
		switch {
		// The destination is in this VPC, or is a bare address. From a peering, that address must be in the VPC.
		case slices.Contains(s.to.vpcs, id),
			s.to.id == "" && (s.from.kind != ids.Peering || dataplane.Block(s.home.Network.CIDRs, dst).IsValid()):
			if s.from.isGateway() || s.to.isGateway() { // the path ends at the border of the VPC
				s.only, s.vpcs = id, map[string]*vpc{id: s.home}
			}
			return true
		// A gateway connects only to its own VPC.
		case s.from.isGateway() || s.to.isGateway():
		// Another VPC is reachable by its public address or through a peering.
		case slices.Contains(s.to.vpcs, s.vpcAt(dst)), slices.ContainsFunc(s.home.Network.Peerings,
			func(p netfw.Peering) bool { return slices.Contains(s.to.vpcs, p.Network) }):
			return true
		}
	}
	return false
}

// isRouterService reports whether an address is that of DNS, NTP or the metadata service.
func (v *vpc) isRouterService(a netip.Addr) bool {
	return a.IsLinkLocalUnicast() && a != netfw.EndpointAddr() || a == v.Network.CIDRs[0].Addr().Next().Next()
}

func within(all Ports, ranges ...*PortRange) Ports {
	for _, r := range ranges {
		if r != nil {
			all, _ = all.Split(*r)
		}
	}
	return all
}

// run tries candidate address pairs, and returns a path that satisfies the query or else the attempt that got furthest.
func (s *search) run(ctx context.Context) (Outcome, error) {
	q := s.query
	src, dst := q.addresses()
	if s.from.isGateway() {
		src = cmp.Or(src, q.AtDestination.Src)
	}
	h := Header{Protocol: q.Protocol, DstPorts: Ports{{0, 65535}},
		SrcPorts: Ports{*cmp.Or(q.AtSource.SrcPorts, q.AtDestination.SrcPorts, &PortRange{1024, 65535})}}
	if q.Port != nil {
		h.DstPorts = Port(*q.Port)
	}
	switch h.DstPorts = within(h.DstPorts, q.AtSource.DstPorts, q.AtDestination.DstPorts); {
	case len(s.from.vpcs) == 0:
		return blocked(BadState, s.from.id), nil
	case len(s.to.vpcs) == 0 && s.to.id != "":
		return blocked(BadState, s.to.id), nil
	case !s.findHome(dst):
		return blocked(Disconnected, s.from.id), nil
	case h.DstPorts == nil:
		return blocked(Filtered, s.from.id), nil
	case s.home.isRouterService(dst):
		return Outcome{Failure: "The destination is a service of the VPC, to which no rules or routes apply."}, nil
	}
	best, work := blocked(NoDestination, s.from.id), 0
	destinations := s.candidates(&s.to, dst, s.from.kind == ids.InternetGateway)
	for _, from := range s.candidates(&s.from, src, false) {
		for _, to := range destinations {
			h.Src, h.Dst = from.addr, to.addr
			// What a middlebox instance does is unknown, so try both kinds. The Tracer reads s.guest.
			for _, s.guest = range []Guest{Forwards, Masquerades} {
				o := s.attempt(Packet{from.iface, h})
				if err := cmp.Or(s.readErr, ctx.Err()); err != nil || o.Found {
					return o, err
				}
				if work == 0 || o.hops() > best.hops() {
					best = o
				}
				if work += 1 + o.hops(); work > maxHops {
					return Outcome{Failure: "There are too many addresses to try. Specify the addresses in the path."},
						nil
				}
			}
		}
	}
	return best, nil
}

func (r *Result) hops() int { return len(r.Forward.Hops) + len(r.Return.Hops) }

// attempt traces the packets between two addresses.
func (s *search) attempt(p Packet) Outcome {
	r := s.follow(p)
	// Retrace with one allowed port, so that each hop names the rule for it.
	if r.Forward.Partial && r.Forward.End != Dropped {
		p.DstPorts = Port(r.Forward.Last.Header.DstPorts[0].From)
		r = s.follow(p)
	}
	switch f := &r.Forward; {
	case f.End == Dropped:
		f.Last.ID = cmp.Or(f.Last.ID, s.from.id)
	case s.to.id != "" && f.Last.ID != s.to.id && f.Last.Owner != s.to.id:
		f.misrouted()
	case !s.passesFilters(f):
		f.End, f.Code = Dropped, Filtered
	}
	// UDP needs no return path.
	if r.Forward.End == Dropped || p.Protocol == netfw.UDP {
		r.Return = Path{}
	}
	return Outcome{Result: r, Warning: s.warning(&r),
		Found: r.Replied() || p.Protocol == netfw.UDP && r.Forward.End != Dropped}
}

func (s *search) follow(p Packet) Result {
	switch {
	case s.from.kind != ids.Peering:
		return s.Trace(p)
	case !dataplane.Block(s.home.peerBlocks(s.from.id), p.Src).IsValid():
		return blocked(NotInPeer, s.from.id).Result
	}
	return s.trace(p.Header, AtPeering, s.from.id, func(w *walk) { w.fromPeering(s.from.id, s.home) })
}

// passesFilters reports whether a path matches the query's destination filter, includes all of s.through and none of
// s.avoiding.
func (s *search) passesFilters(p *Path) bool {
	has := func(id string) bool {
		return slices.ContainsFunc(p.Hops, func(h Hop) bool {
			return id == h.ID || id == h.Owner || id == h.Subnet || id == h.VPC
		})
	}
	f, h := &s.query.AtDestination, &p.Last.Header
	return cmp.Or(f.Src, h.Src) == h.Src && cmp.Or(f.Dst, h.Dst) == h.Dst && within(h.SrcPorts, f.SrcPorts) != nil &&
		!slices.ContainsFunc(s.avoiding, has) &&
		!slices.ContainsFunc(s.through, func(id string) bool { return !has(id) })
}

// warning describes an assumption that a result depends on.
func (s *search) warning(r *Result) string {
	var all []string
	for k, hop := range r.Forward.Hops {
		switch kind, _ := ids.KindOf(hop.Owner); {
		// The hop is not an interface.
		case hop.ID != hop.Interface || hop.ID == "":
		case hop.Owner == "":
			all = append(all, hop.ID+" is not attached to an instance.")
		case k > 0 && hop.Egress && kind == ids.Instance && s.guest == Masquerades:
			all = append(all, hop.Owner+" is assumed to forward packets from its own address.")
		case k > 0 && hop.Egress && kind == ids.Instance:
			all = append(all, hop.Owner+" is assumed to forward packets unchanged.")
		}
	}
	if r.Forward.End == AtPeering && s.to.id == "" {
		all = append(all, "The VPC behind "+r.Forward.Last.ID+" belongs to another account and was not analyzed.")
	}
	if r.Replied() && r.Return.Partial {
		all = append(all, "Replies reach only some of the source ports.")
	}
	return strings.Join(all, " ")
}
