package volume

import (
	"context"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/hypervisor"
)

// Backend holds the data of volumes: a [Store] in local files, with or without a mirror, and rbdBackend in Ceph. Every
// method can be repeated after a crash. TestBackendConformance in integration/hosts is the conformance suite.
type Backend interface {
	// The caller of the following methods holds the volume's lock.

	// openVolume creates the data of a volume that never had any, and reports what has changed. Afterwards no other
	// host can write to the volume.
	openVolume(ctx context.Context, v *records.Volume) (*stack, error)
	// resize applies the size and the limits in the volume's record.
	resize(ctx context.Context, s *stack) error
	// prepareFreeze fixes the point in time of the volume's newest snapshot. If a VM has the volume open, it returns
	// the disk with which the hypervisor has to do that.
	prepareFreeze(ctx context.Context, v *records.Volume) (*hypervisor.Disk, error)
	// mergeStep releases frozen data that no snapshot needs. If done is false, the caller must open the volume again
	// and repeat the call.
	mergeStep(ctx context.Context, s *stack) (done bool, err error)
	// sendFinal makes a volume that nothing writes to available to its MirrorHost, and records it as in sync. The files
	// named in sent are there already.
	sendFinal(ctx context.Context, v *records.Volume, sent []string) error
	// sendDetached is like sendFinal for a whole volume, within the limit on transfers.
	sendDetached(ctx context.Context, v *records.Volume) error

	// The following methods need no lock.

	// stackOf finds the data and the keys of a volume, also of one that is moving to this host. It reports nothing.
	stackOf(ctx context.Context, v *records.Volume) (*stack, error)
	// storeSnapshot uploads the data that was frozen for the snapshot f.
	storeSnapshot(ctx context.Context, s *stack, f records.Freeze) error
	// check returns errLost if the host is known to have lost data of the volume.
	check(v *records.Volume) error
}

func (st *Store) backend(v *records.Volume) Backend {
	if v.Pool != "" {
		return st.rbd
	}
	return st
}

// open reads the record of a volume of this host, and opens the volume in its backend.
func (st *Store) open(ctx context.Context, account, id string) (*stack, error) {
	v, err := st.reporter.localVolume(ctx, account, id)
	if err != nil {
		return nil, err
	}
	return st.backend(v).openVolume(ctx, v)
}
