package adminapi

import (
	"context"
	"net/http"

	"github.com/aureole-cloud/aureole/core/cluster"
)

func (h *handler) clusterStatus(r *http.Request) (any, error) { return h.Cluster.Status(r.Context()) }

func (h *handler) invite(r *http.Request) (any, error) {
	var in cluster.Invitation
	if err := readJSON(r, &in); err != nil {
		return nil, err
	}
	return h.Node.Invite(r.Context(), in)
}

func (h *handler) changeNode(r *http.Request) (any, error) {
	var c cluster.Change
	if err := readJSON(r, &c); err != nil {
		return nil, err
	}
	return h.Cluster.ChangeNode(r.Context(), c)
}

// Cluster returns the state of the cluster.
func (c *Client) Cluster(ctx context.Context) (out cluster.Status, err error) {
	return out, c.call(ctx, http.MethodGet, "cluster", nil, &out)
}

// Invite returns a join token for one new node.
func (c *Client) Invite(ctx context.Context, in cluster.Invitation) (out cluster.Invitation, err error) {
	return out, c.call(ctx, http.MethodPost, "cluster/tokens", in, &out)
}

// ChangeNode applies a change to a node or, for a dry run, only returns its plan.
func (c *Client) ChangeNode(ctx context.Context, ch cluster.Change) (p cluster.Plan, err error) {
	return p, c.call(ctx, http.MethodPost, "cluster/changes", ch, &p)
}
