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

// windowBlobs is the number of listed blobs at which the new ones among them are copied. Each takes about 500 bytes of
// memory.
const windowBlobs = 1 << 17

// AddBodies adds the blobs of all devices, each once. If a replica is damaged, the replica on another device is used.
// Fragments are decoded, so a backup has whole blobs. A blob that cannot be read is omitted; see [Writer.Lost]. So is
// the metadata journal, since a backup has the metadata store itself.
//
// The index is in the order of the partitions, but the blobs are read in disk order, one window at a time.
func (w *Writer) AddBodies(devices []blobpool.Device, partitions int) error {
	b := bodies{w: w, index: &w.m.Index, lost: w.lost}
	for _, d := range devices {
		b.disks = append(b.disks, &disk{Source: device{d}, local: blobpool.IsLocal(d)})
	}
	if w.prev != nil {
		b.old.repo, b.old.chunks = w.repo, w.prev.Index
	}
	err := b.add(partitions)
	w.m.Blobs, w.m.Bytes = w.m.Blobs+b.blobs, w.m.Bytes+b.bytes
	return err
}

// AddTiered adds the blobs that are in remote tiers, and returns those that could not be read. They get an index of
// their own, because [Repository.RestoreBodies] must not write them to the devices: no record refers to them there.
// Each source is read by one goroutine at a time.
func (w *Writer) AddTiered(sources []Source, partitions int) (lost map[blobref.ID]error, _ error) {
	b := bodies{w: w, index: &w.m.Tiered, lost: make(map[blobref.ID]error)}
	for _, s := range sources {
		b.disks = append(b.disks, &disk{Source: s})
	}
	b.old.repo, b.old.chunks = w.repo, w.prevTiered
	err := b.add(partitions)
	w.m.TieredBytes, w.m.Bytes = b.bytes, w.m.Bytes+b.bytes
	return b.lost, err
}

// SetOmitted records how many bytes of tiered data the backup refers to, but does not contain.
func (w *Writer) SetOmitted(bytes int64) { w.m.OmittedBytes = bytes }

func (b *bodies) add(partitions int) error {
	// Small partitions are listed together, because each listing of a device on another node costs an RPC.
	for p, span := 0, 1; p < partitions; {
		before, end := len(b.window), min(p+span, partitions)
		if err := b.list(blobref.Partition(p), blobref.Partition(end)); err != nil {
			return err
		}
		p = end
		if len(b.window)-before < 1000 {
			span = min(2*span, 64)
		}
		if len(b.window) >= windowBlobs || p == partitions {
			if err := b.flushWindow(); err != nil {
				return err
			}
		}
	}
	if err := b.flushChunk(); err != nil {
		return err
	}
	return context.Cause(b.w.ctx)
}

// Lost returns the reason why a blob was left out, or nil if it was not.
func (w *Writer) Lost(id blobref.ID) error { return w.lost[id] }

// bodies is the state of AddBodies or AddTiered.
type bodies struct {
	w     *Writer
	disks []*disk
	codec erasure.Codec

	index        *[]Hash // in the manifest
	lost         map[blobref.ID]error
	blobs, bytes int64 // in the index

	old  cursor // the index of the previous backup
	last *Entry // the current entry of old
	done bool   // old is at its end

	window []*listed // in index order
	chunk  []Entry   // entries of the index chunk that is being filled
}

// listed is a blob of the current window.
type listed struct {
	Entry
	copies []found // nil if the previous backup has the blob
	lost   error
}

// list adds the blobs of the partitions [from, to) to the window.
func (b *bodies) list(from, to blobref.Partition) error {
	var all []found
	for _, d := range b.disks {
		err := d.Each(b.w.ctx, from, to, func(in blob.Info) error {
			if !in.Ref.ID.IsJournal() {
				all = append(all, found{in.Ref, d, in.Created.UnixNano()})
			}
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
		l := &listed{Entry: Entry{Ref: all[0].ref.Blob()}, copies: all[:n]}
		if old, err := b.previousEntry(l.Ref); err != nil {
			return err
		} else if old != nil {
			l.Entry, l.copies = *old, nil
		}
		b.window, all = append(b.window, l), all[n:]
	}
	return nil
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

// flushWindow copies the window's new blobs, and adds all of its blobs to the index.
func (b *bodies) flushWindow() error {
	if err := b.copyNew(); err != nil {
		return err
	}
	for _, l := range b.window {
		if l.lost != nil {
			b.lost[l.Ref.ID] = l.lost
			continue
		}
		b.blobs++
		b.bytes += l.Ref.Size
		b.chunk = append(b.chunk, l.Entry)
		// Chunk boundaries depend on blob IDs, so unchanged index chunks are reused by the next backup.
		if endsChunk(l.Ref.ID) {
			if err := b.flushChunk(); err != nil {
				return err
			}
		}
	}
	b.window = nil
	return nil
}

func (b *bodies) flushChunk() error {
	if len(b.chunk) == 0 {
		return nil
	}
	h, err := b.w.put(encodeChunk(b.chunk), func() {})
	*b.index, b.chunk = append(*b.index, h), nil
	return err
}
