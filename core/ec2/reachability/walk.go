package reachability

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/aureole-cloud/aureole/core/ec2/dataplane"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/netfw"
	"github.com/aureole-cloud/aureole/netfw/nft"
)

// maxForwards is how many times guests and NAT gateways can forward a packet. Each forward reduces the initial TTL of
// 64 by two.
const maxForwards = 31

// walk holds the state for tracing one connection. Each of its steps calls the next, or ends the path.
type walk struct {
	*Tracer
	header    Header
	path      Path
	reply     bool
	forwarded map[packetAt]bool   // packets already forwarded in this direction, to detect loops
	tracked   map[packetAt]bool   // simulated connection tracking entries
	before    map[packetAt]Header // original headers of source-NATed packets
	respond   func()              // sends the reply from where the packet has ended; nil if nothing responds
}

// packetAt is a packet at an interface.
type packetAt struct {
	at       *nic
	src, dst netip.Addr
}

// Trace traces a packet, and the reply that its receiver would send. A NAT gateway with several addresses is taken to
// choose the first. The services of the VPC's router other than the endpoint, such as DNS, are not covered.
func (t *Tracer) Trace(p Packet) Result {
	if p.From == "" {
		return t.trace(p.Header, AtInternet, "", (*walk).fromInternet)
	}
	return t.trace(p.Header, AtInterface, p.From, func(w *walk) {
		if n := t.nic(p.From); n != nil {
			w.send(n)
		} else {
			w.drop(BadState, Hop{ID: p.From})
		}
	})
}

// trace traces a packet from its first step. The reply must end at the origin, and at the component id if given.
func (t *Tracer) trace(h Header, origin End, id string, first func(*walk)) (r Result) {
	if !h.hasPorts() {
		// Use a placeholder port, because an empty set means that no packet passes.
		h.SrcPorts, h.DstPorts = Port(0), Port(0)
	}
	w := &walk{Tracer: t, header: h, forwarded: map[packetAt]bool{}, tracked: map[packetAt]bool{},
		before: map[packetAt]Header{}}
	// For ICMP, connection tracking lets only request types start a connection.
	replyType, request := map[[2]int]int{{netfw.ICMP, 8}: 0, {netfw.ICMP, 13}: 14, {netfw.ICMP, 15}: 16,
		{netfw.ICMP, 17}: 18, {netfw.ICMPv6, 128}: 129, {netfw.ICMPv6, 139}: 140}[[2]int{h.Protocol, h.ICMPType}]
	if h.Src.BitLen() != h.Dst.BitLen() || h.isICMP() && (!request || h.Src.Is4() != (h.Protocol == netfw.ICMP)) {
		w.drop(WrongProtocol, Hop{ID: id})
	} else {
		first(w)
	}
	r.Forward = w.path
	if w.respond == nil {
		return r
	}
	got := w.header
	w.header = Header{got.Protocol, got.Dst, got.Src, got.DstPorts, got.SrcPorts, replyType, got.ICMPCode}
	w.path, w.reply, w.forwarded = Path{}, true, map[packetAt]bool{}
	w.respond()
	// The reply must reach the sender, with the original addresses swapped.
	if p := &w.path; p.End != Dropped &&
		(p.End != origin || id != "" && p.Last.ID != id || w.header.Src != h.Dst || w.header.Dst != h.Src) {
		p.misrouted()
	}
	r.Return = w.path
	return r
}

// misrouted marks a path that reached the wrong destination as dropped, and truncates it at its last route table.
func (p *Path) misrouted() {
	p.End, p.Code = Dropped, NoPath
	for k, hop := range slices.Backward(p.Hops) {
		if hop.Route != nil {
			p.Code, p.Last, p.Hops = NoRoute, hop, p.Hops[:k]
			return
		}
	}
}

func (w *walk) pass(hop Hop) {
	hop.Header = w.header
	w.path.Hops, w.path.Last = append(w.path.Hops, hop), hop
}

func (w *walk) drop(code string, hop Hop) {
	hop.Header = w.header
	w.path.Code, w.path.Last = code, hop
}

func (w *walk) end(at End, respond func()) { w.path.End, w.respond = at, respond }

func (w *walk) packetAt(n *nic) packetAt { return packetAt{n, w.header.Src, w.header.Dst} }

func (w *walk) reversed(n *nic) packetAt { return packetAt{n, w.header.Dst, w.header.Src} }

func (w *walk) isReplyAt(n *nic) bool { return w.reply && w.tracked[w.reversed(n)] }

// send traces a packet from the guest behind an interface.
func (w *walk) send(n *nic) {
	hop, foreign := n.hop(n.ID, true), !n.owns(w.header.Src)
	switch {
	case !w.runs(n):
		w.drop(BadState, hop)
	case foreign && !n.AnySource:
		w.drop(SourceDestCheck, hop)
	// Even with the source check off, only a guest that is a route target may send from another internal address,
	// except in replies.
	case foreign && !w.isReplyAt(n) && n.vpc.trusts(w.header.Src) && (n.NATGateway || !n.vpc.nextHops[n.ID]):
		w.drop(NotItsAddress, hop)
	default:
		w.pass(hop)
		if w.passGroups(n, true) && w.passACL(n, true) {
			w.tracked[w.packetAt(n)] = true
			w.route(n)
		}
	}
}

