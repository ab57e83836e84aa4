package instance

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/diskspace"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/hostfs"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/vm"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/hypervisor/image"
)

// Saved memory fits only the disks that it was saved with. So its file is removed, durably, before the guest runs
// again.

// memoryPath returns the path of the memory of a hibernated instance. It is a qcow2 file encrypted with the root
// volume's key. It holds the length of the compressed VM state at offset 0, and the state at memoryStart.
func (st *Store) memoryPath(id string) string {
	return filepath.Join(st.cfg.Dir.Instance(id), "memory")
}

const memoryStart = 64 << 10

// restoringPath returns the path of a file that exists while the VM of an instance may have only a part of its memory.
func (st *Store) restoringPath(id string) string {
	return filepath.Join(st.cfg.Dir.Instance(id), "restoring")
}

func (st *Store) hasMemory(id string) bool      { return hostfs.Exists(st.memoryPath(id)) }
func (st *Store) partlyRestored(id string) bool { return hostfs.Exists(st.restoringPath(id)) }

// dropMemory removes the saved memory of an instance, complete or not.
func (st *Store) dropMemory(id string) error {
	path := st.memoryPath(id)
	if err := hostfs.Remove(path + hostfs.Partial); err != nil || !hostfs.Exists(path) {
		return err
	}
	return errors.Join(os.Remove(path), hostfs.Sync(st.cfg.Dir.Instance(id)))
}

func (st *Store) saveMemory(ctx context.Context, i *records.Instance) error {
	release, err := st.cfg.Volumes.Lock(ctx, volumesOf(i)...)
	if err != nil {
		return err
	}
	defer release()
	if path := st.memoryPath(i.ID); !hostfs.Exists(path) {
		root, err := st.cfg.VolumeFiles.Disk(ctx, i.Account, i.Disks[0].Volume)
		if err != nil {
			return err
		}
		hardware, err := st.cfg.Hypervisor.Hardware(ctx, i.ID)
		if err != nil {
			return err
		}
		if err := st.saveHardware(i.ID, hardware); err != nil {
			return err
		}
		file := &hypervisor.Disk{Path: path + hostfs.Partial, Format: hypervisor.QCOW2, Key: root.Key}
		write := func(ctx context.Context) error { return st.writeMemory(ctx, i, file) }
		if err := st.cfg.Disk.Guard(ctx, diskspace.Bulk, write); err != nil {
			return err
		}
		if err := hostfs.RenameDurably(path+hostfs.Partial, path); err != nil {
			return err
		}
	}
	return st.cfg.Hypervisor.Destroy(ctx, i.ID)
}

func (st *Store) writeMemory(ctx context.Context, i *records.Instance, file *hypervisor.Disk) (err error) {
	if err := hostfs.Remove(file.Path); err != nil {
		return err
	}
	if err := image.CreateLayer(ctx, file, 2*int64(i.MemoryMiB)<<20); err != nil {
		return err
	}
	dev, err := image.Open(ctx, file)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, dev.Close()) }()
	at := io.NewOffsetWriter(dev, memoryStart)
	if err := vm.SaveState(ctx, st.cfg.Hypervisor, i.ID, at); err != nil {
		return err
	}
	size, err := at.Seek(0, io.SeekCurrent)
	if err != nil {
		return err
	}
	return binary.Write(io.NewOffsetWriter(dev, 0), binary.BigEndian, size)
}

func (st *Store) readMemory(ctx context.Context, spec *hypervisor.Spec) (err error) {
	file := &hypervisor.Disk{Path: st.memoryPath(spec.Name), Format: hypervisor.QCOW2, Key: spec.Disks[0].Key}
	dev, err := image.Open(ctx, file)
	// Retry, because a qemu tool started by a killed agent may still have the file open.
	for try := 0; err != nil && try < 20 && controller.Sleep(ctx, time.Second); try++ {
		dev, err = image.Open(ctx, file)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", hypervisor.ErrInvalid, err)
	}
	defer func() { err = errors.Join(err, dev.Close()) }()
	var size int64
	if err := binary.Read(io.NewSectionReader(dev, 0, memoryStart), binary.BigEndian, &size); err != nil {
		return fmt.Errorf("%w: %w", hypervisor.ErrInvalid, err)
	}
	return vm.RestoreState(ctx, st.cfg.Hypervisor, spec, io.NewSectionReader(dev, memoryStart, size))
}

// restore starts a VM, paused, from the memory of its hibernation or from the warm image in the directory warm. It
// returns false if the VM has to boot instead.
func (st *Store) restore(
	ctx context.Context, i *records.Instance, spec *hypervisor.Spec, warm string,
) (restored bool, err error) {
	mark := st.restoringPath(i.ID)
	if warm == "" && (!i.Hibernated || !hostfs.Exists(st.memoryPath(i.ID))) {
		return false, hostfs.Remove(mark)
	}
	if err := os.WriteFile(mark, nil, 0o600); err != nil {
		return false, err
	}
	if warm != "" {
		err = st.cfg.Images.RestoreWarm(ctx, *spec, warm)
	} else {
		err = st.readMemory(ctx, spec)
	}
	switch {
	case err == nil:
		return true, hostfs.Remove(mark)
	// Any warm start may fall back to a boot. Hibernated memory is given up only if it is unusable.
	case ctx.Err() != nil, warm == "" && !errors.Is(err, hypervisor.ErrInvalid):
		return false, err
	}
	st.log.Error("cannot resume an instance from saved memory; booting it instead", "instance", i.ID, "err", err)
	if err := st.cfg.Hypervisor.Destroy(ctx, i.ID); err != nil {
		return false, err
	}
	return false, hostfs.Remove(mark)
}
