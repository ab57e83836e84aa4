// Package diskfile creates disk files, empty or with the content of a snapshot.
//
// It guarantees that volumes and the image cache together restore at most MaxTransfers snapshots at a time, apart from
// the spare slots of the per-account fair queue, and that no file is made in the disk's reserve. It needs the qemu
// tools. It must not depend on what a file is used for.
package diskfile

import (
	"context"
	"errors"
	"io"
	"syscall"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/diskspace"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/hypervisor/image"
)

// MaxTransfers limits how many whole volumes are restored, stored or synchronized at a time, and how many instances
// leave a host. The limit applies to each of the four separately. A transfer takes some 20 MiB of memory.
const MaxTransfers = 4

// Snapshots reads the content of snapshots. *snapshot.Service implements it.
type Snapshots interface {
	Restore(ctx context.Context, from *records.Content, disk io.WriterAt) error
}

// NewTransfers returns a concurrency limiter with MaxTransfers slots, for one kind of transfer.
func NewTransfers() *controller.FairSemaphore {
	return controller.NewFairSemaphore(MaxTransfers, controller.SpareSlots)
}

// Creator creates disk files. It is safe for concurrent use.
type Creator struct {
	snapshots         Snapshots
	disk              diskspace.Disk
	creates, restores *controller.FairSemaphore
}

// NewCreator returns a Creator for disk. parallel limits how many empty files it creates concurrently.
func NewCreator(snapshots Snapshots, disk diskspace.Disk, parallel int) *Creator {
	return &Creator{snapshots, disk, controller.NewFairSemaphore(parallel, controller.SpareSlots), NewTransfers()}
}

// Create creates a disk file, with the content of a snapshot unless from is nil. It returns diskspace.ErrFull if the
// disk has no space for the file now.
func (c *Creator) Create(ctx context.Context, d *hypervisor.Disk, sizeGiB int, from *records.Content) error {
	size := int64(sizeGiB) << 30
	write := func(ctx context.Context) error {
		if err := image.CreateLayer(ctx, d, size); err != nil || from == nil {
			return err
		}
		dev, err := image.Open(ctx, d)
		if err != nil {
			return err
		}
		return errors.Join(c.snapshots.Restore(ctx, from, dev), dev.Close())
	}
	switch {
	// An encrypted raw file cannot be sparse.
	case d.Format == hypervisor.Raw && d.Key != "":
		return c.writeInFull(ctx, size, write)
	case from != nil:
		return c.AsRestore(ctx, write)
	}
	return c.creates.Do(ctx, func() error { return c.disk.Guard(ctx, diskspace.Bulk, write) })
}

// writeInFull runs write, which makes a file without holes. Lack of space is final here: further tries would fill the
// disk repeatedly.
func (c *Creator) writeInFull(ctx context.Context, size int64, write func(context.Context) error) error {
	err := c.restores.Do(ctx, func() error {
		if err := c.disk.Check(diskspace.Shared, size); err != nil {
			return err
		}
		return c.disk.Guard(ctx, diskspace.Shared, write)
	})
	if errors.Is(err, syscall.ENOSPC) {
		return &errs.E{Kind: errs.Invalid, Msg: "The host has insufficient space for the volume", Err: err}
	}
	return err
}

// AsRestore runs f, which copies a snapshot, within the limit on restores. It cancels f when the disk runs short.
func (c *Creator) AsRestore(ctx context.Context, f func(context.Context) error) error {
	return c.restores.Do(ctx, func() error { return c.disk.Guard(ctx, diskspace.Bulk, f) })
}

// AsCopy runs f, which copies a volume. It cancels f when the disk gets so short that guests would be paused.
func (c *Creator) AsCopy(ctx context.Context, f func(context.Context) error) error {
	return c.disk.Guard(ctx, diskspace.Shared, f)
}
