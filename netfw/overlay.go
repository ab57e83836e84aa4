//go:build linux

package netfw

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/aureole-cloud/aureole/netfw/link"
	"github.com/aureole-cloud/aureole/netfw/nft"
)

// overlay holds the applied state of a network's connection to other hosts.
type overlay struct {
	remote     []Remote
	forwarders map[string]Remote // the entries of remote with AnySource, by id
	peers      []nft.Peer        // remote, converted for the firewall
	device     *link.Overlay     // nil if absent, or if it must be reread from the kernel
	vni        int               // VNI of the device
	routed     bool              // the kernel has the routes to remote
}

// setRemote records the interfaces on other hosts, and reports whether they have changed.
func (o *overlay) setRemote(want []Remote) bool {
	if slices.EqualFunc(o.remote, want, Remote.equal) {
		return false
	}
	o.remote, o.peers, o.forwarders, o.routed = cloneRemote(want), peersOf(nft.Overlay, want), map[string]Remote{},
		false
	for _, r := range o.remote {
		if r.AnySource {
			o.forwarders[r.ID] = r
		}
	}
	return true
}

func (r Remote) equal(o Remote) bool {
	return r.ID == o.ID && r.Host == o.Host && r.AnySource == o.AnySource && r.NATGateway == o.NATGateway &&
		r.Balancer == o.Balancer && slices.Equal(r.Addresses, o.Addresses)
}

func cloneRemote(all []Remote) []Remote {
	all = slices.Clone(all)
	for k := range all {
		all[k].Addresses = slices.Clone(all[k].Addresses)
	}
	return all
}

// peersOf groups the interfaces behind a link by their hosts.
func peersOf(by string, interfaces []Remote) (peers []nft.Peer) {
	index := map[netip.Addr]int{}
	for _, r := range interfaces {
		if _, ok := index[r.Host]; !ok {
			index[r.Host] = len(peers)
			peers = append(peers, nft.Peer{Link: by, MAC: link.HostMAC(r.Host)})
		}
		p := &peers[index[r.Host]]
		p.AnySource = p.AnySource || r.AnySource
		for _, a := range r.Addresses {
			p.Addrs = append(p.Addrs, a.IP)
		}
	}
	return peers
}

// ensureOverlay configures the VXLAN device and the routes to other hosts.
func (n *network) ensureOverlay(vni int) error {
	o := &n.overlay
	if o.vni != vni {
		o.vni, o.device, o.routed = vni, nil, false
	}
	if o.routed {
		return nil
	}
	if err := n.routeRemote(); err != nil {
		o.device = nil
		return err
	}
	o.routed = true
	return nil
}

func (n *network) routeRemote() (err error) {
	o, u := &n.overlay, n.host.underlay.Load()
	switch {
	// VNI 0 means that the network exists only on this host.
	case o.vni == 0:
		return link.DeleteLink(n.ns, nft.Overlay)
	case u == nil:
		return fmt.Errorf("%w: the host is not connected with the others", ErrInvalid)
	case o.device == nil:
		if o.device, err = link.EnsureOverlay(n.ns, nft.Overlay, "", link.Segment{VNI: o.vni}, *u); err != nil {
			return err
		}
	}
	hosts := make(map[netip.Addr]netip.Addr, len(o.remote))
	for _, r := range o.remote {
		for _, a := range r.Addresses {
			hosts[a.IP] = r.Host
		}
	}
	return o.device.Route(hosts)
}

// guestMTU returns the MTU that is advertised to guests: the largest that reaches every other guest. Taps keep the
// network's own MTU, for guests that got their lease before there were other hosts. Those guests learn the path MTU by
// ICMP.
func (h *Host) guestMTU(n *Network) int {
	if u := h.underlay.Load(); u != nil {
		return min(n.mtu(), u.MTU)
	}
	return n.mtu()
}
