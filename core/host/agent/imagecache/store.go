package imagecache

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"sync"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/diskspace"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/diskfile"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/hostfs"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/keylock"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/vm"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/hypervisor/image"
)

// Objects opens objects of the system's bucket, which holds the images.
type Objects interface {
	Get(ctx context.Context, key string) (body io.ReadCloser, size int64, err error)
}

// StoreConfig holds the dependencies and settings of a Store.
type StoreConfig struct {
	Dir        hostfs.Dir
	Disk       diskspace.Disk
	Objects    Objects
	Images     Images
	Volumes    Volumes
	Hypervisor hypervisor.Driver
	Creator    *diskfile.Creator
	CPUOf      vm.CPUOf
	// ShareWarm lets the instances of all accounts start from a warm (pre-booted) image, instead of only those of its
	// owner.
	ShareWarm bool
	// Discarded is called when a warm image has turned out to be unusable, and has to be made again.
	Discarded func(ImageID)
	Logger    *slog.Logger
}

// Store keeps the cached files on the host's disk. It is safe for concurrent use.
type Store struct {
	cfg   StoreConfig
	log   *slog.Logger
	cache *cache

	warming   *controller.FairSemaphore // one image is warmed at a time, because its VM may need much memory
	verifying keylock.Locks             // keyed by image
	verified  sync.Map                  // the warmStamp with which each warm image has last matched its checksums
}

// OpenStore creates the directories of the cache, and removes the incomplete files that a crash has left.
func OpenStore(ctx context.Context, cfg StoreConfig) (*Store, error) {
	dir := cfg.Dir.Images()
	s := &Store{
		cfg: cfg, log: cfg.Logger,
		cache:   newCache(diskspace.Disk{Dir: dir, Measure: cfg.Disk.Measure}, cfg.Objects, cfg.Hypervisor.Share),
		warming: controller.NewFairSemaphore(1, 0),
	}
	if err := vm.PrepareDirs(ctx, cfg.Hypervisor, dir, cfg.Dir.Warm()); err != nil {
		return nil, err
	}
	if err := s.cache.removePartial(); err != nil {
		return nil, fmt.Errorf("remove incomplete downloads: %w", err)
	}
	entries, err := os.ReadDir(dir)
	for _, e := range entries { // older versions gave the files wider permissions
		if e.Type().IsRegular() {
			err = errors.Join(err, cfg.Hypervisor.Share(ctx, filepath.Join(dir, e.Name())))
		}
	}
	if err != nil {
		return nil, fmt.Errorf("restrict access to cached images: %w", err)
	}
	return s, nil
}

// bootFiles returns the files that an instance boots from. The files that the image lacks have no key.
func bootFiles(src *records.Source) []records.Blob {
	return []records.Blob{src.Disk, src.Kernel, src.Initrd}
}

// Has reports whether all the files of an image are cached.
func (s *Store) Has(src *records.Source) bool { return s.cache.has(bootFiles(src)...) }

// Fetch downloads the files of an image that are not cached.
func (s *Store) Fetch(ctx context.Context, src *records.Source) error {
	for _, b := range bootFiles(src) {
		if b.Key == "" {
			continue
		}
		if _, err := s.cache.file(ctx, b); err != nil {
			return err
		}
	}
	return nil
}

// SetBoot tells spec how to boot an image. It downloads the kernel and the initrd if they are not cached, and copies
// them to the directory of spec.ConsoleLog, because each VM needs its own.
func (s *Store) SetBoot(ctx context.Context, src *records.Source, spec *hypervisor.Spec) (err error) {
	dir := filepath.Dir(spec.ConsoleLog)
	if src.Kernel.Key != "" {
		spec.Boot.Kernel = filepath.Join(dir, "kernel")
		if err := s.copyTo(ctx, src.Kernel, spec.Boot.Kernel); err != nil {
			return err
		}
		if src.Initrd.Key != "" {
			spec.Boot.Initrd = filepath.Join(dir, "initrd")
			if err := s.copyTo(ctx, src.Initrd, spec.Boot.Initrd); err != nil {
				return err
			}
		}
		spec.Boot.Cmdline = src.Cmdline
	}
	spec.Boot.UEFI = src.UEFI
	spec.Boot.Variables, err = vm.UnpackVariables(src.Variables)
	return err
}

// copyTo copies a blob to a new file. It replaces an existing file, because an earlier emulator may have modified it.
func (s *Store) copyTo(ctx context.Context, b records.Blob, path string) error {
	cached, err := s.cache.file(ctx, b)
	if err != nil {
		return err
	}
	from, err := os.Open(cached)
	if err != nil {
		return err
	}
	defer from.Close()
	if err := hostfs.Remove(path); err != nil {
		return err
	}
	to, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(s.cfg.Disk.Copy(diskspace.Floor, to, from), to.Close())
}

// Backing returns the cached file that a volume shares with others, or nil. It makes the file if it is missing.
func (s *Store) Backing(ctx context.Context, v *records.Volume) (*hypervisor.Backing, error) {
	switch {
	// The volume is a copy-on-write layer over its snapshot.
	case v.Overlay:
		path, err := s.copyOf(ctx, &v.From)
		return &hypervisor.Backing{Path: path, Format: hypervisor.QCOW2}, err
	case v.Base.Key != "":
		path, err := s.cache.file(ctx, v.Base)
		if err != nil {
			return nil, err
		}
		info, err := image.Inspect(path) // the same inspection as at import; no guest writes to this file
		if image.Fault(err) != "" {
			err = fmt.Errorf("%w: %w", ErrUnusable, err)
		}
		return &hypervisor.Backing{Path: path, Format: hypervisor.Format(info.Format)}, err
	}
	return nil, nil
}

// copyOf returns the path of the host's copy of an unencrypted snapshot. It makes the copy if there is none.
func (s *Store) copyOf(ctx context.Context, c *records.Content) (string, error) {
	return s.cache.getOrCreate(ctx, c.Snapshot, func(path string) error {
		return s.cfg.Creator.Create(ctx, &hypervisor.Disk{Path: path, Format: hypervisor.QCOW2}, c.SizeGiB, c)
	})
}

func (s *Store) copySnapshot(ctx context.Context, from *records.Content) error {
	_, err := s.copyOf(ctx, from)
	return err
}

func (s *Store) prune(files []string, needed map[string]bool) ([]string, error) {
	return s.cache.prune(files, needed)
}

func (s *Store) list() (names []string, err error) {
	entries, err := os.ReadDir(s.cache.dir)
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names, err
}
