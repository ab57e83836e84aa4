package placement

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/schedule"
)

// AllMirrored reports whether all volumes of an instance are in Ceph or meant to have a copy on a second host.
func AllMirrored(tx *records.Tx, i *records.Instance) (bool, error) {
	all, err := tx.VolumesOf(i)
	return len(all) > 0 && !slices.ContainsFunc(all, func(d *records.Volume) bool {
		return !d.Mirrored && !inSharedStorage(d)
	}), records.IgnoreNotFound(err)
}

// RecoveryHost returns the other host that has a current copy of all volumes of an instance; "" if there is none.
// Volumes that are not yet on the instance's host are ignored, and move later.
func RecoveryHost(tx *records.Tx, i *records.Instance) (host string, err error) {
	all, err := tx.VolumesOf(i)
	shared := false
	for _, d := range all {
		if d.Host != i.Host || inSharedStorage(d) {
			shared = shared || inSharedStorage(d)
			continue
		}
		// Every other volume needs an in-sync mirror, all on the same host.
		if !d.Protected() || host != "" && d.MirrorHost != host {
			return "", nil
		}
		host = d.MirrorHost
	}
	if host = cmp.Or(host, failoverHost(all, i)); host == "" && shared && err == nil {
		return anyRecoveryHost(tx, i)
	}
	return host, err
}

// failoverHost returns the host that has taken over a volume from a failed disk of the instance's host, or "".
func failoverHost(volumes []*records.Volume, i *records.Instance) string {
	for _, d := range volumes {
		if d.FailedOver && d.MirrorHost == i.Host {
			return d.Host
		}
	}
	return ""
}

// MoveOffFailedDisk reassigns a starting instance to the host of its mirrors if its own host's disk has failed. It
// reports false if the instance stays, and then waits for its volumes to be copied back.
func MoveOffFailedDisk(tx *records.Tx, i *records.Instance) (bool, error) {
	all, err := tx.VolumesOf(i)
	if err != nil || failoverHost(all, i) == "" {
		return false, records.IgnoreNotFound(err)
	}
	return TakeOver(tx, i)
}

// whyImmovable returns why the volumes of an instance cannot go to another host; "" if they can.
func whyImmovable(tx *records.Tx, i *records.Instance) (string, error) {
	all, err := tx.VolumesOf(i)
	for _, d := range all {
		switch {
		case len(d.OtherInstances) > 0:
			return fmt.Sprintf("it shares the Multi-Attach volume %s", d.ID), nil
		case d.Diverged:
			return fmt.Sprintf("its volume %s differs from its mirror", d.ID), nil
		case d.Error != "":
			return fmt.Sprintf("its volume %s has failed", d.ID), nil
		}
	}
	return "", err
}

// MoveVolumes reassigns the volumes of an instance to another host. lost indicates that the host from does not respond.
func MoveVolumes(tx *records.Tx, i *records.Instance, from, to string, lost bool) error {
	for _, disk := range i.Disks {
		d, rev, err := records.GetVolume(tx.View, i.Account, disk.Volume)
		switch {
		case err != nil:
			return err
		case d.Host != from && lost: // the volume's own host will place it again
		case lost && inSharedStorage(d):
			d.TakeOver(to)
		case d.Host != from, d.MirrorHost != to, d.MirrorState() != records.MirrorInSync, len(d.OtherInstances) > 0,
			lost && !d.Mirrored:
			return records.HostsChangedError(d)
		default:
			d.PromoteMirror(lost)
		}
		tx.PutVolume(d, rev)
	}
	return nil
}

// BeginMove chooses another host for an instance, or says why it has to stay.
func BeginMove(tx *records.Tx, i *records.Instance) (why string, err error) {
	return BeginMoveTo(tx, i, "")
}

// BeginMoveTo is like BeginMove, but considers only the given host, unless that is empty.
func BeginMoveTo(tx *records.Tx, i *records.Instance, to string) (why string, err error) {
	if why, err := whyImmovable(tx, i); why != "" || err != nil {
		return why, err
	}
	r, err := requirements(tx, i)
	if err != nil {
		return "", err
	}
	own, err := hostFor(tx, i, i.Host)
	if err != nil {
		return "", err
	}
	r.Leaving, r.Hypervisor = i.Host, own.Hypervisor
	if r.Prefer, err = RecoveryHost(tx, i); err != nil {
		return "", err
	}
	// A stopped instance needs only disk space.
	if !i.Active() {
		r.VCPUs, r.MemoryMiB = 0, 0
	}
	for _, d := range i.Disks {
		r.DiskMiB += int64(d.SizeGiB) << 10
	}
	h, why, err := destination(tx, r, to)
	if h == nil {
		return why, err
	}
	h.Take(r)
	i.MoveTo, i.MoveByHand = h.ID, to != ""
	i.MoveNumber++
	return "", nil
}

// destination returns the host to, or the best host if to is empty. If that does not fit, it returns the reason.
func destination(tx *records.Tx, r schedule.Request, to string) (h *schedule.Host, why string, err error) {
	if to != "" {
		if h, err = tx.Host(to); h == nil {
			return nil, "the target has never run as a host", err
		}
		if why := h.RejectionReason(&r); why != "" {
			return nil, "the target does not fit: " + why, nil
		}
		return h, "", nil
	}
	if err := loadCandidates(tx, &r); err != nil {
		return nil, "", err
	}
	n, err := schedule.Pick(tx.Hosts, r)
	if err != nil {
		return nil, "no other host fits: " + err.Error(), nil
	}
	return &tx.Hosts[n], "", nil
}

// CancelMove leaves an instance on its host. A pending one is stopped if it cannot start there.
func CancelMove(tx *records.Tx, i *records.Instance) error {
	i.MoveTo = ""
	if i.State != records.Pending {
		return nil
	}
	r, err := requirements(tx, i)
	if err == nil {
		err = Reserve(tx, i, i.Host, r.Avoid)
	}
	if errs.ReasonOf(err) != records.NoCapacity {
		return err
	}
	i.MarkStopped(tx.Now, records.NewReason(records.ReasonNoCapacity,
		"Insufficient capacity to satisfy instance request"))
	return tx.Network().StopInstance(i.ID)
}

// TakeOver reassigns an instance of a lost host to the host that mirrors its volumes, if there is one. Neither a cordon
// nor a placement group prevents that, since there is no other choice.
func TakeOver(tx *records.Tx, i *records.Instance) (ok bool, err error) {
	to, err := RecoveryHost(tx, i)
	if err != nil || to == "" {
		return false, err
	}
	if i.MoveTo != to { // otherwise the move has already reserved the capacity
		if err := Reserve(tx, i, to, nil); err != nil {
			return false, err
		}
	}
	from := i.Host
	i.Host, i.MoveTo, i.Restart, i.Hibernated = to, "", false, false
	return true, MoveVolumes(tx, i, from, to, true)
}
