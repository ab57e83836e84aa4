package adminapi

import (
	"context"
	"net/http"
	"net/url"

	"github.com/aureole-cloud/aureole/core/services/usage"
	"github.com/aureole-cloud/aureole/core/services/usage/price"
)

// Prices holds all price lists, the oldest first.
type Prices struct {
	Lists []*price.List `json:"lists"`
}

type priceDocument struct {
	Document string `json:"document"`
}

func (h *handler) prices(r *http.Request) (any, error) {
	book, err := h.Usage.Open(r.Context())
	return Prices{book.Lists}, err
}

func (h *handler) putPrices(r *http.Request) (any, error) {
	var in priceDocument
	if err := readJSON(r, &in); err != nil {
		return nil, err
	}
	return nil, h.Usage.PutPrices(r.Context(), in.Document)
}

func (h *handler) deletePrices(r *http.Request) (any, error) {
	return nil, h.Usage.DeletePrices(r.Context(), r.PathValue("from"))
}

func (h *handler) monthlyUsage(r *http.Request) (any, error) {
	h.Usage.Update(r.Context())
	return h.Usage.Report(r.Context(), r.PathValue("month"))
}

func (h *handler) usageSettings(r *http.Request) (any, error) { return h.Usage.Settings(r.Context()) }

func (h *handler) putUsageSettings(r *http.Request) (any, error) {
	var in usage.Settings
	if err := readJSON(r, &in); err != nil {
		return nil, err
	}
	return nil, h.Usage.Configure(r.Context(), in)
}

func (h *handler) exportUsage(r *http.Request) (any, error) {
	h.Usage.Update(r.Context())
	return h.Usage.Export(r.Context())
}

func (h *handler) rewindUsage(r *http.Request) (any, error) { return nil, h.Usage.Rewind(r.Context()) }

// Prices returns the price lists.
func (c *Client) Prices(ctx context.Context) (all Prices, err error) {
	err = c.call(ctx, http.MethodGet, "prices", nil, &all)
	return all, err
}

// PutPrices adds a price list in YAML, or replaces the list with the same date.
func (c *Client) PutPrices(ctx context.Context, document string) error {
	return c.call(ctx, http.MethodPut, "prices", priceDocument{document}, nil)
}

// DeletePrices deletes the price list with a date.
func (c *Client) DeletePrices(ctx context.Context, from string) error {
	return c.call(ctx, http.MethodDelete, "prices/"+url.PathEscape(from), nil, nil)
}

// MonthlyUsage returns the usage of all accounts in a month such as "2027-01", or in the "current" month.
func (c *Client) MonthlyUsage(ctx context.Context, month string) (report usage.Report, err error) {
	err = c.call(ctx, http.MethodGet, "usage/"+url.PathEscape(month), nil, &report)
	return report, err
}

// UsageSettings returns how long usage is kept, and where it is exported to.
func (c *Client) UsageSettings(ctx context.Context) (s usage.Settings, err error) {
	err = c.call(ctx, http.MethodGet, "metering/settings", nil, &s)
	return s, err
}

// PutUsageSettings replaces the result of UsageSettings.
func (c *Client) PutUsageSettings(ctx context.Context, s usage.Settings) error {
	return c.call(ctx, http.MethodPut, "metering/settings", s, nil)
}

// ExportUsage runs the daily export now, and returns the URLs of its files.
func (c *Client) ExportUsage(ctx context.Context) (files []string, err error) {
	err = c.call(ctx, http.MethodPost, "metering/export", nil, &files)
	return files, err
}

// RewindUsage deletes the usage that a wrong clock has dated in the future.
func (c *Client) RewindUsage(ctx context.Context) error {
	return c.call(ctx, http.MethodPost, "metering/rewind", nil, nil)
}
