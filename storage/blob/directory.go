package blob

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strconv"
	"strings"
	"time"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/storage/blobref"
)

// The directory of a device:
//
//	LOCK                   locked while the device is open
//	device.json            ID of the device and version of the format
//	probe                  written and read every few seconds
//	ballast                space that is given up when the file system is full
//	segments/NNNNNNNN.seg  blobs
//	index/                 index of the blobs, which can be rebuilt
//	index.damaged/         the last index that was damaged
//	snapshots/NAME/        hard links to these files while a snapshot is in use
const (
	deviceFile = "device.json"
	dirFormat  = 2 // releases with format 1 would not maintain the disk-order index
	segmentExt = ".seg"
)

// deviceJSON is the content of device.json.
type deviceJSON struct {
	Format  int              `json:"format"`
	Device  blobref.DeviceID `json:"device"`
	Created time.Time        `json:"created"`
}

func decodeDevice(p []byte) (deviceJSON, error) {
	var j deviceJSON
	// Decode the version first. The other fields of a newer format may have another meaning.
	var f struct {
		Format int `json:"format"`
	}
	if err := json.Unmarshal(p, &f); err != nil {
		return j, fmt.Errorf("%w: %s: %w", errFormat, deviceFile, err)
	}
	if f.Format > dirFormat {
		return j, fmt.Errorf("%w: format %d, this binary supports %d", ErrNewerFormat, f.Format, dirFormat)
	}
	if err := json.Unmarshal(p, &j); err != nil {
		return j, fmt.Errorf("%w: %s: %w", errFormat, deviceFile, err)
	}
	if j.Format < 1 || j.Device == 0 {
		return j, fmt.Errorf("%w: %s: format %d, device %d", errFormat, deviceFile, j.Format, j.Device)
	}
	return j, nil
}

// lockDir locks the directory for this process.
func lockDir(fsys vfs.FS, name string) (io.Closer, error) {
	l, err := fsys.Lock(name)
	var pe *fs.PathError
	switch {
	case err == nil:
		return l, nil
	case errors.As(err, &pe): // the lock file could not be opened
		return nil, fmt.Errorf("lock directory: %w", err)
	default:
		return nil, fmt.Errorf("%w: %w", ErrLocked, err)
	}
}

// claimDir checks that the directory belongs to the device. If the directory is new, claimDir creates the device's
// files.
func claimDir(fsys vfs.FS, dir string, id blobref.DeviceID) error {
	name := fsys.PathJoin(dir, deviceFile)
	p, err := readSmallFile(fsys, name)
	switch {
	case oserror.IsNotExist(err):
		return makeDir(fsys, dir, id)
	case err != nil:
		return fmt.Errorf("read %s: %w", deviceFile, err)
	}
	j, err := decodeDevice(p)
	if errors.Is(err, errFormat) {
		// The file can be created again: the caller knows the ID of the device, and each segment has it, too.
		if err := fsys.Rename(name, name+".damaged"); err != nil {
			return fmt.Errorf("set %s aside: %w", deviceFile, err)
		}
		return makeDir(fsys, dir, id)
	}
	if err != nil {
		return err
	}
	if j.Device != id {
		return fmt.Errorf("%w: its %s says device %d", ErrWrongDevice, deviceFile, j.Device)
	}
	// Upgrade by rewriting device.json. Existing segments are kept.
	if j.Format < dirFormat {
		return makeDir(fsys, dir, id)
	}
	// The directory of segments is created before device.json, but someone may have removed it since. Then all segments
	// are missing, which is reported.
	return mkdirSynced(fsys, dir, "segments")
}

// makeDir creates the files of a new device. It writes device.json last, so a directory with that file is complete.
func makeDir(fsys vfs.FS, dir string, id blobref.DeviceID) error {
	if err := mkdirSynced(fsys, dir, "segments"); err != nil {
		return err
	}
	p, err := json.MarshalIndent(deviceJSON{
		Format: dirFormat, Device: id, Created: time.Now().UTC().Truncate(time.Second),
	}, "", "  ")
	if err != nil {
		return fmt.Errorf("encode %s: %w", deviceFile, err)
	}
	tmp := fsys.PathJoin(dir, deviceFile+".tmp")
	if err := writeSynced(fsys, tmp, append(p, '\n')); err != nil {
		return fmt.Errorf("write %s: %w", deviceFile, err)
	}
	if err := fsys.Rename(tmp, fsys.PathJoin(dir, deviceFile)); err != nil {
		return fmt.Errorf("rename %s: %w", deviceFile, err)
	}
	if err := syncDir(fsys, dir); err != nil {
		return err
	}
	return syncDir(fsys, fsys.PathDir(dir)) // makes the entry of the directory in its parent durable
}

func mkdirSynced(fsys vfs.FS, dir, name string) error {
	if err := fsys.MkdirAll(fsys.PathJoin(dir, name), 0o700); err != nil {
		return fmt.Errorf("create directory %s: %w", name, err)
	}
	return syncDir(fsys, dir)
}

func syncDir(fsys vfs.FS, dir string) error {
	f, err := fsys.OpenDir(dir)
	if err != nil {
		return fmt.Errorf("open directory: %w", err)
	}
	if err := f.Sync(); err != nil {
		_ = f.Close()
		return fmt.Errorf("sync directory: %w", err)
	}
	return f.Close()
}

func writeSynced(fsys vfs.FS, name string, p []byte) error {
	f, err := fsys.Create(name, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	if _, err = f.Write(p); err == nil {
		err = f.Sync()
	}
	cerr := f.Close()
	if err == nil {
		err = cerr
	}
	return err
}

// readSmallFile reads a file of at most 64 KiB.
func readSmallFile(fsys vfs.FS, name string) ([]byte, error) {
	f, err := fsys.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, 64<<10))
}

func segmentName(n uint32) string { return fmt.Sprintf("%08d%s", n, segmentExt) }

// parseSegmentName returns the number of a segment file; false if it is not a segment name.
func parseSegmentName(name string) (uint32, bool) {
	base, ok := strings.CutSuffix(name, segmentExt)
	if !ok {
		return 0, false
	}
	n, err := strconv.ParseUint(base, 10, 32)
	if err != nil || n == 0 || segmentName(uint32(n)) != name {
		return 0, false
	}
	return uint32(n), true
}
