package adminapi

import (
	"cmp"
	"context"
	"net/http"
	"net/url"

	"github.com/aureole-cloud/aureole/core/services/hostedzone"
	"github.com/aureole-cloud/aureole/storage/kv"
)

func (h *handler) listDomains(r *http.Request) (any, error) { return h.Zones.Domains(r.Context()) }

func (h *handler) grantDomain(r *http.Request) (any, error) {
	var d hostedzone.Domain
	if err := readJSON(r, &d); err != nil {
		return nil, err
	}
	if _, err := h.IAM.Account(r.Context(), d.Account); err != nil {
		return nil, err
	}
	return nil, h.Zones.Assign(r.Context(), string(d.Name), d.Account)
}

func (h *handler) revokeDomain(r *http.Request) (any, error) {
	// An empty account removes the assignment.
	return nil, h.Zones.Assign(r.Context(), r.URL.Query().Get("name"), "")
}

// zoneStatus reports whether the DNS server serves one of the caller's hosted zones.
func (h *handler) zoneStatus(r *http.Request) (any, error) {
	// A call on the admin socket has no account, and acts for the operator's.
	account, status := cmp.Or(callOf(r).account, h.operatorAccount()), map[string]bool{"served": false}
	return status, h.Zones.Tables.View(r.Context(), func(v kv.View) error {
		z, err := hostedzone.Zones.Get(v, account, r.PathValue("id"))
		if z != nil {
			status["served"], err = z.Served(v, account)
		}
		return err
	})
}

// ListDomains returns the domains that have been granted to accounts.
func (c *Client) ListDomains(ctx context.Context) (all []hostedzone.Domain, err error) {
	err = c.call(ctx, http.MethodGet, "domains", nil, &all)
	return all, err
}

// GrantDomain assigns a domain to an account.
func (c *Client) GrantDomain(ctx context.Context, name, account string) error {
	return c.call(ctx, http.MethodPut, "domains", hostedzone.Domain{Name: hostedzone.Name(name), Account: account}, nil)
}

// RevokeDomain removes a domain's assignment.
func (c *Client) RevokeDomain(ctx context.Context, name string) error {
	return c.call(ctx, http.MethodDelete, "domains?name="+url.QueryEscape(name), nil, nil)
}
