//go:build linux

package nft

import (
	"fmt"
	"net/netip"
	"strconv"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// ApplyNAT installs the rules for the namespace of a NAT gateway, which has the given IPv4 addresses. As in AWS, the
// gateway forwards TCP, UDP and ICMP, from its ports 1024 to 65535, and accepts nothing for itself.
func (t *Table) ApplyNAT(addrs []netip.Addr) error {
	var translate []rule
	for k, a := range addrs {
		// Each rule takes one in left of the connections that reach it, so all addresses get an equal share.
		left := len(addrs) - k
		// Without fully random ports, the kernel finds no free port long before all are taken.
		translate = append(translate, rule{text: fmt.Sprintf("1 of %d as %s", left, a), exprs: append(ipv4(),
			&expr.Numgen{Register: reg, Modulus: uint32(left), Type: unix.NFT_NG_INCREMENTAL}, equal(native32(0)),
			&expr.Immediate{Register: 1, Data: a.AsSlice()},
			&expr.Immediate{Register: 2, Data: port(1024)}, &expr.Immediate{Register: 3, Data: port(65535)},
			&expr.NAT{Type: expr.NATTypeSourceNAT, Family: unix.NFPROTO_IPV4, RegAddrMin: 1, RegProtoMin: 2,
				RegProtoMax: 3, FullyRandom: true})})
	}
	count := one(&expr.Counter{})
	forward := []rule{
		accepts("counted, from the source", established(), original(), count),
		accepts(natReplies, established(), count),
		{text: natAttempts, exprs: join(status(statusConfirmed, false), count)},
	}
	for _, p := range []int{TCP, UDP, ICMP} {
		forward = append(forward, accepts("counted, new, of protocol "+strconv.Itoa(p), ipv4(), protocol(p),
			tracked(expr.CtStateBitNEW), count))
	}
	forward = append(forward, drops(natDrops, count))
	apply := func(forward []rule) error {
		return t.applyWhole(desiredObjects{chains: []chain{
			regular(format),
			filter("local", nftables.ChainHookInput, 0, nftables.ChainPolicyDrop),
			filter("forward", nftables.ChainHookForward, 0, nftables.ChainPolicyDrop, forward...),
			translation("translate", nftables.ChainHookPostrouting, 100, translate...),
		}})
	}
	if apply(append([]rule{sampleRule()}, forward...)) == nil {
		return nil
	}
	return apply(forward) // a kernel without NFLOG offloads nothing
}

// SampleGroup is the NFLOG group in a NAT gateway's namespace that gets samples of the TCP segments from its guests.
const SampleGroup = 4

func sampleRule() rule {
	const oneIn, perSecond = 32, 200
	return rule{text: fmt.Sprintf("sample 1 in %d, up to %d a second", oneIn, perSecond), exprs: join(
		match{&expr.Numgen{Register: reg, Modulus: oneIn, Type: unix.NFT_NG_RANDOM}, equal(native32(0))},
		ipv4(), protocol(TCP), established(), original(), match{
			&expr.Limit{Type: expr.LimitTypePkts, Rate: perSecond, Burst: perSecond, Unit: expr.LimitTimeSecond},
			&expr.Log{Key: 1 << unix.NFTA_LOG_GROUP, Group: SampleGroup}})}
}

// Rule texts by which NATCounters identifies counters. All other counters count packets forwarded from the source.
const (
	natReplies  = "counted, replies"
	natAttempts = "counted, first packets"
	natDrops    = "counted, all else"
)

// NATCounters reads the counters of the rules of ApplyNAT.
func (t *Table) NATCounters() (sum NATCounters, _ error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	err := t.eachCounter("forward", func(text string, c *expr.Counter) {
		switch text {
		case natReplies:
			sum.ReplyPackets, sum.ReplyBytes = c.Packets, c.Bytes
		case natAttempts:
			sum.Attempts = c.Packets
		case natDrops:
			sum.Dropped = c.Packets
		default:
			sum.Packets, sum.Bytes = sum.Packets+c.Packets, sum.Bytes+c.Bytes
		}
	})
	return sum, err
}

// eachCounter calls f with the counters of a chain and the texts of their rules.
func (t *Table) eachCounter(chain string, f func(text string, c *expr.Counter)) error {
	conn, err := t.dial()
	if err != nil {
		return err
	}
	rules, err := conn.GetRules(&nftables.Table{Family: inet, Name: t.name}, &nftables.Chain{Name: chain})
	if err != nil {
		t.closeConn()
		return fmt.Errorf("read counters of a NAT gateway: %w", err)
	}
	for _, r := range rules {
		for _, e := range r.Exprs {
			if c, ok := e.(*expr.Counter); ok {
				f(comment(r.UserData), c)
			}
		}
	}
	return nil
}
