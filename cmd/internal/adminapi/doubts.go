package adminapi

import (
	"context"
	"errors"
	"net/http"

	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/storage/repair"
)

// ReleasedOrphans is the response of ReleaseOrphans.
type ReleasedOrphans struct {
	Bodies int64 `json:"bodies"`
}

func (h *handler) releaseOrphans(r *http.Request) (any, error) {
	n, err := h.Repairer.ReleaseOrphans(r.Context())
	return ReleasedOrphans{n}, refusedInDoubt(err)
}

// refusedInDoubt gives the operator the reason why nothing is deleted. It returns other errors as they are.
func refusedInDoubt(err error) error {
	if errors.Is(err, repair.ErrDoubt) || errors.Is(err, repair.ErrNoneHeld) {
		return errs.New(errs.Conflict, "", "%v", err)
	}
	return err
}

// ReleaseOrphans lets the node remove the bodies without a record that it holds.
func (c *Client) ReleaseOrphans(ctx context.Context) (r ReleasedOrphans, err error) {
	return r, c.call(ctx, http.MethodPost, "orphans/release", nil, &r)
}
