package blobpool

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobref"
)

// Writer writes a blob to its devices. It must not be used by several goroutines at once. The caller must call Commit
// or Abort.
type Writer struct {
	p        *Pool
	ref      blobref.Ref
	owner    blobref.BackRef
	view     *view // the view from which the devices were chosen
	quorum   int
	written  int64
	ended    bool
	replicas []*replica
	skipped  []blobref.DeviceID // primaries that were skipped
	fan      *fanout            // nil if the caller's goroutine writes all replicas

	first [1]*replica // backing array that saves an allocation if there is only one replica
	one   replica
}

// replica is a replica or a fragment that is being written. err is the reason if it has failed.
type replica struct {
	d   *device
	ref blobref.Ref
	w   DeviceWriter
	err error
}

// Create returns a writer for a blob of size bytes. It chooses a random ID, and the devices that the ring assigns to
// the partition. The back reference is stored with each replica or fragment, and must not change during the write.
func (p *Pool) Create(
	ctx context.Context, partition blobref.Partition, size int64, owner blobref.BackRef,
) (*Writer, error) {
	return p.CreateAs(ctx, blobref.Ref{ID: blobref.NewID(), Partition: partition, Size: size}, owner)
}

// CreateAs is like Create, but for a blob that already has an ID, such as one from a backup.
func (p *Pool) CreateAs(ctx context.Context, ref blobref.Ref, owner blobref.BackRef) (*Writer, error) {
	if !ref.ID.IsJournal() {
		p.clientBytes.Add(ref.Size)
	}
	return p.create(ctx, ref, owner, true)
}

// create implements CreateAs. Unless mayEncode is set, it writes replicas even if the ring prescribes erasure coding.
func (p *Pool) create(ctx context.Context, ref blobref.Ref, owner blobref.BackRef, mayEncode bool) (*Writer, error) {
	if ref.Size < 0 || ref.Size > MaxBlob {
		return nil, fmt.Errorf("%w: %d bytes: at most %d", ErrTooLarge, ref.Size, MaxBlob)
	}
	if p.closed.Load() {
		return nil, ErrClosed
	}
	w := &Writer{p: p, ref: ref, owner: owner}
	w.replicas = w.first[:0]
	for {
		v := p.view.Load()
		var err error
		if !mayEncode || CodeOf(v.ring, ref).IsZero() || !w.startFragments(ctx, v) {
			err = w.start(ctx, v)
		}
		if err == nil && p.view.Load() == v {
			break
		}
		if err == nil {
			// The ring or the devices have changed. A chosen device may now be draining, and the drain checks Writing
			// only after the change. So choose the devices again.
			w.abandon()
			continue
		}
		return nil, fmt.Errorf("blobpool: create in partition %d: %w", ref.Partition, err)
	}
	if len(w.replicas) > 1 && ref.Size > directLimit {
		w.fan = startFanout(w)
	}
	return w, nil
}

// start opens a writer on as many devices as the partition has replicas. It prefers healthy primaries (the devices that
// the ring assigns), then healthy handoffs (fallback devices), then devices with recent errors.
func (w *Writer) start(ctx context.Context, v *view) error {
	primaries := v.ring.Devices(w.ref.Partition)
	if len(primaries) == 0 {
		return fmt.Errorf("%w: the ring has no partition %d", ErrUnavailable, w.ref.Partition)
	}
	w.view, w.quorum = v, v.ring.Quorum()
	var errs []error
	// With last set, try also accepts full and suspect devices, as a last resort.
	try := func(id blobref.DeviceID, last bool) {
		d := v.device(id)
		switch {
		case d == nil:
			if !last {
				errs = append(errs, fmt.Errorf("%w: device %d is not attached", ErrUnavailable, id))
			}
			return
		case last && w.has(d) || !last && d.health() != Healthy || d.health() == Broken:
			return
		}
		if err := w.open(ctx, d, w.ref); err != nil {
			errs = append(errs, fmt.Errorf("device %d: %w", id, err))
		}
	}
	for _, id := range primaries {
		try(id, false)
	}
	if len(w.replicas) < len(primaries) && ctx.Err() == nil {
		all := slices.AppendSeq(slices.Clone(primaries), v.ring.Handoffs(w.ref.Partition))
		for i := len(primaries); i < len(all) && len(w.replicas) < len(primaries); i++ {
			try(all[i], false)
		}
		for i := 0; i < len(all) && len(w.replicas) < len(primaries); i++ {
			try(all[i], true)
		}
		for _, id := range primaries {
			if !slices.ContainsFunc(w.replicas, func(r *replica) bool { return r.d.id == id }) {
				w.skipped = append(w.skipped, id)
			}
		}
	}
	if len(w.replicas) > 0 && !v.onEnoughNodes(w.replicas) { // add a replica on another node
		for _, id := range slices.AppendSeq(slices.Clone(primaries), v.ring.Handoffs(w.ref.Partition)) {
			if !v.onEnoughNodes(w.replicas) && v.node(id) != v.node(w.replicas[0].d.id) {
				try(id, true)
			}
		}
	}
	if len(w.replicas) >= w.quorum && v.onEnoughNodes(w.replicas) {
		return nil
	}
	n := len(w.replicas)
	w.abandon()
	return w.failure(ctx, n, errs)
}

