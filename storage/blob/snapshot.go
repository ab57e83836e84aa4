package blob

import (
	"errors"
	"fmt"
	"log/slog"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/storage/pebbledb"
)

// ErrReadOnly is returned by all writes to a snapshot.
var ErrReadOnly = errors.New("blob: snapshot is read-only")

func (d *Device) snapshotDir() string { return d.fs.PathJoin(d.opts.Dir, "snapshots") }

// Hold keeps a device's blobs from being removed: deletions, quarantines and the removal of segment files block until
// Release. It is for taking a consistent snapshot of several devices and of the records that refer to their blobs, and
// should be short.
type Hold struct {
	d        *Device
	released bool
}

// Hold waits for running removals and blocks new ones. The caller must call Release.
func (d *Device) Hold() (*Hold, error) {
	// If the disk hangs, await returns ErrHung, and the second function releases a hold that is acquired late.
	return await(d, changing, func() (*Hold, error) {
		if err := d.enter(); err != nil {
			return nil, err
		}
		d.removals.Lock()
		return &Hold{d: d}, nil
	}, func(h *Hold) {
		if h != nil {
			h.Release()
		}
	})
}

// Release allows removals again. It may be called several times.
func (h *Hold) Release() {
	if h.released {
		return
	}
	h.released = true
	h.d.removals.Unlock()
	h.d.leave()
}

// Snapshot creates a directory with the current state of the device and returns its path for [OpenSnapshot]. The
// snapshot has every blob whose Commit has returned before the call. Segment files are hard links, so the snapshot
// needs no space until the device removes them. The caller must remove the directory; otherwise the next start of the
// device does.
func (h *Hold) Snapshot(name string) (string, error) {
	d := h.d
	dir := d.fs.PathJoin(d.snapshotDir(), name)
	late := *h // releases the hold if the snapshot outlasts the call
	err := d.run(changing, func() error {
		if err := late.snapshot(dir); err != nil {
			return errors.Join(err, d.fs.RemoveAll(dir))
		}
		return nil
	}, func() {
		_ = d.fs.RemoveAll(dir) // if this fails, the next start removes it
		late.Release()
	})
	if err != nil {
		// After ErrHung the callback above releases the hold, so the caller's Release must not.
		h.released = h.released || errors.Is(err, ErrHung)
		return "", fmt.Errorf("blob: snapshot of device %d: %w", d.opts.Device, err)
	}
	return dir, nil
}

func (h *Hold) snapshot(dir string) error {
	d := h.d
	segments := d.fs.PathJoin(dir, "segments")
	if err := d.fs.MkdirAll(segments, 0o700); err != nil {
		return err
	}
	// Sync the index first. All segments that it refers to exist already, and none is removed before Release.
	if err := indexOf(d).sync(); err != nil {
		return err
	}
	if err := indexOf(d).db.Checkpoint(d.fs.PathJoin(dir, "index")); err != nil {
		return fmt.Errorf("index: %w", err)
	}
	if err := pebbledb.TrimCopy(d.fs, d.fs.PathJoin(dir, "index")); err != nil {
		return fmt.Errorf("index: %w", err)
	}
	names, err := d.fs.List(d.segmentDir())
	if err != nil {
		return fmt.Errorf("list segments: %w", err)
	}
	for _, name := range names {
		if _, ok := parseSegmentName(name); !ok {
			continue
		}
		if err := d.fs.Link(d.fs.PathJoin(d.segmentDir(), name), d.fs.PathJoin(segments, name)); err != nil {
			return fmt.Errorf("link segment: %w", err)
		}
	}
	return nil
}

// OpenSnapshot opens the directory o.Dir that [Hold.Snapshot] has created. Another process may do this, too. All writes
// return ErrReadOnly.
func OpenSnapshot(o Options) (*Device, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	o = o.withDefaults()
	d := &Device{opts: o, fs: o.FS, log: o.Logger.With("device", uint16(o.Device))}
	refuse := fmt.Errorf("%w: %w", ErrFailed, ErrReadOnly)
	// A failed device refuses writes but still serves reads.
	d.failure.Store(&refuse)
	d.handles = newHandles(o.OpenFiles, func(n uint32) (vfs.File, error) { return d.fs.Open(d.segmentPath(n)) })
	var err error
	o.Logger = slog.New(slog.DiscardHandler) // discards the Pebble messages
	d.opaqueIndex, err = openEngine(o, d.indexDir(), true, func(op string, err error) error {
		return fmt.Errorf("blob: snapshot: %s: %w", op, err)
	})
	if err != nil {
		return nil, fmt.Errorf("blob: open snapshot in %s: %w", o.Dir, err)
	}
	return d, nil
}
