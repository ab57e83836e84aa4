package blobpool

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/erasure"
)

// next opens the best replica, or the best fragments, that were not tried yet.
func (r *Reader) next(ctx context.Context) error {
	for {
		moves, v := r.p.moves.Load(), r.p.view.Load()
		// A replicated blob is usually on its primaries, the devices that the ring assigns, so try those before
		// searching.
		if CodeOf(v.ring, r.ref).IsZero() && r.tryPrimaries(ctx, v) || r.search(ctx, v) {
			return nil
		}
		if err := ctx.Err(); err != nil {
			return fmt.Errorf("blobpool: open %s: %w", r.ref.ID, err)
		}
		// If something was moved in the meantime, the blob may now be on devices that did not have it before.
		if moves == r.p.moves.Load() && v == r.p.view.Load() {
			return r.noGoodCopyError(v)
		}
	}
}

// tryPrimaries tries the healthy primaries, local before remote.
func (r *Reader) tryPrimaries(ctx context.Context, v *view) bool {
	for _, local := range [...]bool{true, false} {
		for _, id := range v.ring.Devices(r.ref.Partition) {
			if d := v.device(id); d != nil && (d.remote == nil) == local && d.health() <= Full && r.try(ctx, d) {
				return true
			}
		}
	}
	return false
}

// search queries widening sets of devices: the partition's devices, all healthy devices, and all devices. The last step
// is repeated, because another node may have moved the blob meanwhile, which Pool.moves does not reflect.
func (r *Reader) search(ctx context.Context, v *view) bool {
	healthy := func(d *device) bool { return d.health() <= Full }
	near := func(d *device) bool {
		p := r.ref.Partition
		return healthy(d) && (v.ring.IsPrimary(p, d.id) || slices.Contains(v.ring.FragmentDevices(p), d.id))
	}
	all := func(*device) bool { return true }
	for _, ask := range [...]func(*device) bool{near, healthy, all, all} {
		found, err := v.locate(ctx, r.ref, ask)
		if r.use(ctx, v, found) {
			return true
		}
		if err != nil {
			r.down = err
		}
	}
	return false
}

// byCost returns the locations on attached devices, best first: healthy, then local, then data fragments. Decoding with
// local parity costs less than a transfer.
func (v *view) byCost(ls Locations) Locations {
	ls = ls.Filter(func(l Location) bool { return v.device(l.Device) != nil })
	cost := func(l Location) int {
		d := v.device(l.Device)
		// A full device reads as well as a healthy one.
		cost := int(max(d.health(), Full))<<9 | int(l.Ref.Fragment.Index)
		if d.remote != nil {
			cost |= 1 << 8
		}
		return cost
	}
	slices.SortStableFunc(ls, func(a, b Location) int { return cost(a) - cost(b) })
	return ls
}

// use opens a replica among the locations, or else fragments of which at least one is new to the reader.
func (r *Reader) use(ctx context.Context, v *view, found Locations) bool {
	found = v.byCost(found)
	for _, l := range found.WithCode(blobref.Code{}) {
		if r.try(ctx, v.device(l.Device)) {
			return true
		}
	}
	for _, code := range found.Codes() {
		fragments := found.WithCode(code)
		if untried := fragments.Without(r.tried...); !code.IsZero() && fragments.Readable() && len(untried) > 0 {
			r.tried = append(r.tried, untried...)
			r.decode(v, fragments)
			return true
		}
	}
	return false
}

// decode makes the reader use fragments on attached devices.
func (r *Reader) decode(v *view, fragments Locations) {
	decoder := r.newDecoder(v, fragments)
	decoder.Expect(r.off, r.n)
	r.cur, r.d = decoder, nil
}

// newDecoder returns a decoder whose faults the reader records and reports.
func (r *Reader) newDecoder(v *view, fragments Locations) *erasure.Decoder {
	sources := make([]erasure.Source, len(fragments))
	for i, l := range fragments {
		d := v.device(l.Device)
		sources[i] = erasure.Source{Ref: l.Ref, Read: func(ctx context.Context, w io.Writer, off, n int64) error {
			if !d.acquire() {
				return ErrClosed
			}
			defer d.release()
			err := ReadRange(ctx, d.dev, l.Ref, w, off, n)
			if err != nil && !errors.Is(err, blob.ErrNotFound) { // the replicator finds missing fragments
				r.fault(d, l.Ref, err)
			}
			return err
		}}
	}
	return r.p.codec.NewDecoder(sources)
}

// noGoodCopyError returns the error if the devices have neither a good replica nor enough good fragments.
func (r *Reader) noGoodCopyError(v *view) error {
	for _, rd := range v.ring.All() {
		if v.device(rd.ID) == nil {
			r.down = fmt.Errorf("device %d is not attached", rd.ID)
		}
	}
	switch {
	case r.corrupt != nil:
		return fmt.Errorf("%w: %s: %w", ErrCorrupt, r.ref.ID, r.corrupt)
	case r.down != nil:
		return fmt.Errorf("%w: %s: %w", ErrUnavailable, r.ref.ID, r.down)
	}
	return fmt.Errorf("%w: %s", ErrNotFound, r.ref.ID)
}

// try opens the replica on d, unless that replica has failed before.
func (r *Reader) try(ctx context.Context, d *device) bool {
	if slices.Contains(r.tried, Location{d.id, r.ref}) || !d.acquire() {
		return false
	}
	br, err := d.dev.Open(ctx, r.ref)
	if err != nil {
		d.release()
		r.fault(d, r.ref, err)
		return false
	}
	r.cur, r.d = br, d
	for _, id := range r.missing { // report missing replicas, now that the blob is known to exist
		if r.p.Ring().IsPrimary(r.ref.Partition, id) {
			r.p.report(Damage{r.ref, id, blob.ErrNotFound})
		}
	}
	r.missing = nil
	return true
}

// fault records why a replica or a fragment on d cannot be used.
func (r *Reader) fault(d *device, ref blobref.Ref, err error) {
	r.faults.Lock()
	defer r.faults.Unlock()
	r.p.recordError(d, err)
	switch _, corrupt := errors.AsType[*blob.CorruptError](err); {
	case errors.Is(err, blob.ErrNotFound):
		if !slices.Contains(r.missing, d.id) {
			r.missing = append(r.missing, d.id)
		}
		return
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
	case corrupt:
		r.corrupt = err
		r.p.report(Damage{ref, d.id, err})
	default:
		r.down = fmt.Errorf("device %d: %w", d.id, err)
		if d.health() != Broken {
			r.p.report(Damage{ref, d.id, err})
		}
	}
	// Record only replicas here; use records fragments.
	if ref == r.ref {
		r.tried = append(r.tried, Location{d.id, ref})
	}
}
