package hosting

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// A volume's host calls these methods to find its work and report the results. On the host, a volume is a stack of
// numbered copy-on-write layers. A snapshot freezes the top layer and adds a new one.

// VolumesWithWork returns the ids of the volumes that a host has to make, change, store or delete.
func (s *Service) VolumesWithWork(ctx context.Context, host string) ([]string, error) {
	var all []string
	err := s.store.HostView(ctx, host, func(v kv.View) error {
		return records.Scan(v, records.VolumeWorkPrefix+host+"/", func(row []byte, _ *records.Assignment) error {
			id, _ := records.VolumeWorkOn(host, row)
			all = append(all, id)
			return nil
		})
	})
	return all, err
}

// VolumeWithWork returns a volume by its id alone, or nil if its host has nothing to do for it.
func (s *Service) VolumeWithWork(ctx context.Context, host, id string) (d *records.Volume, err error) {
	d, _, err = volumeWithWork(s.store.Latest(ctx), host, id)
	if err != nil || d.Host != host { // it may have moved to another host between the two reads
		return nil, records.IgnoreNotFound(err)
	}
	return d, nil
}

// VolumeAccount returns the account of a volume, or "" if its host has nothing to do for it.
func (s *Service) VolumeAccount(ctx context.Context, host, id string) (string, error) {
	return s.accountIn(ctx, records.VolumeWorkRow(host, id))
}

func volumeWithWork(r records.Reader, host, id string) (*records.Volume, kv.Index, error) {
	val, err := r.Get(records.VolumeWorkRow(host, id))
	if err != nil {
		return nil, 0, err
	}
	var bound records.Assignment
	if err := records.Schema.Decode(val.Data, &bound); err != nil {
		return nil, 0, err
	}
	return records.GetVolume(r, bound.Account, id)
}

// VolumesOn returns the volumes whose files or copies are on a host, by id.
func (s *Service) VolumesOn(ctx context.Context, host string) (map[string]*records.Volume, error) {
	all := map[string]*records.Volume{}
	err := s.store.HostView(ctx, host, func(v kv.View) error {
		found, err := s.store.VolumesOn(v, host)
		for _, d := range found {
			all[d.ID] = d
		}
		return err
	})
	return all, err
}

// VolumeCounts returns for each of the given hosts how many volumes have their files or copies there.
func (s *Service) VolumeCounts(ctx context.Context, hosts ...string) (map[string]int, error) {
	counts := map[string]int{}
	return counts, s.store.View(ctx, func(v kv.View) error {
		accounts, err := records.Users(v, hosts...)
		for _, account := range accounts {
			prefix := records.VolumePrefix + account
			err = errors.Join(err, records.Scan(v, prefix, func(_ []byte, d *records.Volume) error {
				counts[d.Host]++
				if d.MirrorHost != "" && d.MirrorHost != d.Host {
					counts[d.MirrorHost]++
				}
				return nil
			}))
		}
		maps.DeleteFunc(counts, func(host string, _ int) bool { return !slices.Contains(hosts, host) })
		return err
	})
}

// reportVolumes changes those of the volumes that still exist, in one commit.
func (s *Service) reportVolumes(
	ctx context.Context, account string, list []string, f func(*records.Tx, *records.Volume) error,
) error {
	ctx = withReserve(ctx)
	return s.store.Update(ctx, "compute.reportVolumes", func(v kv.View, b *kv.Batch) error {
		tx := s.store.Begin(v, b, account)
		for _, id := range list {
			d, rev, err := records.GetVolume(v, account, id)
			if errors.Is(err, kv.ErrNotFound) {
				continue
			}
			if err != nil {
				return err
			}
			if err := f(tx, d); err != nil {
				return err
			}
			tx.PutVolume(d, rev)
		}
		return tx.Finish()
	})
}

// errNoCommit aborts a report without a commit.
var errNoCommit = errors.New("hosting: the volume has left the host")

// reportVolume applies f to a volume in a transaction, unless the volume was deleted or has left observed.Host.
func (s *Service) reportVolume(
	ctx context.Context, observed *records.Volume, f func(*records.Tx, *records.Volume) error,
) error {
	err := s.reportVolumes(ctx, observed.Account, []string{observed.ID}, func(tx *records.Tx, d *records.Volume) error {
		if d.Host != observed.Host {
			return errNoCommit
		}
		return f(tx, d)
	})
	if errors.Is(err, errNoCommit) {
		return nil
	}
	return err
}

// VolumeCreated records that a volume's files exist or, if problem is set, that they are lost or cannot be created. In
// that case an in-sync mirror is promoted, if there is one. observed.Filling says whether a new volume still has to be
// initialized from its snapshot.
func (s *Service) VolumeCreated(ctx context.Context, observed *records.Volume, problem string) error {
	return s.reportVolume(ctx, observed, func(tx *records.Tx, d *records.Volume) error {
		if problem != "" && d.Protected() && d.PlacementEpoch == observed.PlacementEpoch {
			d.PromoteMirror(true)
			d.FailedOver = true
			return restartAfterFailover(tx, d)
		}
		// The volume may have moved to another host and back.
		if problem != "" && d.PlacementEpoch != observed.PlacementEpoch && !d.Creating {
			return nil
		}
		if d.Creating {
			d.Filling = observed.Filling && problem == ""
		}
		d.Creating, d.HasFiles, d.Error = false, true, problem
		return nil
	})
}

