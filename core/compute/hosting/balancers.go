package hosting

import (
	"context"
	"errors"

	"github.com/aureole-cloud/aureole/core/controller"
	"github.com/aureole-cloud/aureole/core/network"
)

// placeBalancers gives each load balancer a host in one of its zones, and moves the balancers of hosts that are
// draining, lost or removed.
func (m *hostMonitor) placeBalancers(ctx context.Context) (err error) {
	nets := m.store.Network()
	if err := nets.CatchUp(ctx); err != nil {
		return err
	}
	all := nets.Frontends.All()
	if len(all) == 0 {
		return nil
	}
	load := map[string]int{}
	for _, f := range all {
		load[f.Host]++
	}
	for _, f := range controller.InTurns(all, func(f *network.Frontend) string { return f.Account }) {
		if host := m.chooseHost(served{f.Zones, f.Host, f.ServedBy}, load); host != f.Host {
			load[host]++
			err = errors.Join(err, nets.Frontends.Place(ctx, f, host))
		}
	}
	return err
}

// BalancersOn returns how many load balancers a host is to serve.
func (s *Service) BalancersOn(host string) int { return len(s.store.Network().Frontends.On(host)) }
