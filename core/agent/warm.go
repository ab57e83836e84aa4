package agent

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/compute"
	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/hypervisor"
)

// A warm image is the folder warm/IMAGE/REQUEST, with the files of a machine that has booted up to the point where it needs a
// network card. They never change. The state is written last.
const (
	warmDisk   = "disk.qcow2"
	warmMemory = "memory"
	warmState  = "state"
)

// What host and guest agree on; see docs/ec2-launch.md.
const (
	warmAsset = "aureole-warm"
	warmLine  = "aureole-warm: waiting"
	warmLimit = 5 * time.Minute
)

var errNotWaiting = errs.New(errs.Invalid, "", "The guest did not write %q to its console within %v", warmLine, warmLimit)

// isImage reports whether a name is an image id. It guards paths, like validID.
func isImage(id string) bool { return strings.HasPrefix(id, "ami-") && !strings.ContainsAny(id, "/.") }

func (a *Agent) warmDir() string { return filepath.Join(a.cfg.Folder, "warm") }

func (a *Agent) warmDirOf(img *compute.Image) string {
	return filepath.Join(a.warmDir(), img.ID, strconv.FormatInt(img.FastLaunch.Asked, 10))
}

// enqueueImages calls add for the images that are warm or are to be.
func (a *Agent) enqueueImages(ctx context.Context, add func(id string)) error {
	folders, err := os.ReadDir(a.warmDir())
	if err != nil {
		return err
	}
	for _, f := range folders {
		if isImage(f.Name()) {
			add(f.Name())
		}
	}
	all, err := a.cfg.Compute.AllImages(ctx)
	for _, img := range all {
		if img.FastLaunch != nil {
			add(img.ID)
		}
	}
	return err
}

// reconcileImage warms an image, or removes what was kept of it. Instances that run keep their mapping of a removed file.
func (a *Agent) reconcileImage(ctx context.Context, id string) error {
	img, root, err := a.cfg.Compute.WarmImage(ctx, id)
	if err != nil {
		return err
	}
	if img == nil || !exists(filepath.Join(a.warmDirOf(img), warmState)) {
		a.verified.Delete(id)
		if err := cmp.Or(a.removeMachine(ctx, id), os.RemoveAll(filepath.Join(a.warmDir(), id))); err != nil || img == nil {
			return err
		}
		if err := a.warm(ctx, img, root); ctx.Err() != nil || errors.Is(err, hypervisor.ErrUnavailable) {
			return err
		} else if err != nil {
			a.log.Warn("an image was not warmed", "image", id, "err", err)
			return a.cfg.Compute.ImageWarmed(ctx, img, userMessage(err)) // which causes another call
		}
	}
	if img.FastLaunch.State == compute.FastEnabled {
		return nil
	}
	return a.cfg.Compute.ImageWarmed(ctx, img, "")
}

func (a *Agent) removeMachine(ctx context.Context, name string) error {
	return cmp.Or(a.hv.Destroy(ctx, name), a.hv.Undefine(ctx, name))
}

