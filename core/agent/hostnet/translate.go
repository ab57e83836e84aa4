package hostnet

import (
	"net"
	"net/netip"

	"github.com/aureole-cloud/aureole/core/network"
	"github.com/aureole-cloud/aureole/netfw"
)

// translate converts the desired network of a VPC to a netfw.Network. For unchanged records it uses the results in old
// again.
func (h *Network) translate(d *network.DesiredVPC, old *appliedVPC) netfw.Network {
	n := netfw.Network{ID: d.VPC.ID, Account: d.VPC.Account, Domain: h.cfg.Network.PrivateDomain(),
		NoDNS: !d.VPC.DNSSupport,
		ACLs:  map[string]netfw.ACL{}}
	n.CIDRs = d.VPC.Blocks()
	n.Routes = make(map[string]netfw.RouteTable, len(d.Subnets))
	for _, s := range d.Subnets {
		n.Subnets = append(n.Subnets, netfw.Subnet{ID: s.Subnet.ID, CIDR: s.Subnet.CIDR})
		n.Routes[s.Subnet.ID] = translateRoutes(s.Routes)
		if s.ACL != nil && !s.ACL.AllowsAll() {
			n.ACLs[s.Subnet.ID] = translateACL(s.ACL)
		}
	}
	appliedInterfaces, appliedGroups := old.lastApplied(d)
	local := make(map[netip.Addr]bool, len(d.Interfaces))
	n.Interfaces = make([]netfw.Interface, 0, len(d.Interfaces))
	for _, e := range d.Interfaces {
		i, ok := appliedInterfaces[e]
		if !ok {
			i = new(h.translateInterface(e, d.VPC))
		}
		for _, ad := range i.Addresses {
			local[ad.IP] = true
		}
		addResourceName(&n, e)
		n.Interfaces = append(n.Interfaces, *i)
	}
	h.translateRemote(&n, d, old)
	for _, g := range d.Groups {
		out := netfw.Group{ID: g.Group.ID}
		if applied, ok := appliedGroups[g.Group]; ok {
			out.Ingress, out.Egress = applied.Ingress, applied.Egress
		} else {
			for _, r := range g.Group.Rules {
				rule := netfw.Rule{Protocol: r.Protocol, From: r.From, To: r.To, CIDR: r.CIDR, Group: r.Group}
				if r.Egress {
					out.Egress = append(out.Egress, rule)
				} else {
					out.Ingress = append(out.Ingress, rule)
				}
			}
		}
		for _, m := range g.Members {
			if !local[m] {
				out.Remote = append(out.Remote, m)
			}
		}
		n.Groups = append(n.Groups, out)
	}
	return n
}

// translateRoutes converts the routes of a subnet. A route to a kind of target that the host does not know is a
// blackhole.
func translateRoutes(routes []network.DesiredRoute) netfw.RouteTable {
	table := make(netfw.RouteTable, len(routes))
	for k, r := range routes {
		table[k] = netfw.Route{Destination: r.Destination, Target: netfw.Target{ID: r.Target}}
		if r.Kind == network.TargetInternetGateway {
			table[k].Target.Kind = netfw.InternetGateway
		}
	}
	return table
}

func translateACL(acl *network.ACL) (out netfw.ACL) {
	for _, e := range acl.Entries {
		if !e.CIDR.Addr().Is4() {
			continue
		}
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
	if e.Attachment != nil && e.Attachment.ResourceNameA {
		n.Records = append(n.Records,
			netfw.Record{Name: e.Attachment.Instance + "." + n.Domain, Addresses: []netip.Addr{e.Addresses[0].Private}})
	}
}

// lastApplied returns what translate made of the records in v. It leaves out the interfaces if the VPC or one of its
// subnets has changed, because interfaces depend on them.
func (v *appliedVPC) lastApplied(
	d *network.DesiredVPC,
) (map[*network.Interface]*netfw.Interface, map[*network.Group]*netfw.Group) {
	if v == nil {
		return nil, nil
	}
	var interfaces map[*network.Interface]*netfw.Interface
	if v.desired.SameShape(d) {
		interfaces = make(map[*network.Interface]*netfw.Interface, len(v.desired.Interfaces))
		for k, e := range v.desired.Interfaces {
			interfaces[e] = &v.network.Interfaces[k]
		}
	}
	groups := make(map[*network.Group]*netfw.Group, len(v.desired.Groups))
	for k := range v.desired.Groups {
		groups[v.desired.Groups[k].Group] = &v.network.Groups[k]
	}
	return interfaces, groups
}

func (h *Network) translateInterface(e *network.Interface, v *network.VPC) netfw.Interface {
	mac, err := net.ParseMAC(e.MAC)
	if err != nil {
		h.log.Error("an interface has a bad MAC", "interface", e.ID, "mac", e.MAC) // Apply refuses it
	}
	i := netfw.Interface{ID: e.ID, MAC: mac, Subnet: e.Subnet, Groups: e.Groups, AnySource: !e.SourceDestCheck}
	if e.Attachment != nil {
		if i.Instance = e.Attachment.Instance; e.Attachment.ResourceName {
			i.Hostname = i.Instance
		}
	}
	for _, ad := range e.Addresses {
		out := netfw.Address{IP: ad.Private, Name: h.cfg.Network.PrivateName(ad.Private)}
		if ad.Public.IsValid() {
			out.Public = ad.Public
			if name := h.cfg.Network.PublicName(v, ad.Public); name != ad.Public.String() { // DNS has no such name
				out.PublicName = name
			}
		}
		i.Addresses = append(i.Addresses, out)
	}
	return i
}

// translateRemote adds the interfaces on other hosts to n. Those that are on this host too are migrating, and their
// packets go to the host that the store names.
func (h *Network) translateRemote(n *netfw.Network, d *network.DesiredVPC, old *appliedVPC) {
	if n.VNI = d.VNI; n.VNI == 0 {
		return
	}
	applied := map[*network.Interface][]netfw.Address{}
	if old != nil && old.desired.SameShape(d) {
		for k, r := range old.desired.Remote {
			applied[r.Interface] = old.network.Remote[k].Addresses
		}
	}
	local := make(map[string]*netfw.Interface, len(n.Interfaces))
	for k := range n.Interfaces {
		n.Interfaces[k].Standby = false
		local[n.Interfaces[k].ID] = &n.Interfaces[k]
	}
	for _, r := range d.Remote {
		e := r.Interface
		addresses, ok := applied[e]
		if !ok {
			addresses = h.translateInterface(e, d.VPC).Addresses
		}
		n.Remote = append(n.Remote, netfw.Remote{ID: e.ID, Host: r.Host, Addresses: addresses,
			AnySource: !e.SourceDestCheck})
		if i := local[e.ID]; i != nil {
			i.Standby = true
		} else {
			addResourceName(n, e)
		}
	}
}
