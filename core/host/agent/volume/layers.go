package volume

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

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/hostfs"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/vm"
	"github.com/aureole-cloud/aureole/core/host/agent/volumeio"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/hypervisor/image"
)

// The layers of a volume
//
// A snapshot must show a volume at one instant, but storing it takes minutes, during which the guest keeps writing.
// The next snapshot should read only the blocks that have changed. The agent may be killed at any point, while the VM
// keeps running.
//
// So a volume is a stack of qcow2 files, its layers: VOLUME.qcow2 is layer 0, and VOLUME.N.qcow2 lie above it in the
// order of N. Below the stack there may be a backing file: a cached image, a cached snapshot, or the export of a
// snapshot that the volume is being filled from. A Multi-Attach volume is the exception: it is the single file
// VOLUME.raw.
//
// Invariants:
//
//  1. A guest writes only to the top layer. The layers below are frozen: only a merge or a fill writes to them, and
//     neither changes what the volume reads.
//  2. The files that exist define the stack. The record only bounds it: layers below Bottom are left over from a fill
//     and are ignored, and if the newest file is older than Top, the volume is reported as lost instead of going back
//     in time.
//  3. A layer gets its final name only when it is complete and durable.
//  4. The stack that a VM has open may lack two kinds of files, and neither changes what the volume reads: an empty top
//     layer that a freeze has just made, and a layer that has just been merged.
//  5. Layers are merged from the bottom up, and a layer's removal is durable before the next merge begins. Otherwise a
//     layer that came back after a power failure would hide newer blocks.
//
// The steps of a snapshot, each of which can be repeated after a crash:
//
//  1. The commit that creates the snapshot also numbers the next layer.
//  2. Controller.freeze creates that layer, empty, and has the VM switch to it. That is the snapshot's instant. All
//     volumes of a group that one VM has open switch in one call of the hypervisor.
//  3. Store.storeSnapshot reads the frozen layers. If the layer that the previous snapshot began still exists, the
//     layers from that one upwards hold all that was written since, and only their blocks are read.
//  4. Store.mergeStep copies frozen layers that no pending snapshot needs into the lowest layer, and removes them.
//
// It would be simpler to keep one file for a volume and to copy it for a snapshot. But the guest would have to be
// paused for the whole copy, and nothing would record which blocks have changed. It would also be simpler to let the
// record list the layers. But a file and a record cannot be changed in one atomic step, so after a crash the list could
// lack the very layer that the VM is writing to.

const diskSuffix = ".qcow2"

// layerPath returns the path of a layer, whether the file exists or not.
func (st *Store) layerPath(v *records.Volume, n uint32) string {
	if v.MultiAttach {
		return filepath.Join(st.cfg.Dir.Volumes(), v.ID+".raw")
	}
	if n > 0 && n == v.Copy { // a name without a plain number, so that the file is no layer until the record says so
		return filepath.Join(st.cfg.Dir.Volumes(), v.DataName()+diskSuffix)
	}
	if n > 0 {
		return filepath.Join(st.cfg.Dir.Volumes(), fmt.Sprintf("%s.%d%s", v.ID, n, diskSuffix))
	}
	if former := st.oldVolumePath(v.Instance, v.ID); hostfs.Exists(former) {
		return former
	}
	return filepath.Join(st.cfg.Dir.Volumes(), v.ID+diskSuffix)
}

// oldVolumePath returns the path of a volume in its instance's directory, where older versions kept it.
func (st *Store) oldVolumePath(instance, volume string) string {
	return filepath.Join(st.cfg.Dir.Instance(instance), volume+diskSuffix)
}

// filesOf returns the names of a volume's files in the directory of volumes.
func (st *Store) filesOf(volume string) (names []string, err error) {
	entries, err := os.ReadDir(st.cfg.Dir.Volumes())
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), volume+".") {
			names = append(names, e.Name())
		}
	}
	return names, err
}

// stack is a volume with its files.
type stack struct {
	*records.Volume
	numbers []uint32 // numbers of its layers, from the top down to Bottom
	paths   []string // in the same order
	unused  []string // the paths of layers below Bottom, which may be gone
	backing *hypervisor.Backing
	key     hypervisor.Key
	rbd     *hypervisor.RBD // the image of a volume in Ceph, whose only path is empty

	// For a mirrored volume: the socket through which its files are opened, and the handle for modifying them.
	through string
	mirror  *volumeio.Volume
}

// layersOf finds the layers of a volume.
func (st *Store) layersOf(v *records.Volume) (*stack, error) {
	// Layer 0 has no number in its file name, and the bottom layer is listed even if its file is missing.
	s := &stack{Volume: v, numbers: []uint32{0, v.Bottom}}
	names, err := st.filesOf(v.ID)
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
		s.paths = append(s.paths, st.layerPath(v, n))
	}
	used := slices.Index(s.numbers, v.Bottom) + 1
	s.numbers, s.paths, s.unused = s.numbers[:used], s.paths[:used:used], s.paths[used:]
	return s, nil
}

