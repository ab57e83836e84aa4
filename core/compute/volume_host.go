package compute

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/chunk"
	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// The methods of this file are for the host of a volume.

// VolumesWithWork returns the ids of the volumes that a host has to make, change, store or delete.
func (s *Service) VolumesWithWork(ctx context.Context, host string) ([]string, error) {
	var all []string
	err := s.view(ctx, func(v kv.View) error {
		return scan(v, rowVolumeWork+host+"/", func(row []byte, _ *assignment) error {
			id, _ := VolumeWorkOn(host, row)
			all = append(all, id)
			return nil
		})
	})
	return all, err
}

// VolumeWorkOn returns the volume that a committed row tells host to work on; ok is false for other rows. A host watches
// these rows as well as its assignments.
func VolumeWorkOn(host string, row []byte) (volume string, ok bool) {
	return strings.CutPrefix(string(row), rowVolumeWork+host+"/")
}

// VolumeWithWork returns a volume by its id alone, or nil if its host has nothing to do for it.
func (s *Service) VolumeWithWork(ctx context.Context, host, id string) (d *Volume, err error) {
	if _, err := s.latest(ctx).Get(volumeWorkRow(host, id)); err != nil { // most have none
		return nil, ignoreAbsent(err)
	}
	err = s.view(ctx, func(v kv.View) (err error) {
		d, _, err = volumeWithWork(v, host, id)
		return ignoreAbsent(err)
	})
	return d, err
}

func volumeWithWork(r reader, host, id string) (*Volume, kv.Index, error) {
	val, err := r.Get(volumeWorkRow(host, id))
	if err != nil {
		return nil, 0, err
	}
	var bound assignment
	if err := schema.Decode(val.Data, &bound); err != nil {
		return nil, 0, err
	}
	return getVolume(r, bound.Account, id)
}

// VolumesOn returns the volumes whose files or copies are on a host, by id.
func (s *Service) VolumesOn(ctx context.Context, host string) (map[string]*Volume, error) {
	all := map[string]*Volume{}
	err := s.view(ctx, func(v kv.View) error {
		return scan(v, rowVolume, func(_ []byte, d *Volume) error {
			if d.Host == host || d.Second == host {
				all[d.ID] = d
			}
			return nil
		})
	})
	return all, err
}

// reportVolumes changes those of the volumes that still exist, in one commit.
func (s *Service) reportVolumes(ctx context.Context, account string, list []string, f func(*change, *Volume) error) error {
	return s.transact(ctx, "compute.reportVolumes", func(v kv.View, b *kv.Batch) error {
		c := s.begin(v, b, account)
		for _, id := range list {
			d, rev, err := getVolume(v, account, id)
			if errors.Is(err, kv.ErrNotFound) {
				continue
			}
			if err != nil {
				return err
			}
			if err := f(c, d); err != nil {
				return err
			}
			c.putVolume(d, rev)
		}
		return c.finish()
	})
}

// reportVolume changes a volume, unless it is gone or has left the host that has seen it.
func (s *Service) reportVolume(ctx context.Context, seen *Volume, f func(*change, *Volume) error) error {
	return s.reportVolumes(ctx, seen.Account, []string{seen.ID}, func(c *change, d *Volume) error {
		if d.Host != seen.Host {
			return nil
		}
		return f(c, d)
	})
}

// VolumeMade records that a volume has its files, or, with a problem, that it has none and will get none. seen.Filling says
// whether a new volume has yet to be filled. A mirror takes the place of files that are lost.
func (s *Service) VolumeMade(ctx context.Context, seen *Volume, problem string) error {
	return s.reportVolume(ctx, seen, func(_ *change, d *Volume) error {
		if problem != "" && d.Protected() && d.Turn == seen.Turn {
			d.promote(true)
			return nil
		}
		if problem != "" && d.Turn != seen.Turn && !d.Creating { // it may have been away and come back
			return nil
		}
		if d.Creating {
			d.Filling = seen.Filling && problem == ""
		}
		d.Creating, d.Made, d.Error = false, true, problem
		return nil
	})
}

// VolumeFilling records how many percent of a volume are filled, or why the rest cannot be.
func (s *Service) VolumeFilling(ctx context.Context, seen *Volume, percent int, problem string) error {
	if d, err := s.Volume(ctx, seen.Account, seen.ID); err != nil || percent <= d.Filled && (problem == "" || problem == d.Stalled) {
		return err // a commit would make the host try again at once
	}
	return s.reportVolume(ctx, seen, func(_ *change, d *Volume) error {
		if d.Filling {
			d.Filled, d.Stalled = max(d.Filled, percent), cmp.Or(problem, d.Stalled)
		}
		return nil
	})
}

