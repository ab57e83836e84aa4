package balancer

import (
	"slices"
	"strings"
)

// Client IP preservation
//
// A Network Load Balancer forwards a connection in one of two ways. The kernel forwards its packets, so the target sees
// the client's IP address. Or the proxy opens a second connection, so the target sees the load balancer's address.
// TargetGroup.HideClient, the inverse of the attribute preserve_client_ip.enabled, selects the proxy.
//
// Invariants:
//
//  1. A TCP or TLS target group has HideClient set if it uses a feature that only the proxy implements: the PROXY
//     protocol, IPv6 targets, or TLS on either side. So the attribute always reports what the targets see.
//  2. All target groups of a listener agree on HideClient, because either the kernel or the proxy serves its port.
//
// It would be simpler to check these when the attribute is set. But a change to a listener can break them too, without
// touching any target group. So they are enforced before each commit, on the records that the transaction has loaded.

// disableClientIPPreservation enforces invariant 1. It turns preservation off for a target group that has begun to need
// the proxy, and rejects a request that turns it back on.
func (tx *Tx) disableClientIPPreservation() error {
	// Load the target groups that a listener change may affect, so that the next loop sees them.
	for _, b := range tx.balancers {
		for _, id := range b.groupsBehindTLS() {
			if _, err := tx.Group(id); err != nil {
				return err
			}
		}
	}
	for key, g := range tx.groups {
		// A nil entry is an absent or deleted group.
		if g == nil || g.HideClient {
			continue
		}
		if g.Protocol != TCP && g.Protocol != TLS {
			continue
		}
		b, err := tx.balancer(g.Balancer)
		if err != nil {
			return err
		}
		needsProxy := g.ProxyProtocol || g.IPv6 || g.Protocol == TLS || slices.Contains(b.groupsBehindTLS(), g.ID)
		if !needsProxy {
			continue
		}
		stored, err := groupTable.Get(tx.view, tx.account, key)
		if err != nil {
			return err
		}
		if stored != nil && stored.HideClient { // this request has turned preservation on
			return Refuse(InvalidConfiguration,
				"preserve_client_ip.enabled cannot be true with the proxy protocol, with IPv6 or behind a TLS listener")
		}
		g.HideClient = true
	}
	return nil
}

// groupsBehindTLS returns the target groups of a Network Load Balancer's TLS listeners. b may be nil.
func (b *Balancer) groupsBehindTLS() (ids []string) {
	if b == nil || b.Type != Network {
		return nil
	}
	for _, l := range b.Listeners {
		if l.Protocol != TLS {
			continue
		}
		for _, weighted := range l.DefaultRule().Action.Forward {
			ids = append(ids, weighted.Group)
		}
	}
	return ids
}

// checkWeightedGroups enforces invariant 2. It must run after disableClientIPPreservation, which may set HideClient.
func (tx *Tx) checkWeightedGroups() error {
	// Load the load balancers that a target group change may affect, so that the next loop sees them.
	for _, g := range tx.groups {
		if g != nil && strings.HasPrefix(g.Balancer, Network.Prefix()) {
			if _, err := tx.balancer(g.Balancer); err != nil {
				return err
			}
		}
	}
	for _, b := range tx.balancers {
		if b == nil || b.Type != Network {
			continue
		}
		for _, l := range b.Listeners {
			if err := tx.checkSamePreservation(l.DefaultRule().Action); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkSamePreservation rejects a forward action whose target groups differ in client IP preservation.
func (tx *Tx) checkSamePreservation(action Action) error {
	if len(action.Forward) < 2 {
		return nil
	}
	first, err := tx.Group(action.Forward[0].Group)
	if err != nil {
		return err
	}
	for _, weighted := range action.Forward[1:] {
		g, err := tx.Group(weighted.Group)
		if err != nil {
			return err
		}
		if g.HideClient != first.HideClient {
			return Refuse(InvalidConfiguration,
				"The target groups of a listener must have the same value for preserve_client_ip.enabled")
		}
	}
	return nil
}
