package imagecache

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/diskspace"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/hostfs"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/vm"
	"github.com/aureole-cloud/aureole/hypervisor"
)

// A warm image is the directory warm/IMAGE/REQUEST, with the files of a VM that has booted up to the point where it
// needs a network interface. They never change. The state is written last.
const (
	warmDisk   = "disk.qcow2"
	warmMemory = "memory"
	warmState  = "state"
)

// The protocol between host and guest; see docs/reference/ec2-launch.md.
const (
	warmAsset = "aureole-warm"
	warmLine  = "aureole-warm: waiting"
	warmLimit = 5 * time.Minute
)

// pollEvery is the interval at which the console of a booting image is read.
const pollEvery = 500 * time.Millisecond

var errNotWaiting = errs.New(errs.Invalid, "", "The guest did not write %q to its console within %v", warmLine,
	warmLimit)

func (s *Store) warmDirOf(img *records.Image) string {
	return filepath.Join(s.cfg.Dir.Warm(), img.ID, strconv.FormatInt(img.FastLaunch.RequestedAt, 10))
}

func (s *Store) listWarm() (images []string, err error) {
	entries, err := os.ReadDir(s.cfg.Dir.Warm())
	for _, e := range entries {
		if hostfs.IsImageID(e.Name()) {
			images = append(images, e.Name())
		}
	}
	return images, err
}

func (s *Store) isWarm(img *records.Image) bool {
	return hostfs.Exists(filepath.Join(s.warmDirOf(img), warmState))
}

func (s *Store) removeWarm(ctx context.Context, id string) error {
	s.verified.Delete(id)
	return errors.Join(vm.Remove(ctx, s.cfg.Hypervisor, id), os.RemoveAll(filepath.Join(s.cfg.Dir.Warm(), id)))
}

func (s *Store) warm(ctx context.Context, img *records.Image, root *records.Volume) error {
	ctx = controller.ForAccount(ctx, img.Account)
	return s.warming.Do(ctx, func() error {
		return s.cfg.Disk.Guard(ctx, diskspace.Bulk, func(ctx context.Context) error {
			return s.bootAndSave(ctx, img, root)
		})
	})
}