// VolumeFilled records that a volume needs neither its snapshot any more nor the layers below bottom.
func (s *Service) VolumeFilled(ctx context.Context, seen *Volume, top, bottom uint32) error {
	return s.reportVolume(ctx, seen, func(c *change, d *Volume) error {
		d.Filling, d.Stalled, d.Top, d.Bottom, d.Unmerged = false, "", top, bottom, true
		c.putOnce([]byte(rowFree), nil)
		return nil
	})
}

// NextLayer returns the number for a new layer of a volume that belongs to no snapshot, or 0 if a snapshot is about to add one.
func (s *Service) NextLayer(ctx context.Context, seen *Volume) (n uint32, err error) {
	err = s.reportVolume(ctx, seen, func(_ *change, d *Volume) error {
		if n = 0; d.Unfrozen() == nil {
			d.Layer++
			n = d.Layer
		}
		return nil
	})
	return n, err
}

// VolumeModified records that the modification in seen is in force.
func (s *Service) VolumeModified(ctx context.Context, seen *Volume) error {
	return s.reportVolume(ctx, seen, func(c *change, d *Volume) error {
		if d.Change.Number == seen.Change.Number {
			d.Change.Ended = millis(c.now)
		}
		return nil
	})
}

// FreezeGroup returns the volumes that are to be frozen at one instant for the unfrozen snapshot of seen. It returns none if
// that has happened.
func (s *Service) FreezeGroup(ctx context.Context, seen *Volume) (all []*Volume, err error) {
	want := seen.Unfrozen()
	err = s.view(ctx, func(v kv.View) error {
		for _, id := range want.Group {
			d, _, err := getVolume(v, seen.Account, id)
			if ignoreAbsent(err) != nil {
				return err
			}
			if err == nil && d.Unfrozen() != nil && slices.Equal(d.Unfrozen().Group, want.Group) {
				all = append(all, d)
			}
		}
		return nil
	})
	if !slices.ContainsFunc(all, func(d *Volume) bool { return d.Unfrozen().Snapshot == want.Snapshot }) {
		return nil, err
	}
	return all, err
}

// VolumesFrozen records that volumes are written in the given layers from now on.
func (s *Service) VolumesFrozen(ctx context.Context, account string, layers map[string]uint32) error {
	return s.reportVolumes(ctx, account, slices.Sorted(maps.Keys(layers)), func(_ *change, d *Volume) error {
		if f := d.Unfrozen(); f != nil && f.Layer == layers[d.ID] {
			f.Group, d.Made, d.Top = nil, true, f.Layer
		}
		return nil
	})
}

// VolumeMerged records that the frozen layers which seen had are gone.
func (s *Service) VolumeMerged(ctx context.Context, seen *Volume) error {
	return s.reportVolume(ctx, seen, func(_ *change, d *Volume) error {
		d.Unmerged = d.Unmerged && d.Layer != seen.Layer
		return nil
	})
}

// VolumeGone removes the rows of a volume after its host has deleted the files.
func (s *Service) VolumeGone(ctx context.Context, host, id string) error {
	return s.transact(ctx, "compute.VolumeGone", func(v kv.View, b *kv.Batch) error {
		d, rev, err := volumeWithWork(v, host, id)
		if err != nil || !d.Deleting {
			return ignoreAbsent(err)
		}
		c := s.begin(v, b, d.Account)
		c.dropVolume(d, rev)
		return c.finish()
	})
}

// Restore writes the content of a snapshot to a disk of zeros. See [Problem] for its errors.
func (s *Service) Restore(ctx context.Context, c *Content, disk io.WriterAt) error {
	key, err := s.chunkKey(ctx, c)
	if err != nil {
		return err
	}
	return s.chunks.Export(ctx, c.Snapshot, key, disk)
}

// OpenContent opens the content of a snapshot. See [Problem] for its errors.
func (s *Service) OpenContent(ctx context.Context, c *Content) (*chunk.Reader, error) {
	key, err := s.chunkKey(ctx, c)
	return s.chunks.NewReader(c.Snapshot, key, int64(c.SizeGiB)<<30), err
}

// Problem returns what to tell the owner about an error with a volume or a snapshot that another try would not resolve. It
// returns an empty string for other errors.
func Problem(err error) string {
	var e *errs.E
	switch {
	case errors.Is(err, chunk.ErrDamaged), errs.KindOf(err) == errs.Corrupt:
		return "A block of the snapshot is damaged"
	case errors.As(err, &e) && e.Kind == errs.Invalid:
		return e.Msg
	}
	return ""
}
