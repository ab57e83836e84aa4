// Package diskimage checks, converts and reads the disk images that users import and export. It connects the compute
// service, which knows no file formats, with package hypervisor/image, which knows no accounts.
//
// User-facing errors describe the problem with the image, and never contain server paths.
//
// The package needs qemu's tools, except to read raw disks.
package diskimage

import (
	"context"
	"errors"
	"syscall"

	"github.com/aureole-cloud/aureole/core/ec2/chunk"
	"github.com/aureole-cloud/aureole/core/ec2/compute/diskfile"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/hypervisor/image"
)

// Inspector implements diskfile.Inspector for disk images of users.
type Inspector struct{}

var _ diskfile.Inspector = Inspector{}

// Inspect implements diskfile.Inspector.
func (Inspector) Inspect(ctx context.Context, path string) (string, int64, error) {
	info, err := image.Verify(ctx, path)
	format := string(info.Format)
	if info.Format == image.VHD { // the hypervisor uses another name for it
		format = "vhd"
	}
	return format, info.VirtualSize, diskError(err)
}

// Convert implements diskfile.Inspector.
func (Inspector) Convert(ctx context.Context, from, to string) (string, error) {
	info, err := image.Convert(ctx, from, to)
	return string(info.Format), diskError(err)
}

// Open implements diskfile.Inspector.
func (Inspector) Open(ctx context.Context, path string) (b chunk.Source, err error) {
	info, err := image.Inspect(path)
	if err != nil {
		return b, diskError(err)
	}
	if info.Format == image.Raw {
		return openRaw(path, info.VirtualSize)
	}
	d := &hypervisor.Disk{Path: path, Format: hypervisor.Format(info.Format), ReadOnly: true}
	if b.List, err = image.Blocks(ctx, d, chunk.Size, 0); err == nil {
		b.Disk, err = image.Open(ctx, d)
	}
	return b, err
}

// Pack implements diskfile.Inspector.
func (Inspector) Pack(ctx context.Context, from, have, to, want string) error {
	if want == "vhd" {
		want = string(image.VHD)
	}
	return diskError(image.Pack(ctx, from, image.Format(have), to, image.Format(want)))
}

// diskError returns an error that says what is wrong with a disk image. It does not contain the name of the file on the
// server.
func diskError(err error) error {
	if fault := image.Fault(err); fault != "" {
		return &diskfile.DiskError{Text: fault, Err: err}
	}
	if errors.Is(err, syscall.ENOSPC) {
		return &diskfile.DiskError{Text: "the server has insufficient space for it", Err: err}
	}
	return err
}
