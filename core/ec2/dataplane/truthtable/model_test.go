//go:build system

package truthtable

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
)

// This file is the model. It follows the Amazon VPC User Guide, and uses no code of the product. Comments that begin
// with "Here" mark what docs/reference/network.md lists as different from AWS.

const (
	all    = -1
	icmp   = 1
	tcp    = 6
	udp    = 17
	icmpv6 = 58

	// ephemeral stands for any port from 1024 on. The generated rules treat those ports alike.
	ephemeral = 1024
)

type vpc struct {
	id, account string
	blocks      [2]netip.Prefix // IPv4, IPv6
	subnets     []*subnet
	groups      []*group
	nics        []*nic
	peerings    []*peering
	list        prefixList

	gateway, egressOnly string
}

type prefixList struct {
	id      string
	entries []netip.Prefix
}

type subnet struct {
	id, aclID, tableID string
	vpc                *vpc
	blocks             [2]netip.Prefix
	acl                []rule // in the order of their numbers
	routes             []route
}

type group struct {
	id    string
	vpc   *vpc
	rules []rule
}

type rule struct {
	egress, deny       bool
	protocol, from, to int            // from is the type of ICMP
	blocks             []netip.Prefix // one block, or those of a prefix list
	group              *group
}

type route struct {
	blocks []netip.Prefix
	byList bool
	target any // internetGateway, egressOnlyGateway, *nic or *peering
}

type (
	internetGateway   struct{}
	egressOnlyGateway struct{}
)

type peering struct {
	id     string
	sides  [2]*vpc
	active bool
}

func (p *peering) other(v *vpc) *vpc { return p.sides[1-slices.Index(p.sides[:], v)] }

// nic is the interface of an instance or of a NAT gateway. An instance without the source check forwards packets.
type nic struct {
	id, instance, gateway string
	subnet                *subnet
	groups                []*group
	addresses             []netip.Prefix // the primary one first
	public                netip.Addr     // of the primary address
	noCheck, stopped      bool
	host                  int
}

func contains(blocks []netip.Prefix, a netip.Addr) bool {
	return slices.ContainsFunc(blocks, func(p netip.Prefix) bool { return p.Contains(a) })
}

func (n *nic) has(a netip.Addr) bool { return contains(n.addresses, a) }

func (n *nic) primary() netip.Addr { return n.addresses[0].Addr() }

func (n *nic) String() string {
	if n == nil {
		return "internet"
	}
	return fmt.Sprintf("%s(%s on host %d)", cmp.Or(n.gateway, n.id), n.primary(), n.host)
}

func (v *vpc) running(a netip.Addr) *nic {
	for _, n := range v.nics {
		if n.has(a) && !n.stopped {
			return n
		}
	}
	return nil
}

// packet begins a connection, or replies to such a packet. For ICMP, the client's port is the id of the echo.
type packet struct {
	protocol int
	src, dst netip.AddrPort
	reply    bool
}

func (p packet) String() string {
	return fmt.Sprintf("protocol %d %s > %s reply=%t", p.protocol, p.src, p.dst, p.reply)
}

func (p packet) hasPorts() bool { return p.protocol == tcp || p.protocol == udp }

func (p packet) icmpType() int {
	return map[bool]map[int]int{false: {icmp: 8, icmpv6: 128}, true: {icmp: 0, icmpv6: 129}}[p.reply][p.protocol]
}

func (p packet) reversed() packet { return packet{p.protocol, p.dst, p.src, true} }

// outline returns what the model can know of a packet, which is not the port that a NAT gateway chooses.
func (p packet) outline() packet {
	for _, end := range []*netip.AddrPort{&p.src, &p.dst} {
		*end = netip.AddrPortFrom(end.Addr(), min(end.Port(), ephemeral))
		if !p.hasPorts() {
			*end = netip.AddrPortFrom(end.Addr(), 0)
		}
	}
	return p
}

func (p packet) peer(egress bool) netip.Addr {
	if egress {
		return p.dst.Addr()
	}
	return p.src.Addr()
}

func (r rule) matches(in *vpc, p packet, egress bool) bool {
	switch port := int(p.dst.Port()); {
	case r.egress != egress:
		return false
	case r.protocol == all:
	case r.protocol != p.protocol, p.hasPorts() && (port < r.from || port > r.to),
		!p.hasPorts() && r.from != all && r.from != p.icmpType():
		return false
	}
	if r.group == nil {
		return contains(r.blocks, p.peer(egress))
	}
	// A rule that names a group of a VPC that is no longer peered is stale.
	peered := slices.ContainsFunc(in.peerings, func(x *peering) bool { return x.active && x.other(in) == r.group.vpc })
	return (peered || r.group.vpc == in) && slices.ContainsFunc(r.group.vpc.nics, func(n *nic) bool {
		return n.has(p.peer(egress)) && slices.Contains(n.groups, r.group)
	})
}

// targetFor returns the target of the most specific route, or local. A route of its own precedes a prefix list.
func (s *subnet) targetFor(a netip.Addr) (target any, local bool) {
	best := -1
	for _, r := range append([]route{{blocks: s.vpc.blocks[:]}}, s.routes...) {
		for _, b := range r.blocks {
			if b.Contains(a) && (b.Bits() > best || b.Bits() == best && !r.byList) {
				best, target, local = b.Bits(), r.target, r.target == nil
			}
		}
	}
	return target, local || contains(s.blocks[:], a)
}

// record is a line of a flow log, for one packet.
type record struct {
	nic              string
	egress, rejected bool
	packet           packet // its outline, without reply
}

func (r record) String() string {
	return fmt.Sprintf("%s egress=%t rejected=%t %s", r.nic, r.egress, r.rejected, r.packet)
}

