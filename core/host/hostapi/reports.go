package hostapi

import (
	"context"
	"encoding/base64"
	"maps"
	"net/netip"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/controlplane"
	"github.com/aureole-cloud/aureole/core/ec2/compute/hosting"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// The kinds of reports. Each is named after the function that applies it.
const (
	kindReport     = "Report"
	kindDelay      = "Delay"
	kindVariables  = "ReportVariables"
	kindAttachment = "ReportAttachment"
	kindInterface  = "ReportInterface"
	kindFinishMove = "FinishMove"
	kindFailMove   = "FailMove"
	kindRetryMove  = "RetryMove"
	kindStatus     = "ReportStatus"

	kindPlace    = "PlaceVolume"
	kindStale    = "MarkMirrorStale"
	kindInSync   = "MarkMirrorInSync"
	kindCompared = "MirrorCompared"
	kindMoved    = "VolumeMoved"
	kindLayer    = "LayerAdded"
	kindNext     = "NextLayer"
	kindCreated  = "VolumeCreated"
	kindFilling  = "VolumeFilling"
	kindFilled   = "VolumeFilled"
	kindModified = "VolumeModified"
	kindBackend  = "ChangeBackend"
	kindMerged   = "VolumeMerged"
	kindFrozen   = "VolumesFrozen"
	kindDeleted  = "VolumeDeleted"
	kindObsolete = "ObsoleteVolumeRemoved"

	kindHost      = "SetHost"
	kindHostState = "SetHostState"
	kindBooted    = "HostBooted"
	kindDisk      = "ReportDisk"

	kindRestoreOn  = "FastRestoreEnabled"
	kindRestoreOff = "DisableFastRestore"
	kindWarmed     = "ImageWarmed"
)

// reportKind defines a kind of report: the type of resource that it concerns, and the function that applies it once the
// host's ownership is verified.
type reportKind struct {
	subject subject
	apply   func(ctx context.Context, host string, r *Report, out *Outcome) error
}

// ReportKinds returns the kinds of all reports.
func ReportKinds() []string { return slices.Sorted(maps.Keys(reportKinds(new(controlplane.Services)))) }

func reportKinds(c *controlplane.Services) map[string]reportKind {
	all := map[string]reportKind{}
	for _, some := range []map[string]reportKind{instanceKinds(c), volumeKinds(c), hostKinds(c), imageKinds(c)} {
		maps.Copy(all, some)
	}
	return all
}

func instanceKinds(c *controlplane.Services) map[string]reportKind {
	h := c.Hosting
	on := func(apply func(context.Context, *records.Instance, *Report) error) reportKind {
		return reportKind{anInstance, func(ctx context.Context, host string, r *Report, _ *Outcome) error {
			return apply(ctx, r.instanceOn(host), r)
		}}
	}
	return map[string]reportKind{
		kindReport: on(func(ctx context.Context, i *records.Instance, r *Report) error {
			r.Observation.Host = i.Host
			return h.Report(ctx, i.Account, i.ID, r.Observation)
		}),
		kindDelay: on(func(ctx context.Context, i *records.Instance, r *Report) error {
			return h.Delay(ctx, i.Account, i.ID, i.Boot, r.Text)
		}),
		kindVariables: on(func(ctx context.Context, i *records.Instance, r *Report) error {
			return h.ReportVariables(ctx, i, r.Data)
		}),
		kindAttachment: on(func(ctx context.Context, i *records.Instance, r *Report) error {
			now, _, err := records.GetInstance(c.Records.Latest(ctx), i.Account, i.ID)
			// The host was authorized only for the instance, so ignore a volume that is not attached to it.
			if err != nil || now.Attachment(r.Disk.Volume) == nil {
				return records.IgnoreNotFound(err)
			}
			return h.ReportAttachment(ctx, i.Account, i.ID, r.Disk, r.Flag)
		}),
		kindInterface: on(func(ctx context.Context, i *records.Instance, r *Report) error {
			return h.ReportInterface(ctx, i, r.Interface, r.Flag)
		}),
		kindFinishMove: on(func(ctx context.Context, i *records.Instance, _ *Report) error {
			return h.FinishMove(ctx, i)
		}),
		kindFailMove: on(func(ctx context.Context, i *records.Instance, r *Report) error {
			return h.FailMove(ctx, i, r.Text)
		}),
		kindRetryMove: on(func(ctx context.Context, i *records.Instance, _ *Report) error {
			return h.RetryMove(ctx, i)
		}),
		kindStatus: {ownRows, func(ctx context.Context, host string, r *Report, _ *Outcome) error {
			for n := range r.Statuses {
				checks := &r.Statuses[n].Checks
				checks.Host = host
				if checks.Msgsize() > maxText {
					return malformed(r.Kind)
				}
			}
			return h.ReportStatus(ctx, r.Statuses)
		}},
	}
}

func volumeKinds(c *controlplane.Services) map[string]reportKind {
	h := c.Hosting
	on := func(apply func(context.Context, *records.Volume, *Report) error) reportKind {
		return reportKind{aVolume, func(ctx context.Context, host string, r *Report, _ *Outcome) error {
			return apply(ctx, r.volumeOn(host), r)
		}}
	}
	plain := func(apply func(*hosting.Service, context.Context, *records.Volume) error) reportKind {
		return on(func(ctx context.Context, d *records.Volume, _ *Report) error { return apply(h, ctx, d) })
	}
	return map[string]reportKind{
		kindStale:    plain((*hosting.Service).MarkMirrorStale),
		kindInSync:   plain((*hosting.Service).MarkMirrorInSync),
		kindMoved:    plain((*hosting.Service).VolumeMoved),
		kindModified: plain((*hosting.Service).VolumeModified),
		kindMerged:   plain((*hosting.Service).VolumeMerged),
		kindPlace: on(func(ctx context.Context, d *records.Volume, _ *Report) error {
			_, err := h.PlaceVolume(ctx, d)
			return err
		}),
		kindBackend: on(func(ctx context.Context, d *records.Volume, r *Report) error {
			return h.ChangeBackend(ctx, d, records.ChangeStep(r.Number), r.Text)
		}),
		kindCompared: on(func(ctx context.Context, d *records.Volume, r *Report) error {
			return h.MirrorCompared(ctx, d, r.Flag)
		}),
		kindLayer: on(func(ctx context.Context, d *records.Volume, r *Report) error {
			return h.LayerAdded(ctx, d, uint32(r.Number))
		}),
		kindCreated: on(func(ctx context.Context, d *records.Volume, r *Report) error {
			return h.VolumeCreated(ctx, d, r.Text)
		}),
		kindFilling: on(func(ctx context.Context, d *records.Volume, r *Report) error {
			return h.VolumeFilling(ctx, d, int(min(r.Number, 100)), r.Text)
		}),
		kindFilled: on(func(ctx context.Context, d *records.Volume, r *Report) error {
			return h.VolumeFilled(ctx, d, uint32(r.Number), r.Bottom)
		}),
		kindDeleted: on(func(ctx context.Context, d *records.Volume, _ *Report) error {
			return h.VolumeDeleted(ctx, d.Host, d.ID)
		}),
		kindFrozen: on(func(ctx context.Context, first *records.Volume, r *Report) error {
			return h.VolumesFrozen(ctx, first.Host, first.Account, r.Layers, r.Flag)
		}),
		kindNext: {aVolume, func(ctx context.Context, host string, r *Report, out *Outcome) error {
			n, err := h.NextLayer(ctx, r.volumeOn(host))
			out.Number = int64(n)
			return err
		}},
		kindObsolete: {ownRows, func(ctx context.Context, host string, r *Report, _ *Outcome) error {
			return h.ObsoleteVolumeRemoved(ctx, host, r.ID, kv.Index(r.Number))
		}},
	}
}

func hostKinds(c *controlplane.Services) map[string]reportKind {
	h := c.Hosting
	on := func(apply func(context.Context, *Report, *Outcome) error) reportKind {
		return reportKind{theHost, func(ctx context.Context, host string, r *Report, out *Outcome) error {
			if r.Host == nil || !plausible(r.Host) {
				return malformed(r.Kind)
			}
			r.Host.ID = host
			return apply(ctx, r, out)
		}}
	}
	return map[string]reportKind{
		kindHost: on(func(ctx context.Context, r *Report, out *Outcome) error {
			if err := checkTunnel(ctx, c.Records, r.Host); err != nil {
				return err
			}
			before, err := h.SetHost(ctx, *r.Host)
			out.Host = &before
			return err
		}),
		kindHostState: on(func(ctx context.Context, r *Report, _ *Outcome) error {
			return h.SetHostState(ctx, &records.HostUsage{Host: *r.Host, Expired: r.Flag}, r.Text)
		}),
		kindBooted: on(func(ctx context.Context, r *Report, _ *Outcome) error {
			return h.HostBooted(ctx, r.Host.ID, r.Host.BootID)
		}),
		kindDisk: on(func(ctx context.Context, r *Report, _ *Outcome) error {
			return h.ReportDisk(ctx, r.Host.ID, r.Host.Disk)
		}),
	}
}

// plausible reports whether a host record's size and values are within limits that are safe for its many readers.
func plausible(h *records.Host) bool {
	const maxName, maxRecord, maxCapacity = 255, 64 << 10, 1 << 40
	return h.Msgsize() <= maxRecord && max(len(h.Address), len(h.TunnelKey), len(h.BootID)) <= maxName &&
		len(h.OtherAddresses) <= records.MaxOtherAddresses && len(h.LANs) <= records.MaxLANs &&
		min(h.VCPUs, h.MemoryMiB) >= 0 && max(h.VCPUs, h.MemoryMiB) <= maxCapacity
}

// checkTunnel rejects a host record that claims another host's address or tunnel key. The host could otherwise
// intercept or disrupt that host's packets.
func checkTunnel(ctx context.Context, store *records.Store, h *records.Host) error {
	address, _ := netip.ParseAddr(h.Address)
	if h.TunnelKey == "" || !address.IsValid() || address.IsLoopback() { // this host has no tunnel
		return nil
	}
	refusal := errs.New(errs.Denied, "", "A compute-only node may not name the address or the key of another host.")
	key, err := base64.StdEncoding.DecodeString(h.TunnelKey)
	// Require the canonical encoding, because keys are compared as text.
	if err != nil || base64.StdEncoding.EncodeToString(key) != h.TunnelKey {
		return refusal
	}
	return store.View(ctx, func(v kv.View) error {
		var before records.Host
		_, err := records.Get(v, records.HostRow(h.ID), &before)
		if records.IgnoreNotFound(err) != nil || before.Address == h.Address && before.TunnelKey == h.TunnelKey {
			return err
		}
		return store.EachHost(v, func(other *records.Host) error {
			if other.ID != h.ID && (other.Address == h.Address || other.TunnelKey == h.TunnelKey) {
				return refusal
			}
			return nil
		})
	})
}

func imageKinds(c *controlplane.Services) map[string]reportKind {
	return map[string]reportKind{
		kindRestoreOn: {aFastRestore, func(ctx context.Context, _ string, r *Report, _ *Outcome) error {
			var f records.FastRestore
			if _, err := records.Get(c.Records.Latest(ctx), aFastRestore.row("", r), &f); err != nil {
				return records.IgnoreNotFound(err)
			}
			return c.Snapshots.FastRestoreEnabled(ctx, f)
		}},
		kindRestoreOff: {aFastRestore, func(ctx context.Context, _ string, r *Report, _ *Outcome) error {
			// Text holds the zone.
			_, err := c.Snapshots.SetFastRestore(ctx, r.Account, r.ID, r.Text, false)
			return err
		}},
		kindWarmed: {anImage, func(ctx context.Context, _ string, r *Report, _ *Outcome) error {
			img, _, err := records.GetImage(c.Records.Latest(ctx), r.ID)
			// Text is the problem, or empty on success. Ignore reports that would change nothing.
			if err != nil || img.FastLaunch == nil || img.FastLaunch.State == records.FastFailed ||
				img.FastLaunch.State == records.FastEnabled && r.Text == "" {
				return records.IgnoreNotFound(err)
			}
			seen := &records.Image{ID: r.ID, Account: r.Account, FastLaunch: &records.FastLaunch{RequestedAt: r.Number}}
			return c.Images.ImageWarmed(ctx, seen, r.Text)
		}},
	}
}
