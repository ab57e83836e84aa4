package datadir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math/bits"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/lock"
	"github.com/aureole-cloud/aureole/storage/repair"
	"github.com/aureole-cloud/aureole/storage/ring"
)

// DefaultReplicas is the number of replicas of a blob unless the operator chooses another. A ring with fewer devices
// keeps fewer replicas.
const DefaultReplicas = 3

// ClusterOverload is the ring's overload factor in a cluster: how far a device may exceed its weighted share. It is so
// high that replicas stay on different nodes regardless of weights.
const ClusterOverload = 1e6

// Reasons why a directory cannot become a device.
var (
	ErrUnusable     = errors.New("the directory cannot be used")
	ErrDeviceExists = errors.New("the directory holds a device")
)

// DevicesConfig describes how to open the devices of a server.
type DevicesConfig struct {
	Store      *Store
	DataDirs   []string      // directories that must be devices; none on a compute-only node
	Replicas   int           // 0 keeps the number that the ring has, or DefaultReplicas for a new ring
	Coding     string        // for a new ring; see ring.ParseCoding. Empty is "auto", or "off" if Replicas is set.
	Partitions int           // for a new ring: a power of two, or 0 for the default
	Zone       string        // failure domain of new devices
	Joined     bool          // the server has joined a cluster that another server founded
	OpenFiles  int           // per device
	MaxUploads int           // limit on concurrent uploads, and also on concurrent fragment writes
	Timeout    time.Duration // timeout of a call to a disk
	Logger     *slog.Logger

	MaxIndexCache int64 // per device; see blob.Options

	// Remote returns the device of another node, or nil for a device of this node.
	Remote func(ring.Device) blobpool.Remote
}

// Devices connects the ring with the data directories of this server.
type Devices struct {
	Manager *repair.Manager

	dir        *Dir
	cfg        DevicesConfig
	openErrors sync.Map   // by device id, why the device could not be opened
	awaited    sync.Map   // IDs of devices to open once their disks work again
	changing   lock.Mutex // serializes Add and Replace

	// labeled maps each device to the directories where its label (aureole-device.json) was found at startup. It is
	// cleared once the ring has those paths.
	labeled map[blobref.DeviceID][]string
}

// OpenDevices opens the ring and its devices, which it creates on the first start. The caller must then call
// ApplyConfig, and finally Close.
func OpenDevices(ctx context.Context, dir *Dir, cfg DevicesConfig) (_ *Devices, err error) {
	ds := &Devices{dir: dir, cfg: cfg, labeled: make(map[blobref.DeviceID][]string)}
	for _, k := range dir.all() {
		id := blobref.DeviceID(k.label.ID)
		if k.label.Region == dir.ID() {
			ds.labeled[id] = append(ds.labeled[id], k.path)
		}
	}
	// Store directories are devices too, unless they are reserved for the metadata store.
	ds.cfg.DataDirs = slices.DeleteFunc(slices.Concat(cfg.DataDirs, cfg.Store.cfg.StoreDirs), func(path string) bool {
		return slices.Contains(cfg.Store.storeOnly, path)
	})
	c := repair.ManagerConfig{
		Store: cfg.Store.KV, Pool: blobpool.DefaultConfig(), Ring: ring.DefaultConfig(), OpenDevice: ds.openDevice,
		FreeBytes: ds.freeBytes, Remote: cfg.Remote, Logger: cfg.Logger.With("part", "ring"),
	}
	c.Ring.Replicas, c.Pool.Logger = cmp.Or(cfg.Replicas, DefaultReplicas), cfg.Logger.With("part", "blobs")
	c.Pool.MaxFragments = cfg.MaxUploads
	if cfg.Partitions > 0 {
		c.Ring.Power = bits.Len(uint(cfg.Partitions)) - 1
	}
	c.Ring.Coding.On = cfg.Replicas == 0
	if cfg.Coding != "" {
		if c.Ring.Coding, err = ring.ParseCoding(cfg.Coding); err != nil {
			return nil, err
		}
	}
	for _, path := range ds.cfg.DataDirs {
		// After the first start, a failed disk does not prevent startup.
		if dir.Started() && dir.faultAt(path) != nil {
			continue
		}
		// Check the directory first: an unusable one would stay in the ring.
		if err := PrepareDevice(path); err != nil {
			return nil, fmt.Errorf("data: %w", err)
		}
		c.Devices = append(c.Devices, ds.describe(path, "", 0))
	}
	if ds.Manager, err = repair.OpenManager(ctx, c); err != nil {
		return nil, err
	}
	return ds, nil
}

// Close closes the ring and the devices.
func (ds *Devices) Close() error { return ds.Manager.Close() }

