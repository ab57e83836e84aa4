package hosting

import (
	"context"
	"errors"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/ec2/network"
)

// placeBalancers gives each load balancer a host in one of its zones, and moves the balancers of hosts that are
// draining, lost or removed.
func (m *hostMonitor) placeBalancers(ctx context.Context) (err error) {
	nets := m.store.Network()
	if err := nets.CatchUp(ctx); err != nil {
		return err
	}
	all, load, err := nets.UnsettledFrontends(ctx, m.stays)
	if err != nil {
		return err
	}
	for _, f := range controller.InTurns(all, func(f *network.Frontend) string { return f.Account }) {
		if host := m.chooseHost(served(f.Placement()), load); host != f.Host {
			load[host]++
			err = errors.Join(err, nets.PlaceFrontend(ctx, f, host))
		}
	}
	return err
}

// BalancersOn returns how many load balancers a host is to serve.
func (s *Service) BalancersOn(ctx context.Context, host string) (int, error) {
	return s.store.Network().CountFrontendsOn(ctx, host)
}
