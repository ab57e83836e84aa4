//go:build linux

package nft

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// Flows are counted where the firewall decides: the rules add each packet of a logged tap to a set, whose key is the
// flow and the verdict. Conntrack is unsuitable, because it lacks rejected flows and counts the packets that an ACL
// drops. There are two generations of sets, so that one can be read while the other is filled.
const (
	logged   = "logged" // the taps with FlowLog
	flowSets = "flows"  // the beginning of the names of the sets that the kernel fills

	// Chains that count a packet for its sender or its receiver. The last two also drop the packet.
	acceptOut, acceptIn = "accept_out", "accept_in"
	rejectOut, rejectIn = "reject_out", "reject_in"

	// MaxFlows is the number of counters of a network for each address family, between two calls of Flows.
	MaxFlows = 1 << 16
)

// The last four bytes of a flow key are: the TCP flags, or the protocol number if not TCP; the protocol if it is TCP or
// UDP, else 0; the flag bits below; and 0.
const (
	flowIngress = 1 << iota
	flowRejected
)

// generationSets returns the sets of a generation: for IPv4, for IPv6, and of the taps whose flows found no space.
func generationSets(generation string) []object {
	return []object{
		{inet, flowSets + "4_" + generation}, {inet, flowSets + "6_" + generation},
		{inet, flowSets + "_skipped_" + generation},
	}
}

// flowLogChange returns the change that lets the rules fill the sets of the generation "a" or "b", or none if
// generation is empty.
func (t *Table) flowLogChange(generation string) change {
	u := desiredObjects{sets: []object{{inet, logged}}}
	// The order makes each index equal to the chain's flowIngress and flowRejected bits.
	for kind, name := range []string{acceptOut, acceptIn, rejectOut, rejectIn} {
		c, key := regular(name), expr.MetaKeyIIFNAME
		if kind&flowIngress != 0 {
			key = expr.MetaKeyOIFNAME
		}
		if generation != "" {
			u.chains = append(u.chains, regular("count_"+name, countRules(key, byte(kind), generation)...))
			c.rules = []rule{verdict("taps in @"+logged, jump("count_"+name), interfaceIn(key, logged))}
		}
		if kind&flowRejected != 0 {
			c.rules = append(c.rules, drops("all"))
		}
		u.chains = append(u.chains, c)
	}
	if generation != "" {
		u.sets = slices.Concat(u.sets, generationSets("a"), generationSets("b"))
		u.chains = append(u.chains, filter("forwarded", nftables.ChainHookForward, 10, nftables.ChainPolicyAccept,
			accepts("counted after the translation by its balancer", balanced(), reply()),
			verdict("count for the receiver", jump(acceptIn))))
	}
	return change{flowSets, &u, func() { t.mu.flowGeneration = generation }}
}

// flowLogChanges turns counting on if a tap needs it. Only Flows turns it off, so that no count is lost.
func (t *Table) flowLogChanges(p *plan, taps []Tap) {
	t.mu.logs = slices.ContainsFunc(taps, func(tap Tap) bool { return tap.FlowLog })
	generation := ""
	// If the kernel is already counting, keep its generation, with which the first rule's text ends.
	if texts := t.mu.kernel.chains[object{inet, "count_" + acceptOut}]; len(texts) > 0 || t.mu.logs {
		generation = "a"
		if len(texts) > 0 && strings.HasSuffix(texts[0], "_b") {
			generation = "b"
		}
	}
	if _, applied := t.mu.units[flowSets]; !applied || generation != t.mu.flowGeneration {
		p.changes = append(p.changes, t.flowLogChange(generation))
	}
}

