//go:build linux

package nft

import (
	"net/netip"
	"reflect"
	"slices"

	"github.com/google/nftables/expr"
)

// Equal reports whether two barriers have the same rules.
func (b *Barrier) Equal(o *Barrier) bool { return b == o || reflect.DeepEqual(b, o) }

// barrier is the chain that blocks packets to destinations closed to guests, and returns for all others.
const barrier = "barrier"

// compile returns the chains of the barrier, which apply the verdict refuse to packets for blocked destinations.
func (b *Barrier) compile(refuse expr.Any) []chain {
	if b == nil {
		return []chain{regular(barrier)}
	}
	const atMachine, closed = "barrier_service", "barrier_closed"
	// first holds the exceptions, and last the rules that block.
	var first, last []rule
	for _, p := range b.Open {
		first = append(first, verdict("opened: "+p.String(), returnVerdict(), within(p, false)))
	}
	machines := slices.Concat(b.Nodes, b.Hosts)
	for _, s := range b.Services {
		// A service on a wildcard address or on any cluster machine is reachable on all machines.
		if !s.Addr.IsValid() || s.Addr.IsUnspecified() || slices.Contains(machines, s.Addr) {
			s.Addr = netip.Addr{}
			first = append(first, verdict("perhaps the service "+s.String(), goTo(atMachine), s.match()))
		} else {
			first = slices.Insert(first, 0, verdict("the service "+s.String(), returnVerdict(), s.match()))
		}
	}
	last = toAddresses("a node", slices.DeleteFunc(slices.Clone(b.Nodes), b.closesRangeOf), refuse)
	for _, p := range b.Pool {
		last = append(last, verdict("the pool "+p.String(), returnVerdict(), within(p, false)))
	}
	for _, p := range PrivateBlocks() {
		last = append(last, verdict("private: "+p.String(), refuse, within(p, false), one(&expr.Counter{})))
	}
	rest := verdict("all else", goTo(closed))
	return []chain{
		regular(barrier, append(first, rest)...), regular(closed, last...),
		regular(atMachine, append(toAddresses("a machine", machines, returnVerdict()), rest)...),
	}
}

// toAddresses returns the rules that apply a verdict to the packets for some addresses.
func toAddresses(what string, addrs []netip.Addr, then expr.Any) (rules []rule) {
	for _, v4 := range []bool{true, false} {
		var spans []span
		for _, a := range addrs {
			if a.Is4() == v4 {
				spans = append(spans, block(netip.PrefixFrom(a, a.BitLen())))
			}
		}
		if spans = mergeSpans(spans); len(spans) > 0 {
			r := rule{text: what + " in " + (&spanSet{spans: spans}).describe(), exprs: family(v4)}
			r.within(loadAddr(v4, false), addrType(v4), spans)
			r.match(then)
			rules = append(rules, r)
		}
	}
	return rules
}

// barrierChanges adds the barrier of a network to the plan, unless it is in effect.
func (t *Table) barrierChanges(p *plan, b *Barrier) {
	if _, applied := t.mu.units[barrier]; !applied || !b.Equal(t.mu.barrier) {
		u := desiredObjects{chains: b.compile(goTo(rejectOut))}
		p.changes = append(p.changes, change{barrier, &u, func() { t.mu.barrier = b }})
	}
}

// SetBarrier replaces the Barrier of the last Apply. Before a successful Apply it does nothing.
func (t *Table) SetBarrier(b *Barrier) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	// kernel caches the table's content, and is nil while that is unknown.
	if _, applied := t.mu.units[barrier]; !applied || t.mu.kernel == nil {
		return nil
	}
	p := &plan{}
	t.barrierChanges(p, b)
	return t.commit(p)
}
