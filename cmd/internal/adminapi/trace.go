package adminapi

import (
	"context"
	"net/http"
	"net/url"

	"github.com/aureole-cloud/aureole/cmd/internal/trace"
)

func (h *handler) trace(r *http.Request) (any, error) {
	filter, err := trace.ParseFilter(r.URL.Query())
	if err != nil {
		return nil, err
	}
	return h.Tracer.Poll(r.Context(), trace.Query{Reader: r.URL.Query().Get("reader"), Filter: filter})
}

// Trace returns the requests traced since the previous call with the same "reader" parameter.
func (c *Client) Trace(ctx context.Context, query url.Values) (p trace.Page, err error) {
	return p, c.call(ctx, http.MethodGet, "trace?"+query.Encode(), nil, &p)
}
