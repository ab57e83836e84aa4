package reachability

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/dataplane"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/netfw"
)

func invalid(msg string, args ...any) error {
	return errs.New(errs.Invalid, network.InvalidValue, msg, args...)
}

// check returns an error if a query contradicts itself.
func (q *Query) check() error {
	combination := func(msg string) error { return errs.New(errs.Invalid, network.InvalidCombination, "%s", msg) }
	_, dst := q.addresses()
	switch {
	case q.AtSource != Filter{} && (q.SourceIP.IsValid() || q.Port != nil):
		return combination("FilterAtSource cannot be used with SourceIp or DestinationPort.")
	case q.AtDestination != Filter{} && q.DestinationIP.IsValid():
		return combination("FilterAtDestination cannot be used with DestinationIp.")
	case q.Destination == "" && !dst.IsValid():
		return errs.New(errs.Invalid, "MissingParameter",
			"The request must contain Destination or a destination address.")
	case q.Source == q.Destination:
		return invalid("Source and Destination must differ.")
	}
	for _, r := range []*PortRange{
		q.AtSource.SrcPorts, q.AtSource.DstPorts, q.AtDestination.SrcPorts, q.AtDestination.DstPorts,
	} {
		if r != nil && r.From > r.To {
			return invalid("The port range from %d to %d is invalid.", r.From, r.To)
		}
	}
	return nil
}

// addresses returns the addresses that the query gives for its two ends. Either may be the zero value.
func (q *Query) addresses() (src, dst netip.Addr) {
	return cmp.Or(q.SourceIP, q.AtSource.Src), cmp.Or(q.AtSource.Dst, q.DestinationIP, q.AtDestination.Dst)
}

// terminal is the source or the destination of a query. The zero value is a destination that is only an address.
type terminal struct {
	id         string
	kind       ids.Kind
	interfaces []*network.Interface
	vpcs       []string // empty if the resource is detached or no longer active
}

func (t *terminal) isGateway() bool {
	return t.kind == ids.InternetGateway || t.kind == ids.Peering || t.kind == ids.VPCEndpoint
}

// terminal looks up a resource of an account. Unless addr is the zero value, an instance or interface must have it.
func (s *Service) terminal(
	ctx context.Context, nets *network.Account, account, id string, addr netip.Addr,
) (terminal, error) {
	kind, _ := ids.KindOf(id)
	t, found := terminal{id: id, kind: kind}, false
	switch kind {
	case ids.Instance:
		if _, err := s.cfg.Instance(ctx, account, id); err != nil {
			return t, err
		}
		t.interfaces, found = nets.AttachedTo(id), true
	case ids.NetworkInterface:
		if n := nets.Interface(id); n != nil {
			t.interfaces, found = append(t.interfaces, n), true
		}
	case ids.InternetGateway:
		for _, g := range nets.Gateways() {
			if g.ID == id {
				// The list is empty if the gateway is detached.
				t.vpcs, found = strings.Fields(g.VPC), true
			}
		}
	case ids.Peering:
		p := nets.Peering(id)
		if found = p != nil; found && p.State == network.PeeringActive {
			t.vpcs = []string{p.VPC, p.PeerVPC}
		}
	case ids.VPCEndpoint:
		if e := nets.Endpoint(id); e != nil && e.Service != "" {
			return t, errs.New(errs.NotImplemented, "", "Paths of interface endpoints cannot be analyzed.")
		} else if e != nil {
			t.vpcs, found = []string{e.VPC}, true
		}
	default:
		return t, invalid("'%s' is not an instance, network interface, internet gateway, VPC peering connection or "+
			"VPC endpoint of this account.", errs.Clip(id))
	}
	if !found {
		return t, ids.NotFound(kind, id)
	}
	if addr.IsValid() && !t.isGateway() {
		if t.interfaces = slices.DeleteFunc(t.interfaces, func(n *network.Interface) bool {
			return !slices.Contains(n.AppendKeys(n.RoutedAddresses()), addr)
		}); len(t.interfaces) == 0 {
			return t, invalid("%s does not have the address %s.", id, addr)
		}
	}
	for _, n := range t.interfaces {
		t.vpcs = append(t.vpcs, n.VPC)
	}
	return t, nil
}

