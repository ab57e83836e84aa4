package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/aureole-cloud/aureole/cmd/internal/datadir"
	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/repair"
	"github.com/aureole-cloud/aureole/storage/ring"
)

// autoReplicas is the number of replicas for --replicas 0. If the ring has fewer devices, it makes fewer copies.
const autoReplicas = 3

// clusterOverload is so high that the ring keeps copies apart whatever the weights are.
const clusterOverload = 1e6

// openDevices opens the ring and its devices, which it makes on the first start. It also applies the settings: new --data
// folders become devices, and moved ones are recognized.
func (s *Server) openDevices(ctx context.Context) (err error) {
	rc := ring.DefaultConfig()
	rc.Replicas = autoReplicas
	if s.cfg.Replicas > 0 {
		rc.Replicas = s.cfg.Replicas
	}
	var first []ring.Device
	for _, path := range s.deviceFolders() {
		// Check the folder first: an unusable one would stay in the ring.
		if err := datadir.PrepareDevice(path); err != nil {
			return fmt.Errorf("data: %w", err)
		}
		first = append(first, s.newDevice(path, "", 0))
	}
	pool := blobpool.DefaultConfig()
	pool.Logger = s.log.With("part", "blobs")
	s.manager, err = repair.OpenManager(ctx, repair.ManagerConfig{
		Store: s.store, Pool: pool, Ring: rc, Devices: first, OpenDevice: s.openDevice, Remote: s.remoteDevice,
		Logger: s.log.With("part", "ring"),
	})
	if err != nil {
		return err
	}
	s.onClose("devices", s.manager.Close)
	s.serveDevices()
	if err := errors.Join(s.prepareRing(ctx), s.matchFolders(ctx)); err != nil {
		return err
	}
	if n := s.cfg.Replicas; n > 0 && n != s.manager.Ring().Replicas() {
		if _, err := s.manager.Change(ctx, func(b *ring.Builder) error { return b.SetReplicas(n) }); err != nil {
			return fmt.Errorf("replicas: %w", err)
		}
	}
	for _, full := range s.fullDevices() {
		s.log.Warn(full)
	}
	for _, d := range s.manager.Ring().All() {
		if shared := s.sharedDisk(d.Hint); shared != "" && d.Node == s.dir.ID() {
			s.log.Warn(shared)
		}
	}
	return s.checkQuorum()
}

// prepareRing is for the first start of a member that has joined. From then on, copies are kept on different machines even if
// these differ in size. Devices that an interrupted first start has added get their weight.
func (s *Server) prepareRing(ctx context.Context) error {
	if !s.member.joined || s.member.computeOnly || s.dir.Started() {
		return nil
	}
	rg := s.manager.Ring()
	if rg.Overload() == clusterOverload && s.deviceAt(s.cfg.Data[0]) == nil {
		return nil
	}
	_, err := s.manager.Change(ctx, func(b *ring.Builder) error {
		err := b.SetOverload(clusterOverload)
		for _, d := range rg.All() {
			if d.Node == s.dir.ID() && d.Weight == 0 {
				err = errors.Join(err, b.SetWeight(d.ID, datadir.SizeGiB(d.Hint)))
			}
		}
		return err
	})
	return err
}

// openDevice opens the device of a data folder. If the folder of a known device is empty, its disk is probably not
// mounted, so this is an error. A device is new only on the first start, or if its weight is 0, which is the case while
// AddDevice adds it.
func (s *Server) openDevice(ctx context.Context, d ring.Device) (_ blobpool.Device, err error) {
	defer func() { s.noteDevice(d, err) }()
	if d.Node != s.dir.ID() {
		return nil, nil
	}
	mayCreate := !s.dir.Started() || d.Weight == 0
	if err := datadir.ClaimDevice(d.Hint, s.claim(d.ID), mayCreate); err != nil {
		return nil, err
	}
	dir := datadir.DeviceDir(d.Hint)
	_, was := os.Stat(dir)
	dev, err := blobpool.OpenLocal(ctx, blob.Options{Dir: dir, Device: d.ID, OpenFiles: s.limits.deviceFiles, Logger: s.log.With("part", "blob")})
	if err != nil && mayCreate && errors.Is(was, fs.ErrNotExist) {
		// The device could not be made. Leave the folder as it was, for another try.
		err = errors.Join(err, os.RemoveAll(dir), datadir.UnclaimDevice(d.Hint))
	}
	return dev, err
}

func (s *Server) claim(id blobref.DeviceID) datadir.Device {
	return datadir.Device{Region: s.dir.ID(), ID: uint16(id)}
}

// newDevice describes the device of a data folder on this machine.
func (s *Server) newDevice(path, zone string, weight float64) ring.Device {
	if weight == 0 {
		weight = datadir.SizeGiB(path)
	}
	return ring.Device{Node: s.dir.ID(), Zone: cmp.Or(zone, s.cfg.MemberZone), Name: filepath.Base(path), Hint: path, Weight: weight}
}

