// Package diskfile creates disk files, empty or with the content of a snapshot.
//
// It guarantees that volumes and the image cache together restore at most MaxTransfers snapshots at a time. It needs
// the qemu tools. It may not know what a file is used for.
package diskfile

import (
	"context"
	"errors"
	"io"

	"golang.org/x/sync/semaphore"

	"github.com/aureole-cloud/aureole/core/compute/records"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/hypervisor/image"
)

// MaxTransfers limits how many whole volumes are restored, stored or synchronized at a time. The limit applies to each
// of the three separately. A transfer takes some 20 MiB of memory.
const MaxTransfers = 4

// Snapshots reads the content of snapshots. *snapshot.Service implements it.
type Snapshots interface {
	Restore(ctx context.Context, from *records.Content, disk io.WriterAt) error
}

// Creator creates disk files. It is safe for concurrent use.
type Creator struct {
	snapshots         Snapshots
	creates, restores *semaphore.Weighted
}

// NewCreator returns a Creator that makes at most parallel empty files at a time.
func NewCreator(snapshots Snapshots, parallel int) *Creator {
	return &Creator{snapshots, semaphore.NewWeighted(int64(parallel)), semaphore.NewWeighted(MaxTransfers)}
}

// Create makes a disk file, with the content of a snapshot unless from is nil.
func (c *Creator) Create(ctx context.Context, d *hypervisor.Disk, sizeGiB int, from *records.Content) error {
	slots := c.creates
	if from != nil {
		slots = c.restores
	}
	if err := slots.Acquire(ctx, 1); err != nil {
		return err
	}
	defer slots.Release(1)
	if err := image.CreateLayer(ctx, d, int64(sizeGiB)<<30); err != nil || from == nil {
		return err
	}
	dev, err := image.Open(ctx, d)
	if err != nil {
		return err
	}
	return errors.Join(c.snapshots.Restore(ctx, from, dev), dev.Close())
}

// AsRestore runs f, which copies a snapshot by other means than Create, within the limit on restores.
func (c *Creator) AsRestore(ctx context.Context, f func() error) error {
	if err := c.restores.Acquire(ctx, 1); err != nil {
		return err
	}
	defer c.restores.Release(1)
	return f()
}
