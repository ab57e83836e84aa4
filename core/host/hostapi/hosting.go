package hostapi

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/aureole-cloud/aureole/core/ec2/compute/hosting"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Hosting is the hosting.Service of a compute-only host. It reads as that service does, and sends each report to a
// storage node, where the method of hosting.Service with the same name runs.
type Hosting struct {
	*hosting.Service
	Client  *Client
	Network *network.Service
}

// onInstance sends a report on an instance. Afterwards the host's network includes the interfaces that have changed.
func (h Hosting) onInstance(ctx context.Context, r *Report) error {
	out, err := h.Client.report(ctx, anInstance, r)
	// The instance has left this host, so the report no longer matters.
	if errors.Is(err, errNotOwn) {
		return nil
	} else if err != nil {
		return err
	}
	return h.Network.Await(ctx, out.Index)
}

// onOwnVolume sends a report that fails if its volume has left the host.
func (h Hosting) onOwnVolume(ctx context.Context, r *Report) error {
	_, err := h.Client.report(ctx, aVolume, r)
	if errors.Is(err, errNotOwn) {
		d, err := h.Volume(ctx, r.Account, r.ID)
		if err != nil {
			return err
		}
		return records.HostsChangedError(d)
	}
	return err
}

// Report forwards the call to a storage node.
func (h Hosting) Report(ctx context.Context, account, id string, o records.Observation) error {
	return h.onInstance(ctx, &Report{Kind: kindReport, Account: account, ID: id, Observation: o})
}

// Delay forwards the call to a storage node.
func (h Hosting) Delay(ctx context.Context, account, id string, boot uint32, text string) error {
	return h.onInstance(ctx, &Report{
		Kind: kindDelay, Account: account, ID: id, Instance: seenInstance{Boot: boot}, Text: text,
	})
}

// ReportVariables forwards the call to a storage node.
func (h Hosting) ReportVariables(ctx context.Context, seen *records.Instance, variables []byte) error {
	r := instanceReport(kindVariables, seen)
	r.Data = variables
	return h.onInstance(ctx, r)
}

// ReportAttachment forwards the call to a storage node.
func (h Hosting) ReportAttachment(ctx context.Context, account, instance string, seen records.Disk, has bool) error {
	return h.onInstance(ctx, &Report{Kind: kindAttachment, Account: account, ID: instance, Disk: seen, Flag: has})
}

// ReportInterface forwards the call to a storage node.
func (h Hosting) ReportInterface(
	ctx context.Context, seen *records.Instance, c records.InterfaceChange, has bool,
) error {
	r := instanceReport(kindInterface, seen)
	r.Interface, r.Flag = c, has
	return h.onInstance(ctx, r)
}

// FinishMove forwards the call to a storage node.
func (h Hosting) FinishMove(ctx context.Context, seen *records.Instance) error {
	return h.onInstance(ctx, instanceReport(kindFinishMove, seen))
}

// FailMove forwards the call to a storage node.
func (h Hosting) FailMove(ctx context.Context, seen *records.Instance, why string) error {
	r := instanceReport(kindFailMove, seen)
	r.Text = why
	return h.onInstance(ctx, r)
}

// RetryMove forwards the call to a storage node.
func (h Hosting) RetryMove(ctx context.Context, seen *records.Instance) error {
	return h.onInstance(ctx, instanceReport(kindRetryMove, seen))
}

// ReportStatus forwards the call to a storage node.
func (h Hosting) ReportStatus(ctx context.Context, reports []hosting.StatusReport) (failed error) {
	for some := range slices.Chunk(reports, statusesPerCall) {
		failed = errors.Join(failed, h.Client.notify(ctx, ownRows, &Report{Kind: kindStatus, Statuses: some}))
	}
	return failed
}

// PlaceVolume forwards the call to a storage node. Hosts check their mirrors often, so it calls a node only if the
// placement would change.
func (h Hosting) PlaceVolume(ctx context.Context, seen *records.Volume) (*records.Volume, error) {
	// The dry run succeeds only if there is nothing to commit.
	if d, err := h.Service.PlaceVolume(kv.WithDryRun(ctx), seen); err == nil {
		return d, nil
	}
	if err := h.onOwnVolume(ctx, volumeReport(kindPlace, seen)); err != nil {
		return nil, err
	}
	d, err := h.Volume(kv.AllowStale(ctx, true), seen.Account, seen.ID)
	if err == nil && d.Host != seen.Host {
		return nil, records.HostsChangedError(d)
	}
	return d, err
}

// MarkMirrorStale forwards the call to a storage node.
func (h Hosting) MarkMirrorStale(ctx context.Context, seen *records.Volume) error {
	return h.onOwnVolume(ctx, volumeReport(kindStale, seen))
}

// MarkMirrorInSync forwards the call to a storage node.
func (h Hosting) MarkMirrorInSync(ctx context.Context, seen *records.Volume) error {
	return h.onOwnVolume(ctx, volumeReport(kindInSync, seen))
}

// MirrorCompared forwards the call to a storage node.
func (h Hosting) MirrorCompared(ctx context.Context, seen *records.Volume, complete bool) error {
	r := volumeReport(kindCompared, seen)
	r.Flag = complete
	return h.onOwnVolume(ctx, r)
}

