package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/repair"
	"github.com/aureole-cloud/aureole/storage/ring"
)

// ErrInstanceDisk means that the disk that holds the EC2 instances' files is missing, fails or hangs.
var ErrInstanceDisk = errors.New("this host is waiting for the disk that has its volumes")

func instancesIn(path string) string { return filepath.Join(path, "machines") }

// Instances returns the default directory for the disks, consoles and cached images of instances. Nothing may be
// written there before Devices.PrepareInstances has succeeded.
func (d *Dir) Instances() string { return instancesIn(*cmp.Or(d.instanceDisk.Load(), &d.path)) }

// PrepareInstances finds or creates the directory for instance files: dir, or Dir.Instances if dir is "". It returns
// ErrInstanceDisk until the disk of that directory works, or the operator has replaced or removed its device. An agent
// on any other directory would report all volumes as lost.
func (ds *Devices) PrepareInstances(dir string) (err error) {
	d := ds.dir
	var home ring.Device
	if dir == "" {
		if home, err = ds.findInstances(); err != nil {
			return err
		}
		dir = instancesIn(home.Hint)
		d.instanceDisk.Store(&home.Hint)
	} else if err := d.Call(dir, func() error { return nil }); err != nil {
		return fmt.Errorf("%w: %w", ErrInstanceDisk, err)
	}
	if was := d.instanceDevice(); was != home.ID {
		if err := d.update(func(m *Manifest) { m.InstanceDevice = home.ID }); err != nil {
			_ = d.update(func(m *Manifest) { m.InstanceDevice = was }) // so that the next call retries
			return err
		}
	}
	return d.Call(dir, func() error { return os.MkdirAll(dir, 0o711) })
}

func (d *Dir) instanceDevice() blobref.DeviceID {
	d.saving.Lock()
	defer d.saving.Unlock()
	return d.manifest.InstanceDevice
}

// findInstances returns the device that holds, or should hold, the default instance directory. The ID is 0 on a host
// without devices.
func (ds *Devices) findInstances() (ring.Device, error) {
	own, recorded := ds.own(), ds.dir.instanceDevice()
	if len(own) == 0 {
		return ring.Device{Hint: ds.dir.path}, nil
	}
	slices.SortStableFunc(own, func(a, b ring.Device) int {
		return cmp.Or(prefer(a.ID == recorded, b.ID == recorded), prefer(a.Hint == ds.dir.path, b.Hint == ds.dir.path))
	})
	var missing error
	for _, d := range own { // the operator may have moved the directory, and older releases recorded no device
		err := ds.statInstances(d)
		if err == nil {
			return d, nil
		} else if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		missing = fmt.Errorf("%w: device %d: %w; mount that disk, or abandon the volumes on it with aureole ring "+
			"replace %[2]d, or with ring fail and ring remove", ErrInstanceDisk, d.ID, err)
		if d.ID == recorded {
			break
		}
	}
	return own[0], missing
}

// statInstances returns nil if a device has an instance directory, and fs.ErrNotExist if it is known to have none.
func (ds *Devices) statInstances(d ring.Device) error {
	if err := ds.dir.Call(d.Hint, func() error {
		label, err := readDevice(d.Hint, false)
		if err == nil && label != (Device{Region: ds.dir.ID(), ID: uint16(d.ID)}) {
			return fmt.Errorf("%s holds another device", d.Hint)
		}
		return err
	}); errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s: %w", d.Hint, ErrDeviceMissing)
	} else if err != nil {
		return err
	}
	return ds.dir.Call(d.Hint, func() error { _, err := os.Lstat(instancesIn(d.Hint)); return err })
}

// checkNoInstances guards against removing the instances' volumes: it returns repair.ErrRefused if the device works and
// holds the instance directory.
func (ds *Devices) checkNoInstances(id blobref.DeviceID) error {
	d, ok := ds.Manager.Ring().Device(id)
	if !ok || id != ds.dir.instanceDevice() || ds.statInstances(d) != nil {
		return nil
	}
	return fmt.Errorf("%w: device %d has the volumes of this host; stop the instances and the server, and move %s "+
		"to another data directory first", repair.ErrRefused, id, instancesIn(d.Hint))
}
