package adminapi

import (
	"context"
	"net/http"

	"github.com/aureole-cloud/aureole/core/s3/object"
)

func (h *handler) salvage(r *http.Request) (any, error) {
	var in object.SalvageInput
	if err := readJSON(r, &in); err != nil {
		return nil, err
	}
	if err := h.Node.RequireStore("salvage objects"); err != nil {
		return nil, err
	}
	_, root := h.IAM.Root()
	return h.Objects.Salvage(r.Context(), root.Principal, in)
}

// Salvage copies object data whose metadata was lost into a bucket, and waits for completion.
func (c *Client) Salvage(ctx context.Context, in object.SalvageInput) (r object.Salvaged, err error) {
	err = c.call(ctx, http.MethodPost, "salvage", in, &r)
	return r, err
}
