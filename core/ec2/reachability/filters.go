package reachability

import (
	"cmp"
	"net/netip"

	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/netfw"
)

// finalEntry is the rule number of the implicit IPv4 deny that ends every network ACL. The IPv6 deny has the next
// number.
const finalEntry = 32767

func (h *Header) hasPorts() bool { return h.Protocol == netfw.TCP || h.Protocol == netfw.UDP }

func (h *Header) isICMP() bool { return h.Protocol == netfw.ICMP || h.Protocol == netfw.ICMPv6 }

func (h *Header) peer(egress bool) netip.Addr {
	if egress {
		return h.Dst
	}
	return h.Src
}

// match splits destination ports into those that a rule matches and the rest. It ignores the rule's peer.
func (h *Header) match(r netfw.Rule, ports Ports) (matched, others Ports) {
	switch {
	// All ports match. For ICMP, below, From and To are the type and the code.
	case r.Protocol == netfw.Any:
	case r.Protocol != h.Protocol,
		h.isICMP() && (r.From != netfw.Any && r.From != h.ICMPType || r.To != netfw.Any && r.To != h.ICMPCode):
		return nil, ports
	case h.hasPorts():
		return ports.Split(PortRange{r.From, r.To})
	}
	return ports, nil
}

// narrow removes the denied ports from the packet header, and appends hop to the path.
func (w *walk) narrow(hop Hop, denied []PortRange) bool {
	w.header.DstPorts, w.path.Partial = w.header.DstPorts.without(denied), w.path.Partial || len(denied) > 0
	w.pass(hop)
	return true
}

// passGroups applies the security groups of an interface, and reports whether they allow any of the traffic.
func (w *walk) passGroups(n *nic, egress bool) bool {
	// NAT gateways have no security groups.
	if n.NATGateway {
		return true
	}
	// Security groups are stateful: replies always pass.
	if w.isReplyAt(n) {
		return w.narrow(n.hop(n.Groups[0], egress), nil)
	}
	// left holds the ports that no rule has matched yet. hop.ID stays empty until one matches.
	hop, peer, left := n.hop("", egress), w.header.peer(egress), w.header.DstPorts
	for _, id := range n.Groups {
		position := n.vpc.groups[id]
		rules := n.vpc.Network.Groups[position].Ingress
		if egress {
			rules = n.vpc.Network.Groups[position].Egress
		}
		for k, r := range rules {
			if !r.CIDR.Contains(peer) && (r.Group == "" || !n.vpc.isMember(r.Group, peer)) {
				continue
			}
			var matched Ports
			if matched, left = w.header.match(r, left); matched != nil && hop.ID == "" {
				// The stored group lists both directions together, so count only the rules of this one.
				hop.ID, hop.Rule = id, nth(n.vpc.Desired.Groups[position].Rules, k,
					func(r *network.Rule) bool { return r.Egress == egress })
			}
		}
	}
	if hop.ID == "" {
		hop.ID, hop.Groups = n.ID, n.Groups
		w.drop(GroupsMismatch, hop)
		return false
	}
	return w.narrow(hop, left)
}

// passACL applies the ACL of an interface's subnet, and reports whether it allows any of the traffic.
func (w *walk) passACL(n *nic, egress bool) bool {
	peer, left := w.header.peer(egress), w.header.DstPorts
	// ACLs do not apply within a subnet.
	if n.inSubnet(peer) {
		return true
	}
	hop := n.hop(n.vpc.Network.Subnets[n.subnet].ACL, egress)
	entries := n.vpc.Network.ACLs[hop.ID].Ingress
	if egress {
		entries = n.vpc.Network.ACLs[hop.ID].Egress
	}
	var denied []PortRange
	var denying *network.ACLEntry
	for k, e := range entries {
		if !e.CIDR.Contains(peer) {
			continue
		}
		var matched Ports
		if matched, left = w.header.match(e.Rule, left); matched == nil {
			continue
		}
		record := nth(n.vpc.Desired.Subnets[n.subnet].ACL.Entries, k,
			func(e *network.ACLEntry) bool { return e.Egress == egress })
		if e.Allow {
			hop.Entry = cmp.Or(hop.Entry, record)
		} else {
			denied, denying = append(denied, matched...), cmp.Or(denying, record)
		}
	}
	if hop.Entry != nil {
		return w.narrow(hop, append(denied, left...))
	}
	final := &network.ACLEntry{Number: finalEntry, Egress: egress, Protocol: network.Any,
		CIDR: netip.PrefixFrom(peer, 0).Masked()}
	if peer.Is6() {
		final.Number++
	}
	hop.Entry = cmp.Or(denying, final)
	w.drop(ACLRestriction, hop)
	return false
}

// nth returns the element that has position n, from 0, among those that match.
func nth[T any](all []T, n int, match func(*T) bool) *T {
	for k := range all {
		if match(&all[k]) {
			if n--; n < 0 {
				return &all[k]
			}
		}
	}
	return nil
}
