package adminapi

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/delivery"
	"github.com/aureole-cloud/aureole/core/s3/object/cold"
)

// coldClass is the body of MapStorageClass.
type coldClass struct {
	Target string `json:"target"` // "" disables tiering
}

func (h *handler) remoteTiers(r *http.Request) (any, error) {
	return h.Objects.Cold.Status(r.Context())
}

func (h *handler) mapClass(r *http.Request) (any, error) {
	var in coldClass
	if err := readJSON(r, &in); err != nil {
		return nil, err
	}
	t, err := h.Targets.Get(r.Context(), in.Target)
	if err == nil && strings.TrimSuffix(t.URL, "/") == h.Identity.Endpoint {
		return nil, errs.New(errs.Invalid, "", "the target is this server itself")
	}
	if err := h.Objects.Cold.Map(r.Context(), r.PathValue("class"), in.Target); err != nil {
		return nil, err
	}
	return h.remoteTiers(r)
}

func (h *handler) forgetBackups(r *http.Request) (any, error) {
	// The parameter "place" names a backup destination.
	return nil, h.Objects.Cold.Unpin(r.Context(), r.URL.Query().Get("place"))
}

// replaceTarget stores a target, unless that would make objects in a remote tier unreachable.
func (h *handler) replaceTarget(r *http.Request, t delivery.Target) error {
	ctx := r.Context()
	old, err := h.Targets.Get(ctx, t.Name)
	sameAddress := err == nil && old.URL == t.URL && old.Bucket == t.Bucket
	open := func() (cold.Bucket, error) {
		if callOf(r).account != "" { // another server could imitate the remote tier, and drop locked objects
			return nil, errors.New("it can only be changed by a command on the server's machine")
		}
		return h.ColdBuckets.Of(t)
	}
	if err := h.Objects.Cold.CheckReplacement(ctx, t.Name, sameAddress, open); err != nil {
		return err
	}
	return h.Targets.Put(ctx, t)
}

// RemoteTiers describes the remote tiers.
func (c *Client) RemoteTiers(ctx context.Context) (s cold.Status, err error) {
	return s, c.call(ctx, http.MethodGet, "cold", nil, &s)
}

// MapStorageClass tiers the objects of a storage class to a target, or to none if target is "".
func (c *Client) MapStorageClass(ctx context.Context, class, target string) (s cold.Status, err error) {
	return s, c.call(ctx, http.MethodPut, "cold/classes/"+url.PathEscape(class), coldClass{target}, &s)
}

// ForgetBackups lets the server delete the remote tier data that only the backups at one destination still need.
func (c *Client) ForgetBackups(ctx context.Context, place string) error {
	return c.call(ctx, http.MethodDelete, "cold/backups?place="+url.QueryEscape(place), nil, nil)
}
