//go:build linux

package nft

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// The segments of an offloaded connection go directly between a guest's tap and the uplink, and are changed as their
// NAT gateway would have changed them. netfw/DESIGN.md has the conditions.
//
// The guard (prerouting) chain looks up the connection, and leaves in the packet's mark the new port (two bytes) and
// the number of the gateway's public address (one byte). The forward hook rewrites the packet, after the kernel has
// checked its size.
const (
	offloadMaps   = "offload_"
	offloadOut    = offloadMaps + "out"    // interface, MAC, addresses and ports -> mark
	offloadIn     = offloadMaps + "in"     // addresses and ports -> mark
	offloadGuests = offloadMaps + "guests" // the same key -> the guest's address

	// offloadLifetime is how long a connection stays offloaded. It must be less than the ten seconds for which the
	// kernel reserves the port of a connection after a reset.
	offloadLifetime = 5 * time.Second
	maxOffloads     = 4096
	// Prefixes of the chains that count the offloaded packets of a gateway.
	offloadedOut, offloadedIn = "offloaded_out_", "offloaded_in_"
)

func offloadSets() []object {
	return []object{{inet, offloadOut}, {inet, offloadIn}, {inet, offloadGuests}}
}

// gatewayAddr is an address of a NAT gateway.
type gatewayAddr struct {
	tap string
	Translation
}

// gatewayAddrs returns the sorted NAT gateway addresses, at most 255 because the packet mark has one byte for their
// number.
func gatewayAddrs(taps []Tap) (all []gatewayAddr) {
	for k := range taps {
		if t := &taps[k]; t.NATGateway && t.validate() == nil {
			for _, a := range t.Addrs {
				all = append(all, gatewayAddr{t.Name, a})
			}
		}
	}
	slices.SortFunc(all, func(a, b gatewayAddr) int { return a.IP.Compare(b.IP) })
	return all[:min(len(all), 255)]
}

// offloadMark returns the mark for the k-th of gatewayAddrs. It is not the mark of any route.
func offloadMark(k int, newPort uint16) []byte { return append(port(int(newPort)), byte(k+1), 0) }

// Offsets in the headers of IPv4 and TCP.
const (
	ipTTL, ipChecksum, ipSource, ipDestination       = 8, 10, 12, 16
	tcpSource, tcpDestination, tcpFlags, tcpChecksum = 0, 2, 13, 16
)

// storeIP returns an expression that copies register 1 to the IPv4 header, and corrects the checksums.
func storeIP(offset, length uint32) expr.Any {
	e := &expr.Payload{OperationType: expr.PayloadWrite, SourceRegister: reg, Base: expr.PayloadBaseNetworkHeader,
		Offset: offset, Len: length, CsumType: expr.CsumTypeInet, CsumOffset: ipChecksum}
	if offset >= ipSource {
		e.CsumFlags = unix.NFT_PAYLOAD_L4CSUM_PSEUDOHDR
	}
	return e
}

func portFromMark(offset uint32) match {
	return match{loadMeta(expr.MetaKeyMARK), &expr.Payload{OperationType: expr.PayloadWrite, SourceRegister: reg,
		Base: expr.PayloadBaseTransportHeader, Offset: offset, Len: 2, CsumType: expr.CsumTypeInet,
		CsumOffset: tcpChecksum}}
}

func bitwise(mask, xor []byte) expr.Any {
	return &expr.Bitwise{SourceRegister: reg, DestRegister: reg, Len: uint32(len(mask)), Mask: mask, Xor: xor}
}

