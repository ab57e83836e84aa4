package backup

import (
	"cmp"
	"context"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/aureole-cloud/aureole/storage/lock"
)

const (
	// minUnpackedSize is the minimum size of a blob that gets pieces (repository files) of its own. These pieces do not
	// depend on the neighboring blobs, so they need not be written again after an interrupted backup.
	minUnpackedSize = 4 << 20
	// One batch for each disk is read at a time, while spareBatches more are hashed and written. Each needs a buffer of
	// pieceSize.
	spareBatches, maxBatches = 3, 32
	// typicalOwner is the space that a batch allows for a back reference. More only causes another piece.
	typicalOwner = 256
)

// disk is a device that a backup reads.
type disk struct {
	Source
	local    bool
	reading  lock.Mutex // concurrent readers would make it seek
	assigned int64      // bytes of its complete batches
	filling  *batch
}

// batch is a large blob, or small blobs that are close on one disk and fill a piece.
type batch struct {
	*bodies
	disk  *disk
	blobs []*listed
	size  int64

	ctx   context.Context
	buf   []byte // the piece that is being filled
	piece *Hash  // hash of that piece, to which its locations point
}

// planBatches divides the new blobs of the window among the disks, oldest first. That is the order on every disk,
// except for blobs that were moved.
func (b *bodies) planBatches() (all []*batch) {
	blobs := slices.DeleteFunc(slices.Clone(b.window), func(l *listed) bool { return l.copies == nil })
	slices.SortStableFunc(blobs, func(x, y *listed) int {
		return cmp.Compare(x.copies[0].created, y.copies[0].created)
	})
	complete := func(t *batch) {
		if t != nil {
			t.disk.assigned += t.size
			all = append(all, t)
		}
	}
	for _, l := range blobs {
		slices.SortStableFunc(l.copies, byPreference)
		d, size := l.copies[0].dev, l.Ref.Size+typicalOwner
		if l.Ref.Size >= minUnpackedSize {
			complete(&batch{bodies: b, disk: d, blobs: []*listed{l}, size: size})
			continue
		}
		if d.filling == nil || d.filling.size+size > pieceSize {
			complete(d.filling)
			d.filling = &batch{bodies: b, disk: d}
		}
		d.filling.blobs, d.filling.size = append(d.filling.blobs, l), d.filling.size+size
	}
	for _, d := range b.disks {
		complete(d.filling)
		d.filling = nil
	}
	return all
}

// byPreference puts local disks first, then data fragments, and then the disks with the least work.
func byPreference(x, y found) int {
	if x.dev.local != y.dev.local {
		if x.dev.local {
			return -1
		}
		return 1
	}
	return cmp.Or(cmp.Compare(x.ref.Fragment.Index, y.ref.Fragment.Index), cmp.Compare(x.dev.assigned, y.dev.assigned))
}

// copyNew copies the new blobs of the window into pieces, from all disks at once.
func (b *bodies) copyNew() error {
	all, ctx := errgroup.WithContext(b.w.ctx)
	all.SetLimit(min(len(b.disks)+spareBatches, maxBatches))
	for _, t := range b.planBatches() {
		t.ctx = ctx
		all.Go(t.run)
	}
	return all.Wait()
}

func (t *batch) run() error {
	buf := t.w.buffers.Get().(*[]byte)
	defer t.w.buffers.Put(buf)
	t.buf, t.piece = (*buf)[:0], new(Hash)
	defer func() { t.buf = nil }()
	var err error
	t.disk.reading.Lock()
	for i := 0; i < len(t.blobs) && err == nil; i++ {
		err = t.read(t.blobs[i])
	}
	t.disk.reading.Unlock()
	if err != nil {
		return err
	}
	return t.seal()
}

// read appends a blob to the pieces. An unreadable blob does not fail the backup.
func (t *batch) read(l *listed) error {
	if err := t.w.pace(t.ctx, int(l.Ref.Size)+1); err != nil {
		return cmp.Or(context.Cause(t.ctx), err)
	}
	body := &packed{t: t}
	back, err := ownerOf(t.ctx, l.copies)
	if err == nil {
		_, err = body.Write(back)
	}
	if err == nil {
		err = t.copy(l.copies, body)
	}
	l.owner, l.at, l.lost = len(back), body.at, err
	return cmp.Or(context.Cause(t.ctx), body.err)
}

// seal writes the current piece, and fills in its hash for every location that points to it.
func (t *batch) seal() (err error) {
	if len(t.buf) == 0 {
		return nil
	}
	h, isNew := t.w.claim(t.buf)
	if isNew {
		err = t.w.write(t.ctx, h, t.buf)
	}
	*t.piece = h
	t.buf, t.piece = t.buf[:0], new(Hash)
	return err
}

// packed is a writer that appends to the pieces of a batch, and records the locations.
type packed struct {
	t   *batch
	at  []location
	n   int64
	err error // of the repository
}

func (p *packed) Write(data []byte) (int, error) {
	t, total := p.t, len(data)
	for len(data) > 0 {
		if len(t.buf) == pieceSize {
			t.disk.reading.Unlock()
			p.err = t.seal()
			t.disk.reading.Lock()
			if p.err != nil {
				return total - len(data), p.err
			}
		}
		off := len(t.buf)
		k := min(len(data), pieceSize-off)
		t.buf = append(t.buf, data[:k]...)
		if last := len(p.at) - 1; last >= 0 && p.at[last].piece == t.piece {
			p.at[last].length += int64(k)
		} else {
			p.at = append(p.at, location{piece: t.piece, offset: int64(off), length: int64(k)})
		}
		data = data[k:]
		p.n += int64(k)
	}
	return total, nil
}
