package link

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink"
)

// relayMetric is the metric of the routes that send a whole address block to a relay host. It distinguishes them from
// per-address routes.
const relayMetric = 2 * overlayMetric

// RelayGateways returns the prefix of the next-hop addresses for relayed IPv6 blocks. Each address ends with the
// relay's IPv4 address.
func RelayGateways() netip.Prefix { return netip.MustParsePrefix("fe80:0:afe::/96") }

// relayGateway returns the next hop of a block.
func relayGateway(block netip.Prefix, relay netip.Addr) netip.Addr {
	if block.Addr().Is4() {
		return relay
	}
	return fromIP(append(RelayGateways().Addr().AsSlice()[:12], relay.AsSlice()...))
}

// PathToBlock returns the route and the neighbour entry by which an overlay reaches the relay of a block.
func PathToBlock(link string, block netip.Prefix, relay netip.Addr) []Object {
	return []Object{{KindRoute, link, block}, {KindNeighbour, link, single(relayGateway(block, relay))}}
}

// routeBlocks sends the packets for each block to its relay, and removes the routes of other blocks.
func (o *Overlay) routeBlocks(relays map[netip.Prefix]netip.Addr) (failed error) {
	for block, relay := range relays {
		via := relayGateway(block, relay)
		err := o.addNeighbour(via, relay)
		if err == nil && o.blocks[block] != via {
			err = o.handle.RouteReplace(o.blockRoute(block, via))
		}
		if err != nil {
			failed = fmt.Errorf("route %s to host %s: %w", block, relay, err)
			continue
		}
		o.blocks[block] = via
	}
	return errors.Join(failed, prune(o.blocks, func(block netip.Prefix) bool { return !relays[block].IsValid() },
		func(block netip.Prefix) error { return o.handle.RouteDel(o.blockRoute(block, o.blocks[block])) }))
}

func (o *Overlay) blockRoute(block netip.Prefix, via netip.Addr) *netlink.Route {
	r := routeVia(o.index, block, via)
	r.Priority, r.Table = relayMetric, int(o.Table)
	if via.Is4() {
		r.Src = ip(o.source)
	}
	return &r
}
