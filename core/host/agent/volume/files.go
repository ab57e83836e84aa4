package volume

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/hypervisor"
)

// Files holds a host's backends and its directory of volumes. [Store] and [NoFiles] implement it.
type Files interface {
	// The caller of the following methods holds the volume's lock.

	// open reads a volume, and opens it in its backend.
	open(ctx context.Context, account, id string) (*stack, error)
	// fill copies the blocks that a volume lacks from its snapshot.
	fill(ctx context.Context, v *records.Volume) error
	// copyData fills the target of a volume's attempt to change its backend. If live is set, a VM is still copying, and
	// has to pivot. Otherwise step completes the attempt.
	copyData(ctx context.Context, v *records.Volume, progress func(int)) (live bool, step records.ChangeStep, err error)
	// removeSpare removes the files that such an attempt has left.
	removeSpare(ctx context.Context, v *records.Volume) error
	remove(id string) error

	// The following methods need no lock.

	// backend returns the backend that has the data of a volume.
	backend(v *records.Volume) Backend
	// syncMirror brings the mirror of a volume in sync, and records that.
	syncMirror(ctx context.Context, v *records.Volume) error
	// scrub compares a volume with its mirror at rate bytes per second, or 0 for no limit, and records the result.
	scrub(ctx context.Context, v *records.Volume, rate int64) error
	// staleMirrors returns the open volumes whose mirrors are not in sync or do not respond.
	staleMirrors() []string
	// list returns the names of all files, in order.
	list() ([]string, error)
	// needsCheck is a quick test for whether check may disagree with the volume's record.
	needsCheck(v *records.Volume) bool
	// removeUnless removes the files and the key of a volume unless needed returns true. No mirror can arrive in
	// between.
	removeUnless(ctx context.Context, id string, needed func() (bool, error)) error
}

// NoFiles holds the volumes of a host whose instances have no guests. Nothing can write to such a volume, so the volume
// is only its record: its snapshots are empty, and its mirror is in sync as soon as it has a host.
type NoFiles struct{ reporter reporter }

// NewNoFiles returns the NoFiles of a host.
func NewNoFiles(host string, services Services, log *slog.Logger) NoFiles {
	return NoFiles{reporter{host, services, log}}
}

func (n NoFiles) open(ctx context.Context, account, id string) (*stack, error) {
	v, err := n.reporter.localVolume(ctx, account, id)
	if err != nil {
		return nil, err
	}
	return n.openVolume(ctx, v)
}

func (n NoFiles) backend(*records.Volume) Backend { return n }

func (n NoFiles) openVolume(ctx context.Context, v *records.Volume) (*stack, error) {
	return &stack{Volume: v}, n.reporter.reportOpened(ctx, v, nil)
}

func (NoFiles) stackOf(_ context.Context, v *records.Volume) (*stack, error) {
	return &stack{Volume: v}, nil
}

func (n NoFiles) storeSnapshot(ctx context.Context, _ *stack, f records.Freeze) error {
	return n.reporter.uploadSnapshot(ctx, f.Snapshot, "", nil)
}

func (n NoFiles) syncMirror(ctx context.Context, v *records.Volume) error {
	if v.MirrorState() == records.MirrorInSync {
		return nil
	}
	return n.sendDetached(ctx, v)
}

func (n NoFiles) sendFinal(ctx context.Context, v *records.Volume, _ []string) error {
	return n.sendDetached(ctx, v)
}

func (n NoFiles) sendDetached(ctx context.Context, v *records.Volume) error {
	return n.reporter.compute.Hosting.MarkMirrorInSync(ctx, v)
}

func (NoFiles) copyData(context.Context, *records.Volume, func(int)) (bool, records.ChangeStep, error) {
	return false, records.ChangeSwitch, nil
}

func (NoFiles) removeSpare(context.Context, *records.Volume) error { return nil }

// fill fails. Only a Store marks a volume as being filled.
func (NoFiles) fill(_ context.Context, v *records.Volume) error {
	return fmt.Errorf("%s cannot be initialized on a host without guests", v.ID)
}

func (NoFiles) prepareFreeze(context.Context, *records.Volume) (*hypervisor.Disk, error) {
	return nil, nil
}
func (NoFiles) removeUnless(context.Context, string, func() (bool, error)) error { return nil }

func (NoFiles) resize(context.Context, *stack) error            { return nil }
func (NoFiles) mergeStep(context.Context, *stack) (bool, error) { return true, nil }
func (NoFiles) remove(string) error                             { return nil }
func (NoFiles) staleMirrors() []string                          { return nil }
func (NoFiles) list() ([]string, error)                         { return nil, nil }
func (NoFiles) check(*records.Volume) error                     { return nil }
func (NoFiles) needsCheck(*records.Volume) bool                 { return false }
