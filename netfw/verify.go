//go:build linux

package netfw

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/netfw/constraint"
	"github.com/aureole-cloud/aureole/netfw/link"
	"github.com/aureole-cloud/aureole/netfw/nft"
)

// Verify compares the kernel with what was applied: tables, names of namespaces, links, addresses, routes and
// neighbours. It also follows changes of the host's interfaces. After an error the findings are incomplete, but valid.
// Changes wait only while their own network is compared. Sweep must not run at the same time.
func (h *Host) Verify(ctx context.Context) (Findings, error) {
	f := Findings{Blocked: h.firewalls.Problem()}
	if h.done.Err() != nil {
		return f, ErrClosed
	}
	errs := []error{h.verifyOutside(&f), h.ensurePool(), h.announceAgain()}
	inventory, err := link.TakeInventory(nil)
	outside := &hostInventory{inventory}
	if err != nil {
		return f, errors.Join(append(errs, err)...)
	}
	errs = append(errs, h.verifyCluster(&f, outside))
	for _, n := range h.networks() {
		if err := ctx.Err(); err != nil {
			return f, err
		}
		if err := ignoreClosed(n.whileOpen(func() error { return n.verify(&f, outside) })); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", n.id, err))
		}
	}
	return f, errors.Join(errs...)
}

// hostInventory is a cached, possibly stale snapshot of the host's namespace.
type hostInventory struct{ link.Inventory }

// Lacks returns the first missing object, after refreshing the snapshot to confirm that it is missing. The caller holds
// the lock of the objects' owner.
func (h *hostInventory) Lacks(want []link.Object) (link.Object, bool) {
	if o, lacks := h.Inventory.Lacks(want); !lacks {
		return o, false
	}
	if now, err := link.TakeInventory(nil); err == nil {
		h.Inventory = now
	}
	return h.Inventory.Lacks(want)
}

func (h *Host) verifyOutside(f *Findings) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.mu.prepared {
		return nil
	}
	changed, err := h.outside.Verify()
	if changed || h.mu.lostRules {
		h.mu.lostRules = false
		f.Losses = append(f.Losses, Loss{What: "rules of the host"})
	}
	return errors.Join(err, h.ensureOutside())
}

// verifyCluster checks and repairs the paths to other hosts that all networks share.
func (h *Host) verifyCluster(f *Findings, outside *hostInventory) error {
	c, name, mark := &h.cluster, publicOverlayName(h.cfg.Prefix), alias(h.cfg.Prefix, "hosts")
	c.Lock()
	defer c.Unlock()
	// The host has not joined a cluster.
	if c.public == nil {
		return nil
	}
	var tunnelErr error
	var tunnel []link.Object
	if h.cfg.TunnelKey != nil {
		tunnel = link.TunnelObjects(tunnelName(h.cfg.Prefix))
	}
	if o, lost := outside.Lacks(tunnel); lost {
		f.Losses = append(f.Losses, Loss{What: o.String()})
		c.closeTunnel() // the device may be gone
	}
	if c.tunnel == nil {
		tunnelErr = h.ensureTunnel(*h.underlay.Load(), c.keys)
	}
	h.allocate.Lock()
	public, relays := h.elsewhere, h.relays
	h.allocate.Unlock()
	want := []link.Object{{Kind: link.KindLink, Link: name}}
	for a := range public {
		want = append(want, link.PathTo(name, a)...)
	}
	for block, relay := range relays {
		want = append(want, link.PathToBlock(name, block, relay)...)
	}
	o, lost := outside.Lacks(want)
	if !lost {
		return tunnelErr
	}
	f.Losses = append(f.Losses, Loss{What: o.String()})
	device, err := link.EnsureOverlay(nil, name, mark, link.Segment{VNI: publicVNI}, *h.underlay.Load())
	if err == nil {
		c.public, err = device, device.RouteWithRelays(public, relays)
	}
	return errors.Join(tunnelErr, err)
}