// lostTop reports whether the newest layer is missing, without which the volume would silently go back in time.
func (s *stack) lostTop() bool { return !s.MultiAttach && s.numbers[0] < s.Top }

// hasEmptyLayer reports whether a mirrored volume has a file without even a header. That reveals corruption even if the
// write-intent log was lost with the data.
func (s *stack) hasEmptyLayer() bool {
	return s.Mirrored && slices.ContainsFunc(s.paths, func(path string) bool {
		info, err := os.Stat(path)
		return err == nil && info.Size() == 0
	})
}

// stackOf finds the layers of a volume, its backing file and its key.
func (st *Store) stackOf(ctx context.Context, v *records.Volume) (*stack, error) {
	s, err := st.layersOf(v)
	if err != nil {
		return nil, err
	}
	if v.Mirrored {
		s.through = st.socket
		if st.socket == "" {
			return nil, errNoSocket
		}
	}
	if s.key, err = st.reporter.keyOf(ctx, v); err != nil {
		return nil, err
	}
	s.backing, err = st.backingOf(ctx, v)
	return s, err
}

// keyOf returns the passphrase of a volume, which is empty unless the volume is encrypted.
func (r reporter) keyOf(ctx context.Context, v *records.Volume) (hypervisor.Key, error) {
	if !v.Key.Encrypted() {
		return "", nil
	}
	key, err := r.compute.VolumeKeys.Open(ctx, &v.Key)
	return hypervisor.Key(hex.EncodeToString(key[:])), err
}

// backingOf returns the backing file below the layers of a volume, or nil.
func (st *Store) backingOf(ctx context.Context, v *records.Volume) (*hypervisor.Backing, error) {
	if v.Filling {
		return &hypervisor.Backing{Path: st.socket, Format: hypervisor.Raw, Export: v.ID}, nil
	}
	return st.cfg.Images.Backing(ctx, v)
}

// disk returns the volume as a hypervisor disk, omitting the top skip layers.
func (s *stack) disk(skip int) *hypervisor.Disk {
	d := &hypervisor.Disk{Serial: vm.DiskSerial(s.ID), Path: s.paths[skip], Layers: s.paths[skip+1:],
		Format: hypervisor.QCOW2, Backing: s.backing, Key: s.key,
		Through: s.through}
	if s.MultiAttach {
		d.Format, d.Shareable = hypervisor.Raw, true
	}
	if s.rbd != nil {
		d.Format, d.RBD = hypervisor.Raw, s.rbd
	}
	if s.LimitIOPS {
		d.Limits.IOPS = uint64(s.IOPS)
	}
	if s.LimitBytes {
		d.Limits.Bytes = uint64(s.Throughput) << 20
	}
	return d
}

// countFrom returns the number of layers numbered n or higher. n must be above Bottom.
func (s *stack) countFrom(n uint32) int {
	return slices.IndexFunc(s.numbers, func(have uint32) bool { return have < n })
}

// addLayer puts an empty layer with the number n on top, unless it is there.
func (st *Store) addLayer(ctx context.Context, s *stack, n uint32) error {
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
	s.numbers, s.paths = slices.Insert(s.numbers, 0, n), slices.Insert(s.paths, 0, st.layerPath(s.Volume, n))
	d := s.disk(0)
	d.Path += hostfs.Partial
	if err := image.CreateLayer(ctx, d, size); err != nil {
		return errors.Join(err, hostfs.Remove(d.Path))
	}
	return s.putLayer(ctx, d.Path, s.paths[0])
}

// openFiles returns the files of a volume that the VM of an instance has open, from the top down.
func openFiles(ctx context.Context, hv hypervisor.Driver, instance, volume string) ([]string, error) {
	if instance == "" {
		return nil, nil
	}
	all, err := hv.Disks(ctx, instance)
	if errors.Is(err, hypervisor.ErrNotFound) {
		return nil, nil
	}
	return all[vm.DiskSerial(volume)], err
}

// inUse reports whether a VM has the volume open. It completes interrupted freezes, except for the top skip layers.
// Their files cannot be removed instead: the hypervisor may still be working on the call.
func (st *Store) inUse(ctx context.Context, s *stack, skip int) (bool, error) {
	open, err := openFiles(ctx, st.cfg.Hypervisor, s.Instance, s.ID)
	if err != nil || len(open) == 0 {
		return false, err
	}
	// The volume may have migrated, and a VM that a migration has paused does not own its disks.
	if s.PlacementEpoch > 0 {
		if m, err := st.cfg.Hypervisor.Get(ctx, s.Instance); err != nil || m.State == hypervisor.StatePaused {
			return true, cmp.Or(err, fmt.Errorf("%s is paused", s.Instance))
		}
	}
	top := slices.Index(s.paths, open[0])
	if top < 0 {
		return true, fmt.Errorf("%s writes to %s, which is not a layer of %s", s.Instance, open[0], s.ID)
	}
	for n := top - 1; n >= skip && err == nil; n-- {
		err = st.cfg.Hypervisor.FreezeDisks(ctx, s.Instance, []hypervisor.Disk{*s.disk(n)})
	}
	return true, err
}
