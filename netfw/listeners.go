//go:build linux

package netfw

import (
	"cmp"
	"encoding/binary"
	"maps"
	"net/netip"
	"reflect"
	"slices"

	"github.com/aureole-cloud/aureole/netfw/link"
	"github.com/aureole-cloud/aureole/netfw/nft"
)

// keeps reports whether existing connections to a target may stay open.
func (l *Listener) keeps(target netip.AddrPort) bool {
	keep, named := l.Keep[target]
	return keep || !named && l.KeepOthers || slices.Contains(l.Targets, target)
}

// balancing holds a network's load balancer listeners and the state derived from them. Unless noted, its maps are keyed
// by the address of a load balancer's interface.
type balancing struct {
	listeners map[netip.Addr][]Listener
	remote    map[netip.Addr]bool
	// keyed by target: the load balancers from which it may have connections
	reached map[netip.Addr]map[netip.Addr]bool
	checked bool // the tracked connections agree with listeners and remote
	// hops holds the next hops, with Link unset, keyed by a synthetic id. hopOf maps a load balancer and a target on
	// another host to that id.
	hops  map[string]link.NextHop
	hopOf map[[2]netip.Addr]string
}

// setListeners derives the balancing from a desired network, whose interfaces are in n.desired and n.overlay.
func (n *network) setListeners(want *Network) (err error) {
	b, listeners, remote := &n.balancing, map[netip.Addr][]Listener{}, map[netip.Addr]bool{}
	b.hops, b.hopOf = map[string]link.NextHop{}, map[[2]netip.Addr]string{}
	for _, l := range want.Listeners {
		if i := n.desired[l.Interface]; i.Balancer != "" {
			listeners[i.Addresses[0].IP] = append(listeners[i.Addresses[0].IP], l)
		}
	}
	for _, r := range n.overlay.remote {
		if r.Balancer && len(r.Addresses) > 0 {
			a := r.Addresses[0].IP
			remote[a], b.hops[a.String()] = true, link.NextHop{Addr: a}
		}
	}
	if b.listeners == nil { // first call; endFlows deletes the flows of load balancers that no longer exist
		b.checked = len(listeners)+len(remote) == 0
	} else if !maps.Equal(b.remote, remote) || !reflect.DeepEqual(b.listeners, listeners) {
		b.checked = false
	}
	b.listeners, b.remote = listeners, remote
	if len(listeners) == 0 {
		return nil
	}
	if b.reached == nil { // former targets may have connections from the time of an earlier process
		// This also rebuilds b.reached from conntrack.
		err, b.checked = n.deleteStaleBalancerFlows(), false
	}
	b.reachTargets()
	b.addHops(n.overlay.remote)
	return err
}

func (b *balancing) reach(balancer, target netip.Addr) {
	if b.reached == nil {
		b.reached = map[netip.Addr]map[netip.Addr]bool{}
	}
	if b.reached[target] == nil {
		b.reached[target] = map[netip.Addr]bool{}
	}
	b.reached[target][balancer] = true
}

func (b *balancing) reachTargets() {
	for a, listeners := range b.listeners {
		for _, l := range listeners {
			for _, target := range l.Targets {
				b.reach(a, target.Addr())
			}
		}
	}
}

// addHops adds a next hop from each load balancer to each host of its targets.
func (b *balancing) addHops(remote []Remote) {
	// Each target host gets a slot, which is encoded in the next hop's MAC. Collisions are resolved by linear probing.
	slots := map[int]netip.Addr{}
	slotOf := func(host netip.Addr) int { // derived from the address, so it is stable across restarts
		slot := int(binary.BigEndian.Uint32(host.AsSlice()) % link.BalancerSlots)
		for tries := 0; cmp.Or(slots[slot], host) != host && tries < link.BalancerSlots; tries++ {
			slot = (slot + 1) % link.BalancerSlots
		}
		slots[slot] = host
		return slot
	}
	for _, r := range remote {
		for _, target := range r.Addresses {
			for a := range b.reached[target.IP] {
				id := a.String() + " to " + r.Host.String()
				b.hopOf[[2]netip.Addr{a, target.IP}] = id
				b.hops[id] = link.NextHop{Addr: a, Host: r.Host, MAC: link.BalancerMAC(a, slotOf(r.Host))}
			}
		}
	}
}