// bootAndSave boots an image without a network and saves the VM, which has the name of the image.
func (s *Store) bootAndSave(ctx context.Context, img *records.Image, root *records.Volume) error {
	spec, err := s.makeWarmFiles(ctx, img, root)
	if err != nil {
		return err
	}
	if err := s.cfg.Hypervisor.Define(ctx, spec); err != nil {
		return err
	}
	if err := s.cfg.Hypervisor.Start(ctx, img.ID); err != nil {
		return err
	}
	if err := s.cfg.Hypervisor.Resume(ctx, img.ID); err != nil {
		return err
	}
	if err := s.awaitWarm(ctx, img, spec.ConsoleLog); err != nil {
		return err
	}
	path := filepath.Join(s.warmDirOf(img), warmState)
	f, err := os.OpenFile(path+hostfs.Partial, os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	err = errors.Join(vm.SaveState(ctx, s.cfg.Hypervisor, img.ID, f), f.Close(),
		vm.Remove(ctx, s.cfg.Hypervisor, img.ID),
		hostfs.Sync(spec.MemoryFile), hostfs.Sync(spec.Disks[0].Path),
		s.sealWarm(ctx, img.ID, s.warmDirOf(img)))
	if err != nil {
		return err
	}
	return hostfs.RenameDurably(path+hostfs.Partial, path)
}

// warmInstance returns the instance whose VM is booted to warm an image.
func warmInstance(img *records.Image) *records.Instance {
	f := img.FastLaunch
	return &records.Instance{
		ID: img.ID, Type: f.Type, VCPUs: f.VCPUs, MemoryMiB: f.MemoryMiB, Architecture: img.Architecture,
	}
}

func (s *Store) makeWarmFiles(ctx context.Context, img *records.Image, root *records.Volume) (*hypervisor.Spec, error) {
	dir, spec := s.warmDirOf(img), vm.NewSpec(warmInstance(img), s.cfg.CPUOf)
	spec.Identity.Asset, spec.MemoryFile, spec.ConsoleLog = warmAsset, filepath.Join(dir, warmMemory),
		filepath.Join(dir, "console.log")
	backing, err := s.Backing(ctx, root)
	if err != nil {
		return nil, err
	}
	spec.Disks = []hypervisor.Disk{{Serial: "warm", Path: filepath.Join(dir, warmDisk), Format: hypervisor.QCOW2,
		Backing: backing}}
	if err := os.MkdirAll(dir, 0o711); err != nil {
		return spec, err
	}
	if err := s.cfg.Hypervisor.Prepare(ctx, dir); err != nil {
		return spec, err
	}
	if err := s.SetBoot(ctx, &img.Source, spec); err != nil {
		return spec, err
	}
	if err := s.cfg.Creator.Create(ctx, &spec.Disks[0], root.SizeGiB, nil); err != nil {
		return spec, err
	}
	if err := os.WriteFile(spec.MemoryFile, nil, 0o600); err != nil {
		return spec, err
	}
	return spec, os.Truncate(spec.MemoryFile, spec.Memory)
}

// awaitWarm waits until the guest indicates that it may be saved.
func (s *Store) awaitWarm(ctx context.Context, img *records.Image, console string) error {
	for end := time.Now().Add(warmLimit); time.Now().Before(end) && controller.Sleep(ctx, pollEvery); {
		output, err := hypervisor.TailConsole(console, compute.MaxConsole)
		if err != nil || bytes.Contains(output, []byte(warmLine)) {
			return err
		}
		if now, _, err := s.cfg.Images.WarmImage(ctx, img.ID); err == nil &&
			(now == nil || now.FastLaunch.RequestedAt != img.FastLaunch.RequestedAt) {
			return errors.New("the request was withdrawn")
		}
	}
	return errNotWaiting
}

// CopyWarmDisk copies the disk of a warm image to the root volume of an instance that has never run. It returns the
// directory of the warm image, or "" if no warm image fits the instance. The caller holds the root volume's lock.
func (s *Store) CopyWarmDisk(
	ctx context.Context, i *records.Instance, pathOf func(*records.Volume) string,
) (string, error) {
	img, root, err := s.cfg.Images.WarmImage(ctx, i.Image)
	// Saved state fits only a VM with the same memory and CPU configuration.
	if err != nil || img == nil || img.FastLaunch.MemoryMiB != i.MemoryMiB || !i.CPU.IsZero() || i.Nested ||
		s.cfg.CPUOf(i) != s.cfg.CPUOf(warmInstance(img)) {
		return "", err
	}
	// Clones share a memory layout, so the owner of one would know the kernel addresses of all others.
	if img.Account != i.Account && !s.cfg.ShareWarm {
		return "", nil
	}
	dir := s.warmDirOf(img)
	v, err := s.cfg.Volumes.Volume(ctx, i.Account, i.Disks[0].Volume)
	// The copy can replace only an unencrypted, unmirrored, single-layer volume of the same size that has never moved.
	if err != nil || v.Key.Encrypted() || v.Backend() != records.BackendLocal || v.PlacementEpoch > 0 ||
		v.SizeGiB != root.SizeGiB ||
		v.Layer > 0 || !hostfs.Exists(filepath.Join(dir, warmState)) {
		return "", err
	}
	if err := s.verifyWarm(ctx, i.Image, dir); ctx.Err() != nil {
		return "", ctx.Err()
	} else if err != nil {
		s.log.Error("a warm image cannot be used; recreating it", "image", i.Image, "err", err)
		return "", s.warmAgain(i.Image, dir)
	}
	from, err := os.Open(filepath.Join(dir, warmDisk))
	if err != nil {
		return "", s.warmAgain(i.Image, dir)
	}
	defer from.Close()
	path := pathOf(v)
	to, err := os.OpenFile(path+hostfs.Partial, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return "", err
	}
	err = s.cfg.Disk.Copy(diskspace.Bulk, to, from)
	if err := errors.Join(err, to.Close()); err != nil {
		return "", errors.Join(err, hostfs.Remove(path+hostfs.Partial))
	}
	return dir, hostfs.RenameDurably(path+hostfs.Partial, path)
}

// RestoreWarm starts a VM, paused, from the warm image in dir.
func (s *Store) RestoreWarm(ctx context.Context, spec hypervisor.Spec, dir string) error {
	state, err := os.Open(filepath.Join(dir, warmState))
	if err != nil {
		return err
	}
	defer state.Close()
	spec.MemoryFile = filepath.Join(dir, warmMemory)
	if err = vm.RestoreState(ctx, s.cfg.Hypervisor, &spec, state); errors.Is(err, hypervisor.ErrInvalid) {
		return errors.Join(err, s.warmAgain(filepath.Base(filepath.Dir(dir)), dir))
	}
	return err
}

// warmAgain discards a warm image that is corrupt or that a newer emulator cannot load, so that it is rebuilt.
func (s *Store) warmAgain(id, dir string) error {
	defer s.cfg.Discarded(ImageID(id))
	return hostfs.Remove(filepath.Join(dir, warmState))
}