// warm boots an image without a network and saves the machine, which has the name of the image.
func (a *Agent) warm(ctx context.Context, img *compute.Image, root *compute.Volume) error {
	if !a.cfg.Disks {
		return errs.New(errs.Invalid, "", "Test instances have no guests")
	}
	if err := a.warming.Acquire(ctx, 1); err != nil {
		return err
	}
	defer a.warming.Release(1)
	spec, err := a.makeWarmFiles(ctx, img, root)
	if err != nil {
		return err
	}
	if err := cmp.Or(a.hv.Define(ctx, spec), a.hv.Start(ctx, img.ID), a.hv.Resume(ctx, img.ID)); err != nil {
		return err
	}
	if err := a.awaitWarm(ctx, img, spec.ConsoleLog); err != nil {
		return err
	}
	path := filepath.Join(a.warmDirOf(img), warmState)
	f, err := os.OpenFile(path+half, os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	err = cmp.Or(a.saveState(ctx, img.ID, f), f.Close(), a.removeMachine(ctx, img.ID), syncPath(spec.MemoryFile), syncPath(spec.Disks[0].Path),
		a.sealWarm(ctx, img.ID, a.warmDirOf(img)))
	if err != nil {
		return err
	}
	return renameDurably(path+half, path)
}

func (a *Agent) makeWarmFiles(ctx context.Context, img *compute.Image, root *compute.Volume) (*hypervisor.Spec, error) {
	f, dir := img.FastLaunch, a.warmDirOf(img)
	spec := newSpec(&compute.Instance{ID: img.ID, Type: f.Type, VCPUs: f.VCPUs, MemoryMiB: f.MemoryMiB, Architecture: img.Architecture})
	spec.Identity.Asset, spec.MemoryFile, spec.ConsoleLog = warmAsset, filepath.Join(dir, warmMemory), filepath.Join(dir, "console.log")
	backing, err := a.backingOf(ctx, root)
	if err != nil {
		return nil, err
	}
	spec.Disks = []hypervisor.Disk{{Serial: "warm", Path: filepath.Join(dir, warmDisk), Format: hypervisor.QCOW2, Backing: backing}}
	return spec, cmp.Or(os.MkdirAll(dir, 0o711), a.hv.Prepare(ctx, dir), a.setBoot(ctx, &img.Source, spec), a.createFile(ctx, &spec.Disks[0], root.SizeGiB, nil),
		os.WriteFile(spec.MemoryFile, nil, 0o600), os.Truncate(spec.MemoryFile, spec.Memory))
}

// awaitWarm waits until the guest says that it may be saved.
func (a *Agent) awaitWarm(ctx context.Context, img *compute.Image, console string) error {
	for end := time.Now().Add(warmLimit); time.Now().Before(end) && sleep(ctx, lookEvery); {
		said, err := hypervisor.TailConsole(console, compute.MaxConsole)
		if err != nil || bytes.Contains(said, []byte(warmLine)) {
			return err
		}
		if now, _, err := a.cfg.Compute.WarmImage(ctx, img.ID); err == nil && (now == nil || now.FastLaunch.Asked != img.FastLaunch.Asked) {
			return errors.New("the request was withdrawn")
		}
	}
	return errNotWaiting
}

// copyWarmDisk gives a new instance the disk of its warm image, and returns the folder of that. It returns "" if there is none
// that fits. The caller has the lock of the root volume.
func (a *Agent) copyWarmDisk(ctx context.Context, i *compute.Instance) (string, error) {
	if i.Ran || exists(a.consolePath(i.ID)) || len(i.Disks) != 1 || len(a.cfg.Network.InterfacesOf(i.ID)) != 1 {
		return "", nil
	}
	img, root, err := a.cfg.Compute.WarmImage(ctx, i.Image)
	if err != nil || img == nil || img.FastLaunch.VCPUs != i.VCPUs || img.FastLaunch.MemoryMiB != i.MemoryMiB {
		return "", err
	}
	dir := a.warmDirOf(img)
	v, err := a.cfg.Compute.Volume(ctx, i.Account, i.Disks[0].Volume)
	if err != nil || v.Key.Encrypted() || v.Mirrored || v.Turn > 0 || v.SizeGiB != root.SizeGiB || v.Layer > 0 || !exists(filepath.Join(dir, warmState)) {
		return "", err
	}
	if err := a.verifyWarm(ctx, i.Image, dir); ctx.Err() != nil {
		return "", ctx.Err()
	} else if err != nil {
		a.log.Error("a warm image cannot be used and is made again", "image", i.Image, "err", err)
		return "", a.warmAgain(i.Image, dir)
	}
	from, err := os.Open(filepath.Join(dir, warmDisk))
	if err != nil {
		return "", a.warmAgain(i.Image, dir)
	}
	defer from.Close()
	path := a.layerPath(v, 0)
	to, err := os.OpenFile(path+half, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return "", err
	}
	_, err = io.Copy(to, from)
	if err := errors.Join(err, to.Close()); err != nil {
		return "", errors.Join(err, removeFile(path+half))
	}
	return dir, renameDurably(path+half, path)
}

func (a *Agent) restoreWarm(ctx context.Context, spec hypervisor.Spec, dir string) error {
	state, err := os.Open(filepath.Join(dir, warmState))
	if err != nil {
		return err
	}
	defer state.Close()
	spec.MemoryFile = filepath.Join(dir, warmMemory)
	if err = a.restoreState(ctx, &spec, state); errors.Is(err, hypervisor.ErrInvalid) {
		return errors.Join(err, a.warmAgain(filepath.Base(filepath.Dir(dir)), dir))
	}
	return err
}

// warmAgain gives up a warm image that is damaged, or that a new emulator cannot load.
func (a *Agent) warmAgain(id, dir string) error {
	defer a.queue.add(id)
	return removeFile(filepath.Join(dir, warmState))
}
