//go:build linux

package netfw

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/aureole-cloud/aureole/netfw/link"
	"github.com/aureole-cloud/aureole/netfw/nft"
)

// network is an applied network.
type network struct {
	host *Host
	id   string
	// mu is held while the network changes. The services do not need it, because they read the view.
	mu      sync.Mutex
	removed bool
	ns      *link.Namespace
	table   *nft.Table
	ready   bool                 // the namespace is set up, and links of an earlier process have been handled
	damaged bool                 // Verify found external changes, so the router must be reconfigured
	router  *Network             // the settings that the router was last configured with
	plugged map[string]Interface // keyed by id, with the settings that their taps were last configured with
	desired map[string]Interface
	order   []Interface  // the interfaces of the last Apply, if all were valid; otherwise nil
	public  []netip.Addr // the addresses that are routed to the uplink; nil if unknown
	mtu     int
	// the desired interfaces, converted for the firewall
	taps           []nft.Tap
	linksApplied   bool                      // links and public addresses were configured without an error
	staleFlows     bool                      // tracked connections may remain that should have been deleted
	bindings       map[netip.Addr]natBinding // NAT bindings at the last conntrack cleanup
	overlay        overlay
	routing        routing
	peerings       map[string]*peering
	peeringsPruned bool                   // the namespace has no links of other peerings
	gateways       map[string]*natGateway // keyed by the id of the interface
	logged         map[string]bool        // the interfaces that have had FlowLog since the last call of Flows
	limiters       map[link.Limiter]bool  // limiters that the namespace may have; nil if unknown
	census         atomic.Pointer[census] // conntrack usage monitor; nil until the namespace has rules
	services

	balancers map[string]*balancerGuest // keyed by Interface.Balancer
	balancing balancing
}

func newNetwork(h *Host, id string) *network {
	return &network{host: h, id: id, plugged: map[string]Interface{}, desired: map[string]Interface{},
		gateways: map[string]*natGateway{}, logged: map[string]bool{},
		services: services{viewChanged: make(chan struct{}, 1)}, balancers: map[string]*balancerGuest{}}
}

