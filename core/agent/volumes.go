package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/aureole-cloud/aureole/core/compute"
	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/hypervisor/image"
)

// errLost is the error for a volume whose files are missing.
var errLost = errs.New(errs.Invalid, "", "The host has lost the files of the volume")

// addVolume enqueues a volume. Its snapshots are stored under a key of their own, so that it can be frozen again or grow
// meanwhile.
func addVolume(add func(key string), id string) {
	add(id)
	add(id + uploadSuffix)
	add(id + copySuffix)
}

const uploadSuffix = "/upload"

// reconcileVolume makes the next change to a volume. Each report causes another call if there is more to do.
func (a *Agent) reconcileVolume(ctx context.Context, id string) error {
	v, err := a.cfg.Compute.VolumeWithWork(ctx, a.cfg.Host, id)
	switch {
	case err != nil || v == nil:
		return err
	case v.Deleting && len(v.Pending) == 0:
		if err := a.removeVolume(ctx, id); err != nil {
			return err
		}
		return a.cfg.Compute.VolumeGone(ctx, a.cfg.Host, id)
	case v.Creating:
		return a.queue.idle(id, func() error { return a.withVolume(ctx, v.Account, id, nil) })
	case v.Unfrozen() != nil:
		return a.freeze(ctx, v, false)
	case v.Modifying() && !a.cfg.Disks:
		return a.cfg.Compute.VolumeModified(ctx, v)
	case v.Modifying():
		return a.withVolume(ctx, v.Account, id, func(s *stack) error { return a.modify(ctx, s) })
	}
	return nil
}

// withVolume makes the files of a volume if it has none yet, and calls f, unless it is nil, under the volume's lock.
func (a *Agent) withVolume(ctx context.Context, account, id string, f func(*stack) error) error {
	release, err := a.locks.acquire(ctx, nil, id)
	if err != nil {
		return err
	}
	defer release()
	s, err := a.openVolume(ctx, account, id)
	if err != nil || f == nil {
		return err
	}
	return f(s)
}

// openVolume reads a volume, makes its first layer if it never had one, and reports what has changed. The caller has its
// lock.
func (a *Agent) openVolume(ctx context.Context, account, id string) (*stack, error) {
	v, err := a.ownVolume(ctx, account, id)
	if err != nil {
		return nil, err
	}
	s := &stack{Volume: v}
	if a.cfg.Disks {
		if v.Creating {
			v.Filling = v.From.Snapshot != "" && !v.Overlay && !v.MultiAttach && a.socket != ""
		}
		if s, err = a.stackOf(ctx, v); err == nil {
			err = a.makeVolume(ctx, s)
		}
		if err == nil && v.Mirrored {
			s.mirror, err = a.mirrorOf(ctx, v)
		}
	}
	switch problem := compute.Problem(err); {
	case err == nil && (v.Creating || v.Error != "" || a.cfg.Disks && !v.Made):
		err = a.cfg.Compute.VolumeMade(ctx, v, "")
	case problem != "" && v.Error == "" && (v.Creating || errors.Is(err, errLost)):
		a.log.Error("a volume cannot be used", "volume", id, "err", err)
		if v.Protected() { // the mirror takes over, and sends it back
			err = errElsewhere
		}
		err = cmp.Or(a.cfg.Compute.VolumeMade(ctx, v, problem), err)
	}
	return s, err
}

func (a *Agent) makeVolume(ctx context.Context, s *stack) error {
	d := s.disk(len(s.paths) - 1)
	path := d.Path
	switch _, err := os.Stat(path); {
	case s.lostTop():
		return errLost
	case !errors.Is(err, fs.ErrNotExist):
		return err
	case s.Made || len(s.paths) > 1:
		return errLost
	}
	from := &s.From
	if s.Overlay || s.Filling || from.Snapshot == "" {
		from = nil
	}
	d.Path, d.Through = path+half, "" // a mirror begins once the volume is made
	if err := a.createFile(ctx, d, s.SizeGiB, from); err != nil {
		return errors.Join(fmt.Errorf("make %s: %w", s.ID, err), removeFile(d.Path))
	}
	return renameDurably(d.Path, path)
}

