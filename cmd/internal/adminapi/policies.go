package adminapi

import (
	"context"
	"net/http"
	"net/url"
	"time"
)

// Policy is a managed policy that every account has, under an ARN of AWS.
type Policy struct {
	ARN         string    `json:"arn"` // in a request, what follows "policy/" is enough
	Description string    `json:"description,omitempty"`
	Document    string    `json:"document,omitempty"` // not in lists
	Version     string    `json:"version,omitempty"`
	Updated     time.Time `json:"updated,omitzero"`
}

func (h *handler) listPolicies(r *http.Request) (any, error) {
	all := []Policy{}
	for _, p := range h.IAM.AddedPolicies.List(r.Context()) {
		all = append(all, Policy{ARN: p.ARN, Description: p.Description, Version: p.Default, Updated: p.Updated})
	}
	return all, nil
}

func (h *handler) putPolicy(r *http.Request) (any, error) {
	var p Policy
	if err := readJSON(r, &p); err != nil {
		return nil, err
	}
	return nil, h.IAM.AddedPolicies.Put(r.Context(), p.ARN, p.Description, []byte(p.Document))
}

func (h *handler) deletePolicy(r *http.Request) (any, error) {
	return nil, h.IAM.AddedPolicies.Delete(r.Context(), r.URL.Query().Get("arn"))
}

// ListPolicies returns the policies that PutPolicy has added.
func (c *Client) ListPolicies(ctx context.Context) (all []Policy, err error) {
	err = c.call(ctx, http.MethodGet, "policies", nil, &all)
	return all, err
}

// PutPolicy adds a policy, or replaces the one with the same ARN.
func (c *Client) PutPolicy(ctx context.Context, p Policy) error {
	return c.call(ctx, http.MethodPut, "policies", p, nil)
}

// DeletePolicy deletes a policy that PutPolicy has added.
func (c *Client) DeletePolicy(ctx context.Context, arn string) error {
	return c.call(ctx, http.MethodDelete, "policies?arn="+url.QueryEscape(arn), nil, nil)
}
