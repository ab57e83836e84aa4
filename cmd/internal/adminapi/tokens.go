package adminapi

import (
	"context"
	"net/http"
	"net/url"

	membership "github.com/aureole-cloud/aureole/storage/cluster"
)

func (h *handler) listTokens(r *http.Request) (any, error) { return h.Node.Tokens(r.Context()) }

func (h *handler) revokeToken(r *http.Request) (any, error) {
	return h.Node.RevokeTokens(r.Context(), r.PathValue("id"))
}

// Tokens returns the join tokens that have not expired.
func (c *Client) Tokens(ctx context.Context) (all []membership.TokenInfo, err error) {
	return all, c.call(ctx, http.MethodGet, "cluster/tokens", nil, &all)
}

// RevokeTokens revokes the join token with an id, or cluster.AllTokens, and returns what it has revoked.
func (c *Client) RevokeTokens(ctx context.Context, id string) (revoked []membership.TokenInfo, err error) {
	return revoked, c.call(ctx, http.MethodDelete, "cluster/tokens/"+url.PathEscape(id), nil, &revoked)
}