// createFile makes a disk file, with the content of a snapshot unless from is nil.
func (a *Agent) createFile(ctx context.Context, d *hypervisor.Disk, sizeGiB int, from *compute.Content) error {
	slots := a.creates
	if from != nil {
		slots = a.restores
	}
	if err := slots.Acquire(ctx, 1); err != nil {
		return err
	}
	defer slots.Release(1)
	if err := image.CreateLayer(ctx, d, int64(sizeGiB)<<30); err != nil || from == nil {
		return err
	}
	dev, err := image.Open(ctx, d)
	if err != nil {
		return err
	}
	return errors.Join(a.cfg.Compute.Restore(ctx, from, dev), dev.Close())
}

// modify gives a volume its size and its limits.
func (a *Agent) modify(ctx context.Context, s *stack) error {
	if s.Unfrozen() != nil { // that comes first
		return nil
	}
	d, size := s.disk(0), int64(s.SizeGiB)<<30
	if _, err := a.inUse(ctx, s, 0); err != nil {
		return err
	}
	used := false
	for _, instance := range s.Instances() {
		open, err := a.openFiles(ctx, instance, s.ID)
		if len(open) > 0 {
			used, err = true, errors.Join(a.hv.ResizeDisk(ctx, instance, d.Serial, size), a.hv.LimitDisk(ctx, instance, d.Serial, d.Limits))
		}
		if err != nil {
			return err
		}
	}
	if !used {
		if err := image.GrowLayer(ctx, d, size); err != nil {
			return err
		}
	}
	return a.cfg.Compute.VolumeModified(ctx, s.Volume)
}

// removeVolume deletes the files of a volume that no machine has.
func (a *Agent) removeVolume(ctx context.Context, id string) error {
	release, err := a.locks.acquire(ctx, nil, id)
	if err != nil {
		return err
	}
	defer release()
	return a.removeLayers(id)
}

func (a *Agent) removeLayers(id string) error {
	a.closeMirror(id)
	names, err := a.filesOf(id)
	for _, name := range names {
		err = errors.Join(err, removeFile(filepath.Join(a.volumesDir(), name)))
	}
	return err
}

// sweepVolumes removes the files without a volume, and reports the volumes that have lost their files or have them again.
// The caller must list files before volumes.
func (a *Agent) sweepVolumes(ctx context.Context, files []os.DirEntry, volumes map[string]*compute.Volume) (err error) {
	for _, e := range files {
		if id, _, _ := strings.Cut(e.Name(), "."); volumes[id] == nil && isVolume(id) {
			a.log.Info("the file of a volume that is no more is removed", "file", e.Name())
			err = errors.Join(err, a.removeUnless(ctx, id, func() (bool, error) { // it may be arriving by now
				now, err := a.cfg.Compute.VolumesOn(ctx, a.cfg.Host)
				return now[id] != nil, err
			}))
		}
	}
	for _, v := range volumes {
		if a.cfg.Disks && v.Host == a.cfg.Host && v.Made && !v.Deleting && (v.Error != "" || !exists(a.layerPath(v, v.Bottom)) || !exists(a.layerPath(v, v.Top))) {
			err = errors.Join(err, a.checkFiles(ctx, v.Account, v.ID))
		}
	}
	return err
}

// checkFiles reports a volume that has lost its files or has them again.
func (a *Agent) checkFiles(ctx context.Context, account, id string) error {
	release, err := a.locks.acquire(ctx, nil, id)
	if err != nil {
		return err
	}
	defer release()
	v, err := a.ownVolume(ctx, account, id)
	if errs.KindOf(err) == errs.NotFound || errors.Is(err, errElsewhere) {
		return nil
	} else if err != nil {
		return err
	}
	s, err := a.layersOf(v)
	if err != nil {
		return err
	}
	switch there := exists(a.layerPath(v, v.Bottom)) && !s.lostTop(); {
	case there && v.Error != "":
		return a.cfg.Compute.VolumeMade(ctx, v, "")
	case !there && v.Error == "":
		a.log.Warn("the files of a volume are missing", "volume", id)
		return a.cfg.Compute.VolumeMade(ctx, v, errLost.Msg)
	}
	return nil
}
