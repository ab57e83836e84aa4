package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"
)

// ErrDeviceMissing means that the directory of a known device is missing or empty, as if its disk is not mounted. It
// must not be used as a new device, because the data on the old one would be forgotten.
var ErrDeviceMissing = errors.New("the device's directory is missing or empty; is its disk mounted?")

// deviceFile is the file that identifies the device of a data directory. It is next to blobs/.
const deviceFile = "aureole-device.json"

// Device identifies the device in a data directory.
type Device struct {
	Region string `json:"region"` // ID of the server
	ID     uint16 `json:"device"`
}

// ReadDevice returns the device in a data directory. It returns fs.ErrNotExist if there is none.
func ReadDevice(path string) (Device, error) { return readDevice(path, true) }

func readDevice(path string, repair bool) (Device, error) {
	var d Device
	data, err := readWithCopy(filepath.Join(path, deviceFile), repair)
	if err != nil {
		return d, err
	}
	if err := json.Unmarshal(data, &d); err != nil || d.ID == 0 || d.Region == "" {
		return d, fmt.Errorf("%s: %w: %s is damaged; restore it from a backup", path, ErrForeign, deviceFile)
	}
	return d, nil
}

// ClaimDevice checks that the data directory at path contains the device want. If the directory is empty, it becomes
// that device if mayCreate is true; otherwise the error is ErrDeviceMissing.
func ClaimDevice(path string, want Device, mayCreate bool) error {
	have, err := ReadDevice(path)
	switch {
	// No device yet: it may be created below.
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return err
	case have.Region != want.Region:
		return fmt.Errorf("%s: %w: its device belongs to another server's data", path, ErrForeign)
	case have.ID != want.ID:
		return fmt.Errorf("%s: %w: it holds device %d, not %d", path, ErrForeign, have.ID, want.ID)
	default:
		restrictDataDir(path)
		data, err := os.ReadFile(filepath.Join(path, deviceFile))
		if err != nil {
			return err
		}
		return keepCopy(filepath.Join(path, deviceFile), data)
	}
	if !mayCreate {
		return fmt.Errorf("%s: %w", path, ErrDeviceMissing)
	}
	if err := PrepareDevice(path); err != nil {
		return err
	}
	data, err := json.Marshal(want)
	if err != nil {
		return err
	}
	return writeWithCopy(filepath.Join(path, deviceFile), append(data, '\n'), 0o600)
}

// PrepareDevice checks that the data directory at path exists and can be written, and that it contains a device or can
// become one. Call it before the device is added to the ring.
func PrepareDevice(path string) error {
	// If the directory already holds a device, err is nil and there is nothing to prepare.
	if _, err := ReadDevice(path); !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ENOTDIR) {
		return err
	}
	if _, err := os.Stat(DeviceDir(path)); err == nil {
		return fmt.Errorf("%s: %w: it has a blobs directory but no %s", path, ErrForeign, deviceFile)
	}
	if err := RefuseMinIO(path); err != nil {
		return err
	}
	if err := makeDataDir(path); err != nil {
		return fmt.Errorf("device: %w", err)
	}
	probe, err := os.CreateTemp(path, ".aureole-probe-*")
	if err != nil {
		return fmt.Errorf("device: %w", err)
	}
	return errors.Join(probe.Close(), os.Remove(probe.Name()))
}

// UnclaimDevice undoes ClaimDevice if the device could not be created.
func UnclaimDevice(path string) error {
	name := filepath.Join(path, deviceFile)
	return errors.Join(os.Remove(copyName(name)), os.Remove(name))
}

// Started reports whether a server has ever started successfully on this directory. From then on, its devices must
// exist.
func (d *Dir) Started() bool { return d.manifest.Started }

// SetStarted records a successful start. starts is the number of starts in the metadata store; 0 means unknown. The
// start has proved that the manifest and key files are undamaged, so SetStarted also creates missing copies of them.
func (d *Dir) SetStarted(starts int64) error {
	key := filepath.Join(d.Path(), "node.key")
	data, err := os.ReadFile(key)
	if err == nil {
		err = keepCopy(key, data)
	} else if m := d.Membership(); m != nil && m.ComputeOnly && errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return errors.Join(err, d.update(func(m *Manifest) { m.Started, m.Starts = true, starts }))
}

// Starts returns the number that SetStarted has recorded last.
func (d *Dir) Starts() int64 { return d.manifest.Starts }

// ForgetStarts resets the recorded number of starts, so that any store is accepted.
func (d *Dir) ForgetStarts() error {
	d.manifest.Starts = 0
	return d.writeManifest()
}

// SizeGiB returns the size of the file system that path is on or will be on, or 1 if it is unknown.
func SizeGiB(path string) float64 {
	for {
		var st unix.Statfs_t
		if err := unix.Statfs(path, &st); err == nil {
			return max(float64(st.Blocks)*float64(st.Bsize)/(1<<30), 0.001) // the minimum weight in the ring
		}
		parent := filepath.Dir(path)
		if parent == path {
			return 1
		}
		path = parent
	}
}

// SameFileSystem reports whether two directories exist on the same file system.
func SameFileSystem(a, b string) bool {
	var x, y unix.Stat_t
	return unix.Stat(a, &x) == nil && unix.Stat(b, &y) == nil && x.Dev == y.Dev
}

// KeepOrphans reports whether orphaned blobs must be kept.
func (d *Dir) KeepOrphans() bool { return d.manifest.KeepOrphans }

// SetKeepOrphans sets whether orphaned blobs must be kept.
func (d *Dir) SetKeepOrphans(keep bool) error {
	if d.manifest.KeepOrphans == keep {
		return nil
	}
	d.manifest.KeepOrphans = keep
	return d.writeManifest()
}
