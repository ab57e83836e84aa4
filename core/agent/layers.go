package agent

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/core/compute"
	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/hypervisor/image"
	"github.com/aureole-cloud/aureole/storage/replica"
)

// A volume is a stack of qcow2 files: VOLUME.qcow2, which is layer 0, and VOLUME.N.qcow2 above it. The files that exist
// are the truth. Two kinds of them may be missing from the stack that a machine has open, and neither changes what the
// volume reads: an empty layer on top that a freeze has just made, and a layer that has just been merged. Layers below
// the volume's Bottom are left over from filling it (fill.go). A Multi-Attach volume is the one file VOLUME.raw.

const diskSuffix = ".qcow2"

// isVolume reports whether a name is a volume id. It guards paths, like validID.
func isVolume(id string) bool { return strings.HasPrefix(id, "vol-") && !strings.ContainsAny(id, "/.") }

func serialOf(volume string) string { return strings.ReplaceAll(volume, "-", "") }

// layerPath returns the path of a layer, whether the file exists or not.
func (a *Agent) layerPath(v *compute.Volume, n uint32) string {
	if v.MultiAttach {
		return filepath.Join(a.volumesDir(), v.ID+".raw")
	}
	if n > 0 {
		return filepath.Join(a.volumesDir(), fmt.Sprintf("%s.%d%s", v.ID, n, diskSuffix))
	}
	if former := a.oldVolumePath(v.Instance, v.ID); exists(former) {
		return former
	}
	return filepath.Join(a.volumesDir(), v.ID+diskSuffix)
}

// oldVolumePath returns the path of a volume in its instance's folder, where older versions kept it.
func (a *Agent) oldVolumePath(instance, volume string) string {
	return filepath.Join(a.dir(instance), volume+diskSuffix)
}

// filesOf returns the names of a volume's files in the folder of volumes.
func (a *Agent) filesOf(volume string) (names []string, err error) {
	entries, err := os.ReadDir(a.volumesDir())
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), volume+".") {
			names = append(names, e.Name())
		}
	}
	return names, err
}

// stack is a volume with its files.
type stack struct {
	*compute.Volume
	numbers []uint32 // of its layers, from the top down to Bottom
	paths   []string // in the same order
	unused  []string // the paths of layers below Bottom, which may be gone
	backing *hypervisor.Backing
	key     hypervisor.Key

	// Of a mirrored volume: the socket through which its files are opened, and what changes them.
	through string
	mirror  *replica.Set
}

// layersOf finds the layers of a volume.
func (a *Agent) layersOf(v *compute.Volume) (*stack, error) {
	s := &stack{Volume: v, numbers: []uint32{0, v.Bottom}}
	names, err := a.filesOf(v.ID)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		if n, err := strconv.ParseUint(strings.TrimSuffix(name[len(v.ID)+1:], diskSuffix), 10, 32); err == nil {
			s.numbers = append(s.numbers, uint32(n))
		}
	}
	slices.Sort(s.numbers)
	slices.Reverse(s.numbers)
	s.numbers = slices.Compact(s.numbers)
	for _, n := range s.numbers {
		s.paths = append(s.paths, a.layerPath(v, n))
	}
	used := slices.Index(s.numbers, v.Bottom) + 1
	s.numbers, s.paths, s.unused = s.numbers[:used], s.paths[:used:used], s.paths[used:]
	return s, nil
}

// lostTop reports whether the newest layer is missing, without which the volume would silently go back in time.
func (s *stack) lostTop() bool { return !s.MultiAttach && s.numbers[0] < s.Top }

// stackOf finds the layers of a volume, its backing file and its key.
func (a *Agent) stackOf(ctx context.Context, v *compute.Volume) (*stack, error) {
	s, err := a.layersOf(v)
	if err != nil {
		return nil, err
	}
	if v.Mirrored {
		if s.through = a.socket; a.socket == "" {
			return nil, errNoSocket
		}
	}
	if v.Key.Encrypted() {
		key, err := a.cfg.Compute.OpenKey(ctx, &v.Key)
		if err != nil {
			return nil, err
		}
		s.key = hypervisor.Key(hex.EncodeToString(key[:]))
	}
	s.backing, err = a.backingOf(ctx, v)
	return s, err
}

