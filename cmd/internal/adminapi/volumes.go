package adminapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/cluster/health"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// MirrorChoice describes which copy of a mirrored volume to keep.
type MirrorChoice struct {
	Volume         string `json:"volume"`
	Keep           string `json:"keep"` // "primary" or "mirror"
	AcceptDataLoss bool   `json:"acceptDataLoss"`
}

func (h *handler) resolveMirror(r *http.Request) (any, error) {
	var in MirrorChoice
	if err := readJSON(r, &in); err != nil {
		return nil, err
	}
	if in.Keep != "primary" && in.Keep != "mirror" {
		return nil, errs.New(errs.Invalid, "", "--keep is %q; it must be primary or mirror", errs.Clip(in.Keep))
	}
	account, err := h.accountID(r.Context(), r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	return nil, h.Hosting.ResolveMirror(r.Context(), account, in.Volume, in.Keep == "mirror", in.AcceptDataLoss)
}

// ResolveMirror keeps one copy of a mirrored volume, and overwrites the other.
func (c *Client) ResolveMirror(ctx context.Context, account string, choice MirrorChoice) error {
	return c.call(ctx, http.MethodPost, "accounts/"+url.PathEscape(account)+"/mirror/resolve", choice, nil)
}

// mirrorProblem describes a volume with a failed or corrupt copy, and the remedy.
func mirrorProblem(d *records.Volume, hosts map[string]*records.Host) string {
	address := func(id string) string {
		if host := hosts[id]; host != nil && host.Address != "" {
			return host.Address
		}
		return id
	}
	primary, mirror := address(d.Host), address(d.MirrorHost)
	resolve := fmt.Sprintf("aureole admin volume resolve %s %s", d.Account, d.ID)
	switch {
	case d.Error != "":
		return fmt.Sprintf("%s has failed on %s, and has a stale mirror on %s: restore a snapshot, or run %s",
			d.ID, primary, mirror, resolve)
	case d.Diverged:
		return fmt.Sprintf("%s on %s differs from its mirror on %s, so one copy is corrupt: choose one with %s",
			d.ID, primary, mirror, resolve)
	}
	// The failover has swapped the roles: primary is now the former mirror.
	return fmt.Sprintf("%s has failed over to its mirror on %s: check the disk of %s",
		d.ID, primary, mirror)
}

func (h *handler) volumeTypes(r *http.Request) (any, error) {
	all, err := h.Compute.VolumeTypes(r.Context())
	all.Backends[records.OtherTypes] = all.Backend(records.OtherTypes)
	return all.Backends, err
}

// VolumeTypes returns the backends of the mapped volume types, and that of all others under "default".
func (c *Client) VolumeTypes(ctx context.Context) (all map[string]string, err error) {
	return all, c.call(ctx, http.MethodGet, "volume-types", nil, &all)
}

func (h *handler) mapVolumeType(r *http.Request) (any, error) {
	var backend string
	if err := readJSON(r, &backend); err != nil {
		return nil, err
	}
	if err := h.Compute.MapVolumeType(r.Context(), r.PathValue("name"), backend); err != nil {
		return nil, err
	}
	return h.volumeTypes(r)
}

// MapVolumeType chooses the backend for new volumes of a type, and returns the whole mapping.
func (c *Client) MapVolumeType(ctx context.Context, volumeType, backend string) (all map[string]string, err error) {
	return all, c.call(ctx, http.MethodPut, "volume-types/"+url.PathEscape(volumeType), backend, &all)
}

// countVolumes counts the volumes of all accounts by their redundancy.
func (h *handler) countVolumes(v kv.View) (c health.Volumes, _ error) {
	count := func(n *int, kind records.Redundancy) error {
		return h.Records.EachByRedundancy(v, "", func(_, _ string) (bool, error) {
			*n++
			return true, nil
		}, kind)
	}
	_, chosen, err := records.GetVolumeTypes(v)
	c.NoDefault = chosen == 0
	err = errors.Join(err, count(&c.SingleCopy, records.SingleCopy), count(&c.Degraded, records.Degraded),
		h.Records.EachByRedundancy(v, "", func(_, _ string) (bool, error) {
			c.AnyMirrored = true
			return false, nil
		}, records.TwoCopies))
	return c, err
}

// volumesPerPage is the maximum length of UnprotectedVolumes.Volumes.
const volumesPerPage = 1000

// UnprotectedVolumes is a page of the volumes that have only one good copy.
type UnprotectedVolumes struct {
	Volumes []UnprotectedVolume `json:"volumes"`
	Next    string              `json:"next,omitempty"` // the parameter after for the next page
}

// UnprotectedVolume is a volume that would be lost with its host.
type UnprotectedVolume struct {
	ID         string `json:"id"`
	Account    string `json:"account"`
	Type       string `json:"type"`
	SizeGiB    int    `json:"sizeGiB"`
	Instance   string `json:"instance,omitempty"`
	Host       string `json:"host"`
	Redundancy string `json:"redundancy"` // single-copy or degraded
}

func (h *handler) unprotectedVolumes(r *http.Request) (any, error) {
	if h.HasShare {
		return nil, errNeedsStorageNode()
	}
	page := UnprotectedVolumes{Volumes: []UnprotectedVolume{}}
	err := h.Records.View(r.Context(), func(v kv.View) error {
		return h.Records.EachByRedundancy(v, r.URL.Query().Get("after"), func(account, id string) (bool, error) {
			d, _, err := records.GetVolume(v, account, id)
			if err != nil {
				return true, records.IgnoreNotFound(err)
			}
			redundancy := records.SingleCopy
			if d.Mirrored {
				redundancy = records.Degraded
			}
			page.Volumes = append(page.Volumes, UnprotectedVolume{
				id, account, d.Type, d.SizeGiB, d.Instance, h.nodeName(d.Host), string(redundancy),
			})
			if len(page.Volumes) == volumesPerPage {
				page.Next = account + id
			}
			return page.Next == "", nil
		}, records.SingleCopy, records.Degraded)
	})
	return page, err
}

// UnprotectedVolumes returns all volumes that have only one good copy.
func (c *Client) UnprotectedVolumes(ctx context.Context) ([]UnprotectedVolume, error) {
	all := []UnprotectedVolume{}
	for after := ""; ; {
		var page UnprotectedVolumes
		err := c.call(ctx, http.MethodGet, "volumes/unprotected?after="+url.QueryEscape(after), nil, &page)
		all, after = append(all, page.Volumes...), page.Next
		if err != nil || after == "" {
			return all, err
		}
	}
}
