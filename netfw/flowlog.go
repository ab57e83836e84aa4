//go:build linux

package netfw

import (
	"cmp"
	"context"
	"slices"
)

// Flows returns the flow log counts since the last call, including traffic while the server was down. The result has an
// entry for each interface that has had FlowLog set since then, even if it had no flows. Remove discards the counts.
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
			// The second field, Skipped, marks the counts as incomplete.
			all[id] = (InterfaceFlows{byTap[tap], err != nil ||
				slices.Contains(skipped, tap)})
			if !n.desired[id].FlowLog {
				delete(n.logged, id)
			}
		}
		return err
	})
}
