package instance

import (
	"context"
	"errors"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/hypervisor"
)

// Files holds the data of guests on the host's disk: the disks and the saved memory of their VMs. [Store] and [NoFiles]
// implement it.
type Files interface {
	// hasImage reports whether the files of an image are cached, and fetchImage downloads those that are not.
	hasImage(src *records.Source) bool
	fetchImage(ctx context.Context, src *records.Source) error
	// prepare creates the directory and the disks of an instance, and adds them to spec. It returns the directory of
	// the warm image to start from, or "". The caller holds the locks of the volumes.
	prepare(ctx context.Context, i *records.Instance, spec *hypervisor.Spec) (warm string, err error)

	// plugDisk attaches a volume to a running VM, and unplugDisk detaches one. The caller of unplugDisk holds the
	// volume's lock.
	plugDisk(ctx context.Context, i *records.Instance, d records.Disk) error
	unplugDisk(ctx context.Context, instance string, d records.Disk) error
	// registerClients lets a takeover fence the VM from its volumes in Ceph.
	registerClients(ctx context.Context, i *records.Instance) error
	// holdsVolume reports whether a volume is in its instance's directory, where older versions kept it. keepVolume
	// moves the volume out of there.
	holdsVolume(instance, volume string) bool
	keepVolume(instance, volume string) error
	// forgetKeys removes from the hypervisor the keys of volumes that no VM has open.
	forgetKeys(ctx context.Context, account string, volumes ...string) error
	// releaseVolumes deletes or keeps the files of a terminating instance's volumes. The VM must be off.
	releaseVolumes(ctx context.Context, i *records.Instance) error

	// saveMemory saves the memory of an instance and turns its VM off.
	saveMemory(ctx context.Context, i *records.Instance) error
	// hasMemory reports whether a hibernating instance has all of its memory saved.
	hasMemory(id string) bool
	dropMemory(id string) error
	// savedHardware returns the hardware with which the memory was saved.
	savedHardware(id string) (hypervisor.Hardware, error)
	// restore starts a VM, paused, from saved memory or from a warm image. It returns false if the guest has to boot.
	restore(ctx context.Context, i *records.Instance, spec *hypervisor.Spec, warm string) (bool, error)
	// partlyRestored reports whether a restore was interrupted.
	partlyRestored(id string) bool

	// migratesLive reports whether sendVM is possible.
	migratesLive() bool
	// sendVM and sendDirectory transfer a running VM and an instance's directory to a migration target.
	sendVM(ctx context.Context, i *records.Instance, unmirrored []*records.Volume) error
	sendDirectory(ctx context.Context, i *records.Instance) error
	// dropMigrated removes a VM that was the source or target of a migration, and reports whether there was one.
	dropMigrated(ctx context.Context, id string) (bool, error)
}

// NoFiles serves a host whose instances have no guests. Their VMs get no disks, and have no memory that could be
// saved or migrated.
type NoFiles struct{ Hypervisor hypervisor.Driver }

func (NoFiles) hasImage(*records.Source) bool                     { return true }
func (NoFiles) fetchImage(context.Context, *records.Source) error { return nil }

func (NoFiles) prepare(context.Context, *records.Instance, *hypervisor.Spec) (string, error) {
	return "", nil
}

func (NoFiles) plugDisk(context.Context, *records.Instance, records.Disk) error { return nil }
func (NoFiles) unplugDisk(context.Context, string, records.Disk) error          { return nil }
func (NoFiles) registerClients(context.Context, *records.Instance) error        { return nil }
func (NoFiles) holdsVolume(_, _ string) bool                                    { return false }
func (NoFiles) keepVolume(_, _ string) error                                    { return nil }
func (NoFiles) forgetKeys(context.Context, string, ...string) error             { return nil }
func (NoFiles) releaseVolumes(context.Context, *records.Instance) error         { return nil }

func (n NoFiles) saveMemory(ctx context.Context, i *records.Instance) error {
	return n.Hypervisor.Destroy(ctx, i.ID)
}

func (NoFiles) hasMemory(string) bool      { return true }
func (NoFiles) dropMemory(string) error    { return nil }
func (NoFiles) partlyRestored(string) bool { return false }

func (NoFiles) savedHardware(string) (hypervisor.Hardware, error) { return hypervisor.Hardware{}, nil }

func (NoFiles) restore(context.Context, *records.Instance, *hypervisor.Spec, string) (bool, error) {
	return false, nil
}

func (NoFiles) migratesLive() bool                                     { return false }
func (NoFiles) sendDirectory(context.Context, *records.Instance) error { return nil }
func (NoFiles) dropMigrated(context.Context, string) (bool, error)     { return false, nil }

func (NoFiles) sendVM(context.Context, *records.Instance, []*records.Volume) error {
	return errors.ErrUnsupported
}
