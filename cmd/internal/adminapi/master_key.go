package adminapi

import (
	"context"
	"net/http"
	"time"

	"github.com/aureole-cloud/aureole/core/identity/masterkey"
)

// Rotation asks for a new version of the master key.
type Rotation struct {
	// KeepSessions is how long, in nanoseconds, session tokens of the older versions stay valid at most.
	KeepSessions time.Duration `json:"keepSessions,omitempty"`
}

func (h *handler) masterKey(r *http.Request) (any, error) {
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
	return h.MasterKey.Rotate(r.Context(), in.KeepSessions)
}

// MasterKey returns the state of the master key.
func (c *Client) MasterKey(ctx context.Context) (s masterkey.Status, err error) {
	return s, c.call(ctx, http.MethodGet, "master-key", nil, &s)
}

// RotateMasterKey rotates the master key, and waits until all secrets are sealed with the new version.
func (c *Client) RotateMasterKey(ctx context.Context, in Rotation) (s masterkey.Status, err error) {
	return s, c.call(ctx, http.MethodPost, "master-key/versions", in, &s)
}