// ApplyConfig makes the ring match the configuration: new data directories become devices, moved ones are recognized,
// and the number of replicas is set. On a single server it fails if too few devices are open for a write.
func (ds *Devices) ApplyConfig(ctx context.Context) error {
	if err := errors.Join(ds.prepareRing(ctx), ds.updateDevicePaths(ctx), ds.matchDirs(ctx)); err != nil {
		return err
	}
	if n := ds.cfg.Replicas; n > 0 && n != ds.Manager.Ring().Replicas() {
		if _, err := ds.Manager.Request(ctx, func(b *ring.Builder) error { return b.SetReplicas(n) }); err != nil {
			return fmt.Errorf("replicas: %w", err)
		}
	}
	if have := ds.Manager.Ring().Coding().String(); ds.cfg.Coding != "" && ds.cfg.Coding != have {
		// A restart with an old setting must not convert all data.
		ds.cfg.Logger.Warn("--erasure-code applies only to a new region; to convert this one, run: aureole ring code "+
			ds.cfg.Coding, "code", have)
	}
	if have := ds.Manager.Ring().MainPartitions(); ds.cfg.Partitions > 0 && ds.cfg.Partitions != have {
		ds.cfg.Logger.Warn("--partitions applies only to a new region, and is ignored", "partitions", have)
	}
	for _, full := range ds.full() {
		ds.cfg.Logger.Warn(full)
	}
	for _, d := range ds.own() {
		if shared := ds.sharedDisk(d.Hint); shared != "" {
			ds.cfg.Logger.Warn(shared)
		}
	}
	if err := ds.checkQuorum(); err != nil {
		return err
	}
	ds.copyStore(ctx)
	return nil
}

// Candidate returns the device that a directory would become, without changing anything. A weight of 0 means the size
// of the file system. It returns ErrUnusable or ErrDeviceExists if the directory cannot become a device.
func (ds *Devices) Candidate(path, zone string, weight float64) (d ring.Device, err error) {
	if weight < 0 {
		return d, fmt.Errorf("%w: the weight %g is negative", ErrUnusable, weight)
	}
	if have := ds.deviceAt(path); have != nil {
		return d, fmt.Errorf("%w: %s is already device %d; for a new disk there, run aureole ring replace %[3]d",
			ErrDeviceExists, path, have.ID)
	}
	if err := ds.checkEmpty(path); err != nil {
		return d, err
	}
	return ds.describe(path, zone, weight), nil
}

// checkEmpty returns ErrUnusable or ErrDeviceExists if a directory cannot become a device.
func (ds *Devices) checkEmpty(path string) error {
	if !filepath.IsAbs(path) {
		return fmt.Errorf("%w: %q is not absolute", ErrUnusable, path)
	}
	if slices.Contains(ds.cfg.Store.storeOnly, path) {
		return fmt.Errorf("%w: %s is reserved for the metadata store", ErrUnusable, path)
	}
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		// If its disk is not mounted, a directory created here would be on another disk.
		return fmt.Errorf("%w: %s does not exist: mount its disk, then create the directory", ErrUnusable, path)
	}
	have, err := ReadDevice(path)
	if err == nil {
		return fmt.Errorf("%w: %s holds device %d of a server; give an empty directory", ErrDeviceExists, path, have.ID)
	} else if errors.Is(err, fs.ErrNotExist) {
		err = checkNew(path)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrUnusable, err)
	}
	return nil
}

// Add makes a directory a device of the running server. The arguments and errors are those of Candidate, and
// repair.ErrRefused.
func (ds *Devices) Add(
	ctx context.Context, path, zone string, weight float64,
) (id blobref.DeviceID, f repair.Forecast, err error) {
	ds.changing.Lock()
	defer ds.changing.Unlock()
	path = filepath.Clean(path)
	d, err := ds.Candidate(path, zone, weight)
	if err != nil {
		return 0, f, err
	}
	if err := PrepareDevice(path); err != nil {
		return 0, f, fmt.Errorf("%w: %w", ErrUnusable, err)
	}
	id, f, err = ds.Manager.AddDevice(ctx, d)
	ds.dir.CheckDisks() // Reconcile may have seen the directory before its label
	ds.copyStore(ctx)
	return id, f, err
}

// prepareRing updates the ring at the first start of a node that has joined. From then on, replicas are kept on
// different nodes even if these differ in size. Devices that an interrupted first start has added get their weight.
func (ds *Devices) prepareRing(ctx context.Context) error {
	if !ds.cfg.Joined || len(ds.cfg.DataDirs) == 0 || ds.dir.Started() {
		return nil
	}
	rg := ds.Manager.Ring()
	// The overload is already set, and no interrupted start has left devices in the ring.
	if rg.Overload() == ClusterOverload && ds.deviceAt(ds.cfg.DataDirs[0]) == nil {
		return nil
	}
	_, err := ds.Manager.Request(ctx, func(b *ring.Builder) error {
		err := b.SetOverload(ClusterOverload)
		for _, d := range rg.All() {
			if d.Node == ds.dir.ID() && d.Weight == 0 {
				err = errors.Join(err, b.SetWeight(d.ID, SizeGiB(d.Hint)))
			}
		}
		return err
	})
	return err
}

