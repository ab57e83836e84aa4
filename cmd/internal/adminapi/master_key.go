package adminapi

import (
	"context"
	"net/http"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/masterkey"
)

// Rotation is a request to rotate the master key.
type Rotation struct {
	// KeepSessions is how long, in nanoseconds, session tokens of the older versions stay valid at most.
	KeepSessions time.Duration `json:"keepSessions,omitempty"`
	// Compromised indicates that the old key has leaked. Every account's background work is then suspended.
	Compromised bool `json:"compromised,omitempty"`
}

func (h *handler) masterKey(r *http.Request) (any, error) {
	// RequireStore fails on a compute-only node. Its argument completes the error message.
	if err := h.Node.RequireStore("manage the master key"); err != nil {
		return nil, err
	}
	return h.MasterKey.Status(r.Context())
}

func (h *handler) rotateMasterKey(r *http.Request) (any, error) {
	if err := h.Node.RequireStore("manage the master key"); err != nil {
		return nil, err
	}
	var in Rotation
	if err := readJSON(r, &in); err != nil {
		return nil, err
	}
	if !in.Compromised {
		return h.MasterKey.Rotate(r.Context(), in.KeepSessions)
	}
	if in.KeepSessions != 0 {
		return nil, errs.New(errs.Invalid, "",
			"sessions cannot be kept after a compromise: the leaked key can forge them")
	}
	// Suspend the work of all accounts ("") before rotating, because the server completes an interrupted rotation on
	// its own. Suspend again afterwards, for work that old sessions have stored in the meantime.
	if _, err := h.Closures.SuspendWork(r.Context(), ""); err != nil {
		return nil, err
	}
	status, err := h.MasterKey.Rotate(r.Context(), 0)
	if err != nil {
		return nil, err
	}
	_, err = h.Closures.SuspendWork(r.Context(), "")
	return status, err
}

// MasterKey returns the state of the master key.
func (c *Client) MasterKey(ctx context.Context) (s masterkey.Status, err error) {
	return s, c.call(ctx, http.MethodGet, "master-key", nil, &s)
}

// RotateMasterKey rotates the master key, and waits until all secrets are sealed with the new version.
func (c *Client) RotateMasterKey(ctx context.Context, in Rotation) (s masterkey.Status, err error) {
	return s, c.call(ctx, http.MethodPost, "master-key/versions", in, &s)
}
