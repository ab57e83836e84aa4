package blob

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/storage/blobref"
)

// Task is a long-running scan of all blobs on a device, which resumes after a restart.
type Task string

// The tasks.
const (
	Scrub        Task = "scrub"
	OrphanSearch Task = "orphans"
)

func (t Task) key() []byte { return append([]byte{keyProgress}, t...) }

// Progress is the persisted state of a task.
type Progress struct {
	Completed time.Time `json:"completed,omitzero"` // end of the last complete walk
	Damaged   int64     `json:"damaged,omitempty"`  // blobs that the task could not repair in that walk
	Walk      Walk      `json:"walk,omitzero"`      // the zero value unless a walk is under way
}

// Walk is the state of a walk over the blobs of a device.
type Walk struct {
	Next Position `json:"next"`
	End  uint32   `json:"end"` // the first segment that is newer than the walk

	// The remaining fields are results that the task accumulates during the walk.
	Checked  int64         `json:"checked,omitempty"`
	Damaged  int64         `json:"damaged,omitempty"`
	Suspects []blobref.Ref `json:"suspects,omitempty"`
}

// Begun reports whether w is under way.
func (w *Walk) Begun() bool { return w.End != 0 }

// Walk begins or continues w: it calls fn for the committed blobs in disk order, and advances w after each call that
// returns nil. It holds no locks while fn runs. Segments that are created meanwhile are omitted, so that a walk ends
// even if clients write faster. Owner is nil; use Inspect to read it.
func (d *Device) Walk(ctx context.Context, w *Walk, fn func(Info) error) error {
	if !w.Begun() {
		d.segs.RLock()
		w.End = d.segs.next
		d.segs.RUnlock()
	}
	from, to := pageKey(keyRegion, w.Next.Segment, w.Next.Offset), pageKey(keyRegion, w.End, 0)
	return d.eachRegion(ctx, from, to, func(r region) error {
		err := fn(r.place.info(r.name))
		if err == nil {
			w.Next = Position{r.place.segment, r.place.extent().end}
		}
		return err
	})
}

// Inspect returns the back reference (the owner recorded in the header) of a blob that Walk reported, and verifies the
// whole blob if deep is set. Unlike Stat and Verify it does not look up the blob, which may cost a seek. The errors are
// the same.
func (d *Device) Inspect(ctx context.Context, in Info, deep bool) (blobref.BackRef, error) {
	// await runs the function, but returns ErrHung if the disk stops responding.
	return await(d, reading, func() (blobref.BackRef, error) {
		if h, err := d.handles.acquire(in.Segment); err == nil {
			defer d.handles.put(h)
			r := Reader{d: d, h: h, ref: in.Ref, place: in.place}
			// fl is nil unless the data at that location is damaged.
			if owner, fl, err := r.inspect(ctx, deep, nil); fl == nil {
				return owner, err
			}
		}
		in, err := d.inspect(ctx, in.Ref, deep, nil) // the blob may have been moved or deleted
		return in.Owner, err
	}, nil)
}

// Progress returns the state that SaveProgress last stored, or the zero value if the index has been rebuilt since.
func (d *Device) Progress(t Task) Progress {
	stored, _ := d.progress.Load(t)
	p, _ := stored.(Progress)
	// Keep the caller's appends from writing to the stored slice.
	p.Walk.Suspects = slices.Clip(p.Walk.Suspects)
	return p
}

// SaveProgress stores the progress of a task durably.
func (d *Device) SaveProgress(t Task, p Progress) error {
	d.progress.Store(t, p)
	return d.run(changing, func() error {
		if err := d.enter(); err != nil {
			return err
		}
		defer d.leave()
		b := indexOf(d).db.NewBatch()
		value, err := json.Marshal(p)
		if err = cmp.Or(err, d.failed(), b.Set(t.key(), value, nil)); err == nil {
			err = indexOf(d).apply(b, true)
		}
		if err != nil {
			return fmt.Errorf("blob: save the progress of the task %s: %w", t, err)
		}
		return indexOf(d).wait(b)
	}, nil)
}

func (d *Device) loadProgress() error {
	return indexOf(d).scan(indexOf(d).db, []byte{keyProgress}, []byte{keyProgress + 1}, func(key, value []byte) error {
		var p Progress
		if json.Unmarshal(value, &p) == nil { // otherwise the task restarts
			d.progress.Store(Task(key[1:]), p)
		}
		return nil
	})
}

// A spinning disk reads about seekBytes in the time of a seek. Prefetch reads across a gap up to that size, but not if
// that multiplies its bytes by more than maxWaste, which would be a loss on an SSD.
const seekBytes, maxWaste = 4 << 20, 8

// Prefetch reads blobs into the page cache in one sweep of the disk, so that they can then be read in any order without
// seeks. Blobs that are missing or damaged are left to those reads.
func (d *Device) Prefetch(ctx context.Context, refs ...blobref.Ref) error {
	refs = slices.Clone(refs) // the work may outlast the call
	return d.run(reading, func() error {
		places, err := d.placesOf(refs)
		d.sweeping.Lock()
		defer d.sweeping.Unlock()
		var last place
		for _, p := range places {
			e := p.extent()
			if end := last.extent().end; p.segment == last.segment && e.off-end <= min(seekBytes, maxWaste*p.region()) {
				e.off = end
			}
			last = p
			if ctx.Err() == nil {
				d.readExtent(p.segment, e)
			}
		}
		return cmp.Or(err, ctx.Err())
	}, nil)
}

// placesOf returns the locations of the given blobs in disk order, skipping any that do not exist.
func (d *Device) placesOf(refs []blobref.Ref) (places []place, _ error) {
	if err := d.enter(); err != nil {
		return nil, err
	}
	defer d.leave()
	for _, ref := range refs {
		if p, err := indexOf(d).get(nameOf(ref)); err == nil {
			places = append(places, p)
		} else if !errors.Is(err, ErrNotFound) {
			return nil, err
		}
	}
	slices.SortFunc(places, func(a, b place) int {
		return cmp.Or(cmp.Compare(a.segment, b.segment), cmp.Compare(a.off, b.off))
	})
	return places, nil
}

// readExtent reads a range and discards it. readahead(2) would neither wait nor keep the order.
func (d *Device) readExtent(segment uint32, e extent) {
	h, err := d.handles.acquire(segment)
	if err != nil {
		return
	}
	defer d.handles.put(h)
	buf := d.bufs.get(fourBlocks)
	defer d.bufs.put(buf)
	for r := io.NewSectionReader(h.file, e.off, e.end-e.off); err == nil; {
		_, err = r.Read(buf.p)
	}
}