// firewallBalancers converts the balancing for the firewall, once the next hops have their marks.
func (n *network) firewallBalancers() map[string]nft.Balancer {
	all := map[string]nft.Balancer{}
	for a := range n.balancing.remote {
		all[a.String()] = nft.Balancer{Addr: a, Return: n.routing.marks[a.String()]}
	}
	for a, listeners := range n.balancing.listeners {
		i := n.desired[listeners[0].Interface]
		b := nft.Balancer{Addr: a, Public: i.Addresses[0].Public, Tap: TapName(n.host.cfg.Prefix, i.ID),
			Subnet: i.Subnet, Groups: i.Groups, Hops: map[netip.Addr]uint32{}}
		for _, l := range listeners {
			b.Listeners = append(b.Listeners, nft.Listener{
				Protocol: l.Protocol, Port: l.Port, Targets: l.Targets, BySource: l.BySource, Weights: l.Weights,
			})
		}
		all[a.String()] = b
	}
	for ends, id := range n.balancing.hopOf {
		if hops := all[ends[0].String()].Hops; hops != nil {
			hops[ends[1]] = n.routing.marks[id]
		}
	}
	return all
}

func (b *balancing) has(a netip.Addr) bool { return b.remote[a] || b.listeners[a] != nil }

// deleteStaleBalancerFlows deletes the connections that their listener no longer keeps, that have no listener, or that
// began before their listener and so are not translated.
func (n *network) deleteStaleBalancerFlows() error {
	b := &n.balancing
	if b.checked {
		return nil
	}
	b.reached = map[netip.Addr]map[netip.Addr]bool{}
	b.reachTargets()
	// Returning true deletes the connection. f.Balancer is set if it has passed through a load balancer.
	err := n.ns.EndFlows(func(f link.Flow) bool {
		listeners := b.listeners[cmp.Or(f.Balancer, f.ReplySrc)]
		k := slices.IndexFunc(listeners, func(l Listener) bool {
			return l.Protocol == int(f.Protocol) && l.Port == int(f.Port)
		})
		switch translated := f.Dst != f.ReplySrc; {
		case !f.Balancer.IsValid():
			return k >= 0
		case b.remote[f.Balancer]:
			// Only the load balancer's own host may translate its connections.
			return translated
		case k < 0, !translated, !listeners[k].keeps(netip.AddrPortFrom(f.ReplySrc, f.ReplyPort)):
			return true
		}
		b.reach(f.Balancer, f.ReplySrc)
		return false
	})
	b.checked = err == nil
	return err
}

// LoadBalancerStats returns the counters of the load balancers of an applied network, by Interface.Balancer. It reads
// all tracked connections of the network, and also deletes those that have been idle for too long.
func (h *Host) LoadBalancerStats(networkID string) (map[string]LoadBalancerStats, error) {
	n, err := h.network(networkID, false)
	if err != nil {
		return nil, err
	}
	var counters map[netip.Addr]nft.LoadBalancerStats
	var table *link.FlowTable
	var listeners map[netip.Addr][]Listener
	err = n.whileOpen(func() (err error) {
		listeners = n.balancing.listeners // replaced, but never changed
		if counters, err = n.table.LoadBalancerStats(); len(counters) > 0 {
			table, err = link.OpenFlows(n.ns)
		}
		return err
	})
	if table == nil {
		return nil, err
	}
	defer table.Close()
	active, all, v := map[netip.Addr]int{}, map[string]LoadBalancerStats{}, n.view.Load()
	err = table.Scan(func(f link.Flow) bool {
		idle := slices.ContainsFunc(listeners[f.Balancer], func(l Listener) bool {
			return l.Port == int(f.Port) && l.IdleSeconds > 0 && f.IdleSeconds() > l.IdleSeconds
		})
		if !f.Closed && !idle {
			active[f.Balancer]++
		}
		return idle
	})
	for a, c := range counters {
		id := v.interfaces[v.byAddr[a]].Balancer
		sum := all[id]
		all[id] = LoadBalancerStats{nft.LoadBalancerStats{Flows: sum.Flows + c.Flows, Packets: sum.Packets + c.Packets,
			Bytes: sum.Bytes + c.Bytes}, sum.Active + active[a]}
	}
	return all, err
}
