package volume

import (
	"bytes"
	"context"
	"errors"
	"iter"
	"path/filepath"
	"slices"

	"github.com/aureole-cloud/aureole/core/ec2/chunk"
	"github.com/aureole-cloud/aureole/core/ec2/compute/cephpool"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/hostfs"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/hypervisor/image"
)

func (st *Store) copyData(
	ctx context.Context, v *records.Volume, progress func(int),
) (live bool, step records.ChangeStep, err error) {
	from, err := st.open(ctx, v.Account, v.ID)
	if err != nil {
		return false, 0, err
	}
	open, err := openFiles(ctx, st.cfg.Hypervisor, v.Instance, v.ID)
	if err != nil {
		return false, 0, err
	}
	live, next := len(open) > 0, v.Switched()
	// A mirror has the same files as a local volume. Only a VM cannot change the way in which it has opened them.
	if !live && v.Pool == "" && next.Pool == "" {
		return false, records.ChangeSwitchInPlace, st.MoveOutOfInstance(v.Instance, v.ID)
	}
	run := func(ctx context.Context) error {
		to, err := st.createTarget(ctx, next, live)
		switch {
		case err != nil:
			return err
		case !live:
			return copyBlocks(ctx, from, to, progress)
		}
		if err = st.cfg.Hypervisor.CopyDisk(ctx, v.Instance, to, progress); err == nil && next.Pool != "" {
			_, err = st.rbd.ask(ctx, next, cephpool.Register) // from the switch on, a takeover must fence the VM
		}
		return err
	}
	if next.Pool != "" {
		return live, records.ChangeSwitch, run(ctx)
	}
	return live, records.ChangeSwitch, st.cfg.Creator.AsCopy(ctx, run)
}

// createTarget durably creates the empty data of next, a record from [records.Volume.Switched].
func (st *Store) createTarget(ctx context.Context, next *records.Volume, live bool) (*hypervisor.Disk, error) {
	if next.Pool != "" {
		s, err := st.rbd.stackOf(ctx, next)
		if err != nil {
			return nil, err
		}
		return s.disk(0), nil
	}
	s, err := st.stackOf(ctx, next)
	if err != nil {
		return nil, err
	}
	direct := s.disk(0)
	direct.Through = ""
	if err := st.cfg.Creator.Create(ctx, direct, next.SizeGiB, nil); err != nil {
		return nil, err
	}
	if err := errors.Join(hostfs.Sync(direct.Path), hostfs.Sync(st.cfg.Dir.Volumes())); err != nil {
		return nil, err
	}
	if !live || !next.Mirrored {
		return direct, nil
	}
	_, err = st.mirrorOf(ctx, next)
	return s.disk(0), err
}

// copyBlocks durably copies a volume that no VM has open. The writer needs no fencing: the volume can switch to the
// copy only after the writer has exited.
func copyBlocks(ctx context.Context, from *stack, to *hypervisor.Disk, progress func(int)) (err error) {
	d := from.disk(0)
	d.ReadOnly = true
	var blocks iter.Seq2[int64, bool]
	if d.RBD != nil {
		blocks, err = changedBlocks(ctx, d, "", int64(from.SizeGiB)<<30)
	} else {
		blocks, err = image.Blocks(ctx, d, chunk.Size, 0)
	}
	if err != nil {
		return err
	}
	source, err := from.openFrozen(ctx, d)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, source.Close()) }()
	target, err := image.Open(ctx, to)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, target.Close()) }()
	data, zeros := make([]byte, chunk.Size), make([]byte, chunk.Size)
	for n := range blocks {
		if _, err := source.ReadAt(data, n*chunk.Size); err != nil {
			return err
		}
		if !bytes.Equal(data, zeros) {
			if _, err := target.WriteAt(data, n*chunk.Size); err != nil {
				return err
			}
		}
		progress(int(100 * n * chunk.Size / source.Size()))
	}
	return nil
}

func (st *Store) removeSpare(ctx context.Context, v *records.Volume) error {
	if v.Pool != "" {
		return errors.Join(st.remove(v.ID), hostfs.Remove(st.oldVolumePath(v.Instance, v.ID)))
	}
	s, err := st.layersOf(v)
	if err != nil {
		return err
	}
	if v.Mirrored {
		s.mirror, err = st.mirrorOf(ctx, v)
	} else if err = st.closeMirror(v.ID); err == nil {
		err = hostfs.Remove(st.intentLogPath(v.ID))
	}
	if err != nil {
		return err
	}
	names, err := st.filesOf(v.ID)
	for _, name := range names {
		if path := filepath.Join(st.cfg.Dir.Volumes(), name); !slices.Contains(s.paths, path) {
			err = errors.Join(err, s.removeLayer(ctx, path))
		}
	}
	if v.Copy > 0 {
		err = errors.Join(err, hostfs.Remove(st.oldVolumePath(v.Instance, v.ID)))
	}
	return errors.Join(err, hostfs.Sync(st.cfg.Dir.Volumes()))
}
