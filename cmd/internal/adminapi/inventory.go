package adminapi

import (
	"context"
	"net/http"
	"net/url"

	"github.com/aureole-cloud/aureole/core/s3/inventory"
)

func (h *handler) inventoryStatus(r *http.Request) (any, error) {
	// The account is empty for a call on the admin socket.
	return h.Inventories.Status(r.Context(), callOf(r).account, r.URL.Query().Get("bucket"))
}

// InventoryStatus returns the status of each of a bucket's S3 Inventory configurations.
func (c *Client) InventoryStatus(ctx context.Context, bucket string) (all []inventory.Status, err error) {
	return all, c.call(ctx, http.MethodGet, "inventories?bucket="+url.QueryEscape(bucket), nil, &all)
}
