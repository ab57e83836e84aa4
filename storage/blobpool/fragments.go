package blobpool

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/storage/blobref"
)

// startFragments opens a writer for every fragment, each in another failure domain. A device that is not healthy, or
// refuses, is replaced by a handoff (fallback) device. If that is not possible, startFragments opens nothing and
// returns false: the blob then gets replicas, which the replicator converts later.
func (w *Writer) startFragments(ctx context.Context, v *view) bool {
	healthy := func(id blobref.DeviceID) bool { d := v.device(id); return d != nil && d.health() == Healthy }
	p := w.ref.Partition
	ids := slices.Clone(v.ring.FragmentDevices(p))
	if most := w.p.cfg.MaxFragments; most > 0 && int(w.p.fanouts.Load()) >= most {
		// Too many fragments are in flight. Reporting one device as skipped brings the blob to the replicator's
		// attention.
		w.skipped = ids[:min(len(ids), 1)]
		return false
	}
	var skipped []blobref.DeviceID
	for i, id := range ids {
		takes := func(id blobref.DeviceID) bool {
			return healthy(id) && w.open(ctx, v.device(id), w.ref.FragmentRef(v.ring.Code(), i)) == nil
		}
		if takes(id) {
			continue
		}
		// Clear the slot, so that Fits allows a handoff in the same failure domain.
		ids[i], skipped = 0, append(skipped, id)
		all := append(slices.Collect(v.ring.Handoffs(p)), v.ring.Devices(p)...)
		handoff := slices.IndexFunc(all, func(id blobref.DeviceID) bool {
			d, _ := v.ring.Device(id)
			return d.AcceptsData() && v.ring.Fits(id, ids) && takes(id)
		})
		if handoff < 0 {
			w.abandon()
			w.skipped = skipped[:1]
			return false
		}
		ids[i] = all[handoff]
	}
	// The write can continue as long as enough fragments remain to read the blob. Acknowledging it takes one more: see
	// ensureRedundancy.
	w.view, w.skipped, w.quorum = v, skipped, int(v.ring.Code().Data)
	// ids is empty if the ring assigns no fragment devices.
	return len(ids) > 0
}

// ensureRedundancy makes sure that a newly written, readable blob can also survive the loss of a device, which takes
// one fragment more than the quorum. If the remaining devices have failed or are too slow, it writes full replicas
// instead.
func (w *Writer) ensureRedundancy(ctx context.Context, c *commitment) error {
	late := time.NewTimer(w.p.cfg.StallTimeout / 5)
	defer late.Stop()
	select {
	case <-c.settled:
	case <-late.C:
	case <-ctx.Done():
	}
	var durable Locations
	c.mu.Lock()
	for _, r := range c.durable {
		durable = append(durable, Location{r.d.id, r.ref})
	}
	c.mu.Unlock()
	if len(durable) > w.quorum {
		return nil
	}
	// false forces full replicas.
	replicas, err := w.p.create(ctx, w.ref, w.owner, false)
	if err == nil {
		defer replicas.Abort()
		err = w.p.copyBlob(ctx, replicas, durable)
	}
	if err == nil {
		err = replicas.Commit(ctx)
	}
	if err != nil {
		// Revoke the successful commit, which deletes the fragments.
		c.giveUp(won)
		return fmt.Errorf("replicas instead of a missing fragment: %w", err)
	}
	w.skipped = append(w.skipped, durable[0].Device) // so that the replicator learns of the replicas
	return nil
}

// copyBlob writes a blob to w. It reads from the given locations, and looks for others if they fail.
func (p *Pool) copyBlob(ctx context.Context, w io.Writer, from Locations) error {
	r := &Reader{p: p, ref: from[0].Ref.Blob()}
	defer r.Close()
	r.use(ctx, p.view.Load(), from)
	_, err := r.WriteRange(ctx, w, 0, r.ref.Size)
	return err
}

// ReadRange opens a replica or a fragment, and writes n of its bytes to w, beginning at off.
func ReadRange(ctx context.Context, dev Device, ref blobref.Ref, w io.Writer, off, n int64) error {
	r, err := dev.Open(ctx, ref)
	if err != nil {
		return err
	}
	defer r.Close()
	_, err = r.WriteRange(ctx, w, off, n)
	return err
}
