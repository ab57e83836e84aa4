package balancer

import (
	"slices"
	"strings"
)

// hideClients sets HideClient for the groups that need the proxy, because only the kernel can keep the address of a
// client. It refuses a change that clears the setting of such a group.
func (tx *Tx) hideClients() error {
	for _, b := range tx.balancers {
		for _, id := range b.groupsBehindTLS() {
			if _, err := tx.Group(id); err != nil {
				return err
			}
		}
	}
	for key, g := range tx.groups {
		if g == nil || g.HideClient || g.Protocol != TCP && g.Protocol != TLS {
			continue
		}
		b, err := tx.balancer(g.Balancer)
		if err != nil {
			return err
		}
		g.HideClient = g.ProxyProtocol || g.IPv6 || g.Protocol == TLS || slices.Contains(b.groupsBehindTLS(), g.ID)
		if old, err := groupTable.Get(tx.view, tx.account, key); err != nil {
			return err
		} else if old != nil && old.HideClient && g.HideClient {
			return Refuse(InvalidConfiguration,
				"preserve_client_ip.enabled cannot be true with the proxy protocol, with IPv6 or behind a TLS listener")
		}
	}
	return nil
}

// groupsBehindTLS returns the groups of the TLS listeners of a network load balancer. b may be nil.
func (b *Balancer) groupsBehindTLS() (ids []string) {
	if b == nil || b.Type != Network {
		return nil
	}
	for _, l := range b.Listeners {
		for _, w := range l.DefaultRule().Action.Forward {
			if l.Protocol == TLS {
				ids = append(ids, w.Group)
			}
		}
	}
	return ids
}

// checkWeightedGroups refuses a listener of a network load balancer that the kernel would serve for some of its groups,
// and the proxy for others.
func (tx *Tx) checkWeightedGroups() error {
	for _, g := range tx.groups {
		if g != nil && strings.HasPrefix(g.Balancer, Network.Prefix()) {
			if _, err := tx.balancer(g.Balancer); err != nil {
				return err
			}
		}
	}
	for _, b := range tx.balancers {
		for k := 0; b != nil && b.Type == Network && k < len(b.Listeners); k++ {
			to, hides := b.Listeners[k].DefaultRule().Action.Forward, map[bool]bool{}
			for n := 0; len(to) > 1 && n < len(to); n++ {
				g, err := tx.Group(to[n].Group)
				if err != nil {
					return err
				}
				if hides[g.HideClient] = true; len(hides) > 1 {
					return Refuse(InvalidConfiguration,
						"The target groups of a listener must agree in preserve_client_ip.enabled")
				}
			}
		}
	}
	return nil
}
