package image

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// Convert converts an image of any supported format to a qcow2 image without a backing file, and returns its
// description. It replaces an existing file.
func Convert(ctx context.Context, from, to string) (Info, error) {
	info, err := Inspect(from)
	if err != nil {
		return Info{}, err
	}
	if err = refuseReferences(ctx, from, info.Format); err == nil {
		err = convert(ctx, from, info, to)
	}
	if err != nil {
		return Info{}, fmt.Errorf("convert %s: %w", from, err)
	}
	return Inspect(to)
}

func convert(ctx context.Context, from string, info Info, to string) error {
	return atomically(to, func(tmp string) error {
		t := newTool("")
		err := t.qemuImg(ctx, "convert", "-O", string(QCOW2), t.standalone(from, info.Format), t.command.Output(tmp))
		if err != nil {
			return err
		}
		made, err := Inspect(tmp)
		if err == nil && made.VirtualSize < info.VirtualSize {
			err = fmt.Errorf("%w: only %d of %d bytes can be read", ErrFormat, made.VirtualSize, info.VirtualSize)
		}
		return err
	})
}

// Pack converts a disk to a file for other hypervisors. The caller gives the disk's format, because a guest may have
// written any header to a raw disk.
func Pack(ctx context.Context, from string, have Format, to string, want Format) error {
	args := []string{"convert", "-O", string(want)}
	switch want {
	case VMDK:
		args = append(args, "-o", "subformat=streamOptimized")
	case VHD:
		args = append(args, "-o", "force_size=on")
	}
	if err := os.WriteFile(to, nil, 0o600); err != nil {
		return err
	}
	t := newTool("")
	return t.qemuImg(ctx, append(args, t.standalone(from, have), t.command.Output(to))...)
}

// atomically calls make with a temporary name in the same directory, syncs the file, renames it to path and syncs the
// directory.
func atomically(path string, make func(tmp string) error) error {
	f, err := os.CreateTemp(filepath.Dir(path), ".tmp-*-"+filepath.Base(path))
	if err != nil {
		return err
	}
	tmp := f.Name()
	defer os.Remove(tmp)
	if err := f.Close(); err != nil {
		return err
	}
	if err := make(tmp); err != nil {
		return err
	}
	if err := syncFile(tmp); err != nil {
		return err
	}
	if err := os.Rename(tmp, path); err != nil {
		return err
	}
	return syncFile(filepath.Dir(path))
}

func syncFile(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}
