package hosting

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/network"
)

// How long a new NAT gateway may wait before it fails: for a host, which may still be starting, and for the report of
// its host.
const natHostTimeout, natReportTimeout = 15 * time.Second, 5 * time.Minute

// placeNATGateways assigns each NAT gateway to a host in its zone, and moves the gateways of hosts that are draining,
// lost or removed. A gateway that has never been in service fails after a timeout; any other gateway waits for a host.
func (m *hostMonitor) placeNATGateways(ctx context.Context, now time.Time) (result controller.Result, err error) {
	nets := m.store.Network()
	if err := nets.CatchUp(ctx); err != nil {
		return result, err
	}
	gateways, load, err := nets.UnsettledNATGateways(ctx, func(p network.Placement) bool {
		return p.ServedBy != "" && m.keepsHost(p)
	})
	if err != nil {
		return result, err
	}
	for _, g := range controller.RoundRobin(gateways, func(g *network.NATGateway) string { return g.Account }) {
		host := m.chooseHost(servicePlacement(g.Placement()), load)
		// ServedBy is empty until a host has first reported the gateway in service.
		isNew, age := g.ServedBy == "", now.Sub(g.Created)
		switch {
		case isNew && host == "" && age > natHostTimeout:
			err = errors.Join(err, nets.FailNATGateway(ctx, g,
				"No host in "+g.Zone+" can serve a NAT gateway. A gateway needs a host that can run instances."))
		case host != g.Host:
			load[host]++
			err = errors.Join(err, nets.PlaceNATGateway(ctx, g, host))
		case isNew && age > natReportTimeout:
			err = errors.Join(err, nets.FailNATGateway(ctx, g, "The host of the NAT gateway could not set it up."))
		}
		if isNew || host == "" {
			result.AgainAfter = time.Second
		}
	}
	return result, err
}

// servicePlacement is the placement of a NAT gateway or load balancer: its zones, its assigned host, and the host that
// serves it now.
type servicePlacement network.Placement

// How well a host suits a NAT gateway or a load balancer, the best first.
const rankStay, rankOpen, rankStayDraining, rankCordoned, rankUnusable = 0, 1, 2, 3, 4

func (g servicePlacement) rank(w *watchedHost) int {
	if w == nil || w.record == nil {
		return rankUnusable
	}
	h := w.record
	inZone := slices.ContainsFunc(g.Zones, func(zone string) bool { return slices.Contains(h.Zones, zone) })
	up := h.State == records.HostUp
	// A move breaks connections, so a host keeps what it serves, even while its hypervisor is down.
	switch keeps := h.ID == g.Host && (up || h.ID == g.ServedBy); {
	case h.Removed || w.lease.Expired || h.State == records.HostLost || !inZone:
	case keeps && !h.Draining:
		return rankStay
	case keeps:
		return rankStayDraining
	case up && !h.Cordoned:
		return rankOpen
	case up && g.ServedBy != "": // better than an outage
		return rankCordoned
	}
	return rankUnusable
}

// keepsHost reports whether a NAT gateway or a load balancer keeps its host, whatever other hosts there are.
func (m *hostMonitor) keepsHost(p network.Placement) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return servicePlacement(p).rank(m.hosts[p.Host]) == rankStay
}

// chooseHost returns the host that should serve g, or "". load is the number of such resources by host.
func (m *hostMonitor) chooseHost(g servicePlacement, load map[string]int) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if g.rank(m.hosts[g.Host]) == rankStay {
		return g.Host
	}
	best, bestRank := "", rankUnusable
	for id, h := range m.hosts {
		rank := g.rank(h)
		if rank != rankUnusable && cmp.Or(rank-bestRank, load[id]-load[best], cmp.Compare(id, best)) < 0 {
			best, bestRank = id, rank
		}
	}
	return best
}

// NATGatewaysOn returns how many NAT gateways a host serves or is about to serve. A gateway that moves counts until
// its new host has reported it.
func (s *Service) NATGatewaysOn(ctx context.Context, host string) (n int, _ error) {
	gateways, err := s.store.Network().NATGatewaysOn(ctx, host)
	for _, g := range gateways {
		if g.Host == host || g.Host != "" && g.ServedBy == host {
			n++
		}
	}
	return n, err
}
