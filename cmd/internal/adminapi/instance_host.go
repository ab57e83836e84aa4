package adminapi

import (
	"context"
	"net/http"
	"net/url"

	"github.com/aureole-cloud/aureole/core/base/errs"
	membership "github.com/aureole-cloud/aureole/storage/cluster"
)

// InstanceHost says where an instance is. Hosts are given by their node names.
type InstanceHost struct {
	State     string `json:"state"`
	Host      string `json:"host"`
	MovesTo   string `json:"movesTo,omitempty"`
	MoveError string `json:"moveError,omitempty"` // why its last migration failed
}

func errNeedsStorageNode() error {
	return errs.New(errs.Invalid, "",
		"a compute-only node knows only its own instances and volumes; use a storage node")
}

// findNode returns the node with a name or an ID, or nil.
func (h *handler) findNode(what string) *membership.NodeInfo {
	if p := h.Node.Peer(); p != nil {
		return p.Roster().Find(what)
	}
	return nil
}

// nodeName returns the name of a node, or its ID if it is not in a cluster.
func (h *handler) nodeName(id string) string {
	if m := h.findNode(id); m != nil && id != "" {
		return m.Name
	}
	return id
}

func (h *handler) instanceHost(r *http.Request) (any, error) {
	if h.HasShare {
		return nil, errNeedsStorageNode()
	}
	i, err := h.Hosting.FindInstance(r.Context(), r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	return InstanceHost{i.State.String(), h.nodeName(i.Host), h.nodeName(i.MoveTo), i.MoveError}, nil
}

// InstanceHost returns where an instance is.
func (c *Client) InstanceHost(ctx context.Context, id string) (at InstanceHost, err error) {
	return at, c.call(ctx, http.MethodGet, "instances/"+url.PathEscape(id)+"/host", nil, &at)
}

func (h *handler) migrateInstance(r *http.Request) (any, error) {
	if h.HasShare {
		return nil, errNeedsStorageNode()
	}
	var node string
	if err := readJSON(r, &node); err != nil {
		return nil, err
	}
	to := h.findNode(node)
	if to == nil || !to.Host {
		return nil, errs.New(errs.NotFound, "", "there is no host %q; see aureole cluster status", errs.Clip(node))
	}
	i, err := h.Hosting.FindInstance(r.Context(), r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	at := InstanceHost{State: i.State.String(), Host: h.nodeName(i.Host), MovesTo: to.Name}
	return at, h.Hosting.Migrate(r.Context(), i.Account, i.ID, to.ID)
}

// MigrateInstance begins to move an instance to a host.
func (c *Client) MigrateInstance(ctx context.Context, id, node string) (at InstanceHost, err error) {
	return at, c.call(ctx, http.MethodPut, "instances/"+url.PathEscape(id)+"/host", node, &at)
}
