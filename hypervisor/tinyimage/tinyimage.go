// Package tinyimage builds a small machine image from packages of the Debian release that it runs on: the cloud kernel,
// busybox, dropbear and the ext4 tools. The guest gets its address by DHCP, and its name, SSH keys and user data from
// the EC2 metadata service (version 2). It has an SSH server, shuts down when the power button is pressed, and keeps
// what is written to its root disk. The quick start and the tests use the image. It needs 64 MiB of disk space and 96
// MiB of memory, and no downloads except the packages.
//
// # Guarantees
//
//   - Nothing is installed or mounted: packages are unpacked to a directory, and the disk is written as a file. So
//     neither root permissions nor a loop device are needed.
//   - Build is atomic: the image that it returns is complete. It makes no new image if there is one from the same
//     sources.
//
// # Dependencies
//
// Debian or a derivative with apt's package lists, dpkg-deb and mke2fs, which every Debian has.
package tinyimage

import (
	"context"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
)

// builder is the version of this package's code. Increase it when a change of the code changes the image.
const builder = "3"

//go:embed guest
var guest embed.FS

// Config holds the settings of Build.
type Config struct {
	// Dir is the directory for the image, the packages and temporary files. Keep it to reuse the image.
	Dir string
	// Log receives the progress.
	Log *slog.Logger
}

// Image is a finished image.
type Image struct {
	// Disk is the path of a raw disk that boots by BIOS.
	Disk string
	// Kernel and Initrd boot the disk without a boot loader, with Cmdline. Without a disk, they boot to a shell.
	Kernel, Initrd string
	Cmdline        string
	// Version identifies the content. Images with the same version are equivalent.
	Version string
}

// Cmdline is the kernel command line. It selects a serial console, turns off the timer check, which fails under
// emulation on a busy host, and starts with one CPU until the devices are set up: before version 8.2, QEMU's TCG can
// crash with several (QEMU issue 1864).
const Cmdline = "console=ttyS0 quiet no_timer_check maxcpus=1 panic=10 net.ifnames=0"

// Build makes the image, unless an earlier run has made it.
func Build(ctx context.Context, cfg Config) (*Image, error) {
	if runtime.GOARCH != "amd64" {
		return nil, fmt.Errorf("tiny image: built for amd64 only, not for %s", runtime.GOARCH)
	}
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	dir, err := filepath.Abs(cfg.Dir)
	if err != nil {
		return nil, fmt.Errorf("tiny image: %w", err)
	}
	version, err := sourceVersion()
	if err != nil {
		return nil, fmt.Errorf("tiny image: %w", err)
	}
	out := filepath.Join(dir, "tiny-"+version)
	img := &Image{
		Disk:    filepath.Join(out, "disk.raw"),
		Kernel:  filepath.Join(out, "vmlinuz"),
		Initrd:  filepath.Join(out, "initrd"),
		Cmdline: Cmdline,
		Version: version,
	}
	if _, err := os.Stat(out); err == nil {
		return img, nil
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, fmt.Errorf("tiny image: %w", err)
	}
	work, err := os.MkdirTemp(dir, "build-*")
	if err != nil {
		return nil, fmt.Errorf("tiny image: %w", err)
	}
	defer os.RemoveAll(work)
	b := &build{dir: dir, work: work, log: cfg.Log}
	if err := b.run(ctx); err != nil {
		return nil, fmt.Errorf("tiny image: %w", err)
	}
	err = os.Rename(filepath.Join(work, "out"), out)
	if _, e := os.Stat(out); err != nil && e != nil { // another process may have made the image meanwhile
		return nil, fmt.Errorf("tiny image: %w", err)
	}
	return img, nil
}

// sourceVersion returns a hash of the guest's files and modules, and of builder.
func sourceVersion() (string, error) {
	h := sha256.New()
	fmt.Fprintf(h, "builder %s\n%s\n%s\n", builder, Cmdline, rootModules)
	err := fs.WalkDir(guest, ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		b, err := guest.ReadFile(path)
		if err != nil {
			return err
		}
		fmt.Fprintf(h, "%s %d\n", path, len(b))
		h.Write(b)
		return nil
	})
	return hex.EncodeToString(h.Sum(nil))[:12], err
}

// build is one run of Build.
type build struct {
	dir, work string
	log       *slog.Logger
	unpacked  string // directory with the files of the packages
}

func (b *build) run(ctx context.Context) error {
	if err := b.fetch(ctx); err != nil {
		return err
	}
	kernel, modules, err := b.kernel()
	if err != nil {
		return err
	}
	initrd, err := b.initrd(ctx, modules)
	if err != nil {
		return err
	}
	root, err := b.root(ctx, modules)
	if err != nil {
		return err
	}
	out := filepath.Join(b.work, "out")
	if err := os.Mkdir(out, 0o755); err != nil {
		return err
	}
	image, err := os.ReadFile(kernel)
	if err != nil {
		return err
	}
	archive, err := initrd.cpio()
	if err != nil {
		return err
	}
	err = errors.Join(
		os.WriteFile(filepath.Join(out, "vmlinuz"), image, 0o644),
		os.WriteFile(filepath.Join(out, "initrd"), archive, 0o644),
	)
	if err != nil {
		return err
	}
	b.log.Info("writing the tiny image")
	return b.disk(ctx, filepath.Join(out, "disk.raw"), root, filepath.Join(out, "vmlinuz"),
		filepath.Join(out, "initrd"))
}
