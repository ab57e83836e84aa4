//go:build linux

package netfw

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/aureole-cloud/aureole/netfw/constraint"
	"github.com/aureole-cloud/aureole/netfw/link"
)

// Connection is a tracked TCP or UDP connection. It can be encoded as JSON.
type Connection = link.Connection

// Connections returns the tracked connections of an applied interface, for Track on the host that its guest moves to.
// Unreplied conntrack entries are omitted.
func (h *Host) Connections(ctx context.Context, networkID, iface string) ([]Connection, error) {
	n, i, err := h.find(networkID, iface)
	if err != nil {
		return nil, err
	}
	defer n.mu.Unlock()
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	all, err := n.ns.Connections(func(c Connection) bool { return i.owns(i.ownHalf(c)) })
	for k, c := range all {
		all[k] = i.ownHalf(c)
	}
	return all, err
}

// ownHalf reduces a connection through a network load balancer to the leg that the interface's host would track if the
// load balancer were on another host. Other connections are unchanged.
func (i *Interface) ownHalf(c Connection) Connection {
	switch {
	case !c.Balancer.IsValid():
	// The interface is the target: keep the leg after the load balancer's DNAT.
	case slices.ContainsFunc(i.Addresses, func(a Address) bool { return a.IP == c.ReplySrc.Addr() }):
		c.Src, c.Dst = c.ReplyDst, c.ReplySrc
	case c.Dst == c.ReplySrc: // the target's leg, which is not this interface's
		return Connection{}
	default:
		// The interface is the client: keep the leg before the DNAT.
		c.ReplySrc, c.ReplyDst, c.Balancer = c.Dst, c.Src, netip.Addr{}
	}
	return c
}

// Track imports the conntrack entries that an applied interface had on another host, so that their packets pass as
// established, whichever side sends first. It skips connections of addresses that the interface does not have. It
// imports the others in order, until the instance or its account reaches its connection limit.
func (h *Host) Track(ctx context.Context, networkID, iface string, all []Connection) error {
	n, i, err := h.find(networkID, iface)
	if err != nil {
		return err
	}
	defer n.mu.Unlock()
	if err := ctx.Err(); err != nil {
		return err
	}
	if len(all) == 0 {
		return nil
	}
	ofInstance, ofAccount, err := n.remaining(i)
	if err != nil {
		return err
	}
	// inside is for the network's namespace, and outside for the host's.
	var inside, outside []Connection
	for _, c := range all {
		v4 := c.Src.Addr().Is4() && c.Dst.Addr().Is4() && c.ReplySrc.Addr().Is4() && c.ReplyDst.Addr().Is4()
		// IPv6 is never translated, so the reply tuple must mirror the original.
		if !v4 && (!c.Src.Addr().Is6() || !c.Dst.Addr().Is6() || c.ReplySrc != c.Dst || c.ReplyDst != c.Src) {
			return fmt.Errorf("%w: connection from %s to %s", ErrInvalid, c.Src, c.Dst)
		}
		if n.balancing.listeners[cmp.Or(c.Balancer, c.Dst.Addr())] != nil {
			continue // the load balancer's host already tracks the whole connection
		}
		// A connection to a public address shows as DNAT in IPv4, and as an external source in IPv6.
		toPublic := c.Dst != c.ReplySrc || !v4 && !n.view.Load().network.contains(c.Src.Addr())
		if !i.owns(c) || len(inside) >= ofInstance || toPublic && len(outside) >= ofAccount {
			continue
		}
		inside = append(inside, c)
		if toPublic {
			// The connection came to a public address. The host's own namespace must track it too, or it masquerades
			// the guest's next packet.
			c.ReplySrc, c.ReplyDst = c.Dst, c.Src
			outside = append(outside, c)
		}
	}
	return errors.Join(link.Track(n.ns, inside), link.Track(nil, outside))
}

// owns reports whether the interface is an end of a connection, and still has the public address that it uses.
func (i *Interface) owns(c Connection) bool {
	return slices.ContainsFunc(i.Addresses, func(a Address) bool {
		block := constraint.Block(a.IP)
		if a.IP.Is6() {
			return block.Contains(c.Src.Addr()) || block.Contains(c.Dst.Addr())
		}
		// These are the source after SNAT and the destination before DNAT.
		leavesAs, calledAs := c.ReplyDst.Addr(), c.Dst.Addr()
		return c.Src.Addr() == a.IP && (leavesAs == a.IP || leavesAs == a.Public) ||
			c.ReplySrc.Addr() == a.IP && (calledAs == a.IP || calledAs == a.Public)
	})
}
