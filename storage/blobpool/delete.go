package blobpool

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/ring"
)

// Delete deletes blobs from all devices. A *DeleteError has the blobs that may have a replica on a device
// that is down. The caller must store them and try again later. Devices that have failed according to the ring are
// ignored: if they return, their replicas are orphans, which package repair deletes.
func (p *Pool) Delete(ctx context.Context, refs ...blobref.Ref) error {
	if len(refs) == 0 {
		return nil
	}
	v := p.view.Load()
	var devs []*device
	for _, d := range v.devices {
		if d != nil && d.acquire() {
			defer d.release()
			devs = append(devs, d)
		}
	}
	errs := make([]error, len(devs))
	if len(devs) == 1 {
		errs[0] = devs[0].dev.Delete(ctx, refs...)
	} else {
		var wg sync.WaitGroup
		for i, d := range devs {
			wg.Go(func() { errs[i] = d.dev.Delete(ctx, refs...) })
		}
		wg.Wait()
	}

	var left []blobref.Ref
	var why error
	for i, d := range devs {
		if errs[i] == nil {
			continue
		}
		p.recordError(d, errs[i])
		if rd, ok := v.ring.Device(d.id); !ok || rd.State == ring.Failed {
			continue
		}
		if d.remote != nil { // checking each blob with mayHold would fail too
			return &DeleteError{Refs: refs, Err: fmt.Errorf("device %d: %w", d.id, errs[i])}
		}
		for _, ref := range refs {
			if !slices.Contains(left, ref) && mayHold(ctx, d, ref) {
				left, why = append(left, ref), fmt.Errorf("device %d: %w", d.id, errs[i])
			}
		}
	}
	for _, ref := range refs {
		if id := missing(v, ref.Partition); id != 0 && !slices.Contains(left, ref) {
			left, why = append(left, ref), fmt.Errorf("%w: device %d is not attached", ErrUnavailable, id)
		}
	}
	if left == nil {
		return nil
	}
	return &DeleteError{Refs: left, Err: why}
}

// DeleteSurplus calls Device.DeleteSurplus for replicas and fragments that other devices make unnecessary. Unlike a
// direct call, it is safe for concurrent readers: one that checked the new device before the copy arrived, and this
// device after the deletion, sees that p.moves has changed and searches again.
func (p *Pool) DeleteSurplus(ctx context.Context, id blobref.DeviceID, ringVersion uint64, refs ...blobref.Ref) error {
	dev, release, ok := p.Acquire(id)
	if !ok {
		return fmt.Errorf("%w: device %d is not attached", ErrUnavailable, id)
	}
	defer release()
	p.moves.Add(1)
	return dev.DeleteSurplus(ctx, ringVersion, refs...)
}

// mayHold reports whether a device on which a deletion has failed may have the blob.
func mayHold(ctx context.Context, d *device, ref blobref.Ref) bool {
	found, err := d.dev.Find(ctx, ref)
	return err != nil || len(found) > 0
}

// missing returns a device of the partition that is not attached but may return; 0 if there is none.
func missing(v *view, p blobref.Partition) blobref.DeviceID {
	for _, id := range slices.Concat(v.ring.Devices(p), v.ring.FragmentDevices(p)) {
		if d, _ := v.ring.Device(id); v.device(id) == nil && d.State != ring.Failed {
			return id
		}
	}
	return 0
}
