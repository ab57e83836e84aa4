package adminapi

import (
	"context"
	"crypto/subtle"
	"errors"
	"net/http"
	"net/url"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/migration"
)

// maxLargeBody limits the size of a request that holds a migration report or a list of object versions.
const maxLargeBody = 16 << 20

// large wraps a socket route so that it accepts a body of up to maxLargeBody bytes, instead of maxBody.
func large(f func(*handler, *http.Request) (any, error)) func(*handler, http.ResponseWriter, *http.Request) {
	return func(h *handler, w http.ResponseWriter, r *http.Request) {
		r.Body = http.MaxBytesReader(w, r.Body, maxLargeBody)
		if out, err := f(h, r); err != nil {
			h.fail(w, r, err)
		} else {
			writeJSON(w, http.StatusOK, out)
		}
	}
}

// readQuery is readJSON for a call that only reads, and is a POST only because of its body.
func readQuery(r *http.Request, v any) error {
	callOf(r).unaudited = true
	return readJSON(r, v)
}

func (h *handler) listMigrations(r *http.Request) (any, error) {
	all, err := h.Migrations.List(r.Context())
	for i := range all {
		all[i].Findings = nil
	}
	return all, err
}

func (h *handler) getMigration(r *http.Request) (any, error) {
	all, err := h.Migrations.List(r.Context())
	if err != nil {
		return nil, err
	}
	for _, report := range all {
		if report.ID == r.PathValue("id") {
			return report, nil
		}
	}
	return nil, errs.New(errs.NotFound, "", "the migration %q does not exist", errs.Clip(r.PathValue("id")))
}

func (h *handler) putMigration(r *http.Request) (any, error) {
	var report migration.Report
	if err := readJSON(r, &report); err != nil {
		return nil, err
	}
	err := h.Migrations.Put(r.Context(), report)
	// Keep progress reports out of the audit log, and record the final report without its findings.
	callOf(r).unaudited, report.Findings = report.State == migration.Running, nil
	return nil, err
}

func (h *handler) claimBucket(r *http.Request) (any, error) {
	var c migration.Claim
	if err := readJSON(r, &c); err != nil {
		return nil, err
	}
	return h.Migrations.Claim(r.Context(), c)
}

// checkAccessKey returns the account that has the given access key and secret, or "" if none does.
func (h *handler) checkAccessKey(r *http.Request) (any, error) {
	var k NewAccessKey
	if err := readQuery(r, &k); err != nil {
		return nil, err
	}
	c, err := h.IAM.Secret(r.Context(), k.AccessKeyID)
	if errors.Is(err, iam.ErrUnreadable) {
		return "", err
	}
	if err != nil || subtle.ConstantTimeCompare([]byte(c.Secret.Reveal()), []byte(k.SecretAccessKey)) == 0 {
		return "", nil
	}
	return c.Principal.AccountID, nil
}

// ListMigrations returns the reports without their findings, the latest first.
func (c *Client) ListMigrations(ctx context.Context) (all []migration.Report, err error) {
	return all, c.call(ctx, http.MethodGet, "migrations", nil, &all)
}

// Migration returns a report.
func (c *Client) Migration(ctx context.Context, id string) (r migration.Report, err error) {
	return r, c.call(ctx, http.MethodGet, "migrations/"+url.PathEscape(id), nil, &r)
}

// PutMigration stores a report.
func (c *Client) PutMigration(ctx context.Context, r migration.Report) error {
	r.Findings = r.Findings[:min(len(r.Findings), migration.MaxStoredFindings)]
	return c.call(ctx, http.MethodPost, "migrations", r, nil)
}

// ClaimBucket calls migration.Store.Claim.
func (c *Client) ClaimBucket(ctx context.Context, claim migration.Claim) (r migration.ClaimResult, err error) {
	return r, c.call(ctx, http.MethodPost, "import/claims", claim, &r)
}

// CheckAccessKey returns the account of an active access key, or "" if no such key has that secret.
func (c *Client) CheckAccessKey(ctx context.Context, id, secret string) (account string, err error) {
	return account, c.call(ctx, http.MethodPost, "import/access-key", NewAccessKey{id, secret}, &account)
}
