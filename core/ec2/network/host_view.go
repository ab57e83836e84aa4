package network

import (
	"maps"
	"net/netip"
)

// HostView reads the networks of all accounts for the agent of a host. It never reads the metadata store, so
// Config.CachedRecords must be 0.
type HostView struct {
	mu   *memory
	conf *Config
}

func getAny[T any](h HostView, id string, in func(*state) *table[T]) *T {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return in(h.mu.state).get(id)
}

// VPC returns a VPC, or nil.
func (h HostView) VPC(id string) *VPC { return getAny(h, id, vpcTable) }

// Subnet returns a subnet, or nil.
func (h HostView) Subnet(id string) *Subnet { return getAny(h, id, subnetTable) }

// Group returns a security group, or nil.
func (h HostView) Group(id string) *Group { return getAny(h, id, groupTable) }

// Interface returns an interface, or nil.
func (h HostView) Interface(id string) *Interface { return getAny(h, id, interfaceTable) }

// Frontend returns the frontend of a load balancer, or nil.
func (h HostView) Frontend(id string) *Frontend { return getAny(h, id, frontendTable) }

// InterfacesOf returns the interfaces of an instance, sorted by device index.
func (h HostView) InterfacesOf(instance string) []*Interface {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.mu.state.interfacesOf(instance)
}

// Frontends returns all frontends, sorted by ID.
func (h HostView) Frontends() []*Frontend {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return pick(h.mu.state.frontends, maps.Keys(h.mu.state.frontends.rows))
}

// FrontendsOn returns the frontends assigned to a host, sorted by ID.
func (h HostView) FrontendsOn(host string) []*Frontend {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return pick(h.mu.state.frontends, h.mu.state.frontendsOn.ids(host))
}

// Locate is like [Account.Locate].
func (h HostView) Locate(vpc string, a netip.Addr) (zone string, _ *Interface) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.mu.state.locate(vpc, a)
}

// NATGateways returns the NAT gateways that are neither deleted nor failed, in no order.
func (h HostView) NATGateways() (all []*NATGateway) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	for _, row := range h.mu.state.nats.rows {
		if row.v.Ended.IsZero() {
			all = append(all, row.v)
		}
	}
	return all
}

// DNSName is like [Account.DNSName].
func (h HostView) DNSName(balancer string) string {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.mu.state.dnsName(h.conf, balancer)
}
