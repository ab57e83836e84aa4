package link

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/netfw/constraint"
)

// Policy routing rules map a packet's firewall mark to the routing table with the same number. The kernel tries rules
// sequentially, so they are sorted into buckets by the last bits of the mark, and a packet skips all buckets but one.
const (
	// MarkBase is set in the mark of every next hop, and MarkMask has the bits in which those marks differ. Read as an
	// IPv4 address, a mark is in the reserved block 240.0.0.0/5.
	MarkBase, MarkMask uint32 = 0xf0000000, 0x07ffffff

	buckets      = 16
	firstBucket  = 1000 // priority of the first bucket's first rule
	mainPriority = 32766
)

// NextHop describes where the packets with a mark go.
type NextHop struct {
	// Link is the index of a tap or of the overlay. With 0 the table gets no default route, and packets are dropped
	// unless the caller adds routes.
	Link int
	Addr netip.Addr // the primary address of the interface that gets the packets
	Host netip.Addr // the host of that interface, if Link is the overlay
	IPv6 bool       // the interface takes IPv6 too
	MAC  [6]byte    // MAC of the frames to Host; zero means NextHopMAC
}

// NextHopMAC returns the destination MAC of the frames that other hosts send to a next hop with an IPv4 address. It is
// a multicast address, because the kernel drops frames for an unknown unicast address before the firewall sees them.
func NextHopMAC(a netip.Addr) [6]byte { return [6]byte(append([]byte{0x0b, 0xfe}, a.AsSlice()...)) }

// isNextHopMAC reports whether a MAC may come from NextHopMAC or BalancerMAC.
func isNextHopMAC(mac net.HardwareAddr) bool {
	return bytes.HasPrefix(mac, []byte{0x0b, 0xfe}) || len(mac) == 6 && mac[0]&0x0f == 0x0f && mac[2] != 0xff
}

// markAddr returns an address that selects the neighbour entry of a next hop on the overlay.
func markAddr(mark uint32, family int) netip.Addr {
	var b []byte
	if family == netlink.FAMILY_V6 {
		b = constraint.LinkLocalRouter().AsSlice()[:12]
	}
	return fromIP(binary.BigEndian.AppendUint32(b, mark))
}

// ruleKey identifies a routing rule. table is 0 for the rules that all next hops share.
type ruleKey struct{ family, priority, table int }

// rule builds the policy routing rule for k. The cases are, in order: look up one mark's table; send packets without a
// next-hop mark to the main table; skip a bucket that the mark is not in; and drop marked packets that found no route.
func (k ruleKey) rule() *netlink.Rule {
	r := netlink.NewRule()
	r.Family, r.Priority, r.Table, r.Protocol = k.family, k.priority, k.table, protocol
	// Each bucket has two priorities: one for the rule that skips it, and the next for the rules of its marks.
	switch bucket := (k.priority - firstBucket) / 2; {
	case k.table != 0:
		r.Mark = uint32(k.table)
	case k.priority < firstBucket:
		r.Invert, r.Mark, r.Mask, r.Goto = true, MarkBase, new(MarkBase), mainPriority
	case bucket < buckets:
		r.Invert, r.Mark, r.Mask, r.Goto = true, MarkBase|uint32(bucket), new(MarkBase|(buckets-1)), k.priority+2
	default:
		r.Mark, r.Mask, r.Type = MarkBase, new(MarkBase), unix.RTN_BLACKHOLE
	}
	return r
}

// NextHops holds the next hops of a namespace. It is not safe for concurrent use.
type NextHops struct {
	handle *netlink.Handle
	// Cached kernel state. hops is nil if it is unknown.
	rules map[ruleKey]bool
	hops  map[uint32]NextHop
}

// OpenNextHops reads the routing rules that an earlier process has left.
func (n *Namespace) OpenNextHops() *NextHops {
	x := &NextHops{handle: n.Handle}
	x.rules = x.readRules()
	return x
}

func (x *NextHops) readRules() map[ruleKey]bool {
	all := map[ruleKey]bool{}
	for _, family := range []int{netlink.FAMILY_V4, netlink.FAMILY_V6} {
		rules, _ := x.handle.RuleList(family) // a kernel without policy routing or IPv6 has none
		for _, r := range rules {
			if r.Protocol == protocol {
				all[ruleKey{family, r.Priority, r.Table}] = true
			}
		}
	}
	return all
}

// Lost reports whether another program has removed a routing rule or a route.
func (x *NextHops) Lost() bool {
	if len(x.rules) == 0 {
		return false
	}
	have, err := x.defaultRoutes()
	want, _ := entriesOf(x.hops)
	return !maps.Equal(x.rules, x.readRules()) || err == nil && len(have) < len(want)
}

func families(ipv6 bool) []int {
	if ipv6 {
		return []int{netlink.FAMILY_V4, netlink.FAMILY_V6}
	}
	return []int{netlink.FAMILY_V4}
}

func rulesOf(hops map[uint32]NextHop, ipv6 bool) map[ruleKey]bool {
	all := map[ruleKey]bool{}
	for _, family := range families(ipv6) {
		for mark := range hops {
			all[ruleKey{family, firstBucket + 2*int(mark%buckets) + 1, int(mark)}] = true
		}
		// The extra positions before and after the buckets hold the main table rule and the drop rule.
		for bucket := -1; bucket <= buckets && len(hops) > 0; bucket++ {
			all[ruleKey{family, firstBucket + 2*bucket, 0}] = true
		}
	}
	return all
}

