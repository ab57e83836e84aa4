package adminapi

import (
	"context"
	"errors"
	"net/http"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/incarnation"
	"github.com/aureole-cloud/aureole/storage/clock"
	"github.com/aureole-cloud/aureole/storage/repair"
)

// ReleasedOrphans is the response of ReleaseOrphans.
type ReleasedOrphans struct {
	Bodies int64 `json:"bodies"`
}

func (h *handler) releaseOrphans(r *http.Request) (any, error) {
	n, err := h.Repairer.ReleaseOrphans(r.Context())
	return ReleasedOrphans{n}, explainPausedDeletion(err)
}

func (h *handler) confirmClock(r *http.Request) (any, error) {
	// RequireStore fails on a compute-only node. Its argument completes the error message.
	if err := h.Node.RequireStore("confirm the clock"); err != nil {
		return nil, err
	}
	if err := h.Store.Clock().Confirm(r.Context()); errors.Is(err, clock.ErrOutvoted) {
		return nil, errs.New(errs.Conflict, "", "this node's clock %v; correct whichever clock is wrong", err)
	} else if err != nil {
		return nil, errs.New(errs.Unavailable, "", "the clock is confirmed, but that is not recorded yet: %v", err)
	}
	return h.Store.Clock().Status(), nil
}

// ConfirmClock marks the node's clock as trusted, so that the expiration of data and locks resumes.
func (c *Client) ConfirmClock(ctx context.Context) (s clock.Status, err error) {
	return s, c.call(ctx, http.MethodPost, "clock/confirm", nil, &s)
}

// explainPausedDeletion turns the repairer's refusal to delete orphaned data into a Conflict error that shows the
// operator the reason. Other errors are returned unchanged.
func explainPausedDeletion(err error) error {
	if errors.Is(err, repair.ErrOrphanRemovalPaused) || errors.Is(err, repair.ErrNoneHeld) {
		return errs.New(errs.Conflict, "", "%v", err)
	}
	return err
}

// ReleaseOrphans lets the node delete the orphaned object data (data without metadata) that it has retained.
func (c *Client) ReleaseOrphans(ctx context.Context) (r ReleasedOrphans, err error) {
	return r, c.call(ctx, http.MethodPost, "orphans/release", nil, &r)
}

// Confirmation is the response of ConfirmOriginal.
type Confirmation struct {
	WasUnconfirmed bool `json:"wasUnconfirmed"`
}

func (h *handler) confirmOriginal(r *http.Request) (any, error) {
	if err := h.Node.RequireStore("confirm the original"); err != nil {
		return nil, err
	}
	changed, err := incarnation.Confirm(r.Context(), h.Store)
	if err != nil {
		return nil, err
	}
	return Confirmation{changed}, h.Store.CatchUp(r.Context())
}

// ConfirmOriginal lets a restored, cloned or rolled-back region act as the original.
func (c *Client) ConfirmOriginal(ctx context.Context) (r Confirmation, err error) {
	return r, c.call(ctx, http.MethodPost, "original/confirm", nil, &r)
}