// open starts a replica or a fragment on a device, which is nil if it is not attached.
func (w *Writer) open(ctx context.Context, d *device, ref blobref.Ref) error {
	if d == nil || !d.acquire() {
		return fmt.Errorf("%w: the device is not attached", ErrUnavailable)
	}
	d.writing.Add(1)
	bw, err := d.dev.Create(ctx, ref, w.owner)
	if err != nil {
		d.writing.Add(-1)
		d.release()
		w.p.recordError(d, err)
		return err
	}
	r := &w.one
	if w.one.d != nil {
		r = new(replica)
	}
	*r = replica{d: d, ref: ref, w: bw}
	w.replicas = append(w.replicas, r)
	return nil
}

// encodes reports whether the writer turns its input into fragments.
func (w *Writer) encodes() bool { return w.replicas[0].ref != w.ref }

func (w *Writer) has(d *device) bool {
	return slices.ContainsFunc(w.replicas, func(r *replica) bool { return r.d == d })
}

// abandon aborts all replicas before the writer was returned to the caller.
func (w *Writer) abandon() {
	for _, r := range w.replicas {
		r.w.Abort()
		r.done()
	}
	w.replicas, w.skipped, w.one = w.first[:0], nil, replica{}
}

// done releases the device.
func (r *replica) done() {
	r.d.writing.Add(-1)
	r.d.release()
}

// failure returns the error for a write with only n replicas, which is less than w.quorum.
func (w *Writer) failure(ctx context.Context, n int, errs []error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	// Report ErrNoSpace only if every failure was for lack of space.
	class := ErrNoSpace
	for _, err := range errs {
		if !errors.Is(err, blob.ErrNoSpace) {
			class = ErrUnavailable
		}
	}
	if len(errs) == 0 {
		class = ErrUnavailable
	}
	if n >= w.quorum {
		errs = append(errs, errors.New("all replicas are on one node"))
	}
	return fmt.Errorf("%w: %d replicas of %d needed: %w", class, n, w.quorum, errors.Join(errs...))
}

// Ref returns the reference to the blob.
func (w *Writer) Ref() blobref.Ref { return w.ref }

// Write appends to the blob. It returns an error if too few replicas are left for a majority.
func (w *Writer) Write(b []byte) (int, error) {
	if w.ended {
		return 0, ErrClosed
	}
	if w.written+int64(len(b)) > w.ref.Size {
		return 0, fmt.Errorf("%w: more than %d bytes", ErrSize, w.ref.Size)
	}
	if w.fan != nil {
		if err := w.fan.write(b); err != nil {
			return 0, err
		}
		w.written += int64(len(b))
		return len(b), nil
	}
	left := 0
	for _, r := range w.replicas {
		if r.err != nil {
			continue
		}
		if _, r.err = r.w.Write(b); r.err != nil {
			r.w.Abort()
			w.p.recordError(r.d, r.err)
			continue
		}
		left++
	}
	if left < w.quorum {
		return 0, fmt.Errorf("blobpool: write %s: %w", w.ref.ID, w.failure(context.Background(), left, w.errs()))
	}
	w.written += int64(len(b))
	return len(b), nil
}

func (w *Writer) errs() []error {
	var errs []error
	for _, r := range w.replicas {
		if r.err != nil {
			errs = append(errs, fmt.Errorf("device %d: %w", r.d.id, r.err))
		}
	}
	return errs
}

// Commit returns nil when a majority of the replicas is durable, or one fragment more than a read needs. The others are
// completed in the background. After an error the blob does not exist, or is an orphan for garbage collection.
func (w *Writer) Commit(ctx context.Context) error {
	if w.ended {
		return ErrClosed
	}
	if w.written != w.ref.Size {
		w.Abort()
		return fmt.Errorf("%w: %d bytes of %d", ErrSize, w.written, w.ref.Size)
	}
	w.ended = true
	if len(w.replicas) == 1 {
		r := w.replicas[0]
		if r.err == nil {
			r.err = r.w.Commit(ctx)
			w.p.recordError(r.d, r.err)
		}
		r.w.Abort() // does nothing after a commit
		r.done()
		if r.err != nil {
			return fmt.Errorf("blobpool: commit %s: %w", w.ref.ID, w.failure(ctx, 0, w.errs()))
		}
		w.reportSkipped()
		return nil
	}
	if err := w.commitAll(ctx); err != nil {
		return fmt.Errorf("blobpool: commit %s: %w", w.ref.ID, err)
	}
	w.reportSkipped()
	return nil
}

// reportSkipped reports the primaries that were replaced by handoffs, so that they get their replicas.
func (w *Writer) reportSkipped() {
	if v := w.p.view.Load(); v.ring != w.view.ring { // the replicator may have passed the partition already
		w.skipped = v.ring.Devices(w.ref.Partition)[:1]
	}
	for _, id := range w.skipped {
		w.p.report(Damage{w.ref, id, ErrHandoff})
	}
}

// Abort aborts the write. After Commit or Abort it does nothing.
func (w *Writer) Abort() {
	if w.ended {
		return
	}
	w.ended = true
	if w.fan != nil {
		w.fan.abort()
		return
	}
	for _, r := range w.replicas {
		r.w.Abort()
		r.done()
	}
}
