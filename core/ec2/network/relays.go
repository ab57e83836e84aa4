package network

import (
	"net/netip"
	"slices"

	"github.com/aureole-cloud/aureole/storage/kv/share"
)

// Pool holds the ranges of the public IPv4 addresses and of the IPv6 addresses. Each range is divided into at most 256
// blocks. In a large region a block has a relay: a host that knows where all addresses of the block are, and forwards
// the packets of the other hosts there.
type Pool []netip.Prefix

// RelayConfig is the part of [Config] that the choice of relays needs.
type RelayConfig struct {
	Pool  Pool
	above int
}

// Wanted reports whether a region with that many hosts should use relays.
func (c RelayConfig) Wanted(hosts int) bool { return c.above > 0 && hosts > c.above }

func (c *Config) relays() RelayConfig {
	return RelayConfig{append(slices.Clip(c.PublicPool), c.IPv6Pool), c.RelayAbove}
}

// blockBits returns the prefix length of the blocks of a range.
func blockBits(r netip.Prefix) int {
	if r.Addr().Is6() {
		return min(r.Bits()+8, vpcIPv6Bits)
	}
	return max(r.Bits(), min(r.Bits()+8, 24))
}

// Blocks returns the blocks of one address family.
func (p Pool) Blocks(ipv6 bool) (all []netip.Prefix) {
	for _, r := range p {
		if r.IsValid() && r.Addr().Is6() == ipv6 {
			all = appendBlocks(all, r.Masked(), blockBits(r))
		}
	}
	return all
}

func appendBlocks(all []netip.Prefix, r netip.Prefix, bits int) []netip.Prefix {
	if r.Bits() >= bits {
		return append(all, r)
	}
	raw := r.Addr().AsSlice()
	// Split r in half: the upper half has the first host bit set.
	raw[r.Bits()/8] |= 0x80 >> (r.Bits() % 8)
	upper, _ := netip.AddrFromSlice(raw)
	all = appendBlocks(all, netip.PrefixFrom(r.Addr(), r.Bits()+1), bits)
	return appendBlocks(all, netip.PrefixFrom(upper, r.Bits()+1), bits)
}

// balancersTopic is the replication topic (see package share) for the rows needed to resolve the names of all load
// balancers. All hosts get it unless the region has relays.
const balancersTopic = "balancers"

// familyTopic returns the topic that carries an address family's relays and its blocks without a relay. No host
// subscribes until an interface has an address of that family.
func familyTopic(block netip.Prefix) string {
	if block.Addr().Is6() {
		return "ipv6"
	}
	return "ipv4"
}

// blockTopic returns the topic that carries the interfaces with an address in a block. If nodes disagree about the
// pool, no relay matches the topic, and so all hosts get it.
func blockTopic(block netip.Prefix) string { return share.Topic("block", block.String()) }

// appendTopic appends the topic through which hosts outside a's VPC learn the route to a.
func (p Pool) appendTopic(topics []string, a netip.Addr, to *share.Routes) []string {
	k := slices.IndexFunc(p, func(r netip.Prefix) bool { return r.Contains(a) })
	if k < 0 { // the address is from an earlier pool
		return append(topics, share.AllNodes)
	}
	block := netip.PrefixFrom(a, blockBits(p[k])).Masked()
	topic := blockTopic(block)
	if slices.Contains(topics, topic) {
		return topics
	}
	to.Link(share.AllNodes, familyTopic(block))
	to.Link(familyTopic(block), topic)
	return append(topics, topic)
}

// RouteRelay sets up replication for the row at key, which makes host the relay of block. That host subscribes to the
// block's topic, and the others no longer do.
func RouteRelay(key []byte, block netip.Prefix, host string, to *share.Routes) {
	to.Add(key, familyTopic(block))
	to.Link(share.Node(host), blockTopic(block))
	to.Suspend(familyTopic(block), blockTopic(block))
	to.Suspend(share.AllNodes, balancersTopic)
}
