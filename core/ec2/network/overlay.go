package network

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"strconv"

	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Remote is an interface on another host. Equal values mean the same record on the same host.
type Remote struct {
	Host netip.Addr
	nic  compact
}

// InterfaceVersion identifies the content of an interface.
type InterfaceVersion struct {
	Key      Key
	Revision kv.Index
}

// Interface builds the record of the interface.
func (r *Remote) Interface() *Interface { return r.nic.unpack() }

// Version returns a value that changes whenever the record changes.
func (r *Remote) Version() InterfaceVersion { return InterfaceVersion{r.nic.id, r.nic.rev} }

// HasResourceName reports whether the instance's resource name (the host name containing its id) has a DNS record.
func (r *Remote) HasResourceName() bool {
	at := r.nic.template.Attachment
	return at != nil && (at.ResourceNameA || at.ResourceNameAAAA)
}

// vniDigits returns the last six digits of a VPC's id, which are its VXLAN network identifier.
func vniDigits(vpc string) string { return vpc[max(0, len(vpc)-6):] }

// newOverlayID returns an id for a VPC or a peering whose VNIs are free. The caller must not hold s.mu.
func newOverlayID(ctx context.Context, s *Service, kind ids.Kind) (string, error) {
	for {
		id := ids.New(kind)
		// A VPC uses only d[0].
		d := peeringDigits(id)
		free, err := isFreeVNI(ctx, s, d[0])
		if free && kind == ids.Peering {
			free, err = isFreeVNI(ctx, s, d[1])
		}
		if err != nil || free && d[0] != d[1] {
			return id, err
		}
	}
}

func isFreeVNI(ctx context.Context, s *Service, digits string) (bool, error) {
	// With an index, memory holds only some accounts, so the stored rows must be checked too.
	if s.index != nil {
		if users, err := listed(ctx, s, termVNI+digits); err != nil || len(users) > 0 {
			return false, err
		}
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.mu.state.freeVNI(digits), nil
}

func (st *state) freeVNI(digits string) bool {
	return digits != "000000" && st.withVNI.count(digits)+st.peeringVNIs.count(digits) == 0
}

// peeringDigits returns a peering's two VNIs, as hex digits taken from its id. The requester receives on the first and
// the accepter on the second.
func peeringDigits(id string) [2]string {
	return [2]string{vniDigits(id), vniDigits(id[:max(0, len(id)-6)])}
}

// vni returns the VNI of a VPC, or 0 if an older VPC has the same VNI. That happens to one in 16 million pairs of VPCs
// that were created at the same moment, or by a version without overlays.
func (st *state) vni(v *VPC) int {
	for id := range st.withVNI.ids(vniDigits(v.ID)) {
		if cmp.Or(st.vpcs.get(id).Created.Compare(v.Created), cmp.Compare(id, v.ID)) < 0 {
			return 0
		}
	}
	n, _ := strconv.ParseUint(vniDigits(v.ID), 16, 24) // 0 after an error
	return int(n)
}

// peeringVNI returns the VNIs at which a VPC and its peer receive, or zeros if another VPC or peering uses either.
func (st *state) peeringVNI(p *Peering, vpc string) (own, peer int) {
	var vnis [2]int
	for k, digits := range peeringDigits(p.ID) {
		n, _ := strconv.ParseUint(digits, 16, 24) // 0 after an error
		vnis[k] = int(n)
		// The count includes this peering.
		if n == 0 || st.withVNI.count(digits)+st.peeringVNIs.count(digits) > 1 {
			return 0, 0
		}
	}
	if p.VPC == vpc {
		return vnis[0], vnis[1]
	}
	return vnis[1], vnis[0]
}

// AddRemote adds information about other hosts to d. elsewhere returns the address of the other host that has an
// endpoint (see [Service.DesiredFor]), and hosts returns the address of another host by its id. Both return the zero
// value if there is no such host, and must not call the Service.
func (h HostView) AddRemote(d *Desired, elsewhere func(Key) netip.Addr, hosts func(id string) netip.Addr) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	st := h.mu.state
	// locate leaves Host invalid unless the interface is on another host.
	locate := func(k slot) Remote {
		r := Remote{nic: st.nics.compact(k)}
		switch n := r.nic.template; {
		case n.IsDetaching():
		case n.Attachment != nil:
			r.Host = elsewhere(r.nic.instance)
		default:
			// An unattached interface may belong to a NAT gateway or a load balancer.
			host := orZero(st.nats, n.NATGateway).Host
			if f := st.frontends.get(n.Balancer); f != nil {
				host = f.node(r.Interface().ID).Host
			}
			r.Host = cmp.Or(elsewhere(r.nic.id), hosts(host))
		}
		return r
	}
	d.Public = make(map[netip.Addr]netip.Addr, len(st.nics.routed))
	for k := range st.nics.routed {
		if r := locate(k); r.Host.IsValid() {
			for _, a := range r.nic.routedAddresses() {
				d.Public[a] = r.Host
			}
		}
	}
	remote := func(vpc string) []Remote {
		slots := st.nics.inVPC.of(vpc).slots
		all := make([]Remote, 0, len(slots))
		for _, k := range slots {
			if r := locate(k); r.Host.IsValid() {
				all = append(all, r)
			}
		}
		return all
	}
	for k := range d.VPCs {
		v := &d.VPCs[k]
		if v.VNI = st.vni(v.VPC); v.VNI != 0 {
			v.Remote = remote(v.VPC.ID)
		}
		for k := range v.Peerings {
			p := &v.Peerings[k]
			if p.VNI, p.PeerVNI = st.peeringVNI(p.Peering, v.VPC.ID); p.VNI != 0 {
				// A migrating interface appears on two hosts. Keep the entry for the host recorded in the metadata
				// store.
				all := append(remote(p.Peer.ID), p.Interfaces...)
				slices.SortStableFunc(all, func(a, b Remote) int { return a.nic.compare(b.nic) })
				p.Interfaces = slices.CompactFunc(all, func(a, b Remote) bool { return a.nic.id == b.nic.id })
			}
		}
	}
}

