package adminapi

import (
	"context"
	"net/http"
	"net/url"

	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/core/object"
)

// Quota is the quota of a bucket or an account. A limit of 0 means none.
type Quota struct {
	Bucket      string `json:"bucket,omitempty"`
	AccountID   string `json:"account,omitempty"`
	MaxObjects  int64  `json:"maxObjects"`
	MaxBytes    int64  `json:"maxBytes"`
	UsedObjects int64  `json:"usedObjects"` // number of versions, including delete markers
	UsedBytes   int64  `json:"usedBytes"`   // including the parts of unfinished uploads
}

func (h *handler) setQuota(r *http.Request) (any, error) {
	var q Quota
	if err := readJSON(r, &q); err != nil {
		return nil, err
	}
	if err := oneOf(q.Bucket, q.AccountID); err != nil {
		return nil, err
	}
	ctx := r.Context()
	limit := object.Quota{Objects: q.MaxObjects, Bytes: q.MaxBytes}
	var err error
	if q.Bucket != "" {
		err = h.Objects.Quotas.SetBucketQuota(ctx, q.Bucket, limit)
	} else if _, err = h.accountID(ctx, q.AccountID); err == nil {
		err = h.Objects.Quotas.SetAccountQuota(ctx, q.AccountID, limit)
	}
	if err != nil {
		return nil, err
	}
	return h.quotaOf(ctx, q.Bucket, q.AccountID)
}

// quotaOf returns the quota of a bucket or, if bucket is empty, of an account.
func (h *handler) quotaOf(ctx context.Context, bucket, account string) (Quota, error) {
	var u object.QuotaUsage
	var err error
	if bucket != "" {
		u, err = h.Objects.Quotas.BucketQuota(ctx, bucket)
	} else if _, err = h.accountID(ctx, account); err == nil {
		u, err = h.Objects.Quotas.AccountQuota(ctx, account)
	}
	return adminQuota(&u), err
}

func adminQuota(u *object.QuotaUsage) Quota {
	return Quota{
		Bucket: u.Bucket, AccountID: u.Account, MaxObjects: u.Objects, MaxBytes: u.Bytes,
		UsedObjects: u.Used.Objects, UsedBytes: u.Used.Bytes,
	}
}

func (h *handler) quota(r *http.Request) (any, error) {
	bucket, account := r.URL.Query().Get("bucket"), r.URL.Query().Get("account")
	if bucket == "" && account == "" {
		all, err := h.Objects.Quotas.List(r.Context())
		out := make([]Quota, len(all))
		for i := range all {
			out[i] = adminQuota(&all[i])
		}
		return out, err
	}
	if err := oneOf(bucket, account); err != nil {
		return nil, err
	}
	return h.quotaOf(r.Context(), bucket, account)
}

func oneOf(bucket, account string) error {
	if (bucket == "") == (account == "") {
		return errs.New(errs.Invalid, "", "a quota is that of a bucket or of an account: name one of them")
	}
	return nil
}

// SetQuota sets a quota.
func (c *Client) SetQuota(ctx context.Context, q Quota) (out Quota, err error) {
	return out, c.call(ctx, http.MethodPut, "quotas", q, &out)
}

// Quota returns the quota of a bucket or an account.
func (c *Client) Quota(ctx context.Context, bucket, account string) (q Quota, err error) {
	return q, c.call(ctx, http.MethodGet, "quotas?bucket="+url.QueryEscape(bucket)+"&account="+url.QueryEscape(account),
		nil, &q)
}

// ListQuotas returns all quotas.
func (c *Client) ListQuotas(ctx context.Context) (qs []Quota, err error) {
	return qs, c.call(ctx, http.MethodGet, "quotas", nil, &qs)
}
