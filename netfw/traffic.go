//go:build linux

package netfw

import (
	"context"
	"errors"
	"fmt"

	"github.com/aureole-cloud/aureole/netfw/link"
)

// Traffic returns the counters of a network's plugged interfaces by id. After an error, the result has the interfaces
// that could be read.
func (h *Host) Traffic(_ context.Context, networkID string) (map[string]Traffic, error) {
	n, err := h.network(networkID, false)
	if err != nil {
		return nil, err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	v := n.view.Load()
	if n.ns == nil || v == nil {
		return nil, fmt.Errorf("%w: %s", ErrNotFound, n.id)
	}
	links, err := link.Links(n.ns)
	all := make(map[string]Traffic, len(v.byIndex))
	for _, l := range links {
		id, s := v.byIndex[l.Attrs().Index], l.Attrs().Statistics
		if id == "" || s == nil {
			continue
		}
		// What the host transmits on a tap is what the guest receives.
		t := Traffic{BytesIn: s.TxBytes, BytesOut: s.RxBytes, PacketsIn: s.TxPackets, PacketsOut: s.RxPackets}
		if g := n.gateways[id]; g != nil {
			if failed := errors.Join(g.count(&t), n.addOffloaded(l.Attrs().Name, &t)); failed != nil {
				err = errors.Join(err, fmt.Errorf("%s: %w", id, failed))
				continue
			}
		}
		all[id] = t
	}
	return all, err
}

func (g *natGateway) count(t *Traffic) (err error) {
	if t.NAT, err = g.table.NATCounters(); err != nil {
		return err
	}
	flows, err := link.CountFlows(g.ns)
	if err != nil {
		return err
	}
	t.Connections, err = flows.Value()
	return errors.Join(err, flows.Close())
}

// addOffloaded counts the packets that have skipped a gateway as if the gateway had received and sent them.
func (n *network) addOffloaded(tap string, t *Traffic) error {
	const ethernetHeader = 14
	c, err := n.table.Offloaded(tap)
	t.NAT.Packets, t.NAT.ReplyPackets = t.NAT.Packets+c.Packets, t.NAT.ReplyPackets+c.ReplyPackets
	t.NAT.Bytes, t.NAT.ReplyBytes = t.NAT.Bytes+c.Bytes, t.NAT.ReplyBytes+c.ReplyBytes
	packets := c.Packets + c.ReplyPackets
	bytes := c.Bytes + c.ReplyBytes + ethernetHeader*packets
	t.PacketsIn, t.PacketsOut = t.PacketsIn+packets, t.PacketsOut+packets
	t.BytesIn, t.BytesOut = t.BytesIn+bytes, t.BytesOut+bytes
	return err
}
