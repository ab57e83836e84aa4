//go:build linux

package nft

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/google/nftables/expr"
)

// The firewall looks up the route of a packet, and leaves the result in the packet's mark. The kernel's routing rules
// lead from the mark to the next hop. So a route table changes in one transaction, like all other rules.
const (
	// Direct leaves a packet to the main routing table: to an interface of the network, or else to the uplink.
	Direct uint32 = 0
	// Blackhole drops a packet, once its sender's rules have been applied.
	Blackhole uint32 = 1
)

// Route gives a mark to the packets for a block.
type Route struct {
	Destination netip.Prefix // without host bits
	Mark        uint32       // Direct, Blackhole, or the mark of a next hop
	// Inbound lets the addresses of an IPv6 route begin connections from the outside.
	Inbound bool
}

// routeSpan is a range of addresses that have the same longest matching prefix.
type routeSpan struct {
	span
	route *Route
}

// flatten divides all addresses of a family among the routes, by the longest prefix. Of two routes with the same
// destination the later one counts.
func flatten(routes []Route, v4 bool) (out []routeSpan) {
	// none is the implicit default route, which drops packets.
	none := Route{Destination: netip.PrefixFrom(netip.IPv6Unspecified(), 0), Mark: Blackhole}
	if v4 {
		none.Destination = netip.PrefixFrom(netip.IPv4Unspecified(), 0)
	}
	sorted := []routeSpan{{block(none.Destination), &none}}
	for k, r := range routes {
		if r.Destination.Addr().Is4() == v4 {
			sorted = append(sorted, routeSpan{block(r.Destination), &routes[k]})
		}
	}
	// Sort by first address, with enclosing blocks before those inside them.
	slices.SortStableFunc(sorted, func(a, b routeSpan) int {
		return cmp.Or(strings.Compare(a.from, b.from), strings.Compare(b.to, a.to))
	})
	next, more := sorted[0].from, true // the first address that is not in out
	extend := func(to string, r *Route) {
		if more && next <= to {
			out = append(out, routeSpan{span{next, to}, r})
			next, more = after(to)
		}
	}
	var open []routeSpan // stack of nested routes, outermost first
	for _, s := range sorted {
		for ; len(open) > 0 && open[len(open)-1].to < s.from; open = open[:len(open)-1] {
			extend(open[len(open)-1].to, open[len(open)-1].route)
		}
		if next < s.from {
			first, _ := netip.AddrFromSlice([]byte(s.from))
			extend(string(first.Prev().AsSlice()), open[len(open)-1].route)
		}
		open = append(open, s)
	}
	for _, s := range slices.Backward(open) {
		extend(s.to, s.route)
	}
	return out
}

// markOf returns the mark that the chains of compileRoutes give to a packet.
func markOf(routes []Route, dst netip.Addr) uint32 {
	best := Route{Mark: Blackhole}
	for _, r := range routes {
		// The zero prefix has length -1, so any matching route replaces the initial value.
		if r.Destination.Bits() >= best.Destination.Bits() && r.Destination.Contains(dst) {
			best = r
		}
	}
	return best.Mark
}

// compileRoutes returns the chains of a route table. The first marks and accepts a packet. The second returns if the
// source of an IPv6 packet may begin a connection from the outside.
//
// The maps have an element for every address, and a packet that finds none is dropped. While a transaction takes
// effect, a map may look empty for a moment; a default route in a rule of its own would then get all packets.
func compileRoutes(id string, routes []Route) desiredObjects {
	var lookups, inbound []rule
	for _, v4 := range []bool{true, false} {
		set := &spanSet{key: addrType(v4),
			lookup: &expr.Lookup{SourceRegister: reg, IsDestRegSet: true, DestRegister: reg}}
		var open []span
		for _, s := range flatten(routes, v4) {
			if last := len(set.marks) - 1; last >= 0 && set.marks[last] == s.route.Mark {
				set.spans[last].to = s.to
			} else {
				set.spans, set.marks = append(set.spans, s.span), append(set.marks, s.route.Mark)
			}
			if !v4 && s.route.Inbound {
				open = append(open, s.span)
			}
		}
		// If all addresses have the same mark, no map is needed.
		r := accepts(set.describe(), family(v4), setMark(set.marks[0]))
		if len(set.marks) > 1 {
			r = accepts(r.text, family(v4), match{loadAddr(v4, false), set.lookup, storeMark()})
			r.sets = []*spanSet{set}
		}
		lookups = append(lookups, r)
		if open = mergeSpans(open); len(open) > 0 {
			r := rule{text: "from " + (&spanSet{spans: open}).describe(), exprs: ipv6()}
			r.within(loadAddr(false, true), addrType(false), open)
			r.match(returnVerdict())
			inbound = append(inbound, r)
		}
	}
	return desiredObjects{chains: []chain{
		regular("ro_"+id, append(lookups, drops("all else"))...),
		regular("ri_"+id, append(inbound, drops("all else"))...),
	}}
}

// describe returns a fingerprint of the set's contents, for use in a rule's text.
func (s *spanSet) describe() string {
	var content []byte
	for _, sp := range s.spans {
		content = append(append(content, sp.from...), sp.to...)
	}
	for _, mark := range s.marks {
		content = binary.BigEndian.AppendUint32(content, mark)
	}
	sum := sha256.Sum256(content)
	return fmt.Sprintf("%d ranges #%x", len(s.spans), sum[:12])
}
