package imagecache

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sync/singleflight"

	"github.com/aureole-cloud/aureole/core/base/diskspace"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/hostfs"
)

// ErrUnusable means that a file of an image is missing, or differs from the one that was stored.
var ErrUnusable = errors.New("agent: unusable image")

// cache keeps copies of image files on the host. It downloads each file once, verifies its SHA-256 hash and uses the
// hash as the name. The files are backing files of disks, so each one must stay as long as a disk needs it.
type cache struct {
	dir     string
	disk    diskspace.Disk
	objects Objects
	share   func(ctx context.Context, file string) error // gives the emulator, and no other user, access to the file
	flight  singleflight.Group
}

func newCache(disk diskspace.Disk, objects Objects, share func(ctx context.Context, file string) error) *cache {
	return &cache{dir: disk.Dir, disk: disk, objects: objects, share: share}
}

// file returns the path of the local copy of a blob. It downloads the blob if there is no copy.
func (c *cache) file(ctx context.Context, b records.Blob) (string, error) {
	if len(b.SHA256) != 2*sha256.Size || strings.Trim(b.SHA256, "0123456789abcdef") != "" {
		return "", fmt.Errorf("%w: %s has no hash", ErrUnusable, b.Key)
	}
	path := filepath.Join(c.dir, b.SHA256)
	_, err, _ := c.flight.Do(b.SHA256, func() (any, error) {
		if hostfs.Exists(path) {
			return nil, nil
		}
		return nil, c.fetch(ctx, b, path)
	})
	return path, err
}

// getOrCreate returns the path of a cache file that is generated locally, and so is not named by its hash. If the file
// is missing, it calls write to create it at a temporary path.
func (c *cache) getOrCreate(ctx context.Context, name string, write func(path string) error) (string, error) {
	path := filepath.Join(c.dir, name)
	_, err, _ := c.flight.Do(name, func() (any, error) {
		if hostfs.Exists(path) {
			return nil, nil
		}
		if err := write(path + hostfs.Partial); err != nil {
			return nil, errors.Join(err, hostfs.Remove(path+hostfs.Partial))
		}
		if err := c.share(ctx, path+hostfs.Partial); err != nil {
			return nil, errors.Join(err, hostfs.Remove(path+hostfs.Partial))
		}
		return nil, hostfs.RenameDurably(path+hostfs.Partial, path)
	})
	return path, err
}

// has reports whether there are local copies of all blobs. Blobs without a key are ignored.
func (c *cache) has(blobs ...records.Blob) bool {
	for _, b := range blobs {
		if b.Key != "" && !hostfs.Exists(filepath.Join(c.dir, b.SHA256)) {
			return false
		}
	}
	return true
}

func (c *cache) fetch(ctx context.Context, b records.Blob, path string) (err error) {
	if err := c.disk.Check(diskspace.Bulk, b.Size); err != nil {
		return fmt.Errorf("fetch %s: %w", b.Key, err)
	}
	body, size, err := c.objects.Get(ctx, b.Key)
	if err != nil {
		return fmt.Errorf("fetch %s: %w", b.Key, err)
	}
	defer func() { err = errors.Join(err, body.Close()) }()
	if size != b.Size {
		return fmt.Errorf("%w: %s has %d bytes instead of %d", ErrUnusable, b.Key, size, b.Size)
	}
	fetched := path + hostfs.Partial
	f, err := os.OpenFile(fetched, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	h := sha256.New()
	err = c.disk.Copy(diskspace.Bulk, io.MultiWriter(f, h), body)
	if err := errors.Join(err, f.Close()); err != nil {
		return errors.Join(fmt.Errorf("fetch %s: %w", b.Key, err), hostfs.Remove(fetched))
	}
	if got := hex.EncodeToString(h.Sum(nil)); got != b.SHA256 {
		return errors.Join(fmt.Errorf("%w: %s has the hash %s instead of %s", ErrUnusable, b.Key, got, b.SHA256),
			hostfs.Remove(fetched))
	}
	if err := c.share(ctx, fetched); err != nil {
		return errors.Join(err, hostfs.Remove(fetched))
	}
	return hostfs.RenameDurably(fetched, path)
}

// removePartial removes incomplete downloads that a crash left. It must not run during a download.
func (c *cache) removePartial() error { return hostfs.RemovePartial(c.dir) }

// prune removes those of the given files whose hashes are not in needed.
func (c *cache) prune(files []string, needed map[string]bool) (removed []string, err error) {
	for _, file := range files {
		name := strings.TrimSuffix(file, hostfs.Partial)
		if needed[name] {
			continue
		}
		// With the singleflight group no download of this file runs at the same time. A later request downloads it
		// again.
		_, ferr, _ := c.flight.Do(name,
			func() (any, error) { return nil, hostfs.Remove(filepath.Join(c.dir, file)) })
		err = errors.Join(err, ferr)
		removed = append(removed, file)
	}
	return removed, err
}
