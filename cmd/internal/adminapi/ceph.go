package adminapi

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"

	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/cephpool"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

// CephPool describes a registered pool, without its key.
type CephPool struct {
	Name     string   `json:"name"`
	Pool     string   `json:"pool"`
	FSID     string   `json:"fsid"`
	Monitors []string `json:"monitors"`
	User     string   `json:"user"`
	Prefix   string   `json:"prefix"` // of the images and users that Aureole creates
	State    string   `json:"state"`
	Detail   string   `json:"detail,omitempty"`
}

func (h *handler) cephPools(r *http.Request) (any, error) {
	all, err := h.Ceph.Pools(r.Context())
	out := []CephPool{}
	for _, p := range all {
		out = append(out, CephPool{
			p.Name, p.Pool, p.FSID, p.Monitors, p.User, p.Prefix, cmp.Or(p.Health.State, "ok"), p.Health.Detail,
		})
	}
	return out, err
}

// CephPools lists the registered pools.
func (c *Client) CephPools(ctx context.Context) (all []CephPool, err error) {
	err = c.call(ctx, http.MethodGet, "ceph", nil, &all)
	return all, err
}

func (h *handler) addCephPool(r *http.Request) (any, error) {
	var in cephpool.Registration
	defer func() { in.Key = "" }() // keeps the key out of the audit log
	if err := readJSON(r, &in); err != nil {
		return nil, err
	}
	in.Name = r.PathValue("name")
	return nil, h.Ceph.Add(r.Context(), in)
}

// AddCephPool registers a pool, or replaces its monitors and its key.
func (c *Client) AddCephPool(ctx context.Context, r cephpool.Registration) error {
	return c.call(ctx, http.MethodPut, "ceph/"+url.PathEscape(r.Name), r, nil)
}

func (h *handler) removeCephPool(r *http.Request) (any, error) {
	return nil, h.Ceph.Remove(r.Context(), r.PathValue("name"))
}

// RemoveCephPool forgets a pool that nothing uses.
func (c *Client) RemoveCephPool(ctx context.Context, name string) error {
	return c.call(ctx, http.MethodDelete, "ceph/"+url.PathEscape(name), nil, nil)
}

// Adoption asks for a volume that is a clone of an existing RBD snapshot.
type Adoption struct {
	Account  string `json:"account"`
	Snapshot string `json:"snapshot"` // [POOL/]IMAGE@SNAPSHOT
	Zone     string `json:"zone"`
	Type     string `json:"type"`
}

// AdoptedVolume is the result of an Adoption.
type AdoptedVolume struct {
	Volume  string `json:"volume"`
	SizeGiB int    `json:"sizeGiB"`
}

func (h *handler) adoptImage(r *http.Request) (any, error) {
	var in Adoption
	if err := readJSON(r, &in); err != nil {
		return nil, err
	}
	account, err := h.accountID(r.Context(), in.Account)
	if err != nil {
		return nil, err
	}
	plan, err := h.Ceph.PlanAdoption(r.Context(), account, r.PathValue("name"), in.Snapshot)
	if err != nil {
		return nil, err
	}
	d, err := h.Compute.CreateVolume(r.Context(), iam.Principal{AccountID: account}, &compute.VolumeInput{
		Zone: in.Zone, Disk: compute.DiskRequest{SizeGiB: &plan.SizeGiB, Type: in.Type}, Adopt: plan.Apply,
	})
	if err != nil {
		return nil, err
	}
	return AdoptedVolume{d.ID, d.SizeGiB}, nil
}

// AdoptImage creates a volume in a pool as a clone of an existing RBD snapshot.
func (c *Client) AdoptImage(ctx context.Context, pool string, a Adoption) (v AdoptedVolume, err error) {
	err = c.call(ctx, http.MethodPost, "ceph/"+url.PathEscape(pool)+"/adoptions", a, &v)
	return v, err
}

// cephProblems describes the unhealthy pools, and the remedies.
func cephProblems(pools []*records.CephPool) (problems []string) {
	remedies := map[string]string{
		records.CephDown:     "its volumes cannot be created or opened: check ceph status, the network and the key",
		records.CephFull:     "writes to its volumes wait: add OSDs, raise its quota or delete volumes",
		records.CephNearFull: "add OSDs or delete volumes",
		records.CephSlow:     "requests to its volumes may wait: see ceph health detail",
	}
	for _, p := range pools {
		if h := p.Health; h.State != "" {
			problems = append(problems,
				fmt.Sprintf("the Ceph pool %s is %s (%s); %s", p.Name, h.State, h.Detail, remedies[h.State]))
		}
	}
	return problems
}
