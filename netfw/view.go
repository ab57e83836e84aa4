//go:build linux

package netfw

import (
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/aureole-cloud/aureole/netfw/dns"
)

// services holds the services of a network and the data that they read. The data is a view, which is replaced as a
// whole, so services never wait for a lock.
type services struct {
	view     atomic.Pointer[view]
	tapIndex map[string]int // interface id -> link index, for plugged taps; guarded by network.mu
	running  []func()       // functions that stop the running services; guarded by network.mu
	wait     sync.WaitGroup

	servesIPv6      bool          // guarded by network.mu
	viewChanged     chan struct{} // wakes the sender of router advertisements
	endpointClients endpointClients
}

// view is a state of a network that the services read. It is never changed.
type view struct {
	network    Network // without groups and interfaces
	subnets    map[string]Subnet
	interfaces map[string]Interface
	byAddr     map[netip.Addr]string
	byIndex    map[int]string
	zone       *dns.Zone
	origins    map[string]Origin // how each subnet reaches the API endpoint, by subnet ID
}

// publish replaces the view with one for the desired state.
func (n *network) publish(want *Network) {
	v := &view{network: *want, subnets: make(map[string]Subnet, len(want.Subnets)), interfaces: n.desired,
		byAddr: make(map[netip.Addr]string, len(n.desired)), origins: n.routing.origins}
	v.network.Groups, v.network.Interfaces, v.network.Remote, v.network.Peerings = nil, nil, nil, nil
	// Copy the slices, because the caller may change them later.
	v.network.CIDRs, v.network.Subnets, v.network.Records =
		slices.Clone(want.CIDRs), slices.Clone(want.Subnets), slices.Clone(want.Records)
	for k := range v.network.Records {
		v.network.Records[k].Addresses = slices.Clone(v.network.Records[k].Addresses)
	}
	for _, s := range want.Subnets {
		v.subnets[s.ID] = s
	}
	for id, i := range n.desired {
		for _, a := range i.Addresses {
			v.byAddr[a.IP] = id
		}
	}
	v.byIndex = n.indexes()
	v.zone = want.zone(n.desired)
	v.zone.Public = n.host.cfg.PublicNames
	v.zone.DNS64 = func(guest netip.Addr) bool {
		subnet := v.interfaces[byAddress(v.byAddr, guest)].Subnet
		return v.subnets[subnet].DNS64 && (*n.routing.nat64.Load())[subnet]
	}
	if e := n.host.cfg.Endpoint; e != nil {
		for _, name := range e.cfg.Names {
			v.zone.Names[name] = []netip.Addr{EndpointAddr()}
		}
	}
	n.setView(v)
	n.resetEndpointClients(v)
}

func (n *network) setView(v *view) {
	n.view.Store(v)
	select {
	case n.viewChanged <- struct{}{}:
	default:
	}
}

// published reports whether the view has the desired settings. It does not compare the interfaces.
func (n *network) published(want *Network) bool {
	v := n.view.Load()
	return v != nil && v.network.Account == want.Account && v.network.MTU == want.MTU &&
		reflect.DeepEqual(v.network.DHCP, want.DHCP) && maps.Equal(v.network.Endpoints, want.Endpoints) &&
		v.network.NoDNS == want.NoDNS && v.network.Domain == want.Domain && maps.Equal(v.origins, n.routing.origins) &&
		slices.Equal(v.network.CIDRs, want.CIDRs) && slices.Equal(v.network.Subnets, want.Subnets) &&
		slices.EqualFunc(v.network.Records, want.Records, func(a, b Record) bool {
			return a.Name == b.Name && slices.Equal(a.Addresses, b.Addresses)
		})
}

// publishPlugged replaces the view with a copy that has the current list of plugged taps.
func (n *network) publishPlugged() {
	v := *n.view.Load()
	v.byIndex = n.indexes()
	n.setView(&v)
}

// indexes maps link indexes to the IDs of plugged interfaces. It also drops unplugged ones from tapIndex.
func (n *network) indexes() map[int]string {
	m := make(map[int]string, len(n.tapIndex))
	for id, index := range n.tapIndex {
		if _, ok := n.plugged[id]; !ok {
			delete(n.tapIndex, id)
			continue
		}
		m[index] = id
	}
	return m
}

// index records the link index of a plugged interface's tap.
func (n *network) index(i int, id string) {
	if n.tapIndex == nil {
		n.tapIndex = map[string]int{}
	}
	n.tapIndex[id] = i
}
