package blobpool

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobref"
)

// Owner returns the back reference of a blob, from the first location whose header can be read. The error is
// ErrNotFound if none of the locations exists any more.
func (p *Pool) Owner(ctx context.Context, from Locations) (blobref.BackRef, error) {
	why := ErrNotFound
	for _, l := range from {
		dev, release, ok := p.Acquire(l.Device)
		if !ok {
			why = fmt.Errorf("%w: device %d is not attached", ErrUnavailable, l.Device)
			continue
		}
		in, err := dev.Stat(ctx, l.Ref)
		release()
		if err == nil {
			return in.Owner, nil
		}
		if !errors.Is(err, blob.ErrNotFound) {
			why = fmt.Errorf("device %d: %w", l.Device, err)
		}
	}
	return nil, why
}

// Sources returns the subset of from that Rebuild(from, to) will read, unless some turn out to be damaged.
func (p *Pool) Sources(from, to Locations) (sources Locations) {
	from = p.view.Load().byCost(from)
	for _, l := range to {
		// Prefer an identical copy, then locations with the same code, then any.
		read := from.WithCode(l.Ref.Fragment.Code)
		if same := from.Filter(func(o Location) bool { return o.Ref == l.Ref }); same != nil {
			read = same[:1]
		} else if !read.Readable() {
			read = from
		}
		if len(read) > 0 {
			need := max(int(read[0].Ref.Fragment.Code.Data), 1)
			sources = append(sources, read[:min(need, len(read))].Without(sources...)...)
		}
	}
	return sources
}

// Rebuild writes replicas or fragments from verified data of other locations. It reads the locations in from and writes
// those in to. It returns the destinations that are now durable, and the errors of the rest. The error is ErrNotFound
// if the blob was deleted, and blob.ErrBusy if another writer is at work. Rebuild deletes nothing, so it may be
// interrupted at any time.
func (p *Pool) Rebuild(ctx context.Context, from, to Locations) (done Locations, err error) {
	v := p.view.Load()
	from = v.byCost(from)
	// Try the locations that will be read anyway first.
	owner, err := p.Owner(ctx, slices.Concat(p.Sources(from, to), from))
	if err != nil {
		return nil, err
	}
	for _, l := range to { // a fragment that only moves needs no decoding
		i := slices.IndexFunc(from, func(o Location) bool { return o.Ref == l.Ref })
		if i < 0 || l.Ref.Fragment.IsZero() {
			continue
		}
		moved, _ := p.writeTo(ctx, l.Ref, owner, Locations{l}, func(w io.Writer) error {
			dev, release, ok := p.Acquire(from[i].Device)
			if !ok {
				return ErrUnavailable
			}
			defer release()
			return ReadRange(ctx, dev, l.Ref, w, 0, l.Ref.Size)
		}) // after an error, the fragment is rebuilt below
		done = append(done, moved...)
	}
	if rest := to.Without(done...); len(rest) == 1 && !rest[0].Ref.Fragment.IsZero() {
		done = append(done, p.rebuildFragment(ctx, v, owner, from, rest[0])...)
	}
	rest := to.Without(done...)
	for _, code := range rest.Codes() {
		rebuilt, failed := p.writeTo(ctx, from[0].Ref.Blob(), owner, rest.WithCode(code), func(w io.Writer) error {
			return p.copyBlob(ctx, w, from)
		})
		done, err = append(done, rebuilt...), errors.Join(err, failed)
	}
	return done, err
}

// rebuildFragment computes a single fragment from others of its code, which costs less than decoding and encoding the
// blob. It returns nothing if that fails.
func (p *Pool) rebuildFragment(
	ctx context.Context, v *view, owner blobref.BackRef, from Locations, to Location,
) (done Locations) {
	if from = from.WithCode(to.Ref.Fragment.Code); from.Readable() {
		done, _ = p.writeTo(ctx, to.Ref, owner, Locations{to}, func(w io.Writer) error {
			decoder := (&Reader{p: p, ref: to.Ref.Blob()}).newDecoder(v, from)
			defer decoder.Close()
			return decoder.WriteFragment(ctx, w, int(to.Ref.Fragment.Index))
		})
	}
	return done
}

// writeTo stores the data that the callback body writes, which is the content of ref, at each of the locations. It
// waits for all of them.
func (p *Pool) writeTo(
	ctx context.Context, ref blobref.Ref, owner blobref.BackRef, to Locations, body func(io.Writer) error,
) (done Locations, failed error) {
	record := func(l Location, err error) {
		if err == nil || errors.Is(err, blob.ErrExists) {
			done = append(done, l)
		} else {
			failed = errors.Join(failed, fmt.Errorf("to device %d: %w", l.Device, err))
		}
	}
	w := &Writer{p: p, ref: ref, owner: owner, quorum: 1}
	for _, l := range to {
		if err := w.open(ctx, p.view.Load().device(l.Device), l.Ref); err != nil {
			record(l, err)
		}
	}
	if len(w.replicas) == 0 {
		return done, failed
	}
	w.fan = startFanout(w)
	if err := body(w); err != nil {
		w.Abort()
		w.fan.running.Wait() // a retry would find the devices busy
		return done, errors.Join(failed, err)
	}
	w.fan.commit(ctx, func(r *replica) {
		p.recordError(r.d, r.err)
		// Abort does nothing after a commit.
		r.w.Abort()
		r.done()
	})
	w.fan.running.Wait()
	for _, r := range w.replicas {
		record(Location{r.d.id, r.ref}, r.err)
	}
	return done, failed
}
