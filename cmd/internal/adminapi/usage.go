package adminapi

import (
	"cmp"
	"net/http"

	"github.com/aureole-cloud/aureole/cmd/internal/services"
	"github.com/aureole-cloud/aureole/core/resource/quota"
)

// Usage is an account's resource usage.
type Usage struct {
	AccountID string `json:"account"`
	Operator  bool   `json:"operator"` // it is the operator's account
	Buckets   int    `json:"buckets"`
	// Objects and Bytes count the versions in the account's buckets, without delete markers and unfinished uploads.
	Objects int64        `json:"objects"`
	Bytes   int64        `json:"bytes"`
	Quotas  []QuotaUsage `json:"quotas"`
}

// QuotaUsage is one quota of an account.
type QuotaUsage struct {
	Name  string `json:"name"`
	Unit  string `json:"unit"` // count or bytes
	Used  int64  `json:"used"`
	Limit int64  `json:"limit"` // may be Unlimited
}

// usage returns the usage of the caller's account. It is cheap, because it reads only per-account and per-bucket
// counters.
func (h *handler) usage(r *http.Request) (any, error) {
	// A call on the admin socket has no account, and acts for the operator's.
	account := cmp.Or(callOf(r).account, h.operatorAccount())
	stored, err := h.Objects.Quotas.AccountUsage(r.Context(), account)
	if err != nil {
		return nil, err
	}
	u := Usage{
		AccountID: account, Operator: account == h.operatorAccount(), Objects: stored.Objects, Bytes: stored.Bytes,
	}
	if u.Buckets, err = h.Objects.Quotas.BucketCount(r.Context(), account); err != nil {
		return nil, err
	}
	all, err := h.Quotas.Status(r.Context(), account, services.Quotas())
	for _, s := range all {
		if s.Limit == quota.Unlimited {
			s.Limit = Unlimited
		}
		u.Quotas = append(u.Quotas, QuotaUsage{s.Name.String(), s.Name.Unit(), s.Used, s.Limit})
	}
	return u, err
}