// lookup finds the route to dst in the interface's route table. It returns the table as a Hop, and the route's target.
// Hop.Route is nil if no route matches.
func (n *nic) lookup(dst netip.Addr) (Hop, netfw.Target) {
	hop, blocks := n.hop(n.table(), true), n.vpc.Network.CIDRs
	if k := dataplane.Route(n.routes(), blocks, dst); k >= 0 {
		hop.Route = &n.vpc.Desired.Subnets[n.subnet].Routes[k]
		return hop, n.routes()[k].Target
	}
	if local := dataplane.Block(blocks, dst); local.IsValid() {
		hop.Route = &network.DesiredRoute{Destination: local, Target: LocalRoute}
	}
	return hop, netfw.Target{}
}

// route sends an outgoing packet to the target that n's route table selects.
func (w *walk) route(n *nic) {
	dst := w.header.Dst
	hop, target := n.lookup(dst)
	gateway, next := Hop{ID: target.ID, VPC: hop.VPC, Egress: true}, n.vpc.byID[target.ID]
	switch kind := target.Kind; {
	case dst == netfw.EndpointAddr():
		w.toEndpoint(n, hop)
	case n.inSubnet(dst):
		w.deliver(n.vpc)
	case hop.Route == nil:
		w.drop(NoRoute, hop)
	case hop.Route.Target == LocalRoute:
		w.pass(hop)
		w.deliver(n.vpc)
	case kind == netfw.InternetGateway, kind == netfw.EgressOnlyGateway && dst.Is6():
		w.pass(hop)
		w.toInternet(n, gateway)
	case kind == netfw.PeeredNetwork:
		w.pass(hop)
		w.toPeering(n, gateway)
	// The remaining valid target is a running interface with an address of dst's family.
	case kind != netfw.NextHop || !w.runs(next) || !next.first(dst).IsValid():
		w.drop(BadRoute, hop)
	case !next.AnySource:
		w.pass(hop)
		w.drop(SourceDestCheck, next.hop(next.ID, false))
	default:
		w.pass(hop)
		w.receive(next)
	}
}

// deliver hands a packet to the interface of a VPC that has its destination address. v may be nil.
func (w *walk) deliver(v *vpc) {
	if v != nil && find(v.byAddr, w.header.Dst) != nil {
		w.receive(find(v.byAddr, w.header.Dst))
	} else {
		w.drop(NoDestination, w.path.Last)
	}
}

// receive applies n's inbound network ACL and security groups. The guest or NAT gateway then accepts or forwards the
// packet.
func (w *walk) receive(n *nic) {
	hop := n.hop(n.ID, false)
	if !w.runs(n) {
		w.drop(BadState, hop)
		return
	}
	if !w.passACL(n, false) || !w.passGroups(n, false) {
		return
	}
	w.pass(hop)
	w.tracked[w.packetAt(n)] = true
	guest, h := Receives, &w.header
	if n.NATGateway {
		// For a NAT gateway, n.Instance is the gateway's id.
		guest, hop.ID = Masquerades, n.Instance
	} else if w.cfg.Guest != nil {
		guest = w.cfg.Guest(n.ID)
	}
	original, translated := w.before[w.reversed(n)]
	switch {
	case w.forwarded[w.packetAt(n)] || len(w.forwarded) > maxForwards:
		w.drop(NoPath, hop)
	// Undo the source NAT of the forward path.
	case w.reply && translated:
		w.forwarded[w.packetAt(n)] = true
		h.Dst = original.Src
		if n.NATGateway {
			h.DstPorts = original.SrcPorts
			w.pass(hop)
		}
		w.send(n)
	case n.NATGateway && n.owns(h.Dst):
		w.drop(NotForNATGateway, hop)
	case n.owns(h.Dst):
		w.end(AtInterface, func() { w.send(n) })
	case guest == Receives:
		w.end(AtInterface, nil)
	case n.NATGateway && !h.hasPorts() && h.Protocol != netfw.ICMP:
		w.drop(WrongProtocol, hop)
	case n.NATGateway && w.reply:
		w.path.misrouted()
	case n.owns(h.Src): // a loop
		w.drop(NoPath, hop)
	default:
		w.forward(n, guest, hop)
	}
}

func (w *walk) forward(n *nic, guest Guest, hop Hop) {
	w.forwarded[w.packetAt(n)] = true
	original := w.header
	if guest == Masquerades && !w.reply {
		w.header.Src = n.first(original.Src)
		w.before[w.packetAt(n)] = original
	}
	if n.NATGateway {
		if w.header.hasPorts() {
			w.header.SrcPorts = Ports{{1024, 65535}}
		}
		w.pass(hop)
	}
	w.send(n)
}

