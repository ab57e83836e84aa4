package agent

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/aureole-cloud/aureole/core/compute"
	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/hypervisor/image"
)

// Saved memory fits only the disks that it was saved with. So its file is removed, durably, before the guest runs again.

// memoryPath returns the path of the memory of a hibernated instance. It is a qcow2 file with the key of the root volume, which
// holds the length of the compressed state, and the state from memoryStart on.
func (a *Agent) memoryPath(id string) string { return filepath.Join(a.dir(id), "memory") }

const memoryStart = 64 << 10

// restoringPath returns the path of a file that exists while the machine of an instance may have only a part of its memory.
func (a *Agent) restoringPath(id string) string { return filepath.Join(a.dir(id), "restoring") }

// dropMemory removes the saved memory of an instance, complete or not.
func (a *Agent) dropMemory(id string) error {
	path := a.memoryPath(id)
	if err := removeFile(path + half); err != nil || !exists(path) {
		return err
	}
	return errors.Join(os.Remove(path), syncPath(a.dir(id)))
}

// hibernate saves the memory of an instance and turns its machine off. If the memory cannot be saved, the guest is shut down,
// as in EC2.
func (a *Agent) hibernate(ctx context.Context, i *compute.Instance) error {
	dropped, err := a.waitFor(ctx, i, func(now *compute.Instance) bool { return now.Force || now.Desired == compute.Terminated },
		func(ctx context.Context) error { return a.saveMemory(ctx, i) })
	switch {
	case dropped:
		return a.hv.Destroy(ctx, i.ID)
	case err == nil, ctx.Err() != nil, errors.Is(err, hypervisor.ErrUnavailable), errs.KindOf(err) == errs.Unavailable, exists(a.memoryPath(i.ID)):
		return err
	}
	a.log.Error("an instance cannot hibernate and is shut down", "instance", i.ID, "err", err)
	if err := errors.Join(a.dropMemory(i.ID), a.resume(ctx, i)); err != nil {
		return err
	}
	return a.stopGently(ctx, i)
}

func (a *Agent) saveMemory(ctx context.Context, i *compute.Instance) error {
	release, err := a.locks.acquire(ctx, nil, volumesOf(i)...)
	if err != nil {
		return err
	}
	defer release()
	if path := a.memoryPath(i.ID); !exists(path) {
		root, err := a.openVolume(ctx, i.Account, i.Disks[0].Volume)
		if err != nil {
			return err
		}
		if err := a.writeMemory(ctx, i, &hypervisor.Disk{Path: path + half, Format: hypervisor.QCOW2, Key: root.key}); err != nil {
			return err
		}
		if err := renameDurably(path+half, path); err != nil {
			return err
		}
	}
	return a.hv.Destroy(ctx, i.ID)
}

func (a *Agent) writeMemory(ctx context.Context, i *compute.Instance, file *hypervisor.Disk) (err error) {
	if err := cmp.Or(removeFile(file.Path), image.CreateLayer(ctx, file, 2*int64(i.MemoryMiB)<<20)); err != nil {
		return err
	}
	dev, err := image.Open(ctx, file)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, dev.Close()) }()
	at := io.NewOffsetWriter(dev, memoryStart)
	if err := a.saveState(ctx, i.ID, at); err != nil {
		return err
	}
	size, err := at.Seek(0, io.SeekCurrent)
	return cmp.Or(err, binary.Write(io.NewOffsetWriter(dev, 0), binary.BigEndian, size))
}

func (a *Agent) readMemory(ctx context.Context, spec *hypervisor.Spec) (err error) {
	file := &hypervisor.Disk{Path: a.memoryPath(spec.Name), Format: hypervisor.QCOW2, Key: spec.Disks[0].Key}
	dev, err := image.Open(ctx, file)
	for try := 0; err != nil && try < 20 && sleep(ctx, time.Second); try++ { // the tool of a server that was killed may still have it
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
	return a.restoreState(ctx, spec, io.NewSectionReader(dev, memoryStart, size))
}

// saveState writes the state of a machine, compressed and with a checksum.
func (a *Agent) saveState(ctx context.Context, name string, w io.Writer) error {
	buffer := bufio.NewWriterSize(w, 1<<20)
	z, err := zstd.NewWriter(buffer, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1))
	if err != nil {
		return err
	}
	return cmp.Or(a.hv.Save(ctx, name, z), z.Close(), buffer.Flush())
}

func (a *Agent) restoreState(ctx context.Context, spec *hypervisor.Spec, r io.Reader) error {
	z, err := zstd.NewReader(bufio.NewReaderSize(r, 1<<20), zstd.WithDecoderConcurrency(1))
	if err != nil {
		return err
	}
	defer z.Close()
	return a.hv.Restore(ctx, spec, z)
}

// restore starts a machine, paused, from the memory of its hibernation or from the warm image in the folder warm. It returns
// false if the machine has to boot instead.
func (a *Agent) restore(ctx context.Context, i *compute.Instance, spec *hypervisor.Spec, warm string) (restored bool, err error) {
	mark := a.restoringPath(i.ID)
	if warm == "" && (!i.Hibernated || !exists(a.memoryPath(i.ID))) {
		return false, removeFile(mark)
	}
	if err := os.WriteFile(mark, nil, 0o600); err != nil {
		return false, err
	}
	if warm != "" {
		err = a.restoreWarm(ctx, *spec, warm)
	} else {
		err = a.readMemory(ctx, spec)
	}
	switch {
	case err == nil:
		return true, removeFile(mark)
	case ctx.Err() != nil, warm == "" && !errors.Is(err, hypervisor.ErrInvalid):
		return false, err
	}
	a.log.Error("an instance cannot start from memory and boots", "instance", i.ID, "err", err)
	if err := a.hv.Destroy(ctx, i.ID); err != nil {
		return false, err
	}
	return false, removeFile(mark)
}
