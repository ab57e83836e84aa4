package placement

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/schedule"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// HostsByID holds the records of some hosts.
type HostsByID map[string]records.Host

// ReadHosts reads the records of the given hosts, skipping any that do not exist.
func ReadHosts(v kv.View, ids ...string) (HostsByID, error) {
	all := HostsByID{}
	for _, id := range ids {
		if _, known := all[id]; known || id == "" {
			continue
		}
		var h records.Host
		if _, err := records.Get(v, records.HostRow(id), &h); err == nil {
			all[id] = h
		} else if !errors.Is(err, kv.ErrNotFound) {
			return nil, err
		}
	}
	return all, nil
}

// canMirror reports whether a host can take a copy of a volume.
func (all HostsByID) canMirror(host string, d *records.Volume) bool {
	h, first := all[host], all[d.Host]
	return host != d.Host && h.State == records.HostUp && !h.Draining && !h.Removed &&
		slices.Contains(h.Zones, d.Zone) && (!h.Disk.Full || host == d.MirrorHost) && !h.Disk.Failed &&
		!(h.NoMirrors && d.Mirrored) &&
		h.Hypervisor == first.Hypervisor && h.Architecture == first.Architecture
}

// sameDomain reports whether two hosts with these failure domains may fail together.
func sameDomain(a, b string) bool { return a != "" && a == b }

// CanFailOver reports whether a mirror of a volume could take over: its zone has a second host, and the metadata store
// survives the loss of either. A host that is down or draining counts. Otherwise the volumes that are created during
// maintenance would never get a mirror.
func CanFailOver(tx *records.Tx, d *records.Volume) (found bool, err error) {
	first, err := tx.Host(d.Host)
	if first == nil || first.NoMirrors || !tx.Expendable(d.Host) {
		return false, err
	}
	_, err = tx.FindPair(d.ID, func(h *records.Host) (bool, error) {
		found = found || h.ID != d.Host && !h.Removed && !h.NoMirrors && slices.Contains(h.Zones, d.Zone) &&
			h.Hypervisor == first.Hypervisor && h.Architecture == first.Architecture && tx.Expendable(h.ID)
		return found, nil
	})
	return found && err == nil, err
}

// pick chooses a host for a volume's mirror, or returns "". It uses the failure domain of the volume's host only if no
// host outside of that domain is eligible.
func (all HostsByID) pick(tx *records.Tx, d *records.Volume, preferred ...string) (string, error) {
	domain := all[d.Host].Domain
	if best, err := all.pickOutside(tx, d, domain, preferred); best != "" || domain == "" || err != nil {
		return best, err
	}
	return all.pickOutside(tx, d, "", preferred)
}

// pickOutside avoids a failure domain. It returns the first eligible preferred host, else any eligible host, else "".
// The fallback is hashed from the instance ID, so all volumes of an instance get the same host.
func (all HostsByID) pickOutside(
	tx *records.Tx, d *records.Volume, domain string, preferred []string,
) (best string, err error) {
	eligible := func(host string) bool { return all.canMirror(host, d) && !sameDomain(all[host].Domain, domain) }
	for _, host := range preferred {
		if eligible(host) {
			return host, nil
		}
	}
	seed, highest := cmp.Or(d.Instance, d.ID), ""
	_, err = tx.FindPair(seed, func(h *records.Host) (bool, error) {
		all[h.ID] = *h
		if !eligible(h.ID) {
			return false, nil
		}
		// Rendezvous hashing: the highest hash wins.
		if rank := sha256.Sum256([]byte(seed + h.ID)); string(rank[:]) > highest {
			best, highest = h.ID, string(rank[:])
		}
		return true, nil
	})
	return best, err
}

// PlaceNewMirror chooses the host for the mirror of a new instance's volume among the candidates of the launch, which
// already hold the account's network state. If none is eligible, the volume's host calls PlaceVolume later.
func PlaceNewMirror(tx *records.Tx, d *records.Volume) error {
	first, err := tx.Host(d.Host)
	if first == nil || !d.Mirrored {
		return err
	}
	best, highest := "", ""
	for n := range tx.Hosts {
		h := &tx.Hosts[n]
		if h == first || !h.Up || h.Unresponsive || h.Draining || h.Disk.Full || !slices.Contains(h.Zones, d.Zone) ||
			h.Hypervisor != first.Hypervisor || h.Architecture != first.Architecture {
			continue
		}
		if h.NoMirrors || sameDomain(h.Domain, first.Domain) {
			continue
		}
		if rank := sha256.Sum256([]byte(d.Instance + h.ID)); string(rank[:]) > highest {
			best, highest = h.ID, string(rank[:])
		}
	}
	d.SetMirrorHost(best, false)
	return nil
}