// countRules returns the rules that count a packet in a generation's flow set, keyed by interface, addresses, ports and
// flags. If the set is full, the last rule records the interface as skipped.
func countRules(key expr.MetaKey, kind byte, generation string) (rules []rule) {
	sets := generationSets(generation)
	add := func(set object) expr.Any {
		return &expr.Dynset{SrcRegKey: reg, SetName: set.name, Exprs: []expr.Any{&expr.Counter{}}}
	}
	// IPv4, then IPv6. source and ports are numbers of 4-byte registers; offset locates the source address in the IP
	// header.
	for k, size := range []uint32{4, 16} {
		source, offset := uint32(unix.NFT_REG32_04), uint32(12-4*k)
		ports := source + size/2
		// 0 stands for all other protocols.
		for _, p := range []byte{TCP, UDP, 0} {
			m, first, mask := family(k == 0), loadMeta(expr.MetaKeyL4PROTO), byte(0xff)
			loadPorts := expr.Any(&expr.Meta{Key: expr.MetaKeyMARK, Register: ports}) // any constant will do
			if p != 0 {
				m, loadPorts = join(m, protocol(int(p))), loadTo(ports, expr.PayloadBaseTransportHeader, 0, 4)
			}
			if p == TCP {
				// Byte 13 holds the TCP flags. Keep FIN, SYN, RST and ACK.
				first, mask = load(expr.PayloadBaseTransportHeader, 13, 1), 0x17
			}
			rules = append(rules, verdict(fmt.Sprintf("protocol %d in @%s", p, sets[k].name), returnVerdict(), m, match{
				first, storeMark(), loadMeta(expr.MetaKeyMARK), // by the mark, so that the tool nft can list the rule
				&expr.Bitwise{SourceRegister: reg, DestRegister: reg, Len: 4, Mask: []byte{mask, 0, 0, 0},
					Xor: []byte{0, p, kind, 0}}, storeMark(),
				loadMeta(key), loadTo(source, expr.PayloadBaseNetworkHeader, offset, size),
				loadTo(source+size/4, expr.PayloadBaseNetworkHeader, offset+size, size), loadPorts,
				&expr.Meta{Key: expr.MetaKeyMARK, Register: ports + 1}, add(sets[k]),
			}))
		}
	}
	return append(rules, rule{text: "all else in @" + sets[2].name, exprs: match{loadMeta(key), add(sets[2])}})
}

// parseFlow returns the flow of a key, without flags and counts, and the flags.
func parseFlow(key []byte) (f Flow, flags uint8) {
	addrs, tail := key[unix.IFNAMSIZ:len(key)-8], key[len(key)-8:]
	src, _ := netip.AddrFromSlice(addrs[:len(addrs)/2])
	dst, _ := netip.AddrFromSlice(addrs[len(addrs)/2:])
	f = Flow{Tap: string(trimZero(key)), Protocol: int(cmp.Or(tail[5], tail[4])),
		Ingress: tail[6]&flowIngress != 0, Rejected: tail[6]&flowRejected != 0}
	var from, to uint16
	if tail[5] != 0 {
		from, to = binary.BigEndian.Uint16(tail), binary.BigEndian.Uint16(tail[2:])
	}
	f.Src, f.Dst = netip.AddrPortFrom(src, from), netip.AddrPortFrom(dst, to)
	const syn, ack = 0x02, 0x10
	if tail[5] == TCP {
		// VPC flow logs report ACK only as part of SYN-ACK.
		if flags = tail[4]; flags&syn == 0 {
			flags &^= ack
		}
	}
	return f, flags
}

// Flows returns the flows counted for the taps with FlowLog since the last call, including those from an earlier
// process. skipped lists the taps with packets that were not counted, because MaxFlows was reached.
func (t *Table) Flows() (flows []Flow, skipped []string, _ error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	filled := t.mu.flowGeneration
	if t.mu.kernel == nil || filled == "" {
		return nil, nil, nil
	}
	if err := t.transact([]change{t.flowLogChange(map[string]string{"a": "b", "b": "a"}[filled])}); err != nil {
		return nil, nil, err
	}
	taken, err := t.take(generationSets(filled))
	if err != nil {
		t.closeConn()
		return nil, nil, fmt.Errorf("read the flows: %w", err)
	}
	index := map[Flow]int{}
	for _, e := range taken {
		// A key that is only an interface name comes from the set of skipped taps.
		if len(e.Key) <= unix.IFNAMSIZ || e.Counter == nil {
			skipped = append(skipped, string(trimZero(e.Key)))
			continue
		}
		f, flags := parseFlow(e.Key)
		if _, ok := index[f]; !ok {
			index[f], flows = len(flows), append(flows, f)
		}
		sum := &flows[index[f]]
		sum.TCPFlags, sum.Packets, sum.Bytes = sum.TCPFlags|flags, sum.Packets+e.Counter.Packets,
			sum.Bytes+e.Counter.Bytes
	}
	if !t.mu.logs {
		err = t.transact([]change{t.flowLogChange("")})
	}
	return flows, skipped, err
}

// take returns the elements of the given sets, and empties the sets.
func (t *Table) take(sets []object) (all []nftables.SetElement, _ error) {
	conn, err := t.dial()
	if err != nil {
		return nil, err
	}
	for _, o := range sets {
		set := &nftables.Set{Table: &nftables.Table{Family: o.family, Name: t.name}, Name: o.name}
		elements, err := conn.GetSetElements(set)
		if err != nil {
			return nil, err
		}
		all = append(all, elements...)
		if len(elements) > 0 {
			conn.FlushSet(set)
		}
	}
	if len(all) > 0 {
		// Count the flush as our own transaction, so that Verify does not suspect another program.
		t.mu.generation++
	}
	return all, conn.Flush()
}
