package adminapi

import (
	"context"
	"net/http"
	"net/url"
	"time"

	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/delivery"
)

// Target is a target of notifications or replicas. The secret can be set but not read.
type Target struct {
	Name      string `json:"name"`
	Kind      string `json:"kind"`
	URL       string `json:"url"`
	Subject   string `json:"subject,omitempty"`
	Stream    bool   `json:"stream,omitempty"`
	Bucket    string `json:"bucket,omitempty"`
	Region    string `json:"region,omitempty"`
	AccessKey string `json:"accessKey,omitempty"`
	Secret    string `json:"secret,omitempty"`
	Bandwidth int64  `json:"bandwidth,omitempty"` // bytes of replicas that each node sends in a second
	// accounts that may use it; "*" means all, and none means the operator's account
	Accounts []string  `json:"accounts,omitempty"`
	Created  time.Time `json:"created,omitzero"`
}

func (h *handler) listTargets(r *http.Request) (any, error) {
	ctx := r.Context()
	all, err := h.Targets.List(ctx)
	out := make([]Target, 0, len(all))
	for _, t := range all {
		out = append(out, Target{
			Name: t.Name, Kind: string(t.Kind), URL: t.URL, Subject: t.Subject, Stream: t.Stream, Bucket: t.Bucket,
			Region: t.Region, AccessKey: t.AccessKey, Accounts: t.Accounts, Created: t.Created, Bandwidth: t.Bandwidth,
		})
	}
	return out, err
}

func (h *handler) putTarget(r *http.Request) (any, error) {
	var t Target
	if err := readJSON(r, &t); err != nil {
		return nil, err
	}
	t.Name = r.PathValue("name")
	if len(t.Accounts) == 0 {
		_, root := h.IAM.Root()
		t.Accounts = []string{root.Principal.AccountID}
	}
	return nil, h.replaceTarget(r, delivery.Target{
		Name: t.Name, Kind: delivery.Kind(t.Kind), URL: t.URL, Subject: t.Subject, Stream: t.Stream,
		Bucket: t.Bucket, Region: t.Region, AccessKey: t.AccessKey, Secret: iam.NewSecret(t.Secret),
		Accounts: t.Accounts, Bandwidth: t.Bandwidth,
	})
}

func (h *handler) deleteTarget(r *http.Request) (any, error) {
	// The target may be a remote tier, which must be removed first.
	if err := h.Objects.Cold.Remove(r.Context(), r.PathValue("name")); err != nil {
		return nil, err
	}
	return nil, h.Targets.Delete(r.Context(), r.PathValue("name"))
}

// PutTarget adds a target, or replaces the one of the same name.
func (c *Client) PutTarget(ctx context.Context, t Target) error {
	return c.call(ctx, http.MethodPut, "targets/"+url.PathEscape(t.Name), t, nil)
}

// ListTargets returns all targets, without their secrets.
func (c *Client) ListTargets(ctx context.Context) (ts []Target, err error) {
	return ts, c.call(ctx, http.MethodGet, "targets", nil, &ts)
}

// DeleteTarget deletes a target.
func (c *Client) DeleteTarget(ctx context.Context, name string) error {
	return c.call(ctx, http.MethodDelete, "targets/"+url.PathEscape(name), nil, nil)
}
