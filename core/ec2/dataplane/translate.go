// Package dataplane converts the records of a VPC to the rules and routes that netfw gives to the kernel.
//
// It guarantees that hosts and reachability analysis work from the same rules. It needs the desired state from
// core/ec2/network. It must not depend on the metadata store or the kernel.
package dataplane

import (
	"cmp"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/netfw"
)

// Plan is a VPC's configuration for netfw (the host's network data plane), together with the records it was translated
// from. Subnets, interfaces, peerings, groups, rules and routes have the same indexes in Network as in Desired, and ACL
// entries keep their order.
type Plan struct {
	Desired network.DesiredVPC // without Remote
	Network netfw.Network

	remote []network.InterfaceVersion // versions of Network.Remote
}

// Matches reports whether the plan was made from the same records as d.
func (p *Plan) Matches(d *network.DesiredVPC) bool {
	rest := *d
	rest.Remote = nil
	return p.Desired.Same(&rest) && p.hasRemote(d.Remote)
}

func (p *Plan) hasRemote(all []network.Remote) bool {
	same := len(all) == len(p.remote)
	for k := 0; same && k < len(all); k++ {
		same = all[k].Version() == p.remote[k] && all[k].Host == p.Network.Remote[k].Host
	}
	return same
}

// natGroup is the implicit security group of NAT gateways, and of network load balancers without security groups. It
// allows everything, and is listed after the VPC's own groups.
const natGroup = "nat-gateways"

// Translate converts the desired network of a VPC. For unchanged records it reuses the results in old, which may be
// nil. Records are never changed, only replaced, so equal pointers mean equal content.
func Translate(nets *network.Service, d *network.DesiredVPC, old *Plan) *Plan {
	p := &Plan{Desired: *d, Network: netfw.Network{
		ID: d.VPC.ID, Account: d.VPC.Account, Domain: nets.PrivateDomain(), NoDNS: !d.VPC.DNSSupport, VNI: d.VNI,
		CIDRs: d.VPC.Blocks(), ACLs: map[string]netfw.ACL{}, Routes: map[string]netfw.RouteTable{},
		DHCP: translateDHCP(d.DHCP), InterfaceEndpoint: d.InterfaceEndpoint, Endpoints: d.Endpoints,
	}}
	for _, a := range slices.SortedFunc(maps.Keys(d.Endpoints), netip.Addr.Compare) {
		p.Network.Records = append(p.Network.Records,
			netfw.Record{Name: d.Endpoints[a] + network.EndpointDomain, Addresses: []netip.Addr{a}})
	}
	for _, c := range d.VPC.IPv6 {
		p.Network.CIDRs = append(p.Network.CIDRs, c.CIDR)
	}
	if old == nil || old.Desired.VPC != d.VPC {
		old = &Plan{}
	}
	p.addSubnets()
	p.addInterfaces(nets, old)
	p.addRemote(nets, old)
	p.addPeerings(nets, old)
	p.addGroups(old)
	return p
}

func (p *Plan) addSubnets() {
	n := &p.Network
	for _, s := range p.Desired.Subnets {
		out := netfw.Subnet{ID: s.Subnet.ID, CIDR: s.Subnet.CIDR, ACL: s.Subnet.ACL, RouteTable: s.Table}
		if s.Subnet.IPv6 != nil {
			out.IPv6, out.DNS64 = s.Subnet.IPv6.CIDR, s.Subnet.DNS64
		}
		if _, done := n.Routes[s.Table]; !done {
			n.Routes[s.Table] = translateRoutes(s.Routes)
		}
		if _, done := n.ACLs[out.ACL]; !done {
			n.ACLs[out.ACL] = translateACL(cmp.Or(s.ACL, &network.ACL{}))
		}
		n.Subnets = append(n.Subnets, out)
	}
}

func (p *Plan) addInterfaces(nets *network.Service, old *Plan) {
	known := make(map[*network.Interface]*netfw.Interface, len(old.Desired.Interfaces))
	for k, e := range old.Desired.Interfaces {
		known[e] = &old.Network.Interfaces[k]
	}
	n := &p.Network
	n.Interfaces = make([]netfw.Interface, len(p.Desired.Interfaces))
	for k, e := range p.Desired.Interfaces {
		if i, ok := known[e]; ok {
			n.Interfaces[k] = *i
			// addRemote sets Standby again if the interface is still migrating.
			n.Interfaces[k].Standby = false
		} else {
			n.Interfaces[k] = translateInterface(nets, e, p.Desired.VPC)
		}
		n.Interfaces[k].FlowLog = slices.ContainsFunc(p.Desired.FlowLogs,
			func(l *network.FlowLog) bool { return l.Covers(e) })
		addResourceName(n, e)
	}
}