// openDevice opens the device of a data directory. If the directory of a known device is empty, its disk is probably
// not mounted, so this is an error. A device is new only on the first start, or if its weight is 0, which is the case
// while AddDevice adds it.
func (ds *Devices) openDevice(ctx context.Context, d ring.Device) (_ blobpool.Device, err error) {
	defer func() {
		if err != nil {
			ds.openErrors.Store(d.ID, fmt.Errorf("device %d at %s: %w", d.ID, d.Hint, err))
		} else {
			ds.openErrors.Delete(d.ID)
		}
	}()
	// Another node's device is reached through cfg.Remote instead.
	if d.Node != ds.dir.ID() {
		return nil, nil
	}
	mayCreate := !ds.dir.Started() || d.Weight == 0
	// The ring stores a device's directory path in Hint.
	d.Hint = ds.pathOf(d)
	ds.awaited.Delete(d.ID)
	// labeled is nil once startup has finished.
	if ds.labeled == nil && ds.dir.faultAt(d.Hint) != nil {
		ds.dir.CheckDisks() // the operator may just have mounted the disk
	}
	if err := ds.dir.faultAt(d.Hint); err != nil && !(mayCreate && errors.Is(err, ErrDeviceMissing)) {
		ds.awaited.Store(d.ID, nil)
		return nil, err
	}
	if err := ClaimDevice(d.Hint, Device{Region: ds.dir.ID(), ID: uint16(d.ID)}, mayCreate); err != nil {
		return nil, err
	}
	dir := DeviceDir(d.Hint)
	// was is fs.ErrNotExist if OpenLocal is about to create the directory.
	_, was := os.Stat(dir)
	dev, err := blobpool.OpenLocal(ctx, blob.Options{
		Dir: dir, Device: d.ID, OpenFiles: ds.cfg.OpenFiles, Logger: ds.cfg.Logger.With("part", "blob"),
		Timeout: ds.cfg.Timeout, MaxIndexCache: ds.cfg.MaxIndexCache,
	})
	if err != nil && !errors.Is(err, blob.ErrHung) && mayCreate && errors.Is(was, fs.ErrNotExist) {
		// The device could not be created. Leave the directory as it was, for another try.
		err = errors.Join(err, os.RemoveAll(dir), UnclaimDevice(d.Hint))
	}
	// An existing device that is too full to open is retried later.
	if !mayCreate && (errors.Is(err, blob.ErrNoSpace) || errors.Is(err, syscall.ENOSPC)) {
		ds.awaited.Store(d.ID, nil)
	}
	return dev, err
}

// describe returns the ring's description of the device in a data directory of this node.
func (ds *Devices) describe(path, zone string, weight float64) ring.Device {
	if weight == 0 {
		weight = SizeGiB(path)
	}
	return ring.Device{
		Node: ds.dir.ID(), Zone: cmp.Or(zone, ds.cfg.Zone), Name: filepath.Base(path), Hint: path, Weight: weight,
	}
}

// pathOf returns the directory that has the label of a device, or else the path that the ring knows.
func (ds *Devices) pathOf(d ring.Device) string {
	if paths := ds.labeled[d.ID]; len(paths) > 0 && !slices.Contains(paths, d.Hint) {
		return paths[0]
	}
	return d.Hint
}

// updateDevicePaths updates the ring's paths for devices that have moved. A missing device whose path another has taken
// gets a path that has become free, which is where its disk is likely to be.
func (ds *Devices) updateDevicePaths(ctx context.Context) error {
	moved, taken := make(map[blobref.DeviceID]string), make(map[string]bool)
	var free []string
	for _, d := range ds.own() {
		if path := ds.pathOf(d); path != d.Hint {
			moved[d.ID], taken[path], free = path, true, append(free, d.Hint)
			ds.cfg.Logger.Info("device moved", "device", d.ID, "path", path)
		}
	}
	free = slices.DeleteFunc(free, func(path string) bool { return taken[path] })
	for _, d := range ds.own() {
		if moved[d.ID] == "" && taken[d.Hint] && len(free) > 0 {
			moved[d.ID], free = free[0], free[1:]
			ds.awaited.Store(d.ID, nil)
		}
	}
	ds.labeled = nil
	if len(moved) == 0 {
		return nil
	}
	_, err := ds.Manager.Change(ctx, func(b *ring.Builder) (err error) {
		for id, path := range moved {
			err = errors.Join(err, b.SetHint(id, path))
		}
		return err
	})
	return err
}