// PlaceVolume sets the host that should hold a volume's second copy, either as a permanent mirror or for a migration. i
// is the volume's instance, or nil.
func PlaceVolume(tx *records.Tx, d *records.Volume, i *records.Instance) (err error) {
	var together, to string
	if d.Mirrored && i != nil {
		if together, err = preferredHost(tx, i); err != nil {
			return err
		}
	}
	hosts, err := ReadHosts(tx.View, d.Host, d.MirrorHost, together)
	switch {
	// Keep the mirror: it may be the only good copy.
	case err != nil, d.Error != "", d.Deleting, d.Diverged && !hosts[d.MirrorHost].Removed:
	case d.Mirrored && d.Change.Attempt != 0 && d.Change.To == records.BackendLocal: // it is giving up its mirror
	// The volume follows its instance. true marks the copy as the destination of a volume move.
	case i != nil && i.Host != d.Host:
		d.SetMirrorHost(i.Host, true)
	// The instance is migrating, and the volume switches hosts together with it.
	case i != nil && i.MoveTo != "" && len(d.OtherInstances) == 0:
		d.SetMirrorHost(i.MoveTo, false)
	case i == nil && hosts[d.Host].Draining:
		to, err = hosts.pick(tx, d, d.MirrorHost)
		d.SetMirrorHost(cmp.Or(to, d.MirrorHost), to != "")
	case d.Mirrored:
		to, err = hosts.pick(tx, d, together, d.MirrorHost)
		if now, ok := hosts[d.MirrorHost]; ok && to == "" && !now.Draining && !now.Removed { // it may come back
			to = d.MirrorHost
		}
		d.SetMirrorHost(to, false)
	default:
		d.SetMirrorHost("", false)
	}
	return err
}

// preferredHost returns the host with the mirror of an instance's first mirrored volume, or an empty string.
func preferredHost(tx *records.Tx, i *records.Instance) (string, error) {
	for _, disk := range i.Disks {
		d, _, err := records.GetVolume(tx.View, i.Account, disk.Volume)
		if err != nil {
			return "", records.IgnoreNotFound(err)
		}
		if d.Mirrored && d.Host == i.Host {
			return d.MirrorHost, nil
		}
	}
	return "", nil
}

// MoveVolumeToInstance schedules the move of an attaching volume to the instance's host.
func MoveVolumeToInstance(tx *records.Tx, d *records.Volume, i *records.Instance) error {
	if d.Host == i.Host && d.MirrorHost == "" {
		return nil
	}
	switch hosts, err := ReadHosts(tx.View, d.Host, i.Host); {
	case err != nil:
		return err
	// d.Instance is the first attachment, so a different ID means that another instance shares the volume.
	case d.Instance != i.ID && d.MirrorHost != "":
		return records.VolumeMovingError(d)
	case d.Host == i.Host:
	case d.Instance != i.ID:
		return records.Unsupportedf(
			"The Multi-Attach volume '%s' is in use on a different host from the instance '%s'.", d.ID, i.ID)
	case hosts[d.Host].State != records.HostUp:
		return errs.New(errs.Conflict, records.WrongState, "The host of the volume '%s' is not up.", d.ID).On(d.ID)
	case hosts[d.Host].Hypervisor != hosts[i.Host].Hypervisor:
		return records.Unsupportedf("The hosts of the volume '%s' and of the instance '%s' have different hypervisors.",
			d.ID, i.ID)
	}
	if d.Mirrored { // its host releases the mirror after verifying its own files
		d.Moving = d.MirrorHost == i.Host
		return nil
	}
	d.InSync = false
	return PlaceVolume(tx, d, i)
}

// VolumeHost returns the host for a new volume of a zone. It prefers hosts that are not cordoned, and then those whose
// disk has space for the whole volume. inFull means that the volume is fully allocated up front.
func VolumeHost(tx *records.Tx, zone string, sizeGiB int, inFull bool) (string, error) {
	serves := func(h *schedule.Host) bool {
		return h.Up && !h.Unresponsive && !h.Draining && slices.Contains(h.Zones, zone)
	}
	// Prefer one fixed host per account, so that volumes are created where its fast snapshot restore copies are.
	if err := tx.LoadHome(func(h *schedule.Host) bool {
		return serves(h) && !h.Cordoned && !h.Disk.Full && h.Disk.Holds(int64(sizeGiB)<<10)
	}); err != nil {
		return "", err
	}
	best, bestRank, problem := "", 0, "is up"
	for _, h := range tx.Hosts {
		if !serves(&h) {
			continue
		}
		rank, holds := 1, h.Disk.Holds(int64(sizeGiB)<<10)
		if h.Disk.Full || inFull && !holds {
			problem = "has enough free disk space"
			if h.Disk.Failed {
				problem = "has a working disk with enough free space"
			}
			continue
		}
		if !h.Cordoned {
			rank += 2
		}
		if holds {
			rank++
		}
		if rank > bestRank {
			best, bestRank = h.ID, rank
		}
	}
	if best == "" {
		return "", errs.New(errs.Unavailable, records.NoVolumeCapacity, "No host of the zone %s %s.", zone, problem)
	}
	return best, nil
}
