package adminapi

import (
	"context"
	"net/http"

	"github.com/aureole-cloud/aureole/core/cluster"
	"github.com/aureole-cloud/aureole/core/cluster/backups"
	"github.com/aureole-cloud/aureole/core/cluster/health"
	"github.com/aureole-cloud/aureole/core/s3/object/replication"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/index"
)

// Identity describes where a server is.
type Identity struct {
	Endpoint string `json:"endpoint"`          // as clients on the server's machine reach it
	Admin    string `json:"admin,omitempty"`   // URL of health and metrics
	Console  string `json:"console,omitempty"` // URL of the web console
	Region   string `json:"region"`
	Data     string `json:"data"` // the first data directory
	Version  string `json:"version"`
}

// Status is what "aureole status" shows.
type Status struct {
	Identity
	Ready     bool             `json:"ready"`
	Nodes     int              `json:"nodes"`
	NodesUp   int              `json:"nodesUp"`
	Index     index.Status     `json:"index"`   // as this node sees it
	Devices   []Device         `json:"devices"` // null if they cannot be read
	Compute   *Compute         `json:"compute"` // null if it cannot be read
	Backups   *backups.Status  `json:"backups"` // null if they cannot be read
	Attention []health.Problem `json:"attention"`

	Replication *replication.Counts `json:"replication"` // null if it cannot be read

	Redundancy cluster.Redundancy `json:"redundancy,omitzero"`
	Capacity   blobpool.Capacity  `json:"capacity,omitzero"`
}

func (h *handler) status(r *http.Request) (any, error) {
	ctx := r.Context()
	state, err := h.Cluster.Status(ctx)
	if err != nil {
		return nil, err
	}
	s := Status{
		Identity: h.Identity, Ready: state.Problem == "", Nodes: len(state.Nodes),
		Attention: append([]health.Problem{}, state.Problems...), Index: h.Index.Status(),
		Redundancy: state.Redundancy,
	}
	for _, n := range state.Nodes {
		if n.Up {
			s.NodesUp++
		}
	}
	// A standalone server lists no cluster nodes.
	if s.Nodes == 0 {
		s.Nodes, s.NodesUp = 1, 1
	}
	// Parts that cannot be read stay null. Attention gives the reason.
	rg, err := cluster.Within(ctx, &h.overdue, cluster.ReadTimeout, func(ctx context.Context) (Ring, error) {
		brief, cancel := context.WithTimeout(ctx, cluster.ReadTimeout/2)
		defer cancel()
		if err := h.CatchUp(brief); err != nil {
			return Ring{}, err
		}
		return h.describeRing(brief), nil
	})
	s.Devices, s.Capacity = rg.Devices, rg.Capacity
	// HasShare marks a compute-only node, which cannot read these parts.
	if err == nil && !h.HasShare {
		if compute, err := cluster.Within(ctx, &h.overdue, cluster.ReadTimeout, h.describeCompute); err == nil {
			s.Compute = &compute
		}
		if b, err := cluster.Within(ctx, &h.overdue, cluster.ReadTimeout, h.Backups.Status); err == nil {
			s.Backups = &b
		}
		if s.Index.Failure == "" {
			h.addReplication(ctx, &s)
		}
	}
	return s, nil
}

// Status returns the state of the server, and what needs attention.
func (c *Client) Status(ctx context.Context) (s Status, err error) {
	return s, c.call(ctx, http.MethodGet, "status", nil, &s)
}
