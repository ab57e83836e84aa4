//go:build linux

package netfw

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/netfw/link"
)

// carrier reports whether a program has the tap open.
func carrier(l netlink.Link) bool { return l.Attrs().RawFlags&unix.IFF_LOWER_UP != 0 }

// Interfaces returns the status of all interfaces of an applied network, sorted by id.
func (h *Host) Interfaces(ctx context.Context, networkID string) ([]Status, error) {
	n, err := h.network(networkID, false)
	if err != nil {
		return nil, err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.removed || n.ns == nil {
		return nil, fmt.Errorf("%w: %s", ErrNotFound, networkID)
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	byName := func(links []netlink.Link) map[string]netlink.Link {
		m := make(map[string]netlink.Link, len(links))
		for _, l := range links {
			m[l.Attrs().Name] = l
		}
		return m
	}
	inside, err := link.Links(n.ns)
	if err != nil {
		return nil, err
	}
	outside, err := link.Links(nil)
	if err != nil {
		return nil, err
	}
	drops, err := n.table.Drops()
	if err != nil {
		return nil, err
	}
	inNamespace, existing := byName(inside), byName(outside)
	out := make([]Status, 0, len(n.desired))
	for id := range n.desired {
		s := Status{ID: id, Tap: TapName(h.cfg.Prefix, id), State: Absent}
		if l, ok := inNamespace[s.Tap]; ok {
			s.State, s.Carrier = Plugged, carrier(l)
			if st := l.Attrs().Statistics; st != nil {
				// What the host transmits is what the guest receives.
				s.InBytes, s.InPackets, s.OutBytes, s.OutPackets = st.TxBytes, st.TxPackets, st.RxBytes, st.RxPackets
			}
		} else if _, ok := existing[s.Tap]; ok {
			s.State = Prepared
		}
		d := drops[s.Tap]
		s.DeniedIn, s.DeniedOut, s.Spoofed, s.SpoofedARP = d.DeniedIn, d.DeniedOut, d.Spoofed, d.SpoofedARP
		out = append(out, s)
	}
	slices.SortFunc(out, func(a, b Status) int { return cmp.Compare(a.ID, b.ID) })
	return out, nil
}

// Leftovers returns everything that this Host or an earlier process made and that belongs to no applied network. Call
// it after Apply for all networks.
func (h *Host) Leftovers(ctx context.Context) ([]Leftover, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	h.mu.Lock()
	if h.mu.closed {
		h.mu.Unlock()
		return nil, ErrClosed
	}
	networks := make([]*network, 0, len(h.mu.networks))
	for _, n := range h.mu.networks {
		networks = append(networks, n)
	}
	clustered := h.mu.cluster != nil
	h.mu.Unlock()
	owned := map[string]bool{
		publicOverlayName(h.cfg.Prefix): clustered, tunnelName(h.cfg.Prefix): clustered && h.cfg.TunnelKey != nil,
	}
	for _, n := range networks {
		n.mu.Lock()
		if n.removed { // what a failed Remove left is a leftover, too
			n.mu.Unlock()
			continue
		}
		owned[NamespaceName(h.cfg.Prefix, n.id)], owned[uplinkName(h.cfg.Prefix, n.id)] = true, true
		for id := range n.desired {
			owned[TapName(h.cfg.Prefix, id)] = true
		}
		for _, g := range n.balancers {
			owned[g.ns.Name] = true
		}
		for _, g := range n.gateways {
			owned[g.ns.Name] = true
		}
		n.mu.Unlock()
	}
	var left []Leftover
	names, err := link.Namespaces(h.cfg.Prefix + "-")
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		if !owned[name] {
			left = append(left, Leftover{"namespace", name})
		}
	}
	links, err := link.Links(nil)
	if err != nil {
		return nil, err
	}
	for _, l := range links {
		a := l.Attrs()
		if owned[a.Name] || !h.ownsLink(a.Name, a.Alias) || link.IsRetired(l) {
			continue
		}
		kind := "tap"
		if l.Type() == "veth" {
			kind = "uplink"
		} else if a.Name == publicOverlayName(h.cfg.Prefix) {
			kind = "overlay"
		} else if a.Name == tunnelName(h.cfg.Prefix) {
			kind = "tunnel"
		}
		left = append(left, Leftover{kind, a.Name})
	}
	if len(networks) == 0 && !clustered {
		existing, err := h.outside.Exists()
		if err != nil {
			return nil, err
		}
		if existing {
			left = append(left, Leftover{"table", tableName + "_" + h.cfg.Prefix})
		}
	}
	return left, nil
}

// ownsLink reports whether a Host with this prefix made a link in the host's namespace. A link that was not completed
// has no alias yet, but its name has a form that nobody else is likely to use.
func (h *Host) ownsLink(name, have string) bool {
	if strings.HasPrefix(have, alias(h.cfg.Prefix, "")) {
		return true
	}
	rest, ok := strings.CutPrefix(name, h.cfg.Prefix)
	// The form is the prefix, t (tap) or u (uplink), and hex digits up to Linux's maximum name length.
	return ok && have == "" && len(name) == 15 && (rest[0] == 't' || rest[0] == 'u') &&
		strings.Trim(rest[1:], "0123456789abcdef") == ""
}

// Sweep removes the leftovers and returns those that it removed.
func (h *Host) Sweep(ctx context.Context) ([]Leftover, error) {
	left, err := h.Leftovers(ctx)
	if err != nil {
		return nil, err
	}
	var removed []Leftover
	errs := []error{h.ensurePool()}
	for _, l := range left {
		var err error
		switch l.Kind {
		case "namespace":
			err = h.removeNamespace(l.Name)
		case "tunnel":
			err = link.DeleteTunnel(l.Name, OverlayPort)
		case "table":
			h.mu.Lock()
			if len(h.mu.networks) == 0 && h.mu.cluster == nil {
				h.mu.prepared, h.mu.ipv6 = false, false
				// Disable forwarding first, because the table is what restricts it.
				if err = link.ReturnForwarding(); err == nil {
					err = h.outside.Remove()
				}
			}
			h.mu.Unlock()
		default:
			err = h.removeLink(nil, l.Name)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("sweep %s %s: %w", l.Kind, l.Name, err))
			continue
		}
		removed = append(removed, l)
	}
	return removed, errors.Join(append(errs, h.endStrayFlows(), h.announceAgain())...)
}
