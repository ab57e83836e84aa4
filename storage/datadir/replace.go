package datadir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/pebbledb/mirrorfs"
	"github.com/aureole-cloud/aureole/storage/repair"
	"github.com/aureole-cloud/aureole/storage/ring"
)

// own returns the devices of this server.
func (ds *Devices) own() []ring.Device {
	return slices.DeleteFunc(slices.Clone(ds.Manager.Ring().All()), func(d ring.Device) bool {
		return d.Node != ds.dir.ID()
	})
}

// Reconcile opens the devices whose disks were missing or full and work now, and creates missing copies of the metadata
// store and the keys. A running server must call it every few seconds.
func (ds *Devices) Reconcile(ctx context.Context) error {
	for _, d := range ds.own() {
		// awaited holds the devices that wait for their disks. Reopen keeps the entry if the disk is still not ready.
		if _, waits := ds.awaited.Load(d.ID); waits && ds.dir.faultAt(d.Hint) == nil {
			err := ds.Manager.Reopen(ctx, d.ID)
			if _, waits = ds.awaited.Load(d.ID); err != nil && !waits {
				ds.cfg.Logger.Error("the disk is back, but its device cannot be opened", "err", err)
			}
		}
	}
	return ds.cfg.Store.reconcile(ctx, ds.own)
}

// copyStore updates the per-disk copies of the metadata store and the keys after a device change. A failure is only
// logged: the device change stays in effect, and Reconcile retries.
func (ds *Devices) copyStore(ctx context.Context) {
	if err := ds.cfg.Store.reconcile(ctx, ds.own); err != nil {
		ds.cfg.Logger.Warn("the metadata store and the keys will be replicated later", "err", err)
	}
}

// Remove removes a device like repair.Manager.RemoveDevice, and then the metadata store and the keys from its
// directory.
func (ds *Devices) Remove(ctx context.Context, id blobref.DeviceID) (repair.Forecast, error) {
	if err := ds.checkNoInstances(id); err != nil {
		return repair.Forecast{}, err
	}
	f, err := ds.Manager.RemoveDevice(ctx, id, false)
	if err == nil {
		ds.copyStore(ctx)
	}
	return f, err
}

// Replace gives the ID and the ring assignments of a lost device of this server to the empty directory at path, which
// is the device's own path if it is "". Object data is rebuilt in the background. The errors are ring.ErrNoDevice,
// ErrUnusable, ErrDeviceExists and repair.ErrRefused. After any other error, or a crash, Replace can be repeated.
func (ds *Devices) Replace(ctx context.Context, id blobref.DeviceID, path string) error {
	ds.changing.Lock()
	defer ds.changing.Unlock()
	d, ok := ds.Manager.Ring().Device(id)
	if !ok {
		return fmt.Errorf("%w: %d", ring.ErrNoDevice, id)
	} else if d.Node != ds.dir.ID() {
		return fmt.Errorf("%w: device %d belongs to another node; run the command there", ErrUnusable, id)
	}
	ds.dir.CheckDisks()
	path = filepath.Clean(cmp.Or(path, d.Hint))
	label := Device{Region: ds.dir.ID(), ID: uint16(id)}
	if other := ds.deviceAt(path); other != nil && other.ID != id {
		return fmt.Errorf("%w: %s is already device %d", ErrDeviceExists, path, other.ID)
	} else if other == nil && d.State != ring.Failed && ds.dir.faultAt(d.Hint) == nil {
		return fmt.Errorf("%w: the disk of device %d still responds; to keep the redundancy, run aureole ring add %s "+
			"and aureole ring drain %[2]d; to abandon its data, run aureole ring fail %[2]d first",
			ErrDeviceExists, id, path)
	} else if slices.Equal(ds.dir.Paths(), []string{path}) {
		return fmt.Errorf("%w: no other disk has the metadata store and the keys; restore a backup", ErrUnusable)
	}
	if _, err := mirrorfs.Within(func() (any, error) {
		if have, _ := readDevice(path, false); have == label && !exists(DeviceDir(path)) {
			return nil, nil // an interrupted replacement
		} else if have == label {
			return nil, fmt.Errorf("%w: %s still holds device %d; mount an empty disk there, or return the device to "+
				"service with aureole ring activate %[3]d", ErrDeviceExists, path, id)
		}
		return nil, ds.checkEmpty(path)
	}); errors.Is(err, mirrorfs.ErrHangs) {
		return fmt.Errorf("%w: %s: %w", ErrUnusable, path, err)
	} else if err != nil {
		return err
	}
	// Moving the device to another path would abandon the instance volumes at the old one.
	if err := ds.checkNoInstances(id); err != nil && path != d.Hint {
		return err
	}
	ds.awaited.Delete(id)
	if err := ClaimDevice(path, label, true); err != nil {
		return fmt.Errorf("%w: %w", ErrUnusable, err)
	}
	ds.dir.admit(path)
	ds.dir.CheckDisks()
	if _, err := ds.Manager.Change(ctx, func(b *ring.Builder) error { return b.SetHint(id, path) }); err != nil {
		return err
	}
	if err := ds.Manager.Reopen(ctx, id); err != nil {
		return err
	}
	// The new ring version makes all nodes look for replicas that are missing from the device.
	_, err := ds.Manager.Change(ctx, func(b *ring.Builder) error { return b.Activate(id) })
	ds.copyStore(ctx)
	return err
}

// ReplaceAt is like Replace for the disk that was mounted at path. It returns the device, or 0 for a directory that has
// only a copy of the metadata store.
func (ds *Devices) ReplaceAt(ctx context.Context, path string) (blobref.DeviceID, error) {
	if d := ds.deviceAt(path); d != nil {
		return d.ID, ds.Replace(ctx, d.ID, "")
	}
	if !slices.Contains(ds.cfg.Store.storeOnly, path) {
		return 0, fmt.Errorf("%w: %s is neither a device of this server nor a --store-dir", ErrUnusable, path)
	}
	ds.dir.CheckDisks()
	if _, err := mirrorfs.Within(func() (any, error) {
		if !exists(path) {
			return nil, fmt.Errorf("%s does not exist: mount its disk, then create the directory", path)
		}
		return nil, ds.dir.labelStoreDir(path)
	}); errors.Is(err, ErrUnusable) {
		return 0, err
	} else if err != nil {
		return 0, fmt.Errorf("%w: %w", ErrUnusable, err)
	}
	ds.dir.admit(path)
	return 0, ds.cfg.Store.reconcile(ctx, ds.own)
}

// NewDiskWarning returns why the new device at path may not be on the disk that the operator has meant, or "".
func (ds *Devices) NewDiskWarning(path string) string {
	mounted := func(d ring.Device) bool { return ds.dir.faultAt(d.Hint) == nil && !SameFileSystem(d.Hint, "/") }
	if SameFileSystem(path, "/") && slices.ContainsFunc(ds.own(), mounted) {
		return path + " is on the root file system, unlike other devices: check that its disk is mounted"
	}
	return ds.sharedDisk(path)
}