// verify compares a network with the kernel, and marks lost state so that the next Apply restores it.
func (n *network) verify(f *Findings, outside *hostInventory) error {
	// No Apply has configured the network yet.
	if n.router == nil {
		return nil
	}
	// lose records a finding and discards the cached kernel state, so that the next Apply redoes everything.
	lose := func(what string) {
		f.Losses = append(f.Losses, Loss{n.id, what})
		n.damaged, n.public, n.overlay.device, n.overlay.routed = true, nil, nil, false
		n.routing.hops = nil
		for _, g := range n.balancers {
			g.nics = nil
		}
		for _, p := range n.peerings {
			p.routed, p.devices = false, [2]*link.Overlay{}
		}
		for _, g := range n.gateways {
			g.applied = link.NATGateway{}
		}
	}
	changed, tableErr := n.table.Verify()
	if changed {
		lose("rules")
		n.staleFlows = true // connections may have begun that the rules forbid
	} else if tableErr == nil {
		tableErr = n.table.SetBarrier(n.host.barrier.Load())
	}
	for id, g := range n.gateways {
		changed, err := g.verify()
		tableErr = errors.Join(tableErr, err)
		if changed {
			lose("NAT gateway of " + id)
		}
	}
	for id, g := range n.balancers {
		changed, err := g.verify()
		tableErr = errors.Join(tableErr, err)
		if changed {
			lose("namespace of " + id)
		}
	}
	if n.routing.hops != nil && n.routing.hops.Lost() {
		lose("next hop")
	}
	if !n.ns.Named() {
		lose("name of the namespace")
	}
	inside, err := link.TakeInventory(n.ns)
	if err != nil {
		return errors.Join(tableErr, err)
	}
	wantOutside, wantInside := n.routerObjects()
	if o, lost := inside.Lacks(wantInside); lost {
		lose(o.String())
	} else if o, lost := outside.Lacks(wantOutside); lost {
		lose(o.String())
	}
	for id, i := range n.plugged {
		name := TapName(n.host.cfg.Prefix, id)
		want := []link.Object{{Kind: link.KindLink, Link: name}}
		for _, a := range i.Addresses {
			if !i.Standby {
				want = append(want, link.PathTo(name, a.IP)...)
			}
		}
		if n.isLimited(i) {
			want = append(want, i.limiter().Objects(name)...)
		}
		if i.hasIPv6() && !i.Standby {
			want = append(want, link.Object{Kind: link.KindAddress, Link: name,
				Dst: constraint.Block(constraint.LinkLocalRouter())})
		}
		o, lost := inside.Lacks(want)
		if !lost {
			continue
		}
		lose(o.String())
		n.plugged[id] = (Interface{ID: id})
		// The blank entry above makes the next Apply reconfigure the tap. Drop it if the tap itself is gone.
		if inside.Links[name] == nil {
			delete(n.plugged, id)
			n.publishPlugged()
		}
	}
	for id := range n.desired {
		if !connected(inside.Links[TapName(n.host.cfg.Prefix, id)]) {
			f.Unplugged = append(f.Unplugged, id)
		}
	}
	return tableErr
}

// routerObjects returns the links, addresses and routes that the network needs in the host's namespace and in its own,
// besides its taps.
func (n *network) routerObjects() (outside, inside []link.Object) {
	if !n.host.cfg.Isolated {
		name := uplinkName(n.host.cfg.Prefix, n.id)
		outside, inside = link.UplinkObjects(name, nft.Uplink)
		if n.router.hasIPv6() {
			inside = append(inside, link.Object{Kind: link.KindRoute, Link: nft.Uplink,
				Dst: netip.MustParsePrefix("::/0")})
		}
		for _, a := range n.public {
			if n.host.routedTo(a, n.id) {
				outside = append(outside, link.RouteTo(name, a))
			}
		}
	}
	inside = append(inside, link.Object{Kind: link.KindLink, Link: "lo"})
	for _, a := range n.local(n.router) {
		inside = append(inside, link.Object{Kind: link.KindAddress, Link: "lo", Dst: netip.PrefixFrom(a, a.BitLen())})
	}
	for _, p := range n.router.CIDRs {
		inside = append(inside, link.Object{Kind: link.KindRoute, Dst: p.Masked()})
	}
	if o := &n.overlay; o.vni != 0 && o.routed {
		inside = append(inside, link.Object{Kind: link.KindLink, Link: nft.Overlay})
		for _, r := range o.remote {
			for _, a := range r.Addresses {
				inside = append(inside, link.PathTo(nft.Overlay, a.IP)...)
			}
		}
	}
	for _, p := range n.peerings {
		if p.routed {
			inside = append(inside, p.objects()...)
		}
	}
	return outside, inside
}

// Connected reports whether an applied interface has a plugged tap that a guest holds.
func (h *Host) Connected(ctx context.Context, networkID, iface string) (bool, error) {
	n, _, err := h.find(networkID, iface)
	if err != nil {
		return false, err
	}
	defer n.mu.Unlock()
	l, err := link.Find(n.ns, TapName(h.cfg.Prefix, iface))
	return connected(l), errors.Join(err, ctx.Err())
}

// connected reports whether a tap exists and a guest has it open. A tap that is down has no carrier to tell by, and
// counts as open.
func connected(tap netlink.Link) bool {
	return tap != nil && (carrier(tap) || tap.Attrs().Flags&unix.IFF_UP == 0)
}
