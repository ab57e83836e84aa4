package adminapi

import (
	"context"
	"errors"
	"net/http"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/storage/index"
)

func (h *handler) moveIndex(r *http.Request) (any, error) {
	return h.changeIndex(r.Context(), h.Index.MoveNext)
}

func (h *handler) acceptIndexLoss(r *http.Request) (any, error) {
	return h.changeIndex(r.Context(), h.Index.AcceptLoss)
}

func (h *handler) changeIndex(ctx context.Context, change func(context.Context) error) (any, error) {
	// RequireStore fails on a compute-only node. Its argument completes the error message.
	if err := h.Node.RequireStore("manage the index"); err != nil {
		return nil, err
	}
	if err := change(ctx); errors.Is(err, index.ErrRefused) {
		return nil, errs.New(errs.Conflict, "", "%v", err)
	} else if err != nil {
		return nil, errs.New(errs.Unavailable, "", "%v", err)
	}
	return h.Index.Check(ctx), nil
}

// MoveIndex moves one more shard of the embedded index to the external database, and waits for that.
func (c *Client) MoveIndex(ctx context.Context) (s index.Status, err error) {
	return s, c.call(ctx, http.MethodPost, "index/move", nil, &s)
}

// AcceptIndexLoss makes the cluster accept an outdated copy of the object index database.
func (c *Client) AcceptIndexLoss(ctx context.Context) (s index.Status, err error) {
	return s, c.call(ctx, http.MethodPost, "index/accept-loss", nil, &s)
}