// addOffloading adds the maps and chains for offloading the given gateways' connections to the table's base rules.
func (u *desiredObjects) addOffloading(addrs []gatewayAddr, blocks []netip.Prefix) {
	var out, in []rule
	for k, a := range addrs {
		// A gateway keeps its counters while it has no public address.
		if !slices.ContainsFunc(addrs[:k], func(b gatewayAddr) bool { return b.tap == a.tap }) {
			count := verdict("counted", goTo("two_hops"), one(&expr.Counter{}))
			u.chains = append(u.chains, regular(offloadedOut+a.tap, count), regular(offloadedIn+a.tap, count))
		}
		if !a.Public.IsValid() {
			continue
		}
		text := fmt.Sprintf("%d is %s of %s", k+1, a.Public, a.tap)
		marked := match{loadMeta(expr.MetaKeyMARK), bitwise([]byte{0, 0, 0xff, 0xff}, native32(0)),
			equal(offloadMark(k, 0))}
		in = append(in, verdict(text, goTo(offloadedIn+a.tap), marked, portFromMark(tcpDestination)))
		out = append(out, verdict(text, goTo(offloadedOut+a.tap), marked, portFromMark(tcpSource),
			match{&expr.Immediate{Register: reg, Data: a.Public.AsSlice()}, storeIP(ipSource, 4)}))
	}
	u.chains = append(u.chains, twoHopsChain())
	if len(out) == 0 {
		return
	}
	for k := range u.chains {
		switch c := &u.chains[k]; c.object {
		case object{inet, "guard"}:
			c.rules = slices.Insert(c.rules, 0, verdict("TCP may be offloaded", jump("offload"), ipv4(), protocol(TCP)))
		case object{inet, "forward"}: // no other IPv4 packet is untracked
			c.rules = slices.Insert(c.rules, 0,
				verdict("offloaded", goTo("offloaded"), tracked(expr.CtStateBitUNTRACKED), ipv4()))
		}
	}
	u.sets = append(u.sets, offloadSets()...)
	u.chains = append(append(u.chains, findOffloadChains(blocks)...),
		regular("offloaded_out", append(out, drops("all else"))...),
		regular("offloaded", slices.Concat([]rule{verdict("to the uplink", goTo("offloaded_out"), oif(Uplink))}, in,
			[]rule{drops("all else")})...))
}

// findOffloadChains returns the chains that accept the ordinary segments of offloaded connections in the guard.
func findOffloadChains(blocks []netip.Prefix) []chain {
	tuple := func(to uint32) match {
		return match{loadTo(to, expr.PayloadBaseNetworkHeader, ipSource, 4),
			loadTo(to+1, expr.PayloadBaseNetworkHeader, ipDestination, 4),
			loadTo(to+2, expr.PayloadBaseTransportHeader, tcpSource, 4)}
	}
	inKey := tuple(unix.NFT_REG32_00)
	outKey := join(match{loadMeta(expr.MetaKeyIIFNAME), loadTo(regMAC, expr.PayloadBaseLLHeader, 6, 6)}, tuple(regAddr))
	remove := func(set string, key match) rule {
		const opDelete, regValue = 2, unix.NFT_REG_4 // the kernel asks for a value, and ignores it
		return rule{text: "delete from @" + set, exprs: join(key, match{
			&expr.Meta{Key: expr.MetaKeyMARK, Register: regValue},
			&expr.Dynset{SrcRegKey: reg, SrcRegData: regValue, SetName: set, Operation: opDelete}})}
	}
	var find []rule
	for _, p := range blocks {
		if p.Addr().Is4() {
			find = append(find, verdict("to "+p.String(), returnVerdict(), within(p, false)))
		}
	}
	const finSynRstAck, ack, withoutOptions = 0x17, 0x10, 0x45
	find = append(find,
		verdict("the state changes", goTo("end_offload"), match{load(expr.PayloadBaseTransportHeader, tcpFlags, 1),
			bitwise([]byte{finSynRstAck}, []byte{0}), differs([]byte{ack})}),
		verdict("IP options", returnVerdict(),
			match{load(expr.PayloadBaseNetworkHeader, 0, 1), differs([]byte{withoutOptions})}),
		verdict("a TTL below 4", returnVerdict(), maskedEqual(load(expr.PayloadBaseNetworkHeader, ipTTL, 1), 0xfc, 0)),
		accepts("in @"+offloadIn, iif(Uplink), inKey, match{mapped(offloadIn), storeMark()},
			inKey, match{mapped(offloadGuests), storeIP(ipDestination, 4), &expr.Notrack{}}),
		accepts("in @"+offloadOut, outKey, match{mapped(offloadOut), storeMark(), &expr.Notrack{}}))
	return []chain{regular("offload", find...), regular("end_offload", remove(offloadOut, outKey),
		remove(offloadIn, join(iif(Uplink), inKey)), remove(offloadGuests, join(iif(Uplink), inKey)))}
}