// addRemote adds the interfaces on other hosts. Those that are on this host too are migrating, and their packets go to
// the host that the metadata store names.
func (p *Plan) addRemote(nets *network.Service, old *Plan) {
	n, all := &p.Network, p.Desired.Remote
	p.Desired.Remote, p.remote, n.Remote = nil, old.remote, old.Network.Remote
	if !old.hasRemote(all) {
		p.remote, n.Remote = make([]network.InterfaceVersion, len(all)), make([]netfw.Remote, len(all))
		// Both lists are sorted by key. Walk them together to reuse unchanged translations.
		for k, at := 0, 0; k < len(all); k++ {
			p.remote[k] = all[k].Version()
			for at < len(old.remote) && old.remote[at].Key < p.remote[k].Key {
				at++
			}
			if at < len(old.remote) && old.remote[at] == p.remote[k] {
				n.Remote[k] = old.Network.Remote[at]
			} else {
				n.Remote[k] = translateRemote(nets, all[k].Interface(), p.Desired.VPC)
			}
			n.Remote[k].Host = all[k].Host
		}
	}
	for k, at := 0, 0; k < len(all); k++ {
		for at < len(n.Interfaces) && n.Interfaces[at].ID < n.Remote[k].ID {
			at++
		}
		if at < len(n.Interfaces) && n.Interfaces[at].ID == n.Remote[k].ID {
			n.Interfaces[at].Standby = true
		} else if all[k].HasResourceName() {
			addResourceName(n, all[k].Interface())
		}
	}
}

// translateRemote converts an interface of the same VPC on another host. The result keeps no part of e in memory.
func translateRemote(nets *network.Service, e *network.Interface, v *network.VPC) netfw.Remote {
	addresses := translateAddresses(nets, e, v)
	for k := range addresses {
		addresses[k].Name = "" // the default is the same name
	}
	return netfw.Remote{
		ID: strings.Clone(e.ID), Addresses: addresses, AnySource: !e.SourceDestCheck,
		NATGateway: e.NATGateway != "", Balancer: e.OfNetworkBalancer(),
	}
}

func (p *Plan) addPeerings(nets *network.Service, old *Plan) {
	for _, d := range p.Desired.Peerings {
		if k := slices.IndexFunc(old.Desired.Peerings, d.Same); k >= 0 {
			p.Network.Peerings = append(p.Network.Peerings, old.Network.Peerings[k])
			continue
		}
		var named *network.VPC // nil omits the public names
		// Use the DNS resolution option of the peer's side, which may be the requester or the accepter.
		if d.Peer.ID == d.Peering.VPC && d.Peering.ResolveDNS || d.Peer.ID != d.Peering.VPC &&
			d.Peering.PeerResolveDNS {
			named = d.Peer
		}
		out := netfw.Peering{ID: d.Peering.ID, Network: d.Peer.ID, VNI: d.VNI, PeerVNI: d.PeerVNI}
		for _, r := range d.Interfaces {
			e := r.Interface()
			out.Interfaces = append(out.Interfaces,
				netfw.Remote{ID: strings.Clone(e.ID), Host: r.Host, Addresses: translateAddresses(nets, e, named)})
		}
		p.Network.Peerings = append(p.Network.Peerings, out)
	}
}

