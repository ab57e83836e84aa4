package volume

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/hostfs"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/storage/volumemirror"
)

// While the guest runs, a volume is frozen and sent until its top layer has at most smallLayer bytes, at most maxRounds
// times.
const (
	smallLayer = 16 << 20
	maxRounds  = 5
)

// send sends a volume without a mirror to its mirror host, except the files named in sent. The other host then has all
// that was written before the call. send returns the record as it was when the transfer began.
func (st *Store) send(ctx context.Context, v *records.Volume, sent []string) (*records.Volume, error) {
	now, err := st.reporter.localVolume(ctx, v.Account, v.ID)
	if err == nil && now.InSync { // after an interrupted attempt
		err = st.cfg.Compute.Hosting.MarkMirrorStale(ctx, now)
		now.StaleMarks++
	}
	if err != nil {
		return nil, err
	}
	if now.PlacementEpoch != v.PlacementEpoch {
		return nil, records.HostsChangedError(now)
	}
	c, err := st.callMirrorHost(ctx, v, false)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	return now, volumemirror.Copy(ctx, st.mirrorFiles(v.ID), c.Stream(), sent)
}

func (st *Store) sendFinal(ctx context.Context, v *records.Volume, sent []string) error {
	v, err := st.send(ctx, v, sent)
	if err != nil {
		return err
	}
	return st.cfg.Compute.Hosting.MarkMirrorInSync(ctx, v)
}

func (st *Store) sendDetached(ctx context.Context, v *records.Volume) error {
	return st.transfers.Do(ctx, func() error { return st.sendFinal(ctx, v, nil) })
}

// SendFrozen sends an in-use volume to its mirror host, except for a small top layer, and returns the names of the
// files that will not change. The caller holds the volume's lock.
func (st *Store) SendFrozen(ctx context.Context, v *records.Volume) (frozen []string, err error) {
	for range maxRounds {
		s, err := st.freezeForMigration(ctx, v)
		if err != nil {
			return nil, err
		}
		if _, err := st.send(ctx, v, frozen); err != nil {
			return nil, err
		}
		frozen = nil
		for _, path := range append(s.paths[1:], s.unused...) {
			frozen = append(frozen, filepath.Base(path))
		}
		if top, err := os.Stat(s.paths[0]); err != nil || top.Size() <= smallLayer {
			return frozen, err
		}
	}
	return frozen, nil
}

// freezeForMigration redirects a VM's writes to a new layer. That also stops a merge, which would change the lower
// ones.
func (st *Store) freezeForMigration(ctx context.Context, v *records.Volume) (*stack, error) {
	s, err := st.open(ctx, v.Account, v.ID)
	if err != nil {
		return nil, err
	}
	n, err := st.cfg.Compute.Hosting.NextLayer(ctx, v)
	if err != nil {
		return nil, err
	} else if n == 0 {
		return nil, ErrBusy
	}
	if err := errors.Join(hostfs.Sync(s.paths[0]), st.addLayer(ctx, s, n)); err != nil {
		return nil, err
	}
	// inUse switches the VM to the new layer.
	if _, err := st.inUse(ctx, s, 0); err != nil {
		return nil, err
	}
	return s, st.cfg.Compute.Hosting.LayerAdded(ctx, v, n)
}

// Arriving returns a volume of another host as a disk for the VM that is migrating here. The volume's files may be
// exported until ForgetArriving is called.
func (st *Store) Arriving(ctx context.Context, account, id string) (*hypervisor.Disk, error) {
	v, err := st.cfg.Compute.Hosting.Volume(ctx, account, id)
	if err != nil {
		return nil, err
	}
	s, err := st.backend(v).stackOf(ctx, v)
	if err != nil {
		return nil, err
	}
	st.mu.Lock()
	defer st.mu.Unlock()
	st.arriving[id] = v
	return s.disk(0), nil
}

// ForgetArriving undoes Arriving. Exports that are open stay open.
func (st *Store) ForgetArriving(volumes ...string) {
	st.mu.Lock()
	defer st.mu.Unlock()
	for _, id := range volumes {
		delete(st.arriving, id)
	}
}