// matchFolders checks that every --data folder is a device. It adds new ones and updates the paths of moved ones. Devices
// that were added to the running server need no --data, because the ring knows their folders.
func (s *Server) matchFolders(ctx context.Context) error {
	for _, path := range s.deviceFolders() {
		if s.deviceAt(path) != nil {
			continue
		}
		have, err := datadir.ReadDevice(path)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			id, _, err := s.manager.AddDevice(ctx, s.newDevice(path, "", 0))
			if err != nil {
				return fmt.Errorf("data: %w", err)
			}
			s.log.Info("new device", "device", id, "path", path)
			continue
		case err != nil:
			return err
		}
		id := blobref.DeviceID(have.ID)
		if _, ok := s.manager.Ring().Device(id); !ok || have.Region != s.dir.ID() {
			return fmt.Errorf("data: %s: %w: it holds a device that this server does not have", path, datadir.ErrForeign)
		}
		s.log.Info("device moved", "device", id, "path", path)
		if _, err := s.manager.Change(ctx, func(b *ring.Builder) error { return b.SetHint(id, path) }); err != nil {
			return fmt.Errorf("data: %s: %w", path, err)
		}
		if err := s.manager.Reopen(ctx, id); err != nil {
			return fmt.Errorf("data: %s: %w", path, err)
		}
	}
	return nil
}

func (s *Server) deviceAt(path string) *ring.Device {
	for _, d := range s.manager.Ring().All() {
		if d.Node == s.dir.ID() && d.Hint == path {
			return &d
		}
	}
	return nil
}

// sharedDisk returns a warning if the device at path is on the same file system as one with a lower number, or "".
func (s *Server) sharedDisk(path string) string {
	for _, d := range s.manager.Ring().All() {
		if d.Node != s.dir.ID() {
			continue
		}
		if d.Hint == path {
			return ""
		}
		if datadir.SameFileSystem(d.Hint, path) {
			return fmt.Sprintf("%s and %s are on one file system: copies on both are lost together when its disk fails", path, d.Hint)
		}
	}
	return ""
}

// checkQuorum returns an error if too few devices are open to make writes durable; an operator must then check the missing
// ones. If there are enough, the server starts, and devices that stay missing are marked as failed after some time.
func (s *Server) checkQuorum() error {
	if up, need := s.devicesUp(); up < need && s.store.Alone() { // other members may be starting too
		err := fmt.Errorf("only %d of %d devices could be opened and %d are needed", up, len(s.manager.Ring().All()), need)
		s.deviceErrors.Range(func(_, why any) bool {
			err = fmt.Errorf("%w; %w", err, why.(error))
			return true
		})
		ways := "give an empty folder on another disk by a further --data"
		if up > 0 {
			ways += fmt.Sprintf(", or keep fewer copies by --replicas %d", 2*up-1) // of which up are a majority
		}
		return fmt.Errorf("%w; to start without what is missing, %s", err, ways)
	}
	return nil
}

// devicesUp returns the number of devices that accept writes, and the number that a write needs.
func (s *Server) devicesUp() (up, need int) {
	for _, u := range s.manager.Pool().Usage() {
		if u.Attached && u.Health != blobpool.Broken && u.Device.State != ring.Failed {
			up++
		}
	}
	return up, s.manager.Ring().Quorum()
}

// fullDevices returns a message for each device that accepts no more bodies because it is full.
func (s *Server) fullDevices() []string {
	var full []string
	for _, u := range s.manager.Pool().Usage() {
		if u.Attached && u.Blob.Total > 0 && u.Blob.Free == 0 {
			full = append(full, fmt.Sprintf("device %d at %s is full: free space there, or add a device; %d MiB are kept back",
				u.Device.ID, u.Device.Hint, blob.DefaultReserve>>20))
		}
	}
	return full
}

// devicesAway returns a message for each device that accepts no bodies because it is missing, broken or marked as failed.
func (s *Server) devicesAway() []string {
	var away []string
	for _, u := range s.manager.Pool().Usage() {
		id, what := u.Device.ID, ""
		switch {
		case u.Device.State == ring.Failed:
			what = fmt.Sprintf("is marked failed: aureole ring activate %d takes it back, aureole ring remove %d forgets it", id, id)
		case u.Device.Node != s.dir.ID():
			continue // its member reports it
		case !u.Attached:
			what = fmt.Sprintf("is missing: mount its disk, then run aureole ring activate %d", id)
		case u.Health == blobpool.Broken:
			what = fmt.Sprintf("is broken: look at its disk, then run aureole ring activate %d", id)
		default:
			continue
		}
		away = append(away, fmt.Sprintf("device %d at %s %s", id, u.Device.Hint, what))
	}
	return away
}
