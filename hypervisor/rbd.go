package hypervisor

import (
	"errors"
	"fmt"
	"net"
	"regexp"
)

// RBD is a Ceph block device, which the emulator opens through librbd. While Ceph is unavailable, the guest's requests
// wait. If a request fails, the VM is paused, as described at NBD.
type RBD struct {
	Monitors    []string // HOST:PORT
	Pool, Image string
	// Snapshot is the RBD snapshot that Driver.FreezeDisks creates, or that package image reads. A VM ignores it.
	Snapshot string
	User     string // without "client."
	Key      Key    // the user's CephX key, in base64
}

// Source returns the name under which Driver.Disks lists the image.
func (r *RBD) Source() string { return "rbd:" + r.Pool + "/" + r.Image }

var validCephName = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9._-]{0,127}$`)

func (d *Disk) validateRBD() error {
	r := d.RBD
	switch {
	case d.Format != Raw || d.Path != "" || d.NBD != nil || d.Through != "" || d.Backing != nil || len(d.Layers) > 0:
		return errors.New("an RBD image is raw, and has no other source")
	case !validCephName.MatchString(r.Pool), !validCephName.MatchString(r.Image), !validCephName.MatchString(r.User):
		return fmt.Errorf("%q, user %q: names have letters, digits, dots, dashes or underscores", r.Source(), r.User)
	case len(r.Monitors) == 0 || r.Key == "":
		return errors.New("an RBD image needs a monitor and a key")
	}
	for _, m := range r.Monitors {
		if _, _, err := net.SplitHostPort(m); err != nil || !printable(m) {
			return fmt.Errorf("monitor %q: not HOST:PORT", m)
		}
	}
	return nil
}
