package hosting

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/ec2/network"
)

// placeBalancers assigns each load balancer interface to a host, and moves interfaces off draining, lost or removed
// hosts.
func (m *hostMonitor) placeBalancers(ctx context.Context) (err error) {
	nets := m.store.Network()
	if err := nets.CatchUp(ctx); err != nil {
		return err
	}
	// A frontend is a load balancer's set of network interfaces, one per node.
	all, load, err := nets.UnsettledFrontends(ctx, m.keepsHost)
	if err != nil {
		return err
	}
	for _, f := range controller.RoundRobin(all, func(f *network.Frontend) string { return f.Account }) {
		err = errors.Join(err, nets.PlaceFrontend(ctx, f, m.spread(f, load)...))
	}
	return err
}

// spread returns a host for each node of a load balancer, and adds the moves to the per-host counts in load. Moving a
// node drops its connections, so a node leaves a usable host only while all nodes are in service. The first node moves
// last, because its address may serve as the DNS name.
func (m *hostMonitor) spread(f *network.Frontend, load map[string]int) []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	nodes, hosts := f.Nodes(), make([]string, len(f.Interfaces))
	mayStay := func(n network.FrontendNode) bool {
		return servicePlacement{f.Zones, n.Host, n.ServedBy}.rank(m.hosts[n.Host]) == rankStay
	}
	for k, n := range slices.Backward(nodes) {
		impaired := slices.ContainsFunc(nodes, func(n network.FrontendNode) bool { return !n.Serves() || !mayStay(n) })
		if !impaired || !mayStay(n) {
			nodes[k].Host = m.chooseNodeHost(f, nodes, k, load)
		}
		if hosts[k] = nodes[k].Host; hosts[k] != n.Host {
			load[hosts[k]]++
		}
	}
	return hosts
}

// chooseNodeHost returns the host for nodes[k], or "". It prefers the node's zone to the other zones of the load
// balancer, then hosts with few other nodes of the load balancer, and then the current host. The caller holds m.mu.
func (m *hostMonitor) chooseNodeHost(
	f *network.Frontend, nodes []network.FrontendNode, k int, load map[string]int,
) (best string) {
	// Count the other nodes on each host. The -1 cancels out nodes[k] itself.
	others := map[string]int{nodes[k].Host: -1}
	for _, n := range nodes {
		others[n.Host]++
	}
	var least [5]int
	for id, h := range m.hosts {
		rank, distance := servicePlacement{f.Zones, nodes[k].Host, nodes[k].ServedBy}.rank(h), 1
		if rank == rankUnusable {
			continue
		}
		if slices.Contains(h.record.Zones, f.Zones[k]) {
			distance = 0
		}
		// Costs compare lexicographically. The max ties the current host with any open one, so zone and spread decide
		// first.
		cost := [...]int{max(rank, rankOpen), distance, others[id], rank, load[id]}
		if best == "" || cmp.Or(slices.Compare(cost[:], least[:]), cmp.Compare(id, best)) < 0 {
			best, least = id, cost
		}
	}
	return best
}

// BalancersOn returns the number of load balancers assigned to a host.
func (s *Service) BalancersOn(ctx context.Context, host string) (int, error) {
	return s.store.Network().CountFrontendsOn(ctx, host)
}
