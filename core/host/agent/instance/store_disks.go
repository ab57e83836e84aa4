package instance

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/vm"
)

// detachTimeout is how long a guest may keep a volume before the attachment is shown as busy.
const detachTimeout = 20 * time.Second

// forcedDetachTimeout is how long a forced detach waits for the guest before it ejects the volume.
const forcedDetachTimeout = 5 * time.Second

func (st *Store) plugDisk(ctx context.Context, i *records.Instance, d records.Disk) error {
	have, err := st.cfg.Hypervisor.Disks(ctx, i.ID)
	// An RBD image is attached in several steps, which a second call completes.
	if open := have[vm.DiskSerial(d.Volume)]; err != nil || open != nil && !strings.HasPrefix(open[0], "rbd:") {
		return err
	}
	release, err := st.cfg.Volumes.Lock(ctx, d.Volume)
	if err != nil {
		return err
	}
	defer release()
	disk, err := st.cfg.VolumeFiles.Disk(ctx, i.Account, d.Volume)
	if err != nil {
		return err
	}
	return st.cfg.Hypervisor.AttachDisk(ctx, i.ID, disk)
}

func (st *Store) registerClients(ctx context.Context, i *records.Instance) error {
	return st.cfg.VolumeFiles.RegisterClients(ctx, i)
}

// unplugDisk asks a guest to release a volume, and removes the volume anyway if the detachment is forced.
func (st *Store) unplugDisk(ctx context.Context, instance string, d records.Disk) error {
	within := func(limit time.Duration, f func(ctx context.Context, name, serial string) error) error {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		return f(ctx, instance, vm.DiskSerial(d.Volume))
	}
	if !d.Force {
		return within(detachTimeout, st.cfg.Hypervisor.DetachDisk)
	}
	if err := within(forcedDetachTimeout, st.cfg.Hypervisor.DetachDisk); !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return within(detachTimeout, st.cfg.Hypervisor.EjectDisk)
}

func (st *Store) holdsVolume(instance, id string) bool {
	return st.cfg.VolumeFiles.InInstanceDir(instance, id)
}

func (st *Store) keepVolume(instance, id string) error {
	return st.cfg.VolumeFiles.MoveOutOfInstance(instance, id)
}

func (st *Store) forgetKeys(ctx context.Context, account string, volumes ...string) error {
	return st.cfg.VolumeFiles.ForgetKeys(ctx, account, volumes...)
}

// releaseVolumes deletes the volumes with DeleteOnTermination, except those whose deletion has to wait, and keeps the
// others. The VM must be off.
func (st *Store) releaseVolumes(ctx context.Context, i *records.Instance) error {
	for _, d := range i.Disks {
		v, err := st.cfg.Hosting.Volume(ctx, i.Account, d.Volume)
		keep := !d.Delete
		if err == nil && !keep {
			keep, err = st.cfg.Hosting.OutlivesInstance(ctx, v)
		}
		switch {
		case err != nil, v.Host != st.cfg.Host:
		case !keep:
			err = st.cfg.Volumes.Remove(ctx, d.Volume)
		default:
			err = st.keepVolume(i.ID, d.Volume)
		}
		if err != nil {
			return err
		}
	}
	return st.forgetKeys(ctx, i.Account, volumesOf(i)...)
}
