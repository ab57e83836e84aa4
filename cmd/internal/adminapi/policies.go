package adminapi

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
	"github.com/aureole-cloud/aureole/core/identity/iam/policycheck"
	"github.com/aureole-cloud/aureole/core/s3/object"
)

// Policy is a managed policy that every account has, under an AWS ARN.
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

// PolicyFinding identifies a stored policy that does not have its apparent effect.
type PolicyFinding struct {
	Account string `json:"account"`
	Policy  string `json:"policy"` // the ARN of a managed policy or a resource, or KIND_HOLDER_NAME of an inline policy
	Problem string `json:"problem"`
}

func (h *handler) checkPolicies(r *http.Request) (any, error) {
	all := []PolicyFinding{}
	for _, d := range h.IAM.AddedPolicies.Documents() {
		for _, problem := range policycheck.Problems(d) {
			all = append(all, PolicyFinding{"aws", d.Name, problem})
		}
	}
	for account, err := range h.IAM.Accounts(r.Context(), "") {
		if err != nil {
			return nil, err
		}
		check := func(name string, d *policy.Document) {
			for _, problem := range policycheck.Problems(d) {
				all = append(all, PolicyFinding{account.ID, name, problem})
			}
			if slices.ContainsFunc(d.Statements, object.ReliesOnAbsentTags) {
				all = append(all, PolicyFinding{account.ID, name,
					"allows or denies writes or deletes based on s3:ExistingObjectTag, which is not set for those " +
						"requests"})
			}
		}
		documents, err := h.IAM.Documents(r.Context(), account.ID)
		if err != nil {
			return nil, err
		}
		for _, d := range documents {
			check(d.Name, d)
		}
		for _, each := range h.ResourcePolicies {
			if err := each(r.Context(), account.ID, check); err != nil {
				return nil, err
			}
		}
	}
	return all, nil
}

// CheckPolicies reads the identity, trust and resource policies in all accounts.
func (c *Client) CheckPolicies(ctx context.Context) (all []PolicyFinding, err error) {
	err = c.call(ctx, http.MethodGet, "policies/findings", nil, &all)
	return all, err
}
