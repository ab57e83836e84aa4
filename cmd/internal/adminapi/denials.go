package adminapi

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
)

func (h *handler) why(r *http.Request) (any, error) {
	// On the admin socket the account is empty, which shows the whole explanation.
	text, err := h.Why(r.Context(), callOf(r).account, r.PathValue("id"))
	return json.RawMessage(text), err
}

// Why returns why policies denied a request.
func (c *Client) Why(ctx context.Context, requestID string) (text json.RawMessage, err error) {
	return text, c.call(ctx, http.MethodGet, "denials/"+url.PathEscape(requestID), nil, &text)
}
