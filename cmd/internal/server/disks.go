package server

import (
	"context"
	"errors"
	"syscall"

	"github.com/aureole-cloud/aureole/core/chunk"
	"github.com/aureole-cloud/aureole/core/compute/diskfile"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/hypervisor/image"
)

// inspector implements diskfile.Inspector for disk images of users.
type inspector struct{}

var _ diskfile.Inspector = inspector{}

// Inspect implements diskfile.Inspector.
func (inspector) Inspect(ctx context.Context, path string) (string, int64, error) {
	info, err := image.Verify(ctx, path)
	format := string(info.Format)
	if info.Format == image.VHD { // the hypervisor uses another name for it
		format = "vhd"
	}
	return format, info.VirtualSize, diskError(err)
}

// Convert implements diskfile.Inspector.
func (inspector) Convert(ctx context.Context, from, to string) (string, error) {
	info, err := image.Convert(ctx, from, to)
	return string(info.Format), diskError(err)
}

// Open implements diskfile.Inspector.
func (inspector) Open(ctx context.Context, path string) (b chunk.Source, err error) {
	info, err := image.Inspect(path)
	if err != nil {
		return b, diskError(err)
	}
	d := &hypervisor.Disk{Path: path, Format: hypervisor.Format(info.Format), ReadOnly: true}
	if b.List, err = image.Blocks(ctx, d, chunk.Size, 0); err == nil {
		b.Disk, err = image.Open(ctx, d)
	}
	return b, err
}

// Pack implements diskfile.Inspector.
func (inspector) Pack(ctx context.Context, from, have, to, want string) error {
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
		return &diskfile.DiskError{Text: "the server has no room for it", Err: err}
	}
	return err
}