// RoutedAddresses returns the addresses that hosts route to the interface from the outside: its public IPv4 addresses
// and the IPv6 addresses from [Interface.AppendKeys].
func (n *Interface) RoutedAddresses() (all []netip.Addr) {
	if len(n.IPv6)+len(n.Prefixes) > 0 {
		all = slices.DeleteFunc(n.AppendKeys(nil), func(a netip.Addr) bool { return !a.Is6() })
	}
	for _, a := range n.Addresses {
		if a.Public.IsValid() {
			all = append(all, a.Public)
		}
	}
	return all
}

// ReportNATGateways sets ServedBy on each of the host's NAT gateways for whose interface inForce returns true. inForce
// must not call the Service.
func (s *Service) ReportNATGateways(ctx context.Context, host string, inForce func(*Interface) bool) error {
	due := func(st *state) (all []string) {
		for id := range st.natsOn.ids(host) {
			g := st.nats.get(id)
			if g.Host != host || g.ServedBy == host || len(all) == claimsPerCommit {
				continue
			}
			if nic := st.interfaces.get(g.Interface); nic != nil && inForce(nic) {
				all = append(all, id)
			}
		}
		return all
	}
	s.mu.RLock()
	none := len(due(s.mu.state)) == 0
	s.mu.RUnlock()
	if none {
		return nil
	}
	return s.commit(ctx, "network.ReportNATGateways", "", nil, func(tx *Tx) error {
		for _, id := range due(tx.state()) {
			g := *read(tx, tx.state().nats, id)
			g.ServedBy = host
			update(tx, tx.state().nats, id, &g)
		}
		return nil
	})
}
