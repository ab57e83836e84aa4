package hosting

import (
	"context"
	"errors"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/compute/records"
	"github.com/aureole-cloud/aureole/core/controller"
	"github.com/aureole-cloud/aureole/core/network"
)

// How long a new NAT gateway may wait before it fails: for a host, which may still be starting, and for the report of
// its host.
const natHostTimeout, natReportTimeout = 15 * time.Second, 5 * time.Minute

// PlaceNATGateways gives each NAT gateway a host of its zone, and moves the gateways of hosts that are draining, lost
// or removed. A gateway that was never in force fails after a timeout; any other gateway waits for a host.
func (s *Service) PlaceNATGateways(ctx context.Context, now time.Time) (result controller.Result, _ error) {
	nets := s.store.Network()
	if err := nets.CatchUp(ctx); err != nil {
		return result, err
	}
	gateways := nets.NAT.Live()
	if len(gateways) == 0 {
		return result, nil
	}
	hosts, err := s.Hosts(ctx)
	if err != nil {
		return result, err
	}
	load := map[string]int{}
	for _, g := range gateways {
		load[g.Host]++
	}
	for _, g := range controller.InTurns(gateways, func(g *network.NATGateway) string { return g.Account }) {
		host := chooseHost(served{[]string{g.Zone}, g.Host, g.ServedBy}, hosts, load)
		isNew, age := g.ServedBy == "", now.Sub(g.Created)
		switch {
		case isNew && host == "" && age > natHostTimeout:
			err = errors.Join(err, nets.NAT.Fail(ctx, g,
				"No host in "+g.Zone+" can serve a NAT gateway. A gateway needs a host that can run instances."))
		case host != g.Host:
			load[host]++
			err = errors.Join(err, nets.NAT.Place(ctx, g, host))
		case isNew && age > natReportTimeout:
			err = errors.Join(err, nets.NAT.Fail(ctx, g, "The host of the NAT gateway could not set it up."))
		}
		if isNew || host == "" {
			result.AgainAfter = time.Second
		}
	}
	return result, err
}

// served is a NAT gateway or a load balancer.
type served struct {
	Zones          []string
	Host, ServedBy string
}

// chooseHost returns the host that should serve g, or "". load is the number of such resources by host.
func chooseHost(g served, hosts []records.HostUsage, load map[string]int) string {
	// A move breaks connections, so a host keeps what it serves, even while its hypervisor is down.
	const stay, open, stayDraining, cordoned, unusable = 0, 1, 2, 3, 4
	best, bestRank := "", unusable
	// The search begins at the present host, where it usually ends. The hosts are sorted by id.
	first, _ := sort.Find(len(hosts), func(n int) int { return strings.Compare(g.Host, hosts[n].ID) })
	for n := 0; n < len(hosts) && bestRank != stay; n++ {
		h, rank := &hosts[(first+n)%len(hosts)], unusable
		inZone := slices.ContainsFunc(g.Zones, func(zone string) bool { return slices.Contains(h.Zones, zone) })
		up := h.State == records.HostUp
		switch keeps := h.ID == g.Host && (up || h.ID == g.ServedBy); {
		case h.Removed || h.Expired || h.State == records.HostLost || !inZone:
		case keeps && !h.Draining:
			rank = stay
		case keeps:
			rank = stayDraining
		case up && !h.Cordoned:
			rank = open
		case up && g.ServedBy != "": // better than an outage
			rank = cordoned
		}
		if rank < bestRank || rank == bestRank && rank != unusable && load[h.ID] < load[best] {
			best, bestRank = h.ID, rank
		}
	}
	return best
}

// NATGatewaysOn returns how many NAT gateways a host serves or is about to serve. A gateway that moves counts until
// its new host has reported it.
func (s *Service) NATGatewaysOn(host string) (n int) {
	for _, g := range s.store.Network().NAT.On(host) {
		if g.Host == host || g.Host != "" && g.ServedBy == host {
			n++
		}
	}
	return n
}
