package object

import (
	"context"
	"io"

	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/blobref"
)

// A download opens its next blobs while it sends the current one, so that it does not wait for a disk or another node
// at the start of each part. Opening a blob starts the streams from its fragments, each of which buffers about 1 MiB.
// So the blobs that are open early are limited for the whole node. Beyond that limit there are enough downloads to keep
// the disks busy.
const blobsAhead, maxEarlyBlobs = 2, 8

// earlyBlob is a blob that is opened in the background.
type earlyBlob struct {
	ref    blobref.Ref
	cancel context.CancelFunc
	opened chan blobReader // receives nil after a failure, which the ordinary path then meets again and reports
}

// openAhead begins to open the blobs after the current one, as far as the requested range reaches.
func (b *blobBody) openAhead() {
	left, seen := b.left+b.further-b.curRemaining, 0
	if left <= 0 || !b.cold.IsZero() {
		return
	}
	open := func(pieces []blobref.Ref) (more bool) {
		for _, ref := range pieces {
			if ref.Size == 0 {
				continue
			}
			if seen == len(b.early) && !b.openEarly(ref, min(ref.Size, left)) {
				return false
			}
			seen, left = seen+1, left-ref.Size
			if seen == blobsAhead || left <= 0 {
				return false
			}
		}
		return true
	}
	if open(b.pieces) && b.manifest != nil {
		// The ordinary path meets an error again, and reports it.
		_ = b.manifest.Each(b.ordinal, func(_ int, _ int64, p *rows.Part) bool { return open(p.Pieces) })
	}
}

// openEarly begins to open the first n bytes of a blob. It returns false if the node has too many early blobs.
func (b *blobBody) openEarly(ref blobref.Ref, n int64) bool {
	if b.bodies.earlyBlobs.Add(1) > maxEarlyBlobs {
		b.bodies.earlyBlobs.Add(-1)
		return false
	}
	ctx, cancel := context.WithCancel(b.ctx)
	e := earlyBlob{ref, cancel, make(chan blobReader, 1)}
	b.early = append(b.early, e)
	go func() {
		r, err := b.bodies.blobs.OpenRange(ctx, ref, 0, n)
		if err != nil {
			e.opened <- nil
			return
		}
		// The first byte brings the first block from the disk.
		if _, err := r.WriteRange(ctx, io.Discard, 0, 1); err != nil {
			_ = r.Close() // nothing was written
			e.opened <- nil
			return
		}
		e.opened <- r
	}()
	return true
}

// openNext opens n bytes of the next blob, or takes over its early reader.
func (b *blobBody) openNext(ref blobref.Ref, off, n int64) (blobReader, error) {
	if len(b.early) > 0 && b.early[0].ref == ref {
		if r := b.takeEarly(); r != nil {
			return r, nil
		}
	}
	return b.openBlob(ref, off, n)
}

// takeEarly waits for the first early blob, and returns its reader or nil.
func (b *blobBody) takeEarly() blobReader {
	e := b.early[0]
	b.early = b.early[1:]
	defer b.bodies.earlyBlobs.Add(-1)
	defer e.cancel() // a reader outlives the context of its calls
	return <-e.opened
}

func (b *blobBody) closeEarly() {
	for _, e := range b.early {
		e.cancel()
	}
	for len(b.early) > 0 {
		if r := b.takeEarly(); r != nil {
			_ = r.Close() // nothing was written
		}
	}
}