// VolumeFilling records a volume's initialization progress in percent, or why it cannot continue.
func (s *Service) VolumeFilling(ctx context.Context, observed *records.Volume, percent int, problem string) error {
	if d, err := s.store.Volume(ctx, observed.Account, observed.ID); err != nil || percent <= d.FilledPercent &&
		(problem == "" || problem == d.FillError) {
		return err // a commit would make the host try again at once
	}
	return s.reportVolume(ctx, observed, func(_ *records.Tx, d *records.Volume) error {
		d.AdvanceFill(percent, problem)
		return nil
	})
}

// VolumeFilled records that a volume is fully initialized, and no longer needs its snapshot or the layers below bottom.
func (s *Service) VolumeFilled(ctx context.Context, observed *records.Volume, top, bottom uint32) error {
	return s.reportVolume(ctx, observed, func(tx *records.Tx, d *records.Volume) error {
		d.FinishFill()
		d.Top, d.Bottom, d.Unmerged = top, bottom, true
		// Trigger garbage collection, since the source snapshot's chunks may now be unused.
		tx.PutOnce([]byte(records.FreeChunksRow), nil)
		return nil
	})
}

// NextLayer allocates a layer number for a purpose other than a snapshot. It returns 0 if a snapshot is about to add a
// layer.
func (s *Service) NextLayer(ctx context.Context, observed *records.Volume) (n uint32, err error) {
	err = s.reportVolume(ctx, observed, func(_ *records.Tx, d *records.Volume) error {
		n = 0
		if d.LayerState() != records.LayersFreezing {
			d.Layer++
			n = d.Layer
		}
		return nil
	})
	return n, err
}

// VolumeModified records that the modification in observed is in effect.
func (s *Service) VolumeModified(ctx context.Context, observed *records.Volume) error {
	return s.reportVolume(ctx, observed, func(tx *records.Tx, d *records.Volume) error {
		if d.Modification.Number == observed.Modification.Number {
			d.Modification.Ended = records.Millis(tx.Now)
		}
		return nil
	})
}

// FreezeGroup returns the volumes that must be frozen at the same instant for observed's next pending snapshot. It
// returns none if they are already frozen.
func (s *Service) FreezeGroup(ctx context.Context, observed *records.Volume) (all []*records.Volume, err error) {
	want := observed.Unfrozen()
	err = s.store.View(ctx, func(v kv.View) error {
		for _, id := range want.Group {
			d, _, err := records.GetVolume(v, observed.Account, id)
			if records.IgnoreNotFound(err) != nil {
				return err
			}
			if err == nil && d.Unfrozen() != nil && slices.Equal(d.Unfrozen().Group, want.Group) {
				all = append(all, d)
			}
		}
		return nil
	})
	if !slices.ContainsFunc(all, func(d *records.Volume) bool { return d.Unfrozen().Snapshot == want.Snapshot }) {
		return nil, err
	}
	return all, err
}

// VolumesFrozen records that volumes were frozen for a snapshot, and that their writes now go to the given layers.
// quiesced says whether the guest's file systems were quiesced.
func (s *Service) VolumesFrozen(
	ctx context.Context, host, account string, layers map[string]uint32, quiesced bool,
) error {
	return s.reportVolumes(ctx, account, slices.Sorted(maps.Keys(layers)), func(
		tx *records.Tx, d *records.Volume,
	) error {
		if d.Host != host {
			return records.HostsChangedError(d)
		}
		f := d.Unfrozen()
		if !d.MarkFrozen(layers[d.ID]) {
			return nil
		}
		d.HasFiles = true
		if !f.Quiesce {
			return nil
		}
		return tags.SetReserved(tx.View, tx.Batch, account, f.Snapshot,
			tags.Tag{Key: records.QuiescedTag, Value: strconv.FormatBool(quiesced)})
	})
}

// VolumeMerged records that observed's frozen layers have been merged.
func (s *Service) VolumeMerged(ctx context.Context, observed *records.Volume) error {
	return s.reportVolume(ctx, observed, func(_ *records.Tx, d *records.Volume) error {
		// A layer allocated since observed was read still needs merging.
		d.Unmerged = d.Unmerged && d.Layer != observed.Layer
		return nil
	})
}

// VolumeDeleted removes the rows of a volume after its host has deleted the files.
func (s *Service) VolumeDeleted(ctx context.Context, host, id string) error {
	ctx = withReserve(ctx)
	return s.store.Update(ctx, "compute.VolumeGone", func(v kv.View, b *kv.Batch) error {
		d, rev, err := volumeWithWork(v, host, id)
		if err != nil || !d.Deleting {
			return records.IgnoreNotFound(err)
		}
		tx := s.store.Begin(v, b, d.Account)
		tx.RemoveVolume(d, rev)
		return tx.Finish()
	})
}

// OutlivesInstance reports whether the files of a volume with DeleteOnTermination may be needed after its instance has
// ended.
func (s *Service) OutlivesInstance(ctx context.Context, d *records.Volume) (bool, error) {
	days := 0
	err := s.store.View(ctx, func(v kv.View) (err error) {
		days, err = records.RetentionDays(v, d.Account, d.ID)
		return err
	})
	return days > 0 || d.Copying() || d.MultiAttach, err
}

// Volume returns a volume of an account, even if the volume is in the Recycle Bin.
func (s *Service) Volume(ctx context.Context, account, id string) (*records.Volume, error) {
	return s.store.Volume(ctx, account, id)
}