// candidate is an address at a terminal, with its interface if it has one.
type candidate struct {
	iface string
	addr  netip.Addr
}

// candidates returns the addresses to try for a terminal. given may be the zero value. If public is set, public
// addresses are used where interfaces have them.
func (s *search) candidates(t *terminal, given netip.Addr, public bool) (all []candidate) {
	for _, n := range t.interfaces {
		before := len(all)
		for _, a := range n.Addresses {
			switch {
			case given.IsValid() && given != a.Private && given != a.Public:
			// Only a destination is tried at a given public address. A source sends from the private one.
			case a.Public.IsValid() && (public || given == a.Public && t == &s.to):
				all = append(all, candidate{n.ID, a.Public})
			default:
				all = append(all, candidate{n.ID, a.Private})
			}
		}
		if given.IsValid() && len(all) == before {
			all = append(all, candidate{n.ID, given})
		}
	}
	switch {
	case t.interfaces != nil:
		return all
	case given.IsValid():
		return []candidate{{addr: given}}
	case t.kind == ids.VPCEndpoint:
		return []candidate{{addr: netfw.EndpointAddr()}}
	}
	for _, a := range s.addressesBehind(t) {
		all = append(all, candidate{addr: a})
	}
	return all
}

// peerBlocks returns the blocks of the VPC behind a peering of v.
func (v *vpc) peerBlocks(peering string) (all []netip.Prefix) {
	for _, p := range v.Desired.Peerings {
		for _, c := range p.Peer.CIDRs {
			if p.Peering.ID == peering {
				all = append(all, c.CIDR)
			}
		}
	}
	return all
}

// addressesBehind returns one representative address for each range behind a gateway or a peering that the VPC's rules
// and routes treat alike. The members of another account's groups are not among them.
func (s *search) addressesBehind(t *terminal) (all []netip.Addr) {
	n, behind := &s.home.Network, s.home.peerBlocks(t.id)
	excluded := slices.Clone(n.CIDRs)
	if t.kind == ids.InternetGateway {
		behind = []netip.Prefix{netip.MustParsePrefix("0.0.0.0/0")}
		for _, text := range []string{"0.0.0.0/8", "10.0.0.0/8", "100.64.0.0/10", "127.0.0.0/8", "169.254.0.0/16",
			"172.16.0.0/12", "192.168.0.0/16", "224.0.0.0/3"} {
			excluded = append(excluded, netip.MustParsePrefix(text))
		}
	}
	blocks := slices.Concat(behind, excluded)
	for k, g := range n.Groups {
		for _, r := range slices.Concat(g.Ingress, g.Egress) {
			blocks = append(blocks, r.CIDR)
		}
		if g.Peered && s.home.Desired.Groups[k].Group.Account == n.Account {
			all = append(all, g.Remote...)
		}
	}
	for _, acl := range n.ACLs {
		for _, e := range slices.Concat(acl.Ingress, acl.Egress) {
			blocks = append(blocks, e.CIDR)
		}
	}
	for _, table := range n.Routes {
		for _, r := range table {
			blocks = append(blocks, r.Destination)
		}
	}
	// The outcome can change only where a block begins or ends.
	for _, b := range blocks {
		all = append(all, b.Masked().Addr(), after(b))
	}
	all = slices.DeleteFunc(all, func(a netip.Addr) bool {
		return !dataplane.Block(behind, a).IsValid() || dataplane.Block(excluded, a).IsValid()
	})
	slices.SortFunc(all, netip.Addr.Compare)
	return slices.Compact(all)
}

// after returns the first address after a block, or the zero value.
func after(p netip.Prefix) netip.Addr {
	bytes := p.Addr().AsSlice()
	for bit := max(p.Bits(), 0); bit < 8*len(bytes); bit++ {
		bytes[bit/8] |= 0x80 >> (bit % 8)
	}
	last, _ := netip.AddrFromSlice(bytes)
	if !last.IsValid() {
		return last
	}
	return last.Next()
}
