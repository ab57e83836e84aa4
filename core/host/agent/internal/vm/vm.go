// Package vm contains the operations on a VM that instances and warm images share.
//
// It guarantees that both describe the same virtual hardware and use the same format for saved state, so that an
// instance can start from the state of a warm image. It needs a hypervisor driver. It must not depend on where files
// are kept.
package vm

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/klauspost/compress/zstd"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/hypervisor"
)

// CPUOf returns the cores and threads of an instance, which are the type's defaults unless the owner has chosen others.
type CPUOf func(*records.Instance) records.CPUOptions

// NewSpec returns the VM of an instance, without its files and interfaces.
func NewSpec(i *records.Instance, cpuOf CPUOf) *hypervisor.Spec {
	cpu := cpuOf(i)
	return &hypervisor.Spec{
		Name: i.ID, UUID: hypervisor.UUIDFor("ec2", i.ID), Memory: int64(i.MemoryMiB) << 20,
		VCPUs: cpu.Cores * cpu.ThreadsPerCore, ThreadsPerCore: cpu.ThreadsPerCore,
		Account: i.Account, Nested: i.Nested, AllPorts: i.HasAllPorts(), GuestAgent: i.GuestAgent,
		Identity: hypervisor.Identity{Manufacturer: "Amazon EC2", Product: i.Type, Asset: i.ID},
		Display:  i.Architecture == "x86_64",
	}
}

// DiskSerial returns the serial number under which a guest sees a volume.
func DiskSerial(volume string) string { return strings.ReplaceAll(volume, "-", "") }

// Remove turns a VM off and undefines it. It is not an error if there is no such VM.
func Remove(ctx context.Context, hv hypervisor.Driver, name string) error {
	return errors.Join(hv.Destroy(ctx, name), hv.Undefine(ctx, name))
}

// SaveState writes the state of a VM, compressed and with a checksum.
func SaveState(ctx context.Context, hv hypervisor.Driver, name string, w io.Writer) error {
	buffer := bufio.NewWriterSize(w, 1<<20)
	z, err := zstd.NewWriter(buffer, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1))
	if err != nil {
		return err
	}
	return errors.Join(hv.Save(ctx, name, z), z.Close(), buffer.Flush())
}

// RestoreState starts a VM, paused, from what SaveState wrote.
func RestoreState(ctx context.Context, hv hypervisor.Driver, spec *hypervisor.Spec, r io.Reader) error {
	z, err := zstd.NewReader(bufio.NewReaderSize(r, 1<<20), zstd.WithDecoderConcurrency(1))
	if err != nil {
		return err
	}
	defer z.Close()
	return hv.Restore(ctx, spec, z)
}

// PrepareDirs creates directories for the files of VMs, and gives the emulator access to them.
func PrepareDirs(ctx context.Context, hv hypervisor.Driver, dirs ...string) error {
	for _, dir := range dirs {
		if err := os.MkdirAll(dir, 0o711); err != nil {
			return err
		}
		if err := hv.Prepare(ctx, dir); err != nil {
			return fmt.Errorf("give the emulator access to %s: %w", dir, err)
		}
	}
	return nil
}
