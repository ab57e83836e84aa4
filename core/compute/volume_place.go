package compute

import (
	"cmp"
	"context"
	"crypto/sha256"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/core/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// A volume has its files on its Host, and may have a copy on a Second host: its mirror, or the host that it moves to. Host
// changes only by promote, and only while the copy is InSync. A host that is neither any more gets a row that tells it to remove
// its files.

// MirrorTag is the tag that says whether a volume is mirrored: true or false. Without it, Settings.Mirror decides.
const MirrorTag = "aureole:mirror"

func leftRow(host, volume string) []byte { return []byte(rowLeft + host + "/" + volume) }

// chooseMirrored decides whether a new volume is mirrored.
func (c *change) chooseMirrored(d *Volume, tagged tags.Set) error {
	switch value, ok := tagged.Get(MirrorTag); {
	case !ok:
		all, err := c.settings()
		d.Mirrored = all.Mirror && !d.MultiAttach
		return err
	case value != "true" && value != "false":
		return invalidValue("The tag %s is true or false, not '%.64s'.", MirrorTag, value)
	case value == "true" && d.MultiAttach:
		return invalidCombination("A Multi-Attach volume cannot be mirrored.")
	default:
		d.Mirrored = value == "true"
	}
	return nil
}

// ApplyMirrorTag gives the volumes among resources a mirror if the tags ask for it, and refuses tags that would say what is not
// so. With dry it only checks.
func (s *Service) ApplyMirrorTag(ctx context.Context, account string, resources []string, list []tags.Tag, dry bool) error {
	n := slices.IndexFunc(list, func(t tags.Tag) bool { return t.Key == MirrorTag })
	for _, id := range resources {
		if n < 0 || !strings.HasPrefix(id, "vol-") {
			continue
		}
		seen, err := s.Volume(ctx, account, id)
		if err != nil {
			return err
		}
		_, err = s.changeCopy(ctx, seen, func(c *change, d *Volume) (bool, error) {
			was := d.Mirrored
			switch err := c.chooseMirrored(d, list[n:n+1]); {
			case err != nil, d.Mirrored == was:
				return false, err
			case was:
				return false, unsupported("A mirror cannot be removed. Make another volume from a snapshot of '%s'.", id)
			case d.State() != "available" || d.Second != "" || len(d.Pending) > 0 || d.Modifying() || d.Unmerged || d.Filling:
				// Whoever has its files open would write past the mirror.
				return false, errs.New(errs.Conflict, WrongState, "The volume '%s' must be detached and idle to get a mirror.", id).On(id)
			}
			return !dry, nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// Protected reports whether the volume would outlive its host.
func (d *Volume) Protected() bool { return d.Mirrored && d.InSync }

func (d *Volume) setSecond(host string, moving bool) {
	if d.Moving = moving && host != ""; d.Second != host {
		d.Second, d.InSync = host, false
		d.Turn++
	}
}

// promote makes the copy the volume. lost says that the files on its host can no longer be relied on.
func (d *Volume) promote(lost bool) {
	d.Host, d.Second, d.InSync, d.Moving = d.Second, d.Host, !lost, false
	if d.Turn++; !d.Mirrored {
		d.setSecond("", false)
	}
}

// tellFormerHosts writes the rows that follow from a change of the hosts of a volume to those in now.
func (c *change) tellFormerHosts(d *Volume, now ...string) {
	if d.Turn == 0 { // it never had another host
		return
	}
	before, _, err := getVolume(c.v, d.Account, d.ID)
	if err != nil { // the caller has read it from the same view
		return
	}
	if before.Host != d.Host {
		c.b.Delete(volumeWorkRow(before.Host, d.ID))
	}
	had := []string{before.Host, before.Second}
	for _, host := range had {
		if host != "" && !slices.Contains(now, host) {
			c.b.Put(leftRow(host, d.ID), nil)
		}
	}
	for _, host := range now {
		if host != "" && !slices.Contains(had, host) {
			c.b.Delete(leftRow(host, d.ID))
		}
	}
}

// hostsByID holds the records of all hosts.
type hostsByID map[string]Host

func readHosts(v kv.View) (hostsByID, error) {
	all := hostsByID{}
	return all, scan(v, rowHost, func(_ []byte, h *Host) error {
		all[h.ID] = *h
		return nil
	})
}

// takes reports whether a host can take a copy of a volume.
func (all hostsByID) takes(host string, d *Volume) bool {
	h, first := all[host], all[d.Host]
	return host != d.Host && h.State == HostUp && !h.Draining && !h.Removed && slices.Contains(h.Zones, d.Zone) &&
		h.Hypervisor == first.Hypervisor && h.Architecture == first.Architecture
}

// pick returns the first of the preferred hosts that takes a copy, or else any, or an empty string. That is the same one for
// all volumes of an instance.
func (all hostsByID) pick(d *Volume, preferred ...string) (best string) {
	for _, host := range preferred {
		if all.takes(host, d) {
			return host
		}
	}
	highest := ""
	for host := range all {
		if rank := sha256.Sum256([]byte(cmp.Or(d.Instance, d.ID) + host)); string(rank[:]) > highest && all.takes(host, d) {
			best, highest = host, string(rank[:])
		}
	}
	return best
}

// placeVolume decides where the copy of a volume belongs. i is its instance, or nil.
func (c *change) placeVolume(d *Volume, i *Instance) error {
	hosts, err := readHosts(c.v)
	switch {
	case err != nil, d.Error != "", d.Deleting: // a copy may be all that is left
	case i != nil && i.Host != d.Host:
		d.setSecond(i.Host, true)
	case i != nil && i.MoveTo != "" && len(d.Others) == 0:
		d.setSecond(i.MoveTo, false)
	case i == nil && hosts[d.Host].Draining:
		d.setSecond(cmp.Or(hosts.pick(d, d.Second), d.Second), hosts.pick(d) != "")
	case d.Mirrored:
		together := ""
		if i != nil {
			together, err = c.preferredHost(i)
		}
		to := hosts.pick(d, together, d.Second)
		if now, ok := hosts[d.Second]; ok && to == "" && !now.Draining && !now.Removed { // it may come back
			to = d.Second
		}
		d.setSecond(to, false)
	default:
		d.setSecond("", false)
	}
	return err
}

// preferredHost returns the host with the mirror of an instance's first mirrored volume, or an empty string.
func (c *change) preferredHost(i *Instance) (string, error) {
	for _, disk := range i.Disks {
		d, _, err := getVolume(c.v, i.Account, disk.Volume)
		if err != nil {
			return "", ignoreAbsent(err)
		}
		if d.Mirrored && d.Host == i.Host {
			return d.Second, nil
		}
	}
	return "", nil
}

// instanceOf returns the instance of a volume, or nil. The commit fails if that changes.
func (c *change) instanceOf(d *Volume) (*Instance, error) {
	if d.Instance == "" {
		return nil, nil
	}
	i, rev, err := getInstance(c.v, d.Account, d.Instance)
	c.b.IfRevision(instanceRow(d.Account, d.Instance), rev)
	return i, err
}

// moveToInstance has a volume that is being attached moved to the host of the instance.
func (c *change) moveToInstance(d *Volume, i *Instance) error {
	if d.Host == i.Host && d.Second == "" {
		return nil
	}
	switch hosts, err := readHosts(c.v); {
	case err != nil:
		return err
	case d.Instance != i.ID && d.Second != "":
		return errMoving(d)
	case d.Host == i.Host:
	case d.Instance != i.ID:
		return unsupported("The Multi-Attach volume '%s' is in use on another host than that of the instance '%s'.", d.ID, i.ID)
	case hosts[d.Host].State != HostUp:
		return errs.New(errs.Conflict, WrongState, "The host of the volume '%s' is not up.", d.ID).On(d.ID)
	case hosts[d.Host].Hypervisor != hosts[i.Host].Hypervisor:
		return unsupported("The hosts of the volume '%s' and of the instance '%s' have different hypervisors.", d.ID, i.ID)
	}
	if d.Mirrored { // its host gives the mirror up, once it has seen its own files
		d.Moving = d.Second == i.Host
		return nil
	}
	d.InSync = false
	return c.placeVolume(d, i)
}

func errMoving(d *Volume) error {
	return errs.New(errs.Conflict, WrongState, "The volume '%s' is moving to another host. Try again.", d.ID).On(d.ID)
}
