//go:build linux

package netfw

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/netfw/link"
	"github.com/aureole-cloud/aureole/netfw/nft"
)

// peering is an applied Peering. It has a veth pair to the other network on this host, and a VXLAN device to that
// network on other hosts. Both put their routes into the routing table selected by the peering's firewall mark.
type peering struct {
	Peering
	peers []nft.Peer
	// Address -> host; index 0 is the veth pair and 1 the VXLAN device, as in devices.
	routes  [2]map[netip.Addr]netip.Addr
	devices [2]*link.Overlay // nil if they are to be read from the kernel
	routed  bool
}

// peeringLinks returns the names of the veth pair and of the VXLAN device.
func peeringLinks(id string) [2]string {
	return [2]string{nft.PeeringLinks + "l" + tail(id, 11), nft.PeeringLinks + "r" + tail(id, 11)}
}

// setPeerings records the desired peerings, and reports whether they have changed.
func (n *network) setPeerings(want []Peering) (changed bool) {
	next := make(map[string]*peering, len(want))
	for _, w := range want {
		p := n.peerings[w.ID]
		if p == nil || p.Network != w.Network || p.VNI != w.VNI || p.PeerVNI != w.PeerVNI {
			p, changed = newPeering(w), true
		} else if !slices.EqualFunc(p.Interfaces, w.Interfaces, Remote.equal) {
			p, changed = newPeering(w), true
			p.devices = n.peerings[w.ID].devices
		}
		next[w.ID] = p
	}
	for id := range n.peerings {
		if next[id] == nil {
			changed, n.peeringsPruned = true, false
		}
	}
	n.peerings = next
	return changed
}

func newPeering(want Peering) *peering {
	p := &peering{Peering: want, routes: [2]map[netip.Addr]netip.Addr{{}, {}}}
	p.Interfaces = cloneRemote(want.Interfaces)
	var behind [2][]Remote
	for _, r := range want.Interfaces {
		k := 1
		// Only an interface's own addresses may cross a peering, even with its source/destination check off.
		r.AnySource = false
		// A zero Host means this host.
		if !r.Host.IsValid() {
			k, r.Host = 0, link.ThisHost()
		}
		behind[k] = append(behind[k], r)
		for _, a := range r.Addresses {
			p.routes[k][a.IP] = r.Host
		}
	}
	for k, name := range peeringLinks(p.ID) {
		p.peers = append(p.peers, peersOf(name, behind[k])...)
	}
	return p
}

// ensurePeerings configures the links and routes of the peerings that have changed, and deletes those of others.
func (n *network) ensurePeerings() (err error) {
	if !n.peeringsPruned {
		err = n.prunePeerings()
		n.peeringsPruned = err == nil
	}
	for _, p := range n.peerings {
		if p.routed {
			continue
		}
		failed := errors.Join(n.routeLocalPeer(p), n.routeRemotePeer(p))
		p.routed = failed == nil
		if failed != nil {
			clear(p.devices[:])
			err = errors.Join(err, fmt.Errorf("%s: %w", p.ID, failed))
		}
	}
	return err
}

func (n *network) prunePeerings() error {
	wanted := map[string]bool{}
	for id, p := range n.peerings {
		names := peeringLinks(id)
		wanted[names[0]], wanted[names[1]] = true, p.VNI != 0
	}
	links, err := link.Links(n.ns)
	for _, l := range links {
		if name := l.Attrs().Name; strings.HasPrefix(name, nft.PeeringLinks) && !wanted[name] {
			err = errors.Join(err, link.DeleteLink(n.ns, name))
		}
	}
	return err
}

// routeLocalPeer sets up the veth pair and the routes to the peer network's interfaces on this host. It keeps a veth
// pair that has no routes, because the other side may have routes on it.
func (n *network) routeLocalPeer(p *peering) error {
	name := peeringLinks(p.ID)[0]
	n.host.namespaces.Lock()
	defer n.host.namespaces.Unlock()
	l, err := link.Find(n.ns, name)
	if err != nil || l == nil && len(p.routes[0]) == 0 {
		return err
	}
	if l == nil || p.devices[0] == nil || p.devices[0].Index() != l.Attrs().Index { // the other side may be new
		other := NamespaceName(n.host.cfg.Prefix, p.Network)
		if p.devices[0], err = n.ns.EnsureLocalPeering(other, name, n.routing.marks[p.ID]); err != nil {
			return err
		}
	}
	return p.devices[0].Route(p.routes[0])
}

func (n *network) routeRemotePeer(p *peering) error {
	u := n.host.underlay.Load()
	if p.VNI == 0 || u == nil {
		return nil
	}
	if p.devices[1] == nil {
		segment := link.Segment{VNI: p.VNI, PeerVNI: p.PeerVNI, Table: n.routing.marks[p.ID]}
		device, err := link.EnsureOverlay(n.ns, peeringLinks(p.ID)[1], "", segment, *u)
		if err != nil {
			return err
		}
		p.devices[1] = device
	}
	return p.devices[1].Route(p.routes[1])
}

// objects returns the routes and neighbour entries that the peering needs in the network's namespace.
func (p *peering) objects() (all []link.Object) {
	for k, name := range peeringLinks(p.ID) {
		for a := range p.routes[k] {
			all = append(all, link.PathTo(name, a)...)
		}
	}
	return all
}

// validPeering reports whether a peering can be applied.
func (n *Network) validPeering(p Peering) bool {
	// The two VNIs are both set or both 0. Remote interfaces need a VNI, and no peer address may lie in this network.
	return validID.MatchString(p.ID) && validID.MatchString(p.Network) && p.Network != n.ID &&
		min(p.VNI, p.PeerVNI) >= 0 && max(p.VNI, p.PeerVNI) <= MaxVNI && (p.VNI == 0) == (p.PeerVNI == 0) &&
		!slices.ContainsFunc(p.Interfaces, func(r Remote) bool {
			return r.Host.IsValid() && (!r.Host.Is4() || p.VNI == 0) ||
				slices.ContainsFunc(r.Addresses, func(a Address) bool { return !a.IP.IsValid() || n.contains(a.IP) })
		})
}
