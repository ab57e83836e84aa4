package hostnet

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"
)

// probeTimeout is how long a guest may take to reply to a probe.
const probeTimeout = time.Second

// Probe sends ARP requests to guests on their primary interfaces, and returns for each whether it replied. The result
// lacks the instances of VPCs that could not be probed.
func (h *Network) Probe(ctx context.Context, instances []string) (map[string]bool, error) {
	if h.driver == nil {
		return nil, fmt.Errorf("%w: the host has none", ErrFailed)
	}
	byVPC := map[string]map[string]string{} // VPC -> interface -> instance
	for _, id := range instances {
		if all := h.cfg.Network.Hosts.InterfacesOf(id); len(all) > 0 {
			primary := all[0]
			if byVPC[primary.VPC] == nil {
				byVPC[primary.VPC] = map[string]string{}
			}
			byVPC[primary.VPC][primary.ID] = id
		}
	}
	var (
		probes  sync.WaitGroup
		mu      sync.Mutex
		replied = make(map[string]bool, len(instances))
		failed  error
	)
	for vpc, instanceOf := range byVPC {
		probes.Go(func() {
			replies, err := h.driver.Probe(ctx, vpc, slices.Collect(maps.Keys(instanceOf)), probeTimeout)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				failed = errors.Join(failed, fmt.Errorf("probing %s: %w", vpc, err))
				return
			}
			for iface, id := range instanceOf {
				replied[id] = replies[iface]
			}
		})
	}
	probes.Wait()
	return replied, failed
}