func (p *Plan) addGroups(old *Plan) {
	n := &p.Network
	local, gateways := make(map[netip.Addr]bool, len(n.Interfaces)), false
	for _, i := range n.Interfaces {
		gateways = gateways || slices.Contains(i.Groups, natGroup)
		for _, a := range i.Addresses {
			local[a.IP] = true
		}
	}
	for _, g := range p.Desired.Groups {
		out := netfw.Group{ID: g.Group.ID, Peered: g.Group.VPC != n.ID}
		if k, ok := old.findGroup(out.ID); ok && slices.Equal(old.Desired.Groups[k].Rules, g.Rules) {
			out.Ingress, out.Egress = old.Network.Groups[k].Ingress, old.Network.Groups[k].Egress
		} else {
			out.Ingress, out.Egress = translateRules(g.Rules)
		}
		for k, m := range g.Members {
			if !local[m] {
				out.Remote = append(slices.Grow(out.Remote, len(g.Members)-k), m)
			}
		}
		n.Groups = append(n.Groups, out)
	}
	if gateways {
		all := []netfw.Rule{
			{Protocol: netfw.Any, CIDR: netip.PrefixFrom(netip.IPv4Unspecified(), 0)},
			{Protocol: netfw.Any, CIDR: netip.PrefixFrom(netip.IPv6Unspecified(), 0)},
		}
		n.Groups = append(n.Groups, netfw.Group{ID: natGroup, Ingress: all, Egress: all})
	}
}

func (p *Plan) findGroup(id string) (int, bool) {
	return slices.BinarySearchFunc(p.Desired.Groups, id, func(g network.DesiredGroup, id string) int {
		return strings.Compare(g.Group.ID, id)
	})
}

// addNamedGroups adds the groups that the given rules refer to and that the plan lacks, and returns them. Such a group
// has no member on this host.
func (p *Plan) addNamedGroups(d *network.Delta, rules []network.Rule) (added []netfw.Group) {
	for _, r := range rules {
		k, found := p.findGroup(r.Group)
		if r.Group == "" || found {
			continue
		}
		if g, ok := d.NamedGroup(&p.Desired, r.Group); ok {
			out := netfw.Group{ID: r.Group, Peered: g.Group.VPC != p.Network.ID, Remote: g.Members}
			out.Ingress, out.Egress = translateRules(g.Rules)
			p.Desired.Groups = slices.Insert(p.Desired.Groups, k, g)
			p.Network.Groups, added = slices.Insert(p.Network.Groups, k, out), append(added, out)
		}
	}
	return added
}

// Update applies the relevant parts of a Delta to the plan, and returns them for netfw.
func (p *Plan) Update(d *network.Delta) netfw.Delta {
	out := netfw.Delta{ACLs: map[string]netfw.ACL{}, Routes: map[string]netfw.RouteTable{}}
	var rules []network.Rule
	for _, g := range d.Groups {
		k, ok := p.findGroup(g.Group.ID)
		if !ok {
			continue
		}
		rules = append(rules, g.Rules...)
		have, translated := &p.Desired.Groups[k], &p.Network.Groups[k]
		have.Group, have.Rules = g.Group, g.Rules
		translated.Ingress, translated.Egress = translateRules(g.Rules)
		out.Groups = append(out.Groups, *translated)
	}
	out.Groups = append(p.addNamedGroups(d, rules), out.Groups...)
	for k := range p.Desired.Subnets {
		s := &p.Desired.Subnets[k]
		if routes, ok := d.Routes[s.Table]; ok {
			s.Routes = routes
			if out.Routes[s.Table] == nil {
				out.Routes[s.Table] = translateRoutes(routes)
			}
		}
		for _, acl := range d.ACLs {
			if acl.ID == s.Subnet.ACL {
				s.ACL, out.ACLs[acl.ID] = acl, translateACL(acl)
			}
		}
	}
	maps.Copy(p.Network.ACLs, out.ACLs)
	maps.Copy(p.Network.Routes, out.Routes)
	return out
}

// translateDHCP converts a set of options, whose values core/ec2/network has checked. A nil set has no options.
func translateDHCP(set *network.DHCPOptions) *netfw.DHCPOptions {
	out := new(netfw.DHCPOptions)
	for _, o := range cmp.Or(set, &network.DHCPOptions{}).Options {
		for _, value := range o.Values {
			server, _ := netip.ParseAddr(value) // the zero value for network.ProvidedDNS
			number, _ := strconv.Atoi(value)
			switch o.Key {
			case "domain-name":
				out.Domains = strings.Fields(value)
			case "domain-name-servers":
				out.DNS = append(out.DNS, server)
			case "ntp-servers":
				out.NTP = append(out.NTP, server)
			case "netbios-name-servers":
				out.NetBIOS = append(out.NetBIOS, server)
			case "netbios-node-type":
				out.NetBIOSNodeType = uint8(number)
			case "ipv6-address-preferred-lease-time":
				out.PreferredLifetime = time.Duration(number) * time.Second
			}
		}
	}
	return out
}