// backingOf returns the cached file that a volume shares with others, or nil. It makes the file if it is missing.
func (a *Agent) backingOf(ctx context.Context, v *compute.Volume) (*hypervisor.Backing, error) {
	switch {
	case v.Filling:
		return &hypervisor.Backing{Path: a.socket, Format: hypervisor.Raw, Export: v.ID}, nil
	case v.Overlay:
		path, err := a.copyOf(ctx, &v.From)
		return &hypervisor.Backing{Path: path, Format: hypervisor.QCOW2}, err
	case v.Base.Key != "":
		path, err := a.cache.file(ctx, v.Base)
		if err != nil {
			return nil, err
		}
		info, err := image.Inspect(path) // the same look that let the image in; no guest writes to it
		if image.Fault(err) != "" {
			err = fmt.Errorf("%w: %w", errImage, err)
		}
		return &hypervisor.Backing{Path: path, Format: hypervisor.Format(info.Format)}, err
	}
	return nil, nil
}

// disk returns the disk that is left without the top skip layers.
func (s *stack) disk(skip int) *hypervisor.Disk {
	d := &hypervisor.Disk{Serial: serialOf(s.ID), Path: s.paths[skip], Layers: s.paths[skip+1:], Format: hypervisor.QCOW2, Backing: s.backing, Key: s.key,
		Through: s.through}
	if s.MultiAttach {
		d.Format, d.Shareable = hypervisor.Raw, true
	}
	if s.LimitIOPS {
		d.Limits.IOPS = uint64(s.IOPS)
	}
	if s.LimitBytes {
		d.Limits.Bytes = uint64(s.Throughput) << 20
	}
	return d
}

// from returns how many layers have at least the number n, which is above Bottom.
func (s *stack) from(n uint32) int {
	return slices.IndexFunc(s.numbers, func(have uint32) bool { return have < n })
}

// addLayer puts an empty layer with the number n on top, unless it is there.
func (a *Agent) addLayer(ctx context.Context, s *stack, n uint32) error {
	if s.numbers[0] == n {
		return nil
	}
	if s.numbers[0] > n {
		return errs.New(errs.Invalid, "", "The files of the volume are newer than its record")
	}
	size, err := image.LayerSize(s.paths[0])
	if err != nil {
		return err
	}
	s.numbers, s.paths = slices.Insert(s.numbers, 0, n), slices.Insert(s.paths, 0, a.layerPath(s.Volume, n))
	d := s.disk(0)
	d.Path += half
	if err := image.CreateLayer(ctx, d, size); err != nil {
		return errors.Join(err, removeFile(d.Path))
	}
	return s.putLayer(ctx, d.Path, s.paths[0])
}

// openFiles returns the files of a volume that the machine of an instance has open, from the top down.
func (a *Agent) openFiles(ctx context.Context, instance, volume string) ([]string, error) {
	if instance == "" {
		return nil, nil
	}
	all, err := a.hv.Disks(ctx, instance)
	if errors.Is(err, hypervisor.ErrNotFound) {
		return nil, nil
	}
	return all[serialOf(volume)], err
}

// inUse reports whether a machine has the volume open. It completes interrupted freezes, except for the top skip layers.
// Their files cannot be removed instead: the hypervisor may still be working on the call.
func (a *Agent) inUse(ctx context.Context, s *stack, skip int) (bool, error) {
	open, err := a.openFiles(ctx, s.Instance, s.ID)
	if err != nil || len(open) == 0 {
		return false, err
	}
	if s.Turn > 0 { // a machine that a migration has paused does not own its disks
		if m, err := a.hv.Get(ctx, s.Instance); err != nil || m.State == hypervisor.StatePaused {
			return true, cmp.Or(err, fmt.Errorf("%s is paused", s.Instance))
		}
	}
	top := slices.Index(s.paths, open[0])
	if top < 0 {
		return true, fmt.Errorf("%s writes to %s, which is no layer of %s", s.Instance, open[0], s.ID)
	}
	for n := top - 1; n >= skip && err == nil; n-- {
		err = a.hv.FreezeDisks(ctx, s.Instance, []hypervisor.Disk{*s.disk(n)})
	}
	return true, err
}