// matchDirs adds new --data directories as devices. Devices that were added to the running server need no --data,
// because the ring knows their directories.
func (ds *Devices) matchDirs(ctx context.Context) error {
	var added []ring.Device
	for _, path := range ds.cfg.DataDirs {
		if ds.deviceAt(path) != nil {
			continue
		}
		if err := ds.dir.faultAt(path); err != nil {
			ds.cfg.Logger.Error("a --data directory is not a device, and is not used", "data", path, "err", err)
			continue
		}
		if _, err := ReadDevice(path); err == nil {
			return fmt.Errorf("data: %s: %w: it holds a device that this server does not have; if the device was "+
				"removed, remove it from --data", path, ErrForeign)
		}
		if err := PrepareDevice(path); err != nil {
			return fmt.Errorf("data: %w", err)
		}
		added = append(added, ds.describe(path, "", 0))
	}
	if len(added) == 0 {
		return nil
	}
	_, f, err := ds.Manager.AddDevice(ctx, added...)
	if errors.Is(err, repair.ErrRefused) && ds.cfg.Joined && !ds.dir.Started() {
		return fmt.Errorf("join: %w. This node stays admitted: start it again, or run aureole cluster remove --force "+
			"for it", err)
	} else if err != nil {
		return fmt.Errorf("data: %w", err)
	}
	for _, d := range added {
		ds.cfg.Logger.Info("new device", "path", d.Hint, "bytesToMove", f.Bytes)
	}
	return nil
}

// freeBytes implements repair.ManagerConfig.FreeBytes. If the device's file system cannot be examined, as for a planned
// node, its weight is taken as its size in GiB.
func (ds *Devices) freeBytes(d ring.Device) int64 {
	var st syscall.Statfs_t
	if d.Node != ds.dir.ID() || syscall.Statfs(d.Hint, &st) != nil {
		return int64(d.Weight * (1 << 30))
	}
	return max(1, int64(st.Bavail)*int64(st.Bsize))
}

func (ds *Devices) deviceAt(path string) *ring.Device {
	for _, d := range ds.Manager.Ring().All() {
		if d.Node == ds.dir.ID() && d.Hint == path {
			return &d
		}
	}
	return nil
}

// sharedDisk returns a warning if the device at path is on the same file system as one with a lower number, or "".
func (ds *Devices) sharedDisk(path string) string {
	for _, d := range ds.Manager.Ring().All() {
		if d.Node != ds.dir.ID() || cmp.Or(ds.dir.faultAt(d.Hint), ds.dir.faultAt(path)) != nil {
			continue
		}
		if d.Hint == path {
			return ""
		}
		if SameFileSystem(d.Hint, path) {
			return fmt.Sprintf("%s and %s are on one file system: "+
				"replicas on both are lost together when its disk fails", path, d.Hint)
		}
	}
	return ""
}

// checkQuorum returns an error if too few devices are open to make writes durable; an operator must then check the
// missing ones. If there are enough, the server starts, and devices that stay missing are marked as failed after some
// time.
func (ds *Devices) checkQuorum() error {
	if up, need := ds.writable(); up < need && ds.cfg.Store.KV.Standalone() { // other nodes may be starting too
		err := fmt.Errorf("only %d of %d devices could be opened and %d are needed", up, len(ds.Manager.Ring().All()),
			need)
		ds.openErrors.Range(func(_, why any) bool {
			err = fmt.Errorf("%w; %w", err, why.(error))
			return true
		})
		ways := "add an empty directory on another disk with an additional --data"
		if up > 0 {
			// the highest replica count for which the open devices are a majority
			ways += fmt.Sprintf(", or keep fewer replicas with --replicas %d", 2*up-1)
		}
		return fmt.Errorf("%w; to start without the missing devices, %s", err, ways)
	}
	return nil
}

// writable returns the number of devices that accept writes, and the number that a write needs.
func (ds *Devices) writable() (up, need int) {
	for _, u := range ds.Manager.Pool().Usage() {
		if u.Attached && u.Health != blobpool.Broken && u.Device.State != ring.Failed {
			up++
		}
	}
	return up, ds.Manager.Ring().Quorum()
}

// full returns a message for each device that accepts no more blobs because it is full.
func (ds *Devices) full() []string {
	var full []string
	for _, u := range ds.Manager.Pool().Usage() {
		if u.Attached && u.Blob.Full {
			full = append(full, fmt.Sprintf(
				"device %d at %s is full: free space there, or add a device; %d MiB are reserved",
				u.Device.ID, u.Device.Hint, blob.DefaultReserve>>20))
		}
	}
	return full
}
