package adminapi

import (
	"context"
	"net/http"
	"net/url"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
)

func (h *handler) listQuarantine(*http.Request) (any, error) { return h.Quarantine.List(), nil }

func (h *handler) releaseFromQuarantine(r *http.Request) (any, error) {
	if id := r.PathValue("id"); !h.Quarantine.Release(id) {
		return nil, errs.New(errs.NotFound, "", "this node has no quarantined item %q; run the command on the node "+
			"that aureole status names", errs.Clip(id))
	}
	return nil, nil
}

// ListQuarantine returns the background work that this node has quarantined.
func (c *Client) ListQuarantine(ctx context.Context) (all []controller.Item, err error) {
	err = c.call(ctx, http.MethodGet, "quarantine", nil, &all)
	return all, err
}

// ReleaseFromQuarantine lets a quarantined item of this node run again.
func (c *Client) ReleaseFromQuarantine(ctx context.Context, id string) error {
	return c.call(ctx, http.MethodDelete, "quarantine/"+url.PathEscape(id), nil, nil)
}
