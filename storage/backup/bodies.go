package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/erasure"
)

// minUnpackedSize is the minimum size of a blob that gets pieces (repository files) of its own. These pieces do not
// depend on the neighboring blobs, so they need not be written again after an interrupted backup.
const minUnpackedSize = 4 << 20

// maxPendingEntries is the maximum number of index entries that wait for the hash of the current piece.
const maxPendingEntries = 1 << 16

// AddBodies adds the blobs of all devices, each once, in the order of their partitions. If a replica is damaged, the
// replica on another device is used. Fragments are decoded, so a backup has whole blobs. A blob that cannot be read is
// omitted; see [Writer.Lost].
func (w *Writer) AddBodies(devices []blobpool.Device, partitions int) error {
	b := bodies{w: w, devices: devices}
	if w.prev != nil {
		b.old.repo, b.old.chunks = w.repo, w.prev.Index
	}
	// Small partitions are listed together, because each listing of a device on another node costs an RPC.
	for p, span := 0, 1; p < partitions; {
		before, end := w.m.Blobs, min(p+span, partitions)
		if err := b.partitions(blobref.Partition(p), blobref.Partition(end)); err != nil {
			return err
		}
		p = end
		if w.m.Blobs-before < 1000 {
			span = min(2*span, 64)
		}
	}
	if err := b.seal(); err != nil {
		return err
	}
	b.full = append(b.full, b.open)
	if err := b.flushIndex(); err != nil {
		return err
	}
	return context.Cause(w.ctx)
}

// Lost returns the reason why a blob was left out, or nil if it was not.
func (w *Writer) Lost(id blobref.ID) error { return w.lost[id] }

// bodies is the state of AddBodies.
type bodies struct {
	w       *Writer
	devices []blobpool.Device
	codec   erasure.Codec

	old  cursor // the index of the previous backup
	last *Entry // the current entry of old
	done bool   // old is at its end

	buf   *[]byte // the piece that is being filled
	piece *Hash   // hash of that piece, to which its locations point

	open    []Entry   // entries of the chunk that is being filled
	full    [][]Entry // chunks that wait for the hash of the piece
	waiting int       // entries in full
}

// partitions lists the partitions [from, to) on all devices, groups the replicas and fragments by blob, and adds each
// blob once.
func (b *bodies) partitions(from, to blobref.Partition) error {
	var all []found
	for _, d := range b.devices {
		err := d.Each(b.w.ctx, from, to, func(in blob.Info) error {
			all = append(all, found{in.Ref, d})
			return nil
		})
		if err != nil {
			return fmt.Errorf("backup: list blobs: %w", err)
		}
	}
	slices.SortStableFunc(all, func(a, b found) int { return compare(a.ref, b.ref) })
	for len(all) > 0 {
		n := 1
		for n < len(all) && all[n].ref.ID == all[0].ref.ID {
			n++
		}
		if err := b.add(all[:n]); err != nil {
			return err
		}
		all = all[n:]
	}
	return nil
}

// add adds one blob, given all of its replicas and fragments.
func (b *bodies) add(copies []found) error {
	ref := copies[0].ref.Blob()
	old, err := b.previousEntry(ref)
	if err != nil {
		return err
	}
	b.w.m.Blobs++
	b.w.m.Bytes += ref.Size
	if old != nil {
		return b.enter(*old)
	}
	// owner is the length of the blob's back reference, which is stored before its data.
	at, owner, err := b.read(copies)
	if err != nil {
		return err
	}
	if at == nil {
		b.w.m.Blobs--
		b.w.m.Bytes -= ref.Size
		return nil // the blob is lost
	}
	return b.enter(Entry{Ref: ref, owner: owner, at: at})
}

