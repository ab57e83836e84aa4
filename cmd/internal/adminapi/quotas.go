package adminapi

import (
	"context"
	"github.com/aureole-cloud/aureole/cmd/internal/services"
	"net/http"
	"net/url"
	"strconv"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/s3/object"
)

// Quota is the quota of a bucket or an account. For MaxObjects and MaxBytes, 0 means no limit.
type Quota struct {
	Bucket      string `json:"bucket,omitempty"`
	AccountID   string `json:"account,omitempty"`
	MaxObjects  int64  `json:"maxObjects"`
	MaxBytes    int64  `json:"maxBytes"`
	UsedObjects int64  `json:"usedObjects"` // number of versions, including delete markers
	UsedBytes   int64  `json:"usedBytes"`   // with unfinished uploads and, for an account, snapshots and images

	// Set is for requests about an account. It holds new limits by name: a number, Unlimited, or null for the default.
	// If it is not empty, MaxObjects and MaxBytes are ignored, and the quotas that it does not name are left unchanged.
	Set map[string]*int64 `json:"set,omitempty"`
	// Quotas is set in responses about an account, and holds all of its quotas by name.
	Quotas map[string]NamedQuota `json:"quotas,omitempty"`
}

// Unlimited represents no limit in Quota.Set and NamedQuota.Limit.
const Unlimited = -1

// NamedQuota is one quota of an account. Quotas whose names end in "bytes" count bytes.
type NamedQuota struct {
	Limit int64 `json:"limit"`
	Used  int64 `json:"used"`
	Own   bool  `json:"own,omitempty"` // the limit was set for this account, and is not the default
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
	var err error
	switch {
	case q.Bucket == "":
		err = h.setAccountQuota(ctx, &q)
	case len(q.Set) > 0:
		err = errs.New(errs.Invalid, "", "a bucket has no named quotas: use --bytes and --objects")
	default:
		err = h.Objects.Quotas.SetBucketQuota(ctx, q.Bucket, object.Quota{Objects: q.MaxObjects, Bytes: q.MaxBytes})
	}
	if err != nil {
		return nil, err
	}
	return h.quotaOf(ctx, q.Bucket, q.AccountID)
}

func (h *handler) setAccountQuota(ctx context.Context, q *Quota) error {
	if _, err := h.accountID(ctx, q.AccountID); err != nil {
		return err
	}
	limits := quota.Limits{}
	var reset []quota.Name
	if len(q.Set) == 0 {
		// Reset both quotas, so that one given as 0 returns to its default.
		for name, limit := range (quota.Limits{quota.Objects: q.MaxObjects, quota.Bytes: q.MaxBytes}) {
			reset = append(reset, name)
			if limit != 0 {
				limits[name] = limit
			}
		}
	}
	for text, limit := range q.Set {
		switch name, ok := services.Quotas().Parse(text); {
		case !ok:
			return errs.New(errs.Invalid, "", "there is no quota %q: want one of %v", errs.Clip(text),
				services.Quotas())
		case limit == nil:
			reset = append(reset, name)
		case *limit == Unlimited:
			limits[name] = quota.Unlimited
		default:
			limits[name] = *limit
		}
	}
	return h.Quotas.Set(ctx, q.AccountID, limits, reset...)
}

// quotaOf returns the quota of a bucket or, if bucket is empty, of an account.
func (h *handler) quotaOf(ctx context.Context, bucket, account string) (Quota, error) {
	if bucket != "" {
		u, err := h.Objects.Quotas.BucketQuota(ctx, bucket)
		return bucketQuota(&u), err
	}
	if _, err := h.accountID(ctx, account); err != nil {
		return Quota{}, err
	}
	return h.accountQuota(ctx, account)
}

func (h *handler) accountQuota(ctx context.Context, account string) (Quota, error) {
	all, err := h.Quotas.Status(ctx, account, services.Quotas())
	q := Quota{AccountID: account, Quotas: map[string]NamedQuota{}}
	for _, s := range all {
		if s.Limit == quota.Unlimited {
			s.Limit = Unlimited
		}
		q.Quotas[s.Name.String()] = NamedQuota{Limit: s.Limit, Used: s.Used, Own: s.Own}
		switch s.Name {
		case quota.Objects:
			// In MaxObjects and MaxBytes, no limit is 0 rather than -1.
			q.MaxObjects, q.UsedObjects = max(s.Limit, 0), s.Used
		case quota.Bytes:
			q.MaxBytes, q.UsedBytes = max(s.Limit, 0), s.Used
		}
	}
	return q, err
}

func bucketQuota(u *object.QuotaUsage) Quota {
	return Quota{
		Bucket: u.Bucket, AccountID: u.Account, MaxObjects: u.Objects, MaxBytes: u.Bytes,
		UsedObjects: u.Used.Objects, UsedBytes: u.Used.Bytes,
	}
}

func (h *handler) quota(r *http.Request) (any, error) {
	bucket, account := r.URL.Query().Get("bucket"), r.URL.Query().Get("account")
	if bucket == "" && account == "" {
		return h.listQuotas(r.Context(), r.URL.Query().Get("all") == "true")
	}
	if err := oneOf(bucket, account); err != nil {
		return nil, err
	}
	return h.quotaOf(r.Context(), bucket, account)
}

// listQuotas returns the quotas of the accounts and buckets that have limits of their own, or of every account.
func (h *handler) listQuotas(ctx context.Context, everyAccount bool) ([]Quota, error) {
	accounts, err := h.Quotas.Accounts(ctx)
	if err != nil {
		return nil, err
	}
	if everyAccount {
		accounts = nil
		for a, err := range h.IAM.Accounts(ctx, "") {
			if err != nil {
				return nil, err
			}
			accounts = append(accounts, a.ID)
		}
	}
	all := []Quota{}
	for _, account := range accounts {
		q, err := h.accountQuota(ctx, account)
		if err != nil {
			return nil, err
		}
		all = append(all, q)
	}
	buckets, err := h.Objects.Quotas.List(ctx)
	for i := range buckets {
		all = append(all, bucketQuota(&buckets[i]))
	}
	return all, err
}

func oneOf(bucket, account string) error {
	if (bucket == "") == (account == "") {
		return errs.New(errs.Invalid, "", "a quota applies to either a bucket or an account: specify one of them")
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

// ListQuotas returns the quotas of the accounts and buckets that have limits of their own. With everyAccount, it also
// returns those of the other accounts.
func (c *Client) ListQuotas(ctx context.Context, everyAccount bool) (qs []Quota, err error) {
	return qs, c.call(ctx, http.MethodGet, "quotas?all="+strconv.FormatBool(everyAccount), nil, &qs)
}