// Apply reconciles a network with the desired state want, and changes only what differs. If a part is invalid or fails,
// Apply continues with the others and returns all errors, joined. An invalid part fails closed: it loses its previous
// permissions.
func (h *Host) Apply(ctx context.Context, want Network) error {
	if !validID.MatchString(want.ID) {
		return fmt.Errorf("%w: network id %q", ErrInvalid, want.ID)
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := want.check(); err != nil {
		return errors.Join(err, h.disconnect(&want))
	}
	if err := h.prepare(want.hasIPv6()); err != nil {
		return errors.Join(err, h.disconnect(&want))
	}
	n, err := h.lockNetwork(want.ID)
	if err != nil {
		return err
	}
	defer n.mu.Unlock()
	invalid := want.dropInvalid()
	if !h.hasIPv6 {
		want.dropIPv6()
	}
	want.dropUnrouted()
	return errors.Join(invalid, n.apply(&want))
}

// disconnect removes all addresses and rules from the interfaces of a network that cannot be applied. The interfaces of
// want keep their taps, so that a later Apply can connect the guests again.
func (h *Host) disconnect(want *Network) error {
	n, err := h.network(want.ID, false)
	if err != nil {
		return nil // this process has not applied the network; Sweep removes what an earlier process left
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	v := n.view.Load()
	if n.removed || v == nil {
		return nil
	}
	// Without subnets, every interface is invalid.
	return n.apply(&Network{ID: n.id, CIDRs: v.network.CIDRs, MTU: v.network.MTU, Interfaces: want.Interfaces})
}

// apply changes the network in an order that never leaves a tap without its rules: first it removes taps, then it
// changes the firewall, then the links.
func (n *network) apply(want *Network) error {
	if err := n.open(); err != nil {
		return err
	}
	var errs []error
	addError := func(what string, err error) {
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %s: %w", n.id, what, err))
		}
	}
	desired, same := n.desired, n.unchanged(want)
	if !same {
		var bad []error
		desired, bad = n.validInterfaces(want)
		errs = append(errs, bad...)
	}
	if !same || !n.ready {
		addError("unplug", n.unplug(desired))
	}
	// adopts means that the kernel may still hold state from an earlier process.
	previous, adopts := n.taps, !n.ready
	// moved reports a change among the interfaces on other hosts or in peered networks.
	moved := n.overlay.setRemote(want.Remote)
	moved = n.setPeerings(want.Peerings) || moved
	if !same {
		n.taps = n.firewallTaps(want, desired)
	}
	// If the interfaces have not changed, their links need no update.
	linksCurrent := same && n.linksApplied && n.mtu == want.mtu()
	n.desired = desired
	addError("listeners", n.setListeners(want))
	n.setPolicy(want)
	addError("next hops", n.addRoutingRules(want.hasIPv6()))
	addError("firewall", n.table.Apply(n.firewall(want)))
	addError("tracked connections", beginCensus(&n.census, n.ns, "instance"))
	addError("router", n.ensureRouter(want))
	addError("overlay", n.ensureOverlay(want.VNI))
	addError("peerings", n.ensurePeerings())
	public := n.ensurePublic(desired, linksCurrent)
	addError("public addresses", public)
	if !same || moved || !n.published(want) {
		// Replace the snapshot that DHCP, DNS and the metadata service read.
		n.publish(want)
	}
	addError("services", n.serve(want))
	if !linksCurrent {
		links := errors.Join(n.ensurePlugged(want), n.pruneLimiters())
		addError("links", links)
		n.linksApplied = public == nil && links == nil
	}
	if !linksCurrent || len(n.gateways) > 0 {
		gateways := n.ensureGateways(want)
		addError("NAT gateways", gateways)
		n.linksApplied = n.linksApplied && gateways == nil
	}
	addError("balancers", n.ensureBalancers(want))
	addError("next hops", n.ensureNextHops())
	addError("flows of balancers", n.deleteStaleBalancerFlows())
	addError("flows", n.endFlows(want, previous, adopts, moved))
	return errors.Join(errs...)
}

// unchanged reports whether the interfaces, their order and the router settings are the same as in the last Apply.
func (n *network) unchanged(want *Network) bool {
	if n.order == nil || len(n.order) != len(want.Interfaces) || !n.routerCurrent(want) {
		return false
	}
	for k := range want.Interfaces {
		if !n.order[k].equal(&want.Interfaces[k]) {
			return false
		}
	}
	return true
}

// validInterfaces returns the desired interfaces and the errors of invalid ones. An invalid interface that was applied
// before keeps its tap, which the guest has open, and loses all addresses and rules.
func (n *network) validInterfaces(want *Network) (map[string]Interface, []error) {
	var errs []error
	subnets := make(map[string]Subnet, len(want.Subnets))
	for _, s := range want.Subnets {
		subnets[s.ID] = s
	}
	desired := make(map[string]Interface, len(want.Interfaces))
	order := make([]Interface, 0, len(want.Interfaces))
	for k := range want.Interfaces {
		i := &want.Interfaces[k]
		if err := want.checkInterface(i, subnets); err != nil {
			errs = append(errs, err)
			if old, ok := n.desired[i.ID]; ok {
				desired[i.ID] = Interface{ID: old.ID, MAC: old.MAC}
			}
			continue
		}
		if _, twice := desired[i.ID]; twice {
			errs = append(errs, fmt.Errorf("%w: interface %s is listed twice", ErrInvalid, i.ID))
			continue
		}
		if old, ok := n.desired[i.ID]; ok && old.equal(i) {
			desired[i.ID] = old
		} else {
			desired[i.ID] = i.clone()
		}
		order = append(order, desired[i.ID])
	}
	n.order = order
	if len(errs) > 0 {
		n.order = nil // so that the next Apply reports the errors again
	}
	return desired, errs
}

// open opens the namespace, and creates it if it does not exist.
func (n *network) open() error {
	if n.ns != nil {
		return nil
	}
	ns, err := n.host.ensureNamespace(n.id)
	if err == nil {
		n.ns, n.table = ns, nft.New(tableName, ns.FD())
	}
	return err
}

// ensureNamespace opens the namespace of a network or of a NAT gateway's interface, and creates it if necessary.
func (h *Host) ensureNamespace(id string) (*link.Namespace, error) {
	h.namespaces.Lock()
	defer h.namespaces.Unlock()
	ns, err := link.EnsureNamespace(NamespaceName(h.cfg.Prefix, id))
	if err != nil {
		return nil, err
	}
	if err := ns.SetMark(h.ownerMark()); err != nil {
		ns.Close()
		return nil, err
	}
	return ns, nil
}

// unplug removes the taps of interfaces that are no longer desired. The first call also removes those that an earlier
// process left.
func (n *network) unplug(desired map[string]Interface) error {
	prefix := n.host.cfg.Prefix
	var errs []error
	if !n.ready {
		wanted := make(map[string]bool, len(desired))
		for id := range desired {
			wanted[TapName(prefix, id)] = true
		}
		links, err := link.Links(n.ns)
		if err != nil {
			return err
		}
		for _, l := range links {
			if name := l.Attrs().Name; strings.HasPrefix(name, prefix+"t") && !wanted[name] {
				errs = append(errs, n.host.removeLink(n.ns, name))
			}
		}
	}
	for id := range n.desired {
		if _, ok := desired[id]; ok {
			continue
		}
		name := TapName(prefix, id)
		// A tap that is not plugged yet is still in the host's namespace (nil).
		errs = append(errs, n.host.removeLink(n.ns, name), n.host.removeLink(nil, name))
		delete(n.plugged, id)
	}
	return errors.Join(errs...)
}

// routerCurrent reports whether the router has the desired settings.
func (n *network) routerCurrent(want *Network) bool {
	return n.router != nil && !n.damaged && n.router.MTU == want.MTU && n.router.NoDNS == want.NoDNS &&
		slices.Equal(n.router.CIDRs, want.CIDRs) && maps.Equal(n.router.Endpoints, want.Endpoints) &&
		slices.Equal(n.router.Subnets, want.Subnets)
}

// ensureRouter configures the addresses of the router, the routes for the network's blocks and the uplink.
func (n *network) ensureRouter(want *Network) error {
	if n.routerCurrent(want) {
		return nil
	}
	if err := errors.Join(n.ns.EnsureName(), n.ns.EnsureRouter()); err != nil {
		return err
	}
	if err := errors.Join(n.ns.EnsureLocal(n.local(want)), n.ns.EnsureBlackholes(want.CIDRs)); err != nil {
		return err
	}
	if !n.host.cfg.Isolated {
		name := uplinkName(n.host.cfg.Prefix, n.id)
		err := n.ns.EnsureUplink(name, nft.Uplink, alias(n.host.cfg.Prefix, n.id), want.mtu(), want.hasIPv6())
		if err != nil {
			return err
		}
	}
	n.damaged = false
	n.router = &Network{
		MTU: want.MTU, NoDNS: want.NoDNS, CIDRs: slices.Clone(want.CIDRs), Subnets: slices.Clone(want.Subnets),
		Endpoints: want.Endpoints,
	}
	return nil
}

// ensurePublic routes the public addresses of the network to its uplink. same indicates that the interfaces have not
// changed, and so neither have the addresses.
func (n *network) ensurePublic(desired map[string]Interface, same bool) error {
	if n.host.cfg.Isolated ||
		same && n.public != nil &&
			!slices.ContainsFunc(n.public, func(a netip.Addr) bool { return !n.host.routedTo(a, n.id) }) {
		return nil
	}
	seen := map[netip.Addr]bool{}
	for _, i := range desired {
		// The guest may be running on another host, which then has its public addresses.
		if i.Standby {
			continue
		}
		for _, a := range i.Addresses {
			if a.Public.IsValid() {
				seen[a.Public] = true
			}
		}
	}
	seen = withoutTaken(n.host, seen)
	if n.public != nil && len(n.public) == len(seen) &&
		!slices.ContainsFunc(n.public, func(a netip.Addr) bool { return !seen[a] || !n.host.routedTo(a, n.id) }) {
		return nil
	}
	n.public = nil
	if err := n.host.routePublic(seen, n.id); err != nil {
		return err
	}
	n.public = slices.AppendSeq(make([]netip.Addr, 0, len(seen)), maps.Keys(seen))
	return nil
}

// routePublic changes the host's routes, so that exactly the given public addresses are routed to a network.
func (h *Host) routePublic(addrs map[netip.Addr]bool, network string) error {
	h.allocate.Lock()
	defer h.allocate.Unlock()
	if err := link.EnsurePublic(uplinkName(h.cfg.Prefix, network), slices.Collect(maps.Keys(addrs))); err != nil {
		return err
	}
	maps.DeleteFunc(h.routed, func(a netip.Addr, id string) bool { return id == network && !addrs[a] })
	for a := range addrs {
		h.routed[a] = network
	}
	return h.announce()
}

// routedTo reports whether the network is the last one that the address was routed to. Another network may have taken
// the address since.
func (h *Host) routedTo(a netip.Addr, network string) bool {
	h.allocate.Lock()
	defer h.allocate.Unlock()
	return h.routed[a] == network
}

// ensurePlugged configures the taps in the namespace whose desired settings have changed.
func (n *network) ensurePlugged(want *Network) error {
	var errs []error
	found := false
	for id, i := range n.desired {
		old, ok := n.plugged[id]
		if ok && old.equal(&i) && n.mtu == want.mtu() || n.ready && !ok {
			continue // unchanged, or not plugged
		}
		l, err := link.Find(n.ns, TapName(n.host.cfg.Prefix, id))
		if err != nil {
			errs = append(errs, err)
			continue
		}
		if l == nil {
			continue
		}
		errs = append(errs, n.setUp(l, i, want.mtu()))
		found = true
	}
	n.mtu = want.mtu()
	if found {
		n.publishPlugged()
	}
	err := errors.Join(errs...)
	n.ready = n.ready || err == nil
	return err
}

// close stops the services and closes the namespace, which stays in the kernel.
func (n *network) close() {
	n.stopServices()
	if c := n.census.Swap(nil); c != nil {
		_ = c.counter.Close()
	}
	if n.ns != nil {
		for _, g := range n.gateways {
			g.close()
		}
		for _, g := range n.balancers {
			g.close()
		}
		n.table.Close()
		n.ns.Close()
		n.ns = nil
	}
}

// Remove removes a network and everything in it. It is not an error if there is no such network.
func (h *Host) Remove(ctx context.Context, id string) error {
	if !validID.MatchString(id) {
		return fmt.Errorf("%w: network id %q", ErrInvalid, id)
	}
	h.mu.Lock()
	n := h.mu.networks[id]
	h.mu.Unlock()
	if n != nil {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.removed = true
		n.close()
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	var errs []error
	if n != nil {
		for _, g := range n.balancers {
			errs = append(errs, h.removeNamespace(g.ns.Name))
		}
		for i := range n.desired {
			errs = append(errs, h.removeLink(nil, TapName(h.cfg.Prefix, i)))
		}
		for _, g := range n.gateways {
			errs = append(errs, h.removeNamespace(g.ns.Name))
		}
	}
	errs = append(errs, h.removeNamespace(NamespaceName(h.cfg.Prefix, id)),
		link.DeleteLink(nil, uplinkName(h.cfg.Prefix, id)))
	if err := errors.Join(errs...); err != nil {
		return err
	}
	h.mu.Lock()
	delete(h.mu.networks, id)
	h.mu.Unlock()
	// Release the network's public addresses, and delete their conntrack entries on the host.
	ended := h.hold(holder{network: id}, nil)
	h.allocate.Lock()
	defer h.allocate.Unlock()
	maps.DeleteFunc(h.routed, func(_ netip.Addr, of string) bool { return of == id })
	return errors.Join(ended, h.announce())
}

// removeNamespace removes a namespace. It removes the links first, while the firewall is still in effect.
func (h *Host) removeNamespace(name string) error {
	if ns, err := link.OpenNamespace(name); err == nil {
		links, err := link.Links(ns)
		// A load balancer's namespace also holds its proxy processes.
		if strings.HasPrefix(name, h.cfg.Prefix+"-lb") {
			err = errors.Join(err, ns.KillUnprivileged())
		}
		for _, l := range links {
			if l.Attrs().Name != "lo" {
				err = errors.Join(err, h.removeLink(ns, l.Attrs().Name))
			}
		}
		ns.Close()
		if err != nil {
			return err
		}
	}
	return link.RemoveNamespace(name)
}
