//go:build linux

package netfw

import (
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/aureole-cloud/aureole/netfw/link"
	"github.com/aureole-cloud/aureole/netfw/nft"
)

// natGateway implements a NAT gateway. It takes the place of a VM on the gateway's interface, as a namespace behind a
// veth pair that has the name of the interface's tap. So the ACL and the routes of its subnet, its public addresses and
// its flow logs work as they do for any other guest.
type natGateway struct {
	ns        *link.Namespace
	table     *nft.Table
	applied   link.NATGateway // the zero value if it is to be configured again
	offloader *offloader
}

// ensureGateways creates, changes and removes the namespaces of NAT gateways.
func (n *network) ensureGateways(want *Network) (err error) {
	for id, g := range n.gateways {
		if n.desired[id].NATGateway {
			continue
		}
		g.close()
		delete(n.gateways, id)
		err = errors.Join(err, n.host.removeNamespace(g.ns.Name))
	}
	for id, i := range n.desired {
		if !i.NATGateway {
			continue
		}
		if failed := n.ensureGateway(want, i); failed != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", id, failed))
		}
	}
	return err
}

func (n *network) ensureGateway(want *Network, i Interface) error {
	spec := link.NATGateway{
		Link: TapName(n.host.cfg.Prefix, i.ID), MAC: i.MAC, MTU: want.mtu(), PathMTU: n.host.guestMTU(want),
	}
	for _, a := range i.Addresses {
		if a.IP.Is4() {
			spec.Addrs = append(spec.Addrs, a.IP)
		}
	}
	g := n.gateways[i.ID]
	if g != nil && reflect.DeepEqual(g.applied, spec) {
		return nil
	}
	if n.router == nil || !n.table.Has(spec.Link) {
		return fmt.Errorf("%w: its firewall is not applied", ErrInvalid)
	}
	if g == nil {
		ns, err := n.host.ensureNamespace(i.ID)
		if err != nil {
			return err
		}
		o, err := n.startOffloader(i.ID, ns)
		if err != nil {
			ns.Close()
			return err
		}
		g = &natGateway{ns: ns, table: nft.New(tableName, ns.FD()), offloader: o}
		n.gateways[i.ID] = g
	}
	if err := g.table.ApplyNAT(spec.Addrs); err != nil {
		return err
	}
	l, err := n.ns.EnsureNATGateway(g.ns, spec)
	if err != nil {
		return err
	}
	// Also delete the connections that are translated to an address which the gateway no longer has.
	err = errors.Join(n.setUp(l, i, spec.MTU),
		g.ns.EndFlows(func(f link.Flow) bool { return !slices.Contains(spec.Addrs, f.ReplyDst) }))
	n.publishPlugged()
	if err == nil {
		g.applied = spec
	}
	return err
}

// verify reports whether another program has changed the gateway's namespace.
func (g *natGateway) verify() (changed bool, _ error) {
	changed, tableErr := g.table.Verify()
	inside, err := link.TakeInventory(g.ns)
	_, lacks := inside.Lacks(link.NATGatewayObjects(g.applied.Link))
	return changed || !g.ns.Named() || lacks && err == nil && g.applied.Link != "", errors.Join(tableErr, err)
}

func (g *natGateway) close() {
	g.offloader.close()
	g.table.Close()
	g.ns.Close()
}