// AddRules adds the routing rules of the given marks. Call it before packets get the marks, which would otherwise take
// the main table.
func (x *NextHops) AddRules(want map[uint32]NextHop, ipv6 bool) error {
	for k := range rulesOf(want, ipv6) {
		if x.rules[k] {
			continue
		}
		if err := x.handle.RuleAdd(k.rule()); err != nil && !errors.Is(err, unix.EEXIST) {
			return fmt.Errorf("routing rule: %w", err)
		}
		x.rules[k] = true
	}
	return nil
}

// Set reconciles the kernel's next hops to match want, which is keyed by mark. Call AddRules first.
func (x *NextHops) Set(want map[uint32]NextHop, ipv6 bool) error {
	if len(x.rules) > 0 && (x.hops == nil || !maps.Equal(x.hops, want)) {
		// Reading the kernel takes longer the more guests the host has, so try a diff against the cached state first.
		if routes, entries := entriesOf(x.hops); x.hops == nil || x.replace(routes, entries, want) != nil {
			x.hops = nil
			if err := x.readAndReplace(want); err != nil {
				return fmt.Errorf("next hops: %w", err)
			}
		}
		x.hops = want
	}
	rules := rulesOf(want, ipv6)
	for k := range x.rules {
		if rules[k] {
			continue
		}
		if err := x.handle.RuleDel(k.rule()); err != nil && !errors.Is(err, unix.ENOENT) {
			return fmt.Errorf("remove a routing rule: %w", err)
		}
		delete(x.rules, k)
	}
	return nil
}

// entriesOf returns the routes of some next hops, and their neighbour and forwarding entries on the overlay.
func entriesOf(hops map[uint32]NextHop) (routes []netlink.Route, entries []netlink.Neigh) {
	for mark, h := range hops {
		if h.Link == 0 {
			continue
		}
		mac := cmp.Or(h.MAC, NextHopMAC(h.Addr))
		entry := netlink.Neigh{LinkIndex: h.Link, State: netlink.NUD_PERMANENT, HardwareAddr: mac[:]}
		for _, family := range families(h.IPv6) {
			via := h.Addr
			// A next hop on another host is reached through a placeholder address with a static neighbour entry.
			if h.Host.IsValid() {
				via = markAddr(mark, family)
				entry.Family, entry.IP = family, ip(via)
				entries = append(entries, entry)
			} else if family == netlink.FAMILY_V6 {
				via = linkLocalPeer
			}
			r := routeVia(h.Link, netip.PrefixFrom(via, 0), via)
			r.Table = int(mark)
			routes = append(routes, r)
		}
		if h.Host.IsValid() {
			entry.Family, entry.Flags, entry.IP = unix.AF_BRIDGE, netlink.NTF_SELF, ip(h.Host)
			entries = append(entries, entry)
		}
	}
	return routes, entries
}

func (x *NextHops) defaultRoutes() ([]netlink.Route, error) {
	all, err := x.handle.RouteListFiltered(netlink.FAMILY_ALL, &netlink.Route{Protocol: protocol},
		// Filtering by table without naming one lists all tables.
		netlink.RT_FILTER_PROTOCOL|netlink.RT_FILTER_TABLE)
	return slices.DeleteFunc(all, func(r netlink.Route) bool {
		return uint32(r.Table) < MarkBase || fromIPNet(r.Dst).Bits() > 0
	}), err
}

func (x *NextHops) readAndReplace(want map[uint32]NextHop) error {
	routes, routesErr := x.defaultRoutes()
	neighbours, neighboursErr := x.handle.NeighList(0, netlink.FAMILY_ALL)
	forwarding, forwardingErr := x.handle.NeighList(0, unix.AF_BRIDGE)
	if err := errors.Join(routesErr, neighboursErr, forwardingErr); err != nil {
		return err
	}
	return x.replace(routes, slices.DeleteFunc(append(neighbours, forwarding...), func(e netlink.Neigh) bool {
		return !isNextHopMAC(e.HardwareAddr)
	}), want)
}

// replace replaces the routes and entries that the kernel has with those of want.
func (x *NextHops) replace(routes []netlink.Route, entries []netlink.Neigh, want map[uint32]NextHop) error {
	wantRoutes, wantEntries := entriesOf(want)
	return errors.Join(x.replaceEntries(entries, wantEntries),
		reconcile(routes, wantRoutes, func(r netlink.Route) string { return fmt.Sprint(r.Table, r.LinkIndex, r.Gw) },
			func(r *netlink.Route) error { return deleteRoute(x.handle, *r) }, x.handle.RouteReplace))
}

func (x *NextHops) replaceEntries(have, want []netlink.Neigh) error {
	return reconcile(have, want, func(e netlink.Neigh) string { return fmt.Sprint(e.LinkIndex, e.IP, e.HardwareAddr) },
		x.handle.NeighDel, func(e *netlink.Neigh) error {
			if e.Family == unix.AF_BRIDGE {
				return x.handle.NeighAppend(e) // the kernel does not replace the entry of a multicast address
			}
			return x.handle.NeighSet(e)
		})
}

// reconcile removes the objects whose keys are not wanted, and then adds the missing ones.
func reconcile[T any](have, want []T, key func(T) string, remove, add func(*T) error) (err error) {
	missing := make(map[string]T, len(want))
	for _, o := range want {
		missing[key(o)] = o
	}
	for _, o := range have {
		if _, wanted := missing[key(o)]; !wanted {
			err = errors.Join(err, remove(&o))
		}
		delete(missing, key(o))
	}
	for _, o := range missing {
		err = errors.Join(err, add(&o))
	}
	return err
}