// journey is the fate of a packet.
type journey struct {
	vpcs    []*vpc
	request *journey // of a reply
	packet  packet   // as it is at the end

	delivered bool
	receiver  *nic     // nil is the internet
	undefined bool     // the packet loops, or is a reply that meets an interface which has not seen the request
	steps     []string // the kinds of rules that it has met; the last one has dropped a packet that is not delivered
	records   []record
	visited   map[*nic]netip.AddrPort // with the source that the packet had there
}

// predict returns the fate of a packet from an interface, or from the internet if from is nil.
func predict(vpcs []*vpc, from *nic, p packet, request *journey) *journey {
	j := &journey{vpcs: vpcs, request: request, packet: p, visited: map[*nic]netip.AddrPort{from: p.src}}
	if from == nil {
		j.crossInternet()
	} else {
		j.leave(from)
	}
	return j
}

func (j *journey) step(kind string) { j.steps = append(j.steps, kind) }

// filter applies the ACL of an interface's subnet, which is stateless, and its groups, which let replies pass.
func (j *journey) filter(n *nic, egress bool) bool {
	p, s, rejectedBy := j.packet, n.subnet, ""
	matches := func(r rule) bool { return r.matches(s.vpc, p, egress) }
	if n.gateway == "" && !p.reply {
		var rules []rule
		for _, g := range n.groups {
			rules = append(rules, g.rules...)
		}
		if k := slices.IndexFunc(rules, matches); k < 0 {
			rejectedBy = "group"
		} else if rules[k].group != nil {
			j.step("member")
		}
	}
	if k := slices.IndexFunc(s.acl, matches); !contains(s.blocks[:], p.peer(egress)) && (k < 0 || s.acl[k].deny) {
		rejectedBy += "ACL"
	}
	p.reply = false
	j.records = append(j.records, record{n.id, egress, rejectedBy != "", p.outline()})
	if rejectedBy != "" {
		j.step(fmt.Sprintf("%s, egress=%t", rejectedBy, egress))
	}
	return rejectedBy == ""
}

func (j *journey) leave(n *nic) {
	src, dst, v := j.packet.src.Addr(), j.packet.dst.Addr(), n.subnet.vpc
	if !n.has(src) && !n.noCheck {
		j.step("source check")
		return
	}
	target, local := n.subnet.targetFor(dst)
	var into *vpc
	if x, ok := target.(*peering); local {
		into = v
	} else if ok && x.active {
		j.step("peering")
		into = x.other(v)
	}
	if into != nil && into.running(dst) == nil { // Here, such a packet leaves no record.
		j.step("no receiver")
		return
	}
	allowed := j.filter(n, true)
	hop, _ := target.(*nic)
	if contains(v.blocks[:], dst) && v.running(dst) == nil && (hop == nil || hop.stopped || !hop.noCheck) {
		j.records = j.records[:len(j.records)-1] // nor does such a packet on a route that leads nowhere
	}
	if !allowed {
		return
	}
	switch {
	case local:
		j.enter(v.running(dst))
	case hop != nil && !hop.stopped && hop.noCheck:
		j.enter(hop)
	case hop != nil && !hop.stopped:
		j.step("destination check")
	case target == nil:
		j.step("no route")
	case into == nil && target != internetGateway{} && target != egressOnlyGateway{}:
		j.step("blackhole")
	case !n.has(src): // Here, this holds for peerings too.
		j.step("foreign source")
	case into != nil:
		j.enter(into.running(dst))
	case src.Is6():
		j.step(fmt.Sprintf("%T", target))
		j.crossInternet()
	case src == n.primary() && n.public.IsValid():
		j.step("public source")
		j.packet.src = netip.AddrPortFrom(n.public, j.packet.src.Port())
		j.crossInternet()
	default:
		j.step("no public address")
	}
}

func (j *journey) crossInternet() {
	p := &j.packet
	for _, v := range j.vpcs {
		for _, n := range v.nics {
			var open bool
			// Here, a subnet that cannot reply by the internet gateway does not get the request either.
			switch dst := p.dst.Addr(); {
			case dst == n.public:
				p.dst = netip.AddrPortFrom(n.primary(), p.dst.Port())
				open = slices.ContainsFunc(n.subnet.routes, func(r route) bool {
					return r.target == internetGateway{} && r.blocks[0].Addr().Is4()
				})
			case dst.Is6() && n.has(dst):
				back, _ := n.subnet.targetFor(p.src.Addr())
				open = p.reply || back == internetGateway{}
			default:
				continue
			}
			j.step("inbound")
			if open {
				j.enter(n)
			}
			return
		}
	}
	j.delivered = true
}

func (j *journey) enter(n *nic) {
	p := &j.packet
	j.undefined = j.visited[n].IsValid()
	if p.reply {
		client := j.request.visited[n].Addr()
		if n.gateway != "" && client.IsValid() {
			client = n.primary() // a reply to the public address is known only after the internet gateway
		}
		j.undefined = j.undefined || client != p.dst.Addr()
	}
	if j.undefined {
		return
	}
	j.visited[n] = p.src
	if !j.filter(n, false) {
		return
	}
	switch own := n.has(p.dst.Addr()); {
	case n.gateway == "" && own:
		j.delivered, j.receiver = true, n
		return
	case n.gateway == "":
		j.step("instance")
	case own && !p.reply:
		j.step("unsolicited")
		return
	case p.reply:
		j.step("NAT")
		p.dst = j.request.visited[n]
	default:
		j.step(fmt.Sprint("NAT, public=", n.public.IsValid()))
		p.src = netip.AddrPortFrom(n.primary(), ephemeral)
	}
	j.leave(n)
}
