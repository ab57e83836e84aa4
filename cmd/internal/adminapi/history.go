package adminapi

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"strconv"

	"github.com/aureole-cloud/aureole/cmd/internal/history"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object"
)

func (h *handler) history(r *http.Request) (any, error) {
	query := r.URL.Query()
	seconds, badSeconds := strconv.Atoi(cmp.Or(query.Get("seconds"), "3600"))
	period, badPeriod := strconv.Atoi(cmp.Or(query.Get("period"), "60"))
	if badSeconds != nil || badPeriod != nil {
		return nil, errs.New(errs.Invalid, "", "seconds and period must be whole numbers")
	}
	node := query.Get("node")
	if node == "self" {
		node = h.Node.ID()
	}
	return history.Read(r.Context(), h.Series, node, seconds, period)
}

func (h *handler) forecast(r *http.Request) (any, error) {
	return history.Predict(r.Context(), h.Series, history.DisksOf(h.Devices.Manager.Pool()))
}

// Largest lists the accounts and buckets that use the most storage.
type Largest struct {
	Accounts []Holder `json:"accounts"`
	Buckets  []Holder `json:"buckets"`
	Partial  bool     `json:"partial"` // only the first maxRanked buckets were read
}

// Holder is the storage usage of an account, or of one of its buckets.
type Holder struct {
	Account     string `json:"account"`
	AccountName string `json:"accountName"`
	Bucket      string `json:"bucket,omitempty"`
	Bytes       int64  `json:"bytes"`   // total size of all versions and of unfinished uploads
	Objects     int64  `json:"objects"` // versions without delete markers
}

// How many buckets largest reads, and how many accounts and buckets it returns.
const maxRanked, topRanks = 50_000, 10

func (h *handler) largest(r *http.Request) (any, error) {
	size := func(h Holder) int64 { return h.Bytes }
	switch r.URL.Query().Get("by") {
	case "", "bytes":
	case "objects":
		size = func(h Holder) int64 { return h.Objects }
	default:
		return nil, errs.New(errs.Invalid, "", "by must be bytes or objects")
	}
	accounts, buckets := map[string]Holder{}, []Holder{}
	next, err := h.Objects.Quotas.EachUsage(r.Context(), "", maxRanked, func(b *object.Bucket, u object.Usage) {
		id, name, bytes := b.Owner.AccountID, b.Owner.DisplayName, u.Bytes+u.UploadBytes
		buckets = append(buckets, Holder{id, name, b.Name, bytes, u.Objects})
		accounts[id] = Holder{id, name, "", accounts[id].Bytes + bytes, accounts[id].Objects + u.Objects}
	})
	top := func(all []Holder) []Holder {
		slices.SortStableFunc(all, func(a, b Holder) int {
			return cmp.Or(cmp.Compare(size(b), size(a)), cmp.Compare(a.Account, b.Account))
		})
		return all[:min(len(all), topRanks)]
	}
	return Largest{top(slices.AppendSeq([]Holder{}, maps.Values(accounts))), top(buckets), next != ""}, err
}
