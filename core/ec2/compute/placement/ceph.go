package placement

import (
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
)

// inSharedStorage reports whether any host can take over a volume with its instance. The instances of a Multi-Attach
// volume would all have to move at once.
func inSharedStorage(d *records.Volume) bool { return d.Pool != "" && len(d.OtherInstances) == 0 }

// anyRecoveryHost returns the best other host for an instance whose volumes are all in Ceph, or "". It violates the
// instance's placement group only if no other host fits.
func anyRecoveryHost(tx *records.Tx, i *records.Instance) (string, error) {
	r, err := requirements(tx, i)
	if err != nil {
		return "", err
	}
	own, err := hostFor(tx, i, i.Host)
	if err != nil {
		return "", err
	}
	if i.MoveTo != "" { // the move has reserved capacity there
		if to, err := tx.Host(i.MoveTo); err != nil || to != nil && to.Up {
			return i.MoveTo, err
		}
	}
	r.Leaving, r.Hypervisor = i.Host, own.Hypervisor
	h, _, err := destination(tx, r, "")
	if h == nil && err == nil {
		r.Near, r.Avoid = nil, nil
		h, _, err = destination(tx, r, "")
	}
	if h == nil {
		return "", err
	}
	return h.ID, nil
}

// TakeOverVolume assigns a volume in Ceph whose host is lost to the host of its instance i, or to any host if i is nil.
// It reports false if there is no such host.
func TakeOverVolume(tx *records.Tx, d *records.Volume, i *records.Instance) (bool, error) {
	if i != nil {
		d.TakeOver(i.Host)
		return true, nil
	}
	hosts, err := ReadHosts(tx.View, d.Host)
	if err != nil {
		return false, err
	}
	to, err := hosts.pick(tx, d)
	if to == "" || err != nil {
		return false, err
	}
	d.TakeOver(to)
	return true, nil
}
