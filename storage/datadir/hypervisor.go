package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// ErrHasInstances means that a server's settings would abandon the instances of its data directory.
var ErrHasInstances = errors.New("the data directory has instances")

// UseHypervisor records which hypervisor runs the instances, and which directory has their files; an empty directory
// means d.Instances(). While there are instances, it refuses settings that differ from the recorded ones. The
// hypervisor "off" is allowed if the operator has asked for it, is not recorded, and is reported as abandoning the
// instances.
func (d *Dir) UseHypervisor(name, dir string, askedFor bool) (abandons bool, err error) {
	m := &d.manifest
	at := cmp.Or(m.InstanceDir, d.Instances())
	instances, _ := os.ReadDir(filepath.Join(at, "instances")) // a server that cannot read them cannot harm them
	switch has := len(instances) > 0; {
	case name == "off" && has && !askedFor:
		// Older versions recorded nothing.
		return false, fmt.Errorf("%w in %s, which would be left without their services; start the server as before, "+
			"with --hypervisor %s, or with --hypervisor off to serve only the rest", ErrHasInstances, at,
			cmp.Or(m.Hypervisor, "libvirt (or test)"))
	case name == "off":
		return has, nil
	case has && m.Hypervisor != "" && m.Hypervisor != name:
		return false, fmt.Errorf("%w of --hypervisor %s; terminate them before you choose %s", ErrHasInstances,
			m.Hypervisor, name)
	case has && !sameFile(at, cmp.Or(dir, d.Instances())):
		return false, fmt.Errorf("%w in %s; specify that directory with --instance-dir, or move it",
			ErrHasInstances, at)
	case m.Hypervisor == name && m.InstanceDir == dir:
		return false, nil
	}
	m.Hypervisor, m.InstanceDir = name, dir
	return false, d.writeManifest()
}

func sameFile(a, b string) bool {
	x, errA := os.Stat(a)
	y, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(x, y)
}

// RecordGuestIsolation records that this server keeps its guests out of private networks. changed indicates that an
// earlier version has run guests here without doing so. Call it before UseHypervisor.
func (d *Dir) RecordGuestIsolation() (changed bool, err error) {
	if d.manifest.GuestsOutside {
		return false, nil
	}
	return d.manifest.Hypervisor == "libvirt", d.update(func(m *Manifest) { m.GuestsOutside = true })
}
