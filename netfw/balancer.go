//go:build linux

package netfw

import (
	"errors"
	"fmt"
	"net/netip"
	"path"
	"reflect"
	"slices"

	"github.com/aureole-cloud/aureole/netfw/link"
	"github.com/aureole-cloud/aureole/netfw/nft"
)

// balancerGuest is the network namespace of a load balancer's proxy. It takes the place of a VM for all interfaces with
// the same Balancer, and is attached by veth pairs that are named like taps.
type balancerGuest struct {
	ns     *link.Namespace
	table  *nft.Table
	nics   []link.ProxyInterface // nil if the namespace is to be configured again
	blocks []netip.Prefix
}

// balancerNamespace returns the load balancer's part of its namespace name, which is used in place of a resource id.
func balancerNamespace(id string) string { return "lb" + path.Base(id) }

// ensureBalancers creates, changes and removes the namespaces of load balancers.
func (n *network) ensureBalancers(want *Network) (err error) {
	byBalancer := map[string][]Interface{}
	for k := range want.Interfaces {
		if i := &want.Interfaces[k]; i.Balancer != "" {
			byBalancer[i.Balancer] = append(byBalancer[i.Balancer], n.desired[i.ID])
		}
	}
	for id, g := range n.balancers {
		if byBalancer[id] == nil {
			g.close()
			delete(n.balancers, id)
			err = errors.Join(err, n.host.removeNamespace(g.ns.Name))
		}
	}
	for id, interfaces := range byBalancer {
		if failed := n.ensureBalancer(want, id, interfaces); failed != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", id, failed))
		}
	}
	return err
}

func (n *network) ensureBalancer(want *Network, id string, interfaces []Interface) error {
	var nics []link.ProxyInterface
	for _, i := range interfaces {
		tap := TapName(n.host.cfg.Prefix, i.ID)
		if n.router == nil || len(i.Addresses) == 0 || !n.table.Has(tap) {
			return fmt.Errorf("%w: its firewall is not applied", ErrInvalid)
		}
		c := link.ProxyInterface{Link: tap, MAC: i.MAC, MTU: want.mtu(), PathMTU: n.host.guestMTU(want)}
		for _, a := range i.Addresses {
			c.Addrs = append(c.Addrs, a.IP)
		}
		nics = append(nics, c)
	}
	g := n.balancers[id]
	if g == nil {
		ns, err := n.host.ensureNamespace(balancerNamespace(id))
		if err != nil {
			return err
		}
		g = &balancerGuest{ns: ns, table: nft.New(tableName, ns.FD())}
		n.balancers[id] = g
	} else if reflect.DeepEqual(g.nics, nics) && slices.Equal(g.blocks, want.CIDRs) {
		return nil
	}
	if err := g.table.ApplyProxy(want.CIDRs, want.resolver()); err != nil {
		return err
	}
	taps, err := n.ns.EnsureBalancer(g.ns, nics)
	for k, tap := range taps {
		err = errors.Join(err, n.setUp(tap, interfaces[k], want.mtu()))
	}
	// Make the new links known to the network's services.
	n.publishPlugged()
	if err == nil {
		g.nics, g.blocks = nics, slices.Clone(want.CIDRs)
	}
	return err
}

// verify reports whether another program has changed the load balancer's namespace.
func (g *balancerGuest) verify() (changed bool, _ error) {
	changed, tableErr := g.table.Verify()
	var want []link.Object
	for _, c := range g.nics {
		want = append(want, link.Object{Kind: link.KindLink, Link: c.Link},
			link.Object{Kind: link.KindAddress, Link: "lo", Dst: netip.PrefixFrom(c.Addrs[0], 32)})
	}
	inside, err := link.TakeInventory(g.ns)
	_, lacks := inside.Lacks(want)
	return changed || !g.ns.Named() || lacks && err == nil, errors.Join(tableErr, err)
}

func (g *balancerGuest) close() {
	g.table.Close()
	g.ns.Close()
}

func (h *Host) withBalancer(networkID, id string, f func(*network, *balancerGuest) error) error {
	n, err := h.network(networkID, false)
	if err != nil {
		return err
	}
	return n.whileOpen(func() error {
		if g := n.balancers[id]; g != nil {
			return f(n, g)
		}
		return fmt.Errorf("%w: %s", ErrNotFound, id)
	})
}

// InBalancer calls f in the namespace of an applied load balancer. The sockets and processes that f creates stay there,
// and must bind an explicit source address. f must be quick, because the network cannot change meanwhile.
func (h *Host) InBalancer(networkID, id string, f func() error) error {
	return h.withBalancer(networkID, id, func(_ *network, g *balancerGuest) error { return g.ns.Do(f) })
}

// KillProxies kills the unprivileged processes in the namespace of a load balancer, as the removal of the load balancer
// does.
func (h *Host) KillProxies(networkID, id string) error {
	return h.withBalancer(networkID, id, func(_ *network, g *balancerGuest) error { return g.ns.KillUnprivileged() })
}
