package compute

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// volumesOf reads the volumes of an instance.
func (c *change) volumesOf(i *Instance) (all []*Volume, err error) {
	for _, disk := range i.Disks {
		d, _, err := getVolume(c.v, i.Account, disk.Volume)
		if err != nil {
			return nil, err
		}
		all = append(all, d)
	}
	return all, nil
}

// mirrored reports whether all volumes of an instance are meant to have a copy on a second host.
func (c *change) mirrored(i *Instance) (bool, error) {
	all, err := c.volumesOf(i)
	return len(all) > 0 && !slices.ContainsFunc(all, func(d *Volume) bool { return !d.Mirrored }), ignoreAbsent(err)
}

// recoveryHost returns the other host that has a current copy of all volumes of an instance; "" if there is none. Volumes that have
// not reached the instance yet follow it.
func (c *change) recoveryHost(i *Instance) (host string, err error) {
	all, err := c.volumesOf(i)
	for _, d := range all {
		if d.Host != i.Host {
			continue
		}
		if !d.Protected() || host != "" && d.Second != host {
			return "", nil
		}
		host = d.Second
	}
	return host, err
}

// immovable returns why the volumes of an instance cannot go to another host; "" if they can.
func (c *change) immovable(i *Instance) (string, error) {
	all, err := c.volumesOf(i)
	for _, d := range all {
		switch {
		case len(d.Others) > 0:
			return fmt.Sprintf("it shares the Multi-Attach volume %s", d.ID), nil
		case d.Error != "":
			return fmt.Sprintf("its volume %s has failed", d.ID), nil
		}
	}
	return "", err
}

// moveVolumes gives the volumes of an instance to another host. lost says that the first host does not answer.
func (c *change) moveVolumes(i *Instance, from, to string, lost bool) error {
	for _, disk := range i.Disks {
		d, rev, err := getVolume(c.v, i.Account, disk.Volume)
		switch {
		case err != nil:
			return err
		case d.Host != from && lost: // its host finds where it belongs now
		case d.Host != from, d.Second != to, !d.InSync, len(d.Others) > 0, lost && !d.Mirrored:
			return errOvertaken(d)
		default:
			d.promote(lost)
		}
		c.putVolume(d, rev)
	}
	return nil
}

// RetryMove makes sure that no FinishMove for seen takes effect from now on.
func (s *Service) RetryMove(ctx context.Context, seen *Instance) error {
	return s.changeInstance(ctx, seen, func(_ *change, i *Instance) (bool, error) {
		i.MoveNumber++
		return true, nil
	})
}

// drainBatch is the most rows that one call of drainVolumes writes, roughly.
const drainBatch = 300

// drainVolumes sends the detached volumes of a host away. The host of a mirrored volume sees to it by itself.
func (c *change) drainVolumes(host string) error {
	return scan(c.v, rowVolume, func(_ []byte, d *Volume) error {
		if d.Host != host || d.Instance != "" || d.Mirrored || d.Moving || len(c.b.Ops) > drainBatch {
			return nil
		}
		_, rev, err := getVolume(c.v, d.Account, d.ID)
		if err = errors.Join(err, c.placeVolume(d, nil)); err == nil && d.Moving {
			c.putVolume(d, rev)
		}
		return err
	})
}
