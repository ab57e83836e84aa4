//go:build linux

package netfw

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/vishvananda/netlink"

	"github.com/aureole-cloud/aureole/netfw/link"
)

// find returns an interface and its network, which is locked. The caller unlocks it.
func (h *Host) find(networkID, iface string) (*network, Interface, error) {
	n, err := h.network(networkID, false)
	if err != nil {
		return nil, Interface{}, err
	}
	n.mu.Lock()
	i, ok := n.desired[iface]
	if !ok || n.removed {
		n.mu.Unlock()
		return nil, Interface{}, fmt.Errorf("%w: %s in %s", ErrNotFound, iface, networkID)
	}
	return n, i, nil
}

// PrepareTap creates the tap of an applied interface in the host's namespace, unless it exists, and returns its name.
// The tap is down. If an earlier run of the guest left a tap in the network's namespace, PrepareTap removes it. It
// returns ErrInUse if a guest still has the old tap open.
// queues is how many queues the guest's interface has.
func (h *Host) PrepareTap(ctx context.Context, networkID, iface string, queues int) (string, error) {
	n, i, err := h.find(networkID, iface)
	if err != nil {
		return "", err
	}
	defer n.mu.Unlock()
	if err := ctx.Err(); err != nil {
		return "", err
	}
	name, mark := TapName(h.cfg.Prefix, i.ID), alias(h.cfg.Prefix, n.id, i.ID)
	inside, err := link.Find(n.ns, name)
	if err != nil {
		return "", err
	}
	if inside != nil {
		// A tap has a carrier while a guest holds it open.
		if carrier(inside) {
			return "", fmt.Errorf("%w: %s", ErrInUse, name)
		}
		if err := h.removeLink(n.ns, name); err != nil {
			return "", err
		}
		delete(n.plugged, i.ID)
		n.publishPlugged()
		if err := n.ensureNextHops(); err != nil {
			return "", err
		}
		// The guest starts again, so the tracked connections of its last run are invalid.
		err := n.ns.EndFlows(func(f link.Flow) bool {
			return slices.ContainsFunc(i.Addresses, func(a Address) bool { return f.Has(a.IP) })
		})
		if err := errors.Join(err, n.table.EndOffloads()); err != nil {
			return "", err
		}
	}
	outside, err := link.Find(nil, name)
	if err != nil {
		return "", err
	}
	switch {
	case outside == nil:
	case outside.Attrs().Alias == mark && link.IsMultiqueue(outside) == (queues > 1):
		return name, link.SetMTU(nil, outside, n.mtu)
	case h.ownsLink(name, outside.Attrs().Alias):
		// The existing tap was created for another network or another kind of interface, or is incomplete.
		if err := h.removeLink(nil, name); err != nil {
			return "", err
		}
	default:
		return "", fmt.Errorf("%w: link %s already exists and does not belong to this server", ErrInUse, name)
	}
	return name, link.CreateTap(name, mark, n.mtu, queues > 1)
}

// removeLink removes a link that may be a tap. A nil namespace means that of the host. A tap that link.RemoveTap
// retires instead of deleting gets a random name, so that the next VM of its interface gets another tap.
func (h *Host) removeLink(ns *link.Namespace, name string) error {
	return link.RemoveTap(ns, name, TapName(h.cfg.Prefix, fmt.Sprintf("%016x", rand.Uint64())))
}

// Plug moves the tap of an applied interface into the network's namespace, behind its firewall, and brings it up. It
// changes nothing if that is done already.
func (h *Host) Plug(ctx context.Context, networkID, iface string) error {
	n, i, err := h.find(networkID, iface)
	if err != nil {
		return err
	}
	defer n.mu.Unlock()
	if err := ctx.Err(); err != nil {
		return err
	}
	name := TapName(h.cfg.Prefix, i.ID)
	if !n.table.Has(name) {
		return fmt.Errorf("%w: the firewall of %s is not applied", ErrInvalid, i.ID)
	}
	l, err := link.Find(n.ns, name)
	if err != nil {
		return err
	}
	if l == nil {
		outside, err := link.Find(nil, name)
		if err != nil {
			return err
		}
		if outside == nil || outside.Attrs().Alias != alias(h.cfg.Prefix, n.id, i.ID) {
			return fmt.Errorf("%w: %s", ErrNoTap, i.ID)
		}
		if err := link.MoveTap(n.ns, name); err != nil {
			return err
		}
		if l, err = link.Find(n.ns, name); err != nil {
			return err
		}
		if l == nil {
			return fmt.Errorf("%w: %s went away", ErrNoTap, i.ID)
		}
	}
	if err := n.setUp(l, i, n.mtu); err != nil {
		return err
	}
	n.publishPlugged()
	return n.ensureNextHops()
}

// setUp configures a tap in the namespace: its routes, neighbours and MTU.
func (n *network) setUp(l netlink.Link, i Interface, mtu int) error {
	var gw Subnet
	for _, s := range n.router.Subnets {
		if s.ID == i.Subnet {
			gw = s
		}
	}
	hosts := make([]link.Host, 0, len(i.Addresses))
	for _, a := range i.Addresses {
		h := link.Host{Addr: a.IP}
		if a.IP.Is4() {
			h.Gateway = gateway(gw.CIDR)
		}
		hosts = append(hosts, h)
	}
	// The guest may be running on another host, so its addresses are not routed to this tap.
	if i.Standby {
		hosts = nil
	}
	if err := errors.Join(n.limit(l, i), n.ns.EnsureTap(l, i.MAC, hosts, mtu)); err != nil {
		return err
	}
	n.plugged[i.ID] = i
	n.index(l.Attrs().Index, i.ID)
	return nil
}
