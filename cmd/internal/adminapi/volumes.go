package adminapi

import (
	"context"
	"fmt"
	"net/http"
	"net/url"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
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
	return fmt.Sprintf("%s has failed over to its mirror on %s: check the disk of %s, and stop and start a paused instance",
		d.ID, primary, mirror)
}