func (w *walk) toPeering(n *nic, hop Hop) {
	all := n.vpc.Desired.Peerings
	k := slices.IndexFunc(all, func(p network.DesiredPeering) bool { return p.Peering.ID == hop.ID })
	switch {
	case k < 0:
		w.drop(BadState, hop)
	case !n.owns(w.header.Src):
		w.drop(SpoofedAtGateway, hop)
	case !slices.ContainsFunc(slices.Concat(all[k].Peer.CIDRs, all[k].Peer.IPv6),
		func(c network.CIDRAssociation) bool { return c.CIDR.Contains(w.header.Dst) }):
		w.drop(NotInPeer, hop)
	case w.mayRead(all[k].Peer):
		w.pass(hop)
		w.deliver(w.vpc(all[k].Peer.ID))
	default:
		w.pass(hop)
		w.end(AtPeering, func() { w.fromPeering(hop.ID, n.vpc) })
	}
}

func (w *walk) fromPeering(id string, to *vpc) {
	w.pass(Hop{ID: id, VPC: to.Network.ID})
	w.deliver(to)
}

func (w *walk) toInternet(n *nic, gateway Hop) {
	h := &w.header
	switch {
	case !n.owns(h.Src):
		w.drop(SpoofedAtInternet, gateway)
	case !w.reply && (!h.Dst.IsGlobalUnicast() || dataplane.Block(nft.HostOnlyBlocks(), h.Dst).IsValid()):
		w.drop(NoDestination, gateway)
	case h.Src.Is4() && !n.public(h.Src).IsValid():
		w.drop(NoPublicSource, gateway)
	case !w.reply && w.cfg.Barrier.Closes(h.Dst):
		w.drop(ClosedByOperator, gateway)
	default:
		if h.Src.Is4() {
			h.Src = n.public(h.Src)
		}
		w.pass(gateway)
		// A public address of a readable VPC leads back into the region.
		if w.vpc(w.vpcAt(h.Dst)) != nil {
			w.fromInternet()
		} else {
			w.end(AtInternet, w.fromInternet)
		}
	}
}

// fromInternet traces a packet from the internet to the interface that has its public destination address.
func (w *walk) fromInternet() {
	h := &w.header
	v := w.vpc(w.vpcAt(h.Dst))
	if v == nil || find(v.byPublic, h.Dst) == nil {
		w.drop(NoPublicDestination, Hop{})
		return
	}
	n := find(v.byPublic, h.Dst)
	table, back := n.lookup(h.Src)
	gateway := Hop{VPC: table.VPC}
	if h.Dst.Is4() {
		gateway.ID = n.internetGateway()
	} else if back.Kind == netfw.InternetGateway || back.Kind == netfw.EgressOnlyGateway && w.reply {
		gateway.ID = back.ID
	}
	switch {
	// A connection from the internet must not claim an internal source address.
	case !w.reply && v.trusts(h.Src) && (h.Src.Is4() || dataplane.Block(v.Network.CIDRs, h.Src).IsValid()):
		w.drop(SpoofedAtInternet, gateway)
	case gateway.ID == "" && !w.isReplyAt(n):
		table.Egress = false
		w.drop(NoRoute, table)
	default:
		if h.Dst.Is4() {
			h.Dst = n.address(func(a netfw.Address) bool { return a.Public == h.Dst }).IP
		}
		w.pass(gateway)
		w.receive(n)
	}
}

// toEndpoint traces a packet to the API's address. The router receives such a packet itself, if the subnet has a route
// that would reach S3 in AWS.
func (w *walk) toEndpoint(n *nic, table Hop) {
	exits, h := n.routes().Exits(), &w.header
	// by is the way out, in order of preference: gateway endpoint, internet gateway, NAT gateway, interface endpoint.
	by := Hop{ID: exits.Endpoint, VPC: table.VPC, Egress: true}
	if n.public(h.Src).IsValid() {
		by.ID = cmp.Or(by.ID, n.internetGateway())
	}
	if g := n.vpc.byID[exits.Default]; w.runs(g) && g.NATGateway && g.public(g.Addresses[0].IP).IsValid() {
		by.ID = cmp.Or(by.ID, g.Instance)
	}
	by.ID = cmp.Or(by.ID, n.vpc.Network.InterfaceEndpoint)
	open, closed := h.DstPorts.Split(PortRange{w.cfg.EndpointPort, w.cfg.EndpointPort})
	switch {
	case by.ID == "" && exits.Internet:
		by.ID = n.internetGateway()
		w.drop(NoPublicSource, by)
	case by.ID == "":
		w.drop(NoRoute, table)
	case !n.owns(h.Src):
		w.drop(SpoofedAtGateway, by)
	case h.Protocol != netfw.TCP:
		w.drop(WrongProtocol, by)
	case open == nil || w.cfg.EndpointPort == 0:
		w.drop(WrongPort, by)
	default:
		w.pass(table)
		w.narrow(by, closed)
		w.end(AtEndpoint, func() {
			w.pass(Hop{ID: by.ID, VPC: by.VPC})
			w.receive(n)
		})
	}
}
