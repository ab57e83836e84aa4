package hosting

import (
	"cmp"
	"context"
	"errors"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/placement"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// PlaceVolume chooses the host for a volume's mirror, and returns the updated volume. The primary host must first
// verify that it has the volume's files, because a previous mirror is removed.
func (s *Service) PlaceVolume(ctx context.Context, observed *records.Volume) (*records.Volume, error) {
	ctx = withReserve(ctx)
	return s.store.UpdateVolumeOnHost(ctx, observed, func(tx *records.Tx, d *records.Volume) (bool, error) {
		before := *d
		i, err := tx.InstanceOf(d)
		if err == nil {
			err = placement.PlaceVolume(tx, d, i)
		}
		return d.PlacementEpoch != before.PlacementEpoch || d.Moving != before.Moving, err
	})
}

// MarkMirrorStale records that a volume's mirror is out of date and must not be used. An earlier call of
// MarkMirrorInSync with an unknown outcome cannot take effect afterwards.
func (s *Service) MarkMirrorStale(ctx context.Context, observed *records.Volume) error {
	ctx = withReserve(ctx)
	_, err := s.store.UpdateVolumeOnHost(ctx, observed, func(_ *records.Tx, d *records.Volume) (bool, error) {
		d.InSync = false
		d.StaleMarks++
		return true, nil
	})
	return err
}

// MarkMirrorInSync records that the copy on observed.MirrorHost durably has every write. It fails if the
// mirror was replaced or marked stale since observed was read.
func (s *Service) MarkMirrorInSync(ctx context.Context, observed *records.Volume) error {
	ctx = withReserve(ctx)
	_, err := s.store.UpdateVolumeOnHost(ctx, observed, func(_ *records.Tx, d *records.Volume) (bool, error) {
		if d.PlacementEpoch != observed.PlacementEpoch || d.StaleMarks != observed.StaleMarks || d.MirrorHost == "" {
			return false, records.HostsChangedError(d)
		}
		d.InSync, d.FailedOver = true, false
		return true, nil
	})
	return err
}

// ResolveMirror keeps one copy of a mirrored volume, and schedules the other to be overwritten. A stale mirror is kept
// only with acceptDataLoss.
func (s *Service) ResolveMirror(ctx context.Context, account, id string, keepMirror, acceptDataLoss bool) error {
	observed, err := s.store.Volume(ctx, account, id)
	if err != nil {
		return err
	}
	refuse := func(why string) (bool, error) {
		return false, errs.New(errs.Conflict, records.WrongState, "The volume %s %s.", id, why)
	}
	ctx = withReserve(ctx)
	_, err = s.store.UpdateVolumeOnHost(ctx, observed, func(tx *records.Tx, d *records.Volume) (bool, error) {
		i, err := tx.InstanceOf(d)
		switch {
		case err != nil:
			return false, err
		case !d.Mirrored || d.MirrorHost == "" || d.Deleting:
			return refuse("has no mirror")
		case !d.Diverged && d.Error == "": // so a repeated command cannot swap the copies back
			return refuse("has neither failed nor diverged from its mirror, so there is nothing to resolve")
		case !keepMirror && d.Error != "":
			return refuse("has lost its primary copy; keep the mirror, or restore a snapshot")
		case !keepMirror:
			d.DiscardMirror()
			return true, nil
		case i != nil && (i.State != records.Stopped || i.Hibernated):
			return refuse("is in use; stop the instance " + i.ID + " or detach the volume first")
		case !d.InSync && !acceptDataLoss:
			return refuse("has a stale mirror, which lacks writes; add --accept-data-loss to keep it anyway")
		}
		// true treats the old primary copy as lost.
		d.PromoteMirror(true)
		d.DiscardMirror()
		d.Error, d.FailedOver = "", true
		tx.NotifyHost(i)
		return true, nil
	})
	return err
}

// VolumeMoved completes the migration of a Moving volume by promoting its mirror to primary.
func (s *Service) VolumeMoved(ctx context.Context, observed *records.Volume) error {
	ctx = withReserve(ctx)
	_, err := s.store.UpdateVolumeOnHost(ctx, observed, func(tx *records.Tx, d *records.Volume) (bool, error) {
		hosts, err := placement.ReadHosts(tx.View, d.MirrorHost)
		if err != nil {
			return false, err
		}
		// Hand over only if the placement is unchanged, the mirror is in sync and up, and no deletion or snapshot is
		// pending.
		if d.PlacementEpoch != observed.PlacementEpoch || !d.Moving || d.MirrorState() != records.MirrorInSync ||
			d.Deleting || len(d.PendingSnapshots) > 0 || hosts[d.MirrorHost].State != records.HostUp {
			return false, records.HostsChangedError(d)
		}
		i, err := tx.InstanceOf(d)
		if err != nil || i != nil && i.Host != d.MirrorHost {
			return false, cmp.Or(err, records.HostsChangedError(d))
		}
		d.PromoteMirror(false)
		tx.NotifyHost(i)
		return true, nil
	})
	return err
}

// LayerAdded records that a volume's writes now go to layer n, a copy-on-write overlay whose number came from
// NextLayer.
func (s *Service) LayerAdded(ctx context.Context, observed *records.Volume, n uint32) error {
	ctx = withReserve(ctx)
	_, err := s.store.UpdateVolumeOnHost(ctx, observed, func(_ *records.Tx, d *records.Volume) (bool, error) {
		d.Top, d.Unmerged = max(d.Top, n), true
		return true, nil
	})
	return err
}

// rescueVolumes gives the redundant volumes of a lost host to others, except those that are recovered with an instance.
// It gives up the volumes whose only copy was on a host that is removed. Accounts are served round-robin. It returns
// the number of the host's volumes, and whether any of them waits for the host of its mirror.
func (s *Service) rescueVolumes(ctx context.Context, host string) (count int, waiting bool, failed error) {
	ctx = withReserve(ctx)
	// all collects the volumes to fail over, and gone those with no usable copy left.
	var all, gone []*records.Volume
	failed = s.store.View(ctx, func(v kv.View) error {
		volumes, err := s.store.VolumesOn(v, host)
		ids := []string{host}
		for _, d := range volumes {
			ids = append(ids, d.MirrorHost)
		}
		hosts, unread := placement.ReadHosts(v, ids...)
		if err := errors.Join(err, unread); err != nil || hosts[host].State != records.HostLost {
			return err
		}
		for _, d := range volumes {
			count++
			switch {
			// The lost host held only the mirror.
			case d.Host != host:
			case d.Pool != "":
				all = append(all, d)
			// Protected means that the volume has an in-sync mirror.
			case d.Protected() && hosts[d.MirrorHost].State == records.HostUp:
				all = append(all, d)
			case hosts[host].Removed && (!d.Protected() || hosts[d.MirrorHost].Removed):
				gone = append(gone, d)
			case d.Protected():
				waiting = true
			}
		}
		return nil
	})
	for _, observed := range controller.RoundRobin(all, volumeAccount) {
		_, err := s.store.UpdateVolumeOnHost(ctx, observed, func(tx *records.Tx, d *records.Volume) (bool, error) {
			i, err := tx.InstanceOf(d)
			switch {
			case err != nil, d.PlacementEpoch != observed.PlacementEpoch:
				return false, err
			case i != nil && i.Host == d.Host:
				// An instance whose volumes are in Ceph may be waiting for capacity on any host.
				waiting = waiting || d.Pool != "" && i.Recoverable()
				return false, nil
			case d.Pool != "":
				if ok, err := placement.TakeOverVolume(tx, d, i); !ok {
					waiting = true
					return false, err
				}
			case d.Protected():
				d.PromoteMirror(true)
			default:
				return false, nil
			}
			tx.NotifyHost(i)
			return true, nil
		})
		if errs.KindOf(err) != errs.Conflict && errs.KindOf(err) != errs.NotFound {
			failed = errors.Join(failed, err)
		}
	}
	for _, d := range controller.RoundRobin(gone, volumeAccount) {
		failed = errors.Join(failed, s.abandonVolume(ctx, d))
	}
	return count, waiting, failed
}

// abandonVolume updates a volume's record on behalf of a host that will never return.
func (s *Service) abandonVolume(ctx context.Context, observed *records.Volume) error {
	const problem = "The host of the volume was permanently lost"
	for _, f := range observed.PendingSnapshots {
		if err := s.snapshots.FailSnapshot(ctx, f.Snapshot, problem); err != nil {
			return err
		}
	}
	if observed.Deleting {
		return s.VolumeDeleted(ctx, observed.Host, observed.ID)
	}
	ctx = withReserve(ctx)
	_, err := s.store.UpdateVolumeOnHost(ctx, observed, func(_ *records.Tx, d *records.Volume) (changed bool, _ error) {
		changed, d.Error, d.Creating, d.InSync = d.Error != problem, problem, false, false
		return changed, nil
	})
	return err
}

// ObsoleteVolumes returns the volumes whose files a host has to remove, each with a token for
// [Service.ObsoleteVolumeRemoved].
func (s *Service) ObsoleteVolumes(ctx context.Context, host string) (map[string]kv.Index, error) {
	all := map[string]kv.Index{}
	return all, s.store.HostView(ctx, host, func(v kv.View) error {
		it := v.Scan(records.PrefixRange(records.ObsoleteVolumePrefix + host + "/"))
		for ok := it.First(); ok; ok = it.Next() {
			id, _ := records.ObsoleteVolumeOn(host, it.Key())
			all[id] = it.Revision()
		}
		return it.Close()
	})
}

// ObsoleteVolumeRemoved records that a host has removed the files of a volume that has left it.
func (s *Service) ObsoleteVolumeRemoved(ctx context.Context, host, id string, token kv.Index) error {
	var b kv.Batch
	b.IfRevision(records.ObsoleteVolumeRow(host, id), token)
	b.Delete(records.ObsoleteVolumeRow(host, id))
	if err := s.store.Commit(ctx, &b); !errors.Is(err, kv.ErrConditionFailed) {
		return err
	}
	return nil
}