// twoHopsChain returns the chain that decrements the TTL by 2, for the forwarding steps that a packet has skipped.
// nftables cannot subtract, so the rules flip bit 1 and each higher bit, up to and including the first that is set.
func twoHopsChain() chain {
	var rules []rule
	for bit := 2; bit < 256; bit *= 2 {
		inverted := byte(2*bit - 2)
		rules = append(rules, accepts(fmt.Sprintf("borrow from %d", bit),
			maskedEqual(load(expr.PayloadBaseNetworkHeader, ipTTL, 1), inverted, byte(bit)),
			match{load(expr.PayloadBaseNetworkHeader, ipTTL, 2), // the checksum is corrected by pairs of bytes
				bitwise([]byte{0xff, 0xff}, []byte{inverted, 0}), storeIP(ipTTL, 2)}))
	}
	return regular("two_hops", append(rules, drops("all else"))...)
}

// NATConnection is an established TCP connection over IPv4 from a guest, through a NAT gateway, to the outside.
type NATConnection struct {
	GuestTap, GatewayTap string
	Mark                 uint32 // mark of the routes to the gateway
	// The source of the guest's packets as they are sent, after the gateway, and on the uplink.
	Guest, Gateway, Public netip.AddrPort
	Remote                 netip.AddrPort
}

// Offload lets the packets of a connection skip its gateway, if the rules in effect let them pass in both directions
// and no flow log counts them. It reports whether it did so. prepare is called first in that case, and may refuse.
//
// The offload ends after five seconds, with Apply, Update and EndOffloads, and for one direction with its next SYN,
// FIN or RST. Connection tracking does not see the packets in between.
func (t *Table) Offload(c NATConnection, prepare func() error) (bool, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	guest, gateway := t.mu.taps[c.GuestTap], t.mu.taps[c.GatewayTap]
	k := slices.Index(t.mu.gateways, gatewayAddr{c.GatewayTap, Translation{c.Gateway.Addr(), c.Public.Addr()}})
	// Offload only if the cached rules are known to be in effect: they are loaded and the last change succeeded.
	if t.mu.kernel == nil || !t.mu.clean || guest == nil || gateway == nil || k < 0 ||
		!t.mu.policy.mayOffload(c, &guest.spec, &gateway.spec) {
		return false, nil
	}
	if err := prepare(); err != nil {
		return false, err
	}
	before, err := t.readGeneration()
	if err != nil {
		t.closeConn()
		return false, err
	}
	conn := t.mu.conn
	tuple := func(src, dst netip.AddrPort) []byte {
		return slices.Concat(src.Addr().AsSlice(), dst.Addr().AsSlice(), port(int(src.Port())), port(int(dst.Port())))
	}
	t.mu.noOffloads = false
	for name, e := range map[string]nftables.SetElement{
		offloadOut: {Key: slices.Concat(ifname(c.GuestTap), []byte(padded(guest.spec.MAC)), tuple(c.Guest, c.Remote)),
			Val: offloadMark(k, c.Public.Port())},
		offloadIn:     {Key: tuple(c.Remote, c.Public), Val: offloadMark(k, c.Guest.Port())},
		offloadGuests: {Key: tuple(c.Remote, c.Public), Val: c.Guest.Addr().AsSlice()},
	} {
		set := &nftables.Set{Table: &nftables.Table{Family: inet, Name: t.name}, Name: name, IsMap: true}
		err = errors.Join(err, conn.SetAddElements(set, []nftables.SetElement{e}))
	}
	if err := errors.Join(err, conn.Flush()); err != nil {
		t.closeConn()
		return false, fmt.Errorf("offload a connection: %w", err)
	}
	// The kernel does not advance its ruleset generation if the elements already existed, so advance ours only if it
	// did.
	if now, err := t.readGeneration(); err != nil {
		t.closeConn()
	} else if now != before {
		t.mu.generation++
	}
	return true, nil
}

