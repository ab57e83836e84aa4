package netfw

import (
	"cmp"
	"context"
	"slices"

	"github.com/aureole-cloud/aureole/netfw/nft"
)

// Flow counts the packets of one direction of a connection that got the same verdict at one interface. A packet is
// rejected if a group or an ACL drops it. One that they let leave is accepted, even if no route takes it.
type Flow = nft.Flow

// InterfaceFlows holds the flows of an interface.
type InterfaceFlows struct {
	Flows []Flow
	// Skipped says that some packets were not counted, because the network had more than 65,536 flows.
	Skipped bool
}

// Flows returns what the firewall has counted since the last call, also while no process ran. The result has the id of
// each interface that has had FlowLog since then, even without flows. Remove discards the counts.
func (h *Host) Flows(ctx context.Context, networkID string) (map[string]InterfaceFlows, error) {
	n, err := h.network(networkID, false)
	if err := cmp.Or(err, ctx.Err()); err != nil {
		return nil, err
	}
	all := map[string]InterfaceFlows{}
	return all, n.whileOpen(func() error {
		flows, skipped, err := n.table.Flows()
		byTap := map[string][]Flow{}
		for _, f := range flows {
			byTap[f.Tap] = append(byTap[f.Tap], f)
		}
		for id := range n.logged {
			tap := TapName(h.cfg.Prefix, id)
			if all[id] = (InterfaceFlows{byTap[tap], err != nil ||
				slices.Contains(skipped, tap)}); !n.desired[id].FlowLog {
				delete(n.logged, id)
			}
		}
		return err
	})
}