// VolumeMoved forwards the call to a storage node.
func (h Hosting) VolumeMoved(ctx context.Context, seen *records.Volume) error {
	return h.onOwnVolume(ctx, volumeReport(kindMoved, seen))
}

// LayerAdded forwards the call to a storage node.
func (h Hosting) LayerAdded(ctx context.Context, seen *records.Volume, n uint32) error {
	r := volumeReport(kindLayer, seen)
	r.Number = int64(n)
	return h.onOwnVolume(ctx, r)
}

// NextLayer forwards the call to a storage node.
func (h Hosting) NextLayer(ctx context.Context, seen *records.Volume) (uint32, error) {
	out, err := h.Client.report(ctx, aVolume, volumeReport(kindNext, seen))
	if errors.Is(err, errNotOwn) {
		return 0, nil
	}
	return uint32(out.Number), err
}

// VolumeCreated forwards the call to a storage node.
func (h Hosting) VolumeCreated(ctx context.Context, seen *records.Volume, problem string) error {
	r := volumeReport(kindCreated, seen)
	r.Text = problem
	return h.Client.notify(ctx, aVolume, r)
}

// VolumeFilling forwards the call to a storage node.
func (h Hosting) VolumeFilling(ctx context.Context, seen *records.Volume, percent int, problem string) error {
	r := volumeReport(kindFilling, seen)
	r.Number, r.Text = int64(percent), problem
	return h.Client.notify(ctx, aVolume, r)
}

// VolumeFilled forwards the call to a storage node.
func (h Hosting) VolumeFilled(ctx context.Context, seen *records.Volume, top, bottom uint32) error {
	r := volumeReport(kindFilled, seen)
	r.Number, r.Bottom = int64(top), bottom
	return h.Client.notify(ctx, aVolume, r)
}

// VolumeModified forwards the call to a storage node.
func (h Hosting) VolumeModified(ctx context.Context, seen *records.Volume) error {
	return h.Client.notify(ctx, aVolume, volumeReport(kindModified, seen))
}

// ChangeBackend forwards the call to a storage node.
func (h Hosting) ChangeBackend(ctx context.Context, seen *records.Volume, step records.ChangeStep, why string) error {
	r := volumeReport(kindBackend, seen)
	r.Volume.Change, r.Number, r.Text = seen.Change, int64(step), why
	return h.Client.notify(ctx, aVolume, r)
}

// VolumeMerged forwards the call to a storage node.
func (h Hosting) VolumeMerged(ctx context.Context, seen *records.Volume) error {
	return h.Client.notify(ctx, aVolume, volumeReport(kindMerged, seen))
}

// VolumesFrozen forwards the call to a storage node.
func (h Hosting) VolumesFrozen(ctx context.Context, _, account string, layers map[string]uint32, quiesced bool) error {
	if len(layers) == 0 {
		return nil
	}
	// A report has one subject, so the first volume stands for the group.
	first := slices.Min(slices.Collect(maps.Keys(layers)))
	_, err := h.Client.report(ctx, aVolume, &Report{
		Kind: kindFrozen, Account: account, ID: first, Layers: layers, Flag: quiesced,
	})
	return err
}

// VolumeDeleted forwards the call to a storage node.
func (h Hosting) VolumeDeleted(ctx context.Context, host, id string) error {
	account, err := h.VolumeAccount(ctx, host, id)
	if account == "" {
		return err
	}
	return h.Client.notify(ctx, aVolume, &Report{Kind: kindDeleted, Account: account, ID: id})
}

// ObsoleteVolumeRemoved forwards the call to a storage node.
func (h Hosting) ObsoleteVolumeRemoved(ctx context.Context, _, id string, token kv.Index) error {
	return h.Client.notify(ctx, ownRows, &Report{Kind: kindObsolete, ID: id, Number: int64(token)})
}

// SetHost forwards the call to a storage node.
func (h Hosting) SetHost(ctx context.Context, host records.Host) (before records.Host, err error) {
	out, err := h.Client.report(ctx, theHost, &Report{Kind: kindHost, Host: &host})
	return *cmp.Or(out.Host, &before), err
}

// SetHostState forwards the call to a storage node.
func (h Hosting) SetHostState(ctx context.Context, seen *records.HostUsage, problem string) error {
	return h.Client.notify(ctx, theHost, &Report{
		Kind: kindHostState, Host: &records.Host{LostAt: seen.LostAt}, Flag: seen.Expired, Text: problem,
	})
}

// HostBooted forwards the call to a storage node.
func (h Hosting) HostBooted(ctx context.Context, _, bootID string) error {
	return h.Client.notify(ctx, theHost, &Report{Kind: kindBooted, Host: &records.Host{BootID: bootID}})
}

// ReportDisk forwards the call to a storage node.
func (h Hosting) ReportDisk(ctx context.Context, _ string, disk records.HostDisk) error {
	return h.Client.notify(ctx, theHost, &Report{Kind: kindDisk, Host: &records.Host{Disk: disk}})
}
