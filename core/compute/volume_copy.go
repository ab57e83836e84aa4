package compute

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// The methods of this file are for the two hosts of a volume.

// errOvertaken is the answer to a host that acts on a record that has changed.
func errOvertaken(d *Volume) error {
	return errs.New(errs.Conflict, WrongState, "The hosts of the volume '%s' have changed.", d.ID).On(d.ID)
}

// changeCopy changes a volume unless f returns false. It fails if the volume has another host than in seen.
func (s *Service) changeCopy(ctx context.Context, seen *Volume, f func(*change, *Volume) (bool, error)) (d *Volume, err error) {
	err = s.transact(ctx, "compute.changeCopy", func(v kv.View, b *kv.Batch) (err error) {
		var rev kv.Index
		switch d, rev, err = getVolume(v, seen.Account, seen.ID); {
		case errors.Is(err, kv.ErrNotFound):
			return volumeNotFound(seen.ID)
		case err != nil:
			return err
		case d.Host != seen.Host:
			return errOvertaken(d)
		}
		c := s.begin(v, b, d.Account)
		if changed, err := f(c, d); !changed || err != nil {
			return err
		}
		c.putVolume(d, rev)
		return c.finish()
	})
	return d, err
}

// PlaceVolume decides which host is to have a copy of a volume, and returns the volume. Its host must have seen that it has the
// files: a former copy is removed.
func (s *Service) PlaceVolume(ctx context.Context, seen *Volume) (*Volume, error) {
	return s.changeCopy(ctx, seen, func(c *change, d *Volume) (bool, error) {
		before := *d
		i, err := c.instanceOf(d)
		if err == nil {
			err = c.placeVolume(d, i)
		}
		return d.Turn != before.Turn || d.Moving != before.Moving, err
	})
}

// CopyStale records that the copy of a volume must not be used. It always commits, so that no earlier commit of unknown outcome
// can follow.
func (s *Service) CopyStale(ctx context.Context, seen *Volume) error {
	_, err := s.changeCopy(ctx, seen, func(_ *change, d *Volume) (bool, error) {
		d.InSync = false
		return true, nil
	})
	return err
}

// CopyInSync records that the copy on seen.Second is equal to the volume and durable.
func (s *Service) CopyInSync(ctx context.Context, seen *Volume) error {
	_, err := s.changeCopy(ctx, seen, func(_ *change, d *Volume) (bool, error) {
		if d.Turn != seen.Turn || d.Second == "" {
			return false, errOvertaken(d)
		}
		d.InSync = true
		return true, nil
	})
	return err
}

// VolumeMoved hands a volume that is Moving over to the host of its copy.
func (s *Service) VolumeMoved(ctx context.Context, seen *Volume) error {
	_, err := s.changeCopy(ctx, seen, func(c *change, d *Volume) (bool, error) {
		hosts, err := readHosts(c.v)
		if err != nil {
			return false, err
		}
		if d.Turn != seen.Turn || !d.Moving || !d.InSync || d.Deleting || len(d.Pending) > 0 || hosts[d.Second].State != HostUp {
			return false, errOvertaken(d)
		}
		i, err := c.instanceOf(d)
		if err != nil || i != nil && i.Host != d.Second {
			return false, cmp.Or(err, errOvertaken(d))
		}
		d.promote(false)
		c.wake(i)
		return true, nil
	})
	return err
}

// wake makes the host of an instance, which may be nil, look at it.
func (c *change) wake(i *Instance) {
	if i != nil {
		c.b.Put(assignmentRow(i.Host, i.ID), schema.Encode(&assignment{Account: i.Account, Boot: i.Boot}))
	}
}

// LayerAdded records that a volume is written in a layer from NextLayer.
func (s *Service) LayerAdded(ctx context.Context, seen *Volume, n uint32) error {
	_, err := s.changeCopy(ctx, seen, func(_ *change, d *Volume) (bool, error) {
		d.Top, d.Unmerged = max(d.Top, n), true
		return true, nil
	})
	return err
}

// rescueVolumes promotes the mirrors of the volumes on lost hosts, except those that are recovered with an instance. It
// gives up the volumes whose only copy was on a host that is removed.
func (s *Service) rescueVolumes(ctx context.Context) error {
	var all, gone []*Volume
	failed := s.view(ctx, func(v kv.View) error {
		hosts, err := readHosts(v)
		if err != nil || len(hosts) < 2 {
			return err
		}
		return scan(v, rowVolume, func(_ []byte, d *Volume) error {
			if d.Protected() && hosts[d.Host].State == HostLost && hosts[d.Second].State == HostUp {
				all = append(all, d)
			} else if h := hosts[d.Host]; h.Removed && h.State == HostLost && (!d.Protected() || hosts[d.Second].Removed) {
				gone = append(gone, d)
			}
			return nil
		})
	})
	for _, seen := range all {
		_, err := s.changeCopy(ctx, seen, func(c *change, d *Volume) (bool, error) {
			i, err := c.instanceOf(d)
			if err != nil || i != nil && i.Host == d.Host || !d.Protected() || d.Turn != seen.Turn {
				return false, err
			}
			d.promote(true)
			c.wake(i)
			return true, nil
		})
		if errs.KindOf(err) != errs.Conflict && errs.KindOf(err) != errs.NotFound {
			failed = errors.Join(failed, err)
		}
	}
	for _, d := range gone {
		failed = errors.Join(failed, s.abandonVolume(ctx, d))
	}
	return failed
}

// abandonVolume does for a volume what its host will never do.
func (s *Service) abandonVolume(ctx context.Context, seen *Volume) error {
	const problem = "The host of the volume was lost for good"
	for _, f := range seen.Pending {
		if err := s.FailSnapshot(ctx, f.Snapshot, problem); err != nil {
			return err
		}
	}
	if seen.Deleting {
		return s.VolumeGone(ctx, seen.Host, seen.ID)
	}
	_, err := s.changeCopy(ctx, seen, func(_ *change, d *Volume) (changed bool, _ error) {
		changed, d.Error, d.Creating, d.InSync = d.Error != problem, problem, false, false
		return changed, nil
	})
	return err
}

// LeftOn returns the volume whose files a committed row tells host to remove; ok is false for other rows.
func LeftOn(host string, row []byte) (volume string, ok bool) {
	return strings.CutPrefix(string(row), rowLeft+host+"/")
}

// VolumesLeft returns the volumes whose files a host has to remove, each with a token for [Service.LeftRemoved].
func (s *Service) VolumesLeft(ctx context.Context, host string) (map[string]kv.Index, error) {
	all := map[string]kv.Index{}
	return all, s.view(ctx, func(v kv.View) error {
		it := v.Scan(span(rowLeft + host + "/"))
		for ok := it.First(); ok; ok = it.Next() {
			id, _ := LeftOn(host, it.Key())
			all[id] = it.Revision()
		}
		return it.Close()
	})
}

// LeftRemoved records that a host has removed the files of a volume that has left it.
func (s *Service) LeftRemoved(ctx context.Context, host, id string, token kv.Index) error {
	var b kv.Batch
	b.IfRevision(leftRow(host, id), token)
	b.Delete(leftRow(host, id))
	if _, err := s.kv.Commit(ctx, kv.Control, &b); !errors.Is(err, kv.ErrConditionFailed) {
		return err
	}
	return nil
}