// mayOffload reports whether a connection may bypass its gateway. It repeats the route and ACL checks that the chains
// make on each packet, and refuses taps with flow logs.
func (p *Policy) mayOffload(c NATConnection, guest, gateway *Tap) bool {
	inner, outer := p.Subnets[guest.Subnet], p.Subnets[gateway.Subnet]
	// The checks follow a round trip: guest to gateway, gateway to remote, remote to gateway, gateway to guest.
	return !guest.FlowLog && !gateway.FlowLog && gateway.AnySource && inner.CIDR.IsValid() && outer.CIDR.IsValid() &&
		slices.ContainsFunc(guest.Addrs, func(a Translation) bool { return a.IP == c.Guest.Addr() }) &&
		p.sends(inner, c.Remote, c.Mark) &&
		p.receives(outer, c.Guest, c.Remote) &&
		p.sends(outer, c.Remote, Direct) &&
		p.receives(outer, c.Remote, c.Gateway) &&
		p.sends(outer, c.Guest, Direct) &&
		p.receives(inner, c.Remote, c.Guest)
}

// sends reports whether a TCP packet may leave a tap of a subnet, and gets the given mark.
func (p *Policy) sends(s Subnet, dst netip.AddrPort, mark uint32) bool {
	if s.CIDR.Contains(dst.Addr()) {
		return mark == Direct
	}
	route := Direct
	if s.Routes != "" {
		route = markOf(p.Routes[s.Routes], dst.Addr())
	}
	return route == mark && (s.ACL == "" || allowsTCP(p.ACLs[s.ACL].Egress, dst.Addr(), dst.Port()))
}

// receives reports whether a TCP packet may reach a tap of a subnet.
func (p *Policy) receives(s Subnet, src, dst netip.AddrPort) bool {
	return s.ACL == "" || s.CIDR.Contains(src.Addr()) || allowsTCP(p.ACLs[s.ACL].Ingress, src.Addr(), dst.Port())
}

// EndOffloads returns all offloaded connections to their gateways.
func (t *Table) EndOffloads() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.kernel == nil {
		return nil // no tap can be plugged before the next Apply, which ends them
	}
	return t.endOffloads()
}

func (t *Table) endOffloads() (err error) {
	sets := slices.DeleteFunc(offloadSets(), func(o object) bool { return t.mu.kernel.sets[o] == nil })
	// Packets and timers delete elements meanwhile, which can disturb a flush. So repeat until the maps read back
	// empty.
	for attempt := 0; !t.mu.noOffloads; attempt++ {
		if attempt == 5 {
			return errors.Join(errors.New("offloaded connections remain until they expire"), err)
		}
		var found []nftables.SetElement
		// take reads the sets and flushes them.
		if found, err = t.take(sets); err != nil {
			t.closeConn()
		}
		t.mu.noOffloads = err == nil && len(found) == 0
	}
	return nil
}

// Offloaded returns the packets and bytes that have skipped the NAT gateway behind a tap.
func (t *Table) Offloaded(tap string) (sum NATCounters, _ error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !slices.ContainsFunc(t.mu.gateways, func(a gatewayAddr) bool { return a.tap == tap }) {
		return sum, nil
	}
	err := errors.Join(
		t.eachCounter(offloadedOut+tap, func(_ string, c *expr.Counter) {
			sum.Packets, sum.Bytes = c.Packets, c.Bytes
		}),
		t.eachCounter(offloadedIn+tap, func(_ string, c *expr.Counter) {
			sum.ReplyPackets, sum.ReplyBytes = c.Packets, c.Bytes
		}))
	return sum, err
}
