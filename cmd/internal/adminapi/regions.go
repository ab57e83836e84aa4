package adminapi

import (
	"context"
	"net/http"
	"net/url"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/region"
	"github.com/aureole-cloud/aureole/core/s3/object/replication"
)

// NewRegionToken is a request for a pairing token, with which another region can pair with this one.
type NewRegionToken struct {
	region.Reach
	Accounts []string `json:"accounts,omitempty"` // accounts to share with the other region
}

// Pairing holds the token of the other region, and says how that region reaches this one.
type Pairing struct {
	region.Reach
	Token string `json:"token"`
}

// SharingChange holds the options of a change of a shared account.
type SharingChange struct {
	Replace bool  `json:"replace,omitempty"` // for the verb "follow"
	Seconds int32 `json:"seconds,omitempty"` // for the verb "unlock"
	Off     bool  `json:"off,omitempty"`     // for the verb "replicate"
	// DeleteMarkers is "send" or "discard", for the verbs "share" and "follow" while delete markers wait.
	DeleteMarkers string `json:"deleteMarkers,omitempty"`
}

// PairStatus is the state of the pair and of its buckets.
type PairStatus struct {
	region.Status
	RecoveryPoints        []replication.BucketStatus `json:"recoveryPoints"`
	RecoveryPointsProblem string                     `json:"recoveryPointsProblem,omitempty"` // why some may be missing
}

type regionLimit struct {
	Limit int64 `json:"limit"` // bytes a second
}

func (h *handler) regionStatus(r *http.Request) (any, error) {
	s := PairStatus{Status: h.Regions.Status(r.Context())}
	if r.URL.Query().Get("losses") == "true" {
		h.Regions.AddLosses(r.Context(), &s.Status)
	}
	var err error
	if s.RecoveryPoints, err = h.Objects.Replication.RecoveryPoints(r.Context()); err != nil {
		s.RecoveryPointsProblem = err.Error() // cutting the pair and failing over must work without the object index
	}
	return s, nil
}

func (h *handler) createRegionToken(r *http.Request) (any, error) {
	var n NewRegionToken
	if err := readJSON(r, &n); err != nil {
		return nil, err
	}
	token, err := h.Regions.CreateToken(r.Context(), n.Reach, n.Accounts)
	return Pairing{Token: token}, err
}

func (h *handler) pairRegion(r *http.Request) (any, error) {
	var p Pairing
	if err := readJSON(r, &p); err != nil {
		return nil, err
	}
	return nil, h.Regions.Pair(r.Context(), p.Token, p.Reach)
}

func (h *handler) unpairRegion(r *http.Request) (any, error) {
	return nil, h.Regions.Unpair(r.Context())
}

func (h *handler) setRegionLimit(r *http.Request) (any, error) {
	var l regionLimit
	if err := readJSON(r, &l); err != nil {
		return nil, err
	}
	return nil, h.Regions.SetLimit(r.Context(), l.Limit)
}

func (h *handler) changeSharing(r *http.Request) (any, error) {
	var c SharingChange
	if err := readJSON(r, &c); err != nil {
		return nil, err
	}
	ctx, id := r.Context(), r.PathValue("id")
	verb := r.PathValue("verb")
	if verb == "share" || verb == "follow" && c.Replace {
		if err := h.settleMarkers(r, id, c.DeleteMarkers); err != nil {
			return nil, err
		}
	}
	switch verb {
	case "share":
		return nil, h.Regions.Share(ctx, id)
	case "follow":
		return nil, h.Regions.ReplicateAccount(ctx, id, c.Replace)
	case "home":
		return nil, h.Regions.MakeHome(ctx, id)
	case "replicate":
		return nil, h.Regions.SetBucketReplication(ctx, id, !c.Off)
	case "unlock":
		return nil, h.Regions.LiftGuard(ctx, id, time.Duration(c.Seconds)*time.Second)
	case "unshare":
		return nil, h.Regions.Unshare(ctx, id)
	}
	return nil, errs.New(errs.NotFound, "",
		"the action for a shared account must be share, follow, home, replicate, unlock or unshare")
}

// RegionStatus returns the state of the region pair.
func (c *Client) RegionStatus(ctx context.Context) (s PairStatus, err error) {
	return s, c.call(ctx, http.MethodGet, "region", nil, &s)
}

// RegionLosses is like RegionStatus, and adds what a failover would lose.
func (c *Client) RegionLosses(ctx context.Context) (s PairStatus, err error) {
	return s, c.call(ctx, http.MethodGet, "region?losses=true", nil, &s)
}

// CreateRegionToken returns a token for PairRegion in another region.
func (c *Client) CreateRegionToken(ctx context.Context, n NewRegionToken) (string, error) {
	var p Pairing
	err := c.call(ctx, http.MethodPost, "region/tokens", n, &p)
	return p.Token, err
}

// PairRegion pairs this region with the region that has made a token.
func (c *Client) PairRegion(ctx context.Context, p Pairing) error {
	return c.call(ctx, http.MethodPut, "region/peer", p, nil)
}

// UnpairRegion unpairs this region from its peer.
func (c *Client) UnpairRegion(ctx context.Context) error {
	return c.call(ctx, http.MethodDelete, "region/peer", nil, nil)
}

// SetRegionLimit limits the bytes a second between each node and the paired region. 0 means no limit.
func (c *Client) SetRegionLimit(ctx context.Context, limit int64) error {
	return c.call(ctx, http.MethodPut, "region/limit", regionLimit{limit}, nil)
}

// ChangeSharing changes how an account is shared. verb is share, follow, home, replicate, unlock or unshare.
func (c *Client) ChangeSharing(ctx context.Context, account, verb string, change SharingChange) error {
	return c.call(ctx, http.MethodPost, "region/accounts/"+url.PathEscape(account)+"/"+verb, change, nil)
}

// RecoverAccount revokes all credentials of an account that was shared, and suspends its background work.
func (c *Client) RecoverAccount(ctx context.Context, account string) (k Recovery, err error) {
	return k, c.call(ctx, http.MethodPost, "region/recoveries/"+url.PathEscape(account), nil, &k)
}