func translateRules(rules []network.Rule) (ingress, egress []netfw.Rule) {
	for _, r := range rules {
		rule := netfw.Rule{Protocol: r.Protocol, From: r.From, To: r.To, CIDR: r.CIDR, Group: r.Group}
		if r.Egress {
			egress = append(egress, rule)
		} else {
			ingress = append(ingress, rule)
		}
	}
	return ingress, egress
}

func translateRoutes(routes []network.DesiredRoute) netfw.RouteTable {
	table := make(netfw.RouteTable, len(routes))
	for k, r := range routes {
		// Other kinds keep the zero Kind, which is a blackhole.
		target := netfw.Target{ID: r.Target}
		switch r.Kind {
		case network.TargetInternetGateway:
			target.Kind = netfw.InternetGateway
		case network.TargetEgressOnlyGateway:
			target.Kind = netfw.EgressOnlyGateway
		case network.TargetInterface:
			target = netfw.Target{Kind: netfw.NextHop, ID: r.Interface}
		case network.TargetPeering:
			target.Kind = netfw.PeeredNetwork
		case network.TargetEndpoint:
			target.Kind = netfw.GatewayEndpoint
		}
		table[k] = netfw.Route{Destination: r.Destination, Target: target}
	}
	return table
}

func translateACL(acl *network.ACL) (out netfw.ACL) {
	for _, e := range acl.Entries {
		entry := netfw.ACLEntry{Allow: e.Allow,
			Rule: netfw.Rule{Protocol: e.Protocol, From: e.From, To: e.To, CIDR: e.CIDR}}
		if e.Protocol == network.ICMP || e.Protocol == network.ICMPv6 {
			entry.From, entry.To = e.ICMPType, e.ICMPCode
		}
		if e.Egress {
			out.Egress = append(out.Egress, entry)
		} else {
			out.Ingress = append(out.Ingress, entry)
		}
	}
	return out
}

// addResourceName adds to the resolver the name that contains the id of an interface's instance, if that name is
// enabled.
func addResourceName(n *netfw.Network, e *network.Interface) {
	at := e.Attachment
	var addresses []netip.Addr
	if at != nil && at.ResourceNameA {
		addresses = append(addresses, e.Addresses[0].Private)
	}
	if at != nil && at.ResourceNameAAAA && len(e.IPv6) > 0 {
		addresses = append(addresses, e.IPv6[0])
	}
	if addresses != nil {
		n.Records = append(n.Records, netfw.Record{Name: at.Instance + "." + n.Domain, Addresses: addresses})
	}
}

func translateInterface(nets *network.Service, e *network.Interface, v *network.VPC) netfw.Interface {
	mac, _ := net.ParseMAC(e.MAC) // Apply refuses an interface without one
	i := netfw.Interface{ID: e.ID, MAC: mac, Subnet: e.Subnet, Groups: e.Groups, AnySource: !e.SourceDestCheck,
		Addresses: translateAddresses(nets, e, v), Timeouts: netfw.Timeouts(e.Tracking.InForce())}
	if e.NATGateway != "" {
		i.NATGateway, i.Instance, i.Groups = true, e.NATGateway, []string{natGroup}
	}
	if e.Balancer != "" {
		i.Balancer, i.Instance = e.Balancer, e.Balancer
		if len(e.Groups) == 0 {
			i.Groups = []string{natGroup}
		}
	}
	if e.Attachment != nil {
		i.Mbps = e.Attachment.Mbps
		i.Instance = e.Attachment.Instance
		if e.Attachment.ResourceName {
			i.Hostname = i.Instance
		}
	}
	return i
}

func translateAddresses(nets *network.Service, e *network.Interface, v *network.VPC) (all []netfw.Address) {
	for k, a := range e.AppendKeys(nil) {
		// An IPv6 address is its own public address.
		out := netfw.Address{IP: a, Public: a}
		if a.Is4() {
			out = netfw.Address{IP: a, Name: nets.PrivateName(a)}
		}
		// AppendKeys lists e.Addresses first.
		if k < len(e.Addresses) {
			out.Public = e.Addresses[k].Public
			// Skip a name that is just the address.
			if name := nets.PublicName(v, out.Public); name != out.Public.String() {
				out.PublicName = name
			}
		}
		all = append(all, out)
	}
	return all
}
