package adminapi

import (
	"context"
	"net/http"
	"net/url"

	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/core/s3/object/replication"
)

// findMissing checks that the data of every object exists, repairs what it can, and adds its counts to those of a
// scrub.
func (h *handler) findMissing(ctx context.Context, counts map[string]int64) ([]object.Loss, error) {
	r, err := h.Objects.Scrubber.Scrub(ctx)
	counts["blobsChecked"], counts["bodiesRepaired"] = r.Blobs, r.Repaired
	counts["bodiesLost"], counts["bodiesUnreachable"] = r.Lost, r.Unreachable
	return r.Missing, err
}

// repairPage repairs the keys of a page of a sync in both regions, and adds the counts to the page.
func (h *handler) repairPage(ctx context.Context, in SyncRequest, page *replication.SyncPage) error {
	keys := object.KeyRange{Bucket: in.Bucket, From: in.From.Key}
	if page.Next != nil {
		keys.To = page.Next.Key
	}
	r, err := h.Objects.Scrubber.RepairReplicated(ctx, keys)
	if err == nil {
		page.Repaired, page.Lost = r.Repaired, r.Lost
	}
	return err
}

func (h *handler) listLosses(r *http.Request) (any, error) {
	if err := h.Node.RequireStore("list losses"); err != nil {
		return nil, err
	}
	return h.Objects.Scrubber.Losses(r.Context())
}

// ListLosses returns the objects whose data is known to be lost.
func (c *Client) ListLosses(ctx context.Context) (l object.Losses, err error) {
	return l, c.call(ctx, http.MethodGet, "losses", nil, &l)
}

// DismissedLosses is the response of DismissLosses.
type DismissedLosses struct {
	Dismissed int64 `json:"dismissed"`
}

func (h *handler) dismissLosses(r *http.Request) (any, error) {
	if err := h.Node.RequireStore("dismiss losses"); err != nil {
		return nil, err
	}
	n, err := h.Objects.Scrubber.Dismiss(r.Context(), r.PathValue("name"))
	return DismissedLosses{n}, err
}

// DismissLosses removes the known losses of a bucket from the status.
func (c *Client) DismissLosses(ctx context.Context, bucket string) (d DismissedLosses, err error) {
	return d, c.call(ctx, http.MethodPost, "losses/"+url.PathEscape(bucket)+"/dismiss", nil, &d)
}
