//go:build linux

package netfw

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/aureole-cloud/aureole/netfw/link"
)

// Probe checks that guests are alive by sending an ARP request for each given interface's primary address. It returns
// the ids of the interfaces whose guests replied within the timeout. An interface that is not plugged does not reply.
// Security groups and ACLs do not filter ARP. Probe needs CAP_NET_RAW, and does not hold up changes of the network
// while it waits.
func (h *Host) Probe(
	ctx context.Context, networkID string, ifaces []string, timeout time.Duration,
) (map[string]bool, error) {
	n, err := h.network(networkID, false)
	if err != nil {
		return nil, err
	}
	prober, err := n.newProber()
	if err != nil {
		return nil, err
	}
	asked := make(map[string]bool, len(ifaces))
	for _, id := range ifaces {
		asked[id] = true
	}
	v, targets := n.view.Load(), map[int]link.ProbeTarget{}
	for index, id := range v.byIndex {
		if i := v.interfaces[id]; asked[id] && len(i.Addresses) > 0 {
			targets[index] = link.ProbeTarget{
				MAC: i.MAC, Addr: i.Addresses[0].IP, Gateway: gateway(v.subnets[i.Subnet].CIDR),
			}
		}
	}
	indexes, err := prober.Probe(ctx, targets, timeout)
	replied := make(map[string]bool, len(indexes))
	for index := range indexes {
		replied[v.byIndex[index]] = true
	}
	return replied, errors.Join(err, prober.Close())
}

func (n *network) newProber() (*link.Prober, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ns == nil || n.view.Load() == nil {
		return nil, fmt.Errorf("%w: %s", ErrNotFound, n.id)
	}
	return n.ns.NewProber()
}
