package volume

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/aureole-cloud/aureole/core/ec2/chunk"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/hostfs"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/vm"
	"github.com/aureole-cloud/aureole/core/host/agent/volumeio"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/hypervisor/image"
	"github.com/aureole-cloud/aureole/storage/volumemirror"
)

func (st *Store) prepareFreeze(ctx context.Context, v *records.Volume) (*hypervisor.Disk, error) {
	if v.MultiAttach { // the volume stays detached until it is stored
		return nil, nil
	}
	s, err := st.open(ctx, v.Account, v.ID)
	if err != nil {
		return nil, err
	}
	if err := st.addLayer(ctx, s, v.Unfrozen().Layer); err != nil {
		return nil, err
	}
	// 1 leaves the switch to the new top layer to the caller.
	if used, err := st.inUse(ctx, s, 1); err != nil || !used {
		return nil, err
	}
	return s.disk(0), s.syncLayer(ctx, s.paths[1]) // otherwise the guest would wait for this sync during the freeze
}

// storeSnapshot uploads the layers that were frozen for the snapshot f. It needs no lock: only
// Controller.reconcileSnapshots changes frozen layers.
func (st *Store) storeSnapshot(ctx context.Context, s *stack, f records.Freeze) error {
	d := s.disk(0)
	switch {
	case s.MultiAttach:
	case f.Layer > s.Bottom && slices.Contains(s.numbers, f.Layer):
		// The snapshot consists of the layers below the one that its freeze added.
		d = s.disk(s.countFrom(f.Layer))
	default:
		return st.cfg.Compute.Snapshots.FailSnapshot(ctx, f.Snapshot, errLost.Msg)
	}
	d.ReadOnly = true
	// Layers are merged from the bottom up. So if the layer that the last snapshot began still exists, it and the
	// layers above it hold all that was written since.
	parent := ""
	if s.LastSnapshot.Layer > s.Bottom && slices.Contains(s.numbers, s.LastSnapshot.Layer) {
		parent = s.LastSnapshot.Snapshot
	}
	err := st.reporter.uploadSnapshot(ctx, f.Snapshot, parent, func(changed bool) (b chunk.Source, err error) {
		// layers is how many of the upper layers to scan for blocks; 0 means the whole disk.
		layers := 0
		if changed {
			layers = s.countFrom(s.LastSnapshot.Layer) - s.countFrom(f.Layer)
		}
		if b.List, err = image.Blocks(ctx, d, chunk.Size, layers); err == nil {
			b.Disk, err = s.openFrozen(ctx, d)
		}
		if err == nil && s.Instance != "" {
			requests := func() (int64, error) { return st.cfg.Hypervisor.DiskRequests(ctx, s.Instance) }
			b.List = throttle(ctx, b.List, requests)
		}
		return st.cfg.Compute.Snapshots.Charged(ctx, f.Snapshot, b), err
	})
	if errors.Is(err, syscall.EIO) && s.FillError != "" {
		return st.cfg.Compute.Snapshots.FailSnapshot(ctx, f.Snapshot, s.FillError)
	}
	return err
}

func (st *Store) mergeStep(ctx context.Context, s *stack) (done bool, err error) {
	if filled, err := st.reportPulled(ctx, s); filled || err != nil {
		return false, err
	}
	for _, path := range s.unused {
		if err := s.removeLayer(ctx, path); err != nil {
			return false, err
		}
	}
	// at is the second-lowest layer. Never merge the top layer, or one that an incremental snapshot still needs.
	at := len(s.numbers) - 2
	if at < 1 || s.Unfrozen() != nil || len(s.PendingSnapshots) > 0 && s.numbers[at] >= s.LastSnapshot.Layer {
		return true, nil
	}
	if err := st.verifyLayer(ctx, s, s.paths[at]); err != nil {
		return false, fmt.Errorf("%w: %s: %w", errNotMerged, s.paths[at], err)
	}
	used, err := st.inUse(ctx, s, 0)
	switch {
	case err != nil:
		return false, fmt.Errorf("merge %s: %w", s.paths[at], err)
	case used:
		err = st.cfg.Hypervisor.MergeLayer(ctx, s.Instance, vm.DiskSerial(s.ID), s.paths[at])
	default:
		err = image.MergeLayer(ctx, s.disk(0))
	}
	if err != nil {
		return false, fmt.Errorf("%w: %s: %w", errNotMerged, s.paths[at], err)
	}
	err = s.syncLayer(ctx, s.paths[at+1])
	if err == nil { // remove durably: a layer that came back after the next one was merged would hide newer blocks
		err = errors.Join(s.removeLayer(ctx, s.paths[at]), hostfs.Sync(st.cfg.Dir.Volumes()))
	}
	if err != nil {
		return false, fmt.Errorf("merge %s: %w", s.paths[at], err)
	}
	return false, nil
}

// putLayer durably renames a new layer to its final name.
func (s *stack) putLayer(ctx context.Context, from, to string) error {
	if s.mirror == nil {
		return hostfs.RenameDurably(from, to)
	}
	data, err := os.ReadFile(from)
	if err == nil {
		err = s.mirror.Put(ctx, filepath.Base(to), data)
	}
	return errors.Join(err, hostfs.Remove(from))
}

func (s *stack) syncLayer(ctx context.Context, path string) error {
	if s.mirror == nil {
		return hostfs.Sync(path)
	}
	return s.mirror.Flush(ctx)
}

func (s *stack) removeLayer(ctx context.Context, path string) error {
	if s.mirror == nil || !hostfs.Exists(path) {
		return hostfs.Remove(path)
	}
	return s.mirror.Remove(ctx, filepath.Base(path))
}

// frozenDisk reads layers for a snapshot. It fails once another host may have written to them.
type frozenDisk struct {
	*image.Device
	mirror *volumeio.Volume // may be nil
}

func (s *stack) openFrozen(ctx context.Context, d *hypervisor.Disk) (frozenDisk, error) {
	if s.mirror != nil && s.mirror.Closed() {
		return frozenDisk{}, volumemirror.ErrClosed
	}
	dev, err := image.Open(ctx, d)
	return frozenDisk{dev, s.mirror}, err
}

// ReadAt implements io.ReaderAt.
func (d frozenDisk) ReadAt(p []byte, offset int64) (int, error) {
	n, err := d.Device.ReadAt(p, offset)
	if d.mirror != nil && d.mirror.Closed() {
		return 0, volumemirror.ErrClosed
	}
	return n, err
}