// previousEntry returns the blob's entry in the previous backup, if all its pieces still exist.
func (b *bodies) previousEntry(ref blobref.Ref) (*Entry, error) {
	// Blobs arrive in index order, so one forward pass over the previous index is enough.
	for !b.done {
		if b.last == nil {
			e, err := b.old.next(b.w.ctx)
			if errors.Is(err, ErrDamaged) {
				// Blobs that cannot be looked up are written again. The previous backup is not repaired.
				b.done = true
				return nil, nil
			}
			if err != nil {
				return nil, err
			}
			if e == nil {
				b.done = true
				return nil, nil
			}
			b.last = e
		}
		switch c := compare(b.last.Ref, ref); {
		case c > 0:
			return nil, nil
		case c == 0:
			e := b.last
			b.last = nil
			for _, l := range e.at {
				if _, ok := b.w.have[*l.piece]; !ok {
					return nil, nil
				}
			}
			return e, nil
		}
		b.last = nil
	}
	return nil, nil
}

// read copies a blob into pieces. If there is no good replica, it returns nil and records the reason.
func (b *bodies) read(copies []found) (at []location, owner int, err error) {
	w, ref := b.w, copies[0].ref.Blob()
	if err := w.pace(int(ref.Size) + 1); err != nil {
		return nil, 0, err
	}
	if ref.Size >= minUnpackedSize {
		if err := b.seal(); err != nil {
			return nil, 0, err
		}
	}
	body := &packed{b: b}
	back, err := ownerOf(w.ctx, copies)
	if err == nil {
		_, err = body.Write(back)
	}
	if err == nil {
		err = b.copy(copies, body)
	}
	switch {
	case err == nil && ref.Size >= minUnpackedSize:
		return body.at, len(back), b.seal()
	case err == nil:
		return body.at, len(back), nil
	case w.ctx.Err() != nil:
		return nil, 0, context.Cause(w.ctx)
	}
	w.lost[ref.ID] = err
	// body.err is nil unless writing to the repository failed. An unreadable blob does not fail the backup.
	return nil, 0, body.err
}

// packed is a writer that appends to the current piece and the following pieces, and records the locations.
type packed struct {
	b   *bodies
	at  []location
	n   int64
	err error
}

func (p *packed) Write(data []byte) (int, error) {
	b := p.b
	total := len(data)
	for len(data) > 0 {
		if b.buf != nil && len(*b.buf) == pieceSize {
			if p.err = b.seal(); p.err != nil {
				return total - len(data), p.err
			}
		}
		if b.buf == nil {
			b.buf = b.w.buffers.Get().(*[]byte)
			*b.buf = (*b.buf)[:0]
			b.piece = new(Hash)
		}
		off := len(*b.buf)
		k := min(len(data), pieceSize-off)
		*b.buf = append(*b.buf, data[:k]...)
		if last := len(p.at) - 1; last >= 0 && p.at[last].piece == b.piece {
			p.at[last].length += int64(k)
		} else {
			p.at = append(p.at, location{piece: b.piece, offset: int64(off), length: int64(k)})
		}
		data = data[k:]
		p.n += int64(k)
	}
	return total, nil
}

// seal completes the current piece. Afterwards all complete chunks of the index know the hashes of their pieces.
func (b *bodies) seal() error {
	if b.buf != nil {
		buf := b.buf
		h, err := b.w.put(*buf, func() { b.w.buffers.Put(buf) })
		if err != nil {
			return err
		}
		// This fills in the hash for every location that points to the piece.
		*b.piece = h
		b.buf, b.piece = nil, nil
	}
	return b.flushIndex()
}

// enter adds an entry to the index.
func (b *bodies) enter(e Entry) error {
	b.open = append(b.open, e)
	// Chunk boundaries depend on blob IDs, so unchanged index chunks are reused by the next backup.
	if !endsChunk(e.Ref.ID) {
		return nil
	}
	b.full = append(b.full, b.open)
	b.waiting += len(b.open)
	b.open = nil
	// With no piece being filled, all hashes are known.
	if b.buf == nil {
		return b.flushIndex()
	}
	if b.waiting > maxPendingEntries {
		return b.seal()
	}
	return nil
}

// flushIndex writes the complete chunks. The current piece must be empty, or belong to a blob that is not in the index
// yet.
func (b *bodies) flushIndex() error {
	for _, entries := range b.full {
		if len(entries) == 0 {
			continue
		}
		h, err := b.w.put(encodeChunk(entries), func() {})
		if err != nil {
			return err
		}
		b.w.m.Index = append(b.w.m.Index, h)
	}
	b.full, b.waiting = nil, 0
	return nil
}
