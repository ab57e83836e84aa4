package object

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/s3/object/bloblease"
	"github.com/aureole-cloud/aureole/core/s3/object/cold"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// dataStore verifies and stores object data, and reads it back. It chooses between rows and blobs, and encrypts with
// the data keys that it is given. It does no authorization.
type dataStore struct {
	kv          kv.Store
	blobs       *blobpool.Pool
	cold        *cold.Service
	leases      *bloblease.Table
	log         *slog.Logger
	inlineLimit int
	blobSize    int64
	maxUploads  int
	earlyBlobs  atomic.Int64 // see maxEarlyBlobs
	pools       bodyPools
	repairs     *readRepairs
}

// openBody opens length bytes of r's body, beginning at offset. If the body is in blobs, a blob lease protects them
// until the body is closed. The body remains readable after ctx is done, since the response may be sent later.
func (bs *dataStore) openBody(
	ctx context.Context, b *bucket, key string, r *record, m *rows.Manifest, data *kms.DataKey, offset, length int64,
) (Body, error) {
	// Data is stored in the version's record (FlagInRecord), in a separate row (FlagInline), or in blobs.
	switch {
	case r.Is(rows.FlagInRecord):
		return openInline(r, r.Detail.Body, data, offset, length)
	case r.Is(rows.FlagInline):
		v, err := bs.kv.Get(ctx, b.shards.Of(key), rows.BodyKey(b.ID, key, r.ID))
		if errors.Is(err, kv.ErrNotFound) {
			// The version was replaced or deleted after r was read.
			return nil, errMoved
		} else if err != nil {
			return nil, err
		}
		return openInline(r, v.Data, data, offset, length)
	case length == 0:
		return &memoryBody{}, nil
	case r.Is(rows.FlagEncrypted):
		return bs.openEncrypted(ctx, r.read(b, key), r, m, data, offset, length)
	}
	body := &blobBody{bodies: bs, ctx: context.WithoutCancel(ctx), reader: r.read(b, key), left: length}
	body.cold = r.Cold
	bs.leases.AcquireRead(body.reader)
	var err error
	// The manifest m lists the blobs part by part. Without one, the record lists them itself.
	if r.Is(rows.FlagManifest) {
		body.manifest = m
		body.ordinal = m.OrdinalAt(offset)
	} else {
		body.pieces, err = rows.DecodeRefs(r.Detail.Blobs)
		body.skip = offset
	}
	if err == nil && body.manifest != nil {
		err = body.seek(offset)
	}
	if err == nil {
		err = body.begin()
	}
	if err != nil {
		body.Close()
		return nil, err
	}
	return body, nil
}

// openInline opens a range of an inline body; body is all of it as it is stored.
func openInline(r *record, body []byte, data *kms.DataKey, offset, length int64) (Body, error) {
	if r.Is(rows.FlagEncrypted) {
		return openEncryptedInline(r, body, data, offset, length)
	}
	if int64(len(body)) != r.Size {
		return nil, rows.ErrMalformed
	}
	return &memoryBody{rest: body[offset : offset+length]}, nil
}

// memoryBody is a body that was read together with its row.
type memoryBody struct{ rest []byte }

func (m *memoryBody) Read(p []byte) (int, error) {
	if len(m.rest) == 0 {
		return 0, io.EOF
	}
	n := copy(p, m.rest)
	m.rest = m.rest[n:]
	return n, nil
}

func (m *memoryBody) WriteTo(w io.Writer) (int64, error) {
	n, err := w.Write(m.rest)
	m.rest = m.rest[n:]
	return int64(n), err
}

func (m *memoryBody) Close() error { return nil }

// blobBody reads the blobs of a body sequentially. It must not be used by several goroutines at once.
type blobBody struct {
	bodies *dataStore
	ctx    context.Context
	reader bloblease.Read
	cold   rows.VersionID // ID of the copy in a remote tier; zero if the data is local
	closed bool
	left   int64 // bytes that remain to be returned

	further int64       // about how many bytes the caller will add to left
	early   []earlyBlob // the next blobs, in order

	manifest *rows.Manifest // nil if pieces has all blobs
	ordinal  int            // ordinal of the next part in the manifest
	pieces   []blobref.Ref
	skip     int64 // bytes to skip in pieces

	ref          blobref.Ref // of cur
	cur          blobReader
	curOff       int64
	curRemaining int64

	buf    []byte // data read ahead: the first block, and more for small reads
	buffer *[readAhead]byte
}

// readAhead is the minimum that is read from a blob at once. It is the size of the blocks that have checksums.
const readAhead = 64 << 10

var readBuffers = sync.Pool{New: func() any { return new([readAhead]byte) }}

// begin reads and verifies the first block. So an error in it is reported before the response begins. Corruption in
// later blocks cuts the response short, unless a healingBody gets it repaired.
func (b *blobBody) begin() error {
	if err := b.advance(); err != nil {
		return err
	}
	n, err := b.readBlock()
	b.buf = b.buffer[:n]
	return b.reportFailure(err)
}

// readBlock reads the rest of the current block into the buffer, up to the requested length. It stops at the end of the
// block, so that the next read does not have to verify the block again.
func (b *blobBody) readBlock() (int, error) {
	if b.buffer == nil {
		b.buffer = readBuffers.Get().(*[readAhead]byte)
	}
	n, err := b.cur.ReadAt(b.buffer[:min(readAhead-b.curOff%readAhead, b.curRemaining)], b.curOff)
	if n == 0 && err != nil {
		return 0, err
	}
	b.consume(int64(n))
	return n, nil
}

// seek moves to the part of the manifest that contains offset.
func (b *blobBody) seek(offset int64) error {
	var at int64
	err := b.manifest.Each(b.ordinal, func(ordinal int, off int64, p *rows.Part) bool {
		b.ordinal, at = ordinal, off
		return off+p.Size <= offset
	})
	b.skip = offset - at
	return err
}

// advance opens the next blob if the current one is at its end.
func (b *blobBody) advance() error {
	for b.curRemaining == 0 {
		if err := b.closeCurrent(); err != nil {
			return err
		}
		for len(b.pieces) == 0 {
			if b.manifest == nil {
				return rows.ErrMalformed // the pieces are shorter than the recorded size
			}
			more := false
			err := b.manifest.Each(b.ordinal, func(ordinal int, _ int64, p *rows.Part) bool {
				b.pieces, b.ordinal, more = p.Pieces, ordinal+1, true
				return false
			})
			if err != nil {
				return err
			}
			if !more {
				return rows.ErrMalformed
			}
		}
		ref := b.pieces[0]
		b.pieces = b.pieces[1:]
		if b.skip >= ref.Size {
			b.skip -= ref.Size
			continue
		}
		n := min(ref.Size-b.skip, b.left)
		b.ref = ref
		r, err := b.openNext(ref, b.skip, n)
		if err != nil {
			return b.reportFailure(err)
		}
		b.cur, b.curOff, b.curRemaining, b.skip = r, b.skip, n, 0
		b.openAhead()
	}
	return nil
}

func (b *blobBody) closeCurrent() error {
	if b.cur == nil {
		return nil
	}
	err := b.cur.Close()
	b.cur = nil
	return err
}

// Read reads verified bytes. It serves small reads from a buffer, because every read from a blob verifies a whole
// block.
func (b *blobBody) Read(p []byte) (int, error) {
	switch {
	case b.closed:
		return 0, io.ErrClosedPipe
	case len(p) == 0:
		return 0, nil
	case len(b.buf) > 0:
		n := copy(p, b.buf)
		b.buf = b.buf[n:]
		return n, nil
	case b.left == 0:
		return 0, io.EOF
	}
	if err := b.advance(); err != nil {
		return 0, b.failed(err)
	}
	if len(p) < readAhead {
		n, err := b.readBlock()
		if err != nil {
			return 0, b.failed(err)
		}
		k := copy(p, b.buffer[:n])
		b.buf = b.buffer[k:n]
		return k, nil
	}
	n, err := b.cur.ReadAt(p[:min(int64(len(p)), b.curRemaining)], b.curOff)
	if n == 0 && err != nil {
		return 0, b.failed(err)
	}
	b.consume(int64(n))
	return n, nil
}

func (b *blobBody) consume(n int64) {
	b.curOff += n
	b.curRemaining -= n
	b.left -= n
}

// WriteTo writes the rest of the body to w without an additional copy.
func (b *blobBody) WriteTo(w io.Writer) (int64, error) {
	if b.closed {
		return 0, io.ErrClosedPipe
	}
	var done int64
	if len(b.buf) > 0 {
		n, err := w.Write(b.buf)
		b.buf = b.buf[n:]
		done += int64(n)
		if err != nil {
			return done, err
		}
	}
	b.release() // writing to a slow client does not need the buffer
	for b.left > 0 {
		if err := b.advance(); err != nil {
			return done, b.failed(err)
		}
		n, err := b.cur.WriteRange(b.ctx, w, b.curOff, b.curRemaining)
		done += n
		b.consume(n)
		if err != nil {
			return done, b.failed(err)
		}
	}
	return done, nil
}

func (b *blobBody) failed(err error) error {
	return failed("object.Get", b.reader.Key, b.reportFailure(err))
}

func (b *blobBody) release() {
	if b.buffer != nil {
		readBuffers.Put(b.buffer)
	}
	b.buffer, b.buf = nil, nil
}

// Close closes the body and releases its blobs.
func (b *blobBody) Close() error {
	if b.closed {
		return nil
	}
	b.closed = true
	b.release()
	b.closeEarly()
	err := b.closeCurrent()
	b.bodies.leases.ReleaseRead(b.reader)
	return err
}

// dropBlobs deletes the blobs of object data that will not be committed. If that fails, they are orphans, which are
// garbage collected later.
func (bs *dataStore) dropBlobs(ctx context.Context, refs []blobref.Ref) {
	if len(refs) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 30*time.Second)
	defer cancel()
	if err := bs.blobs.Delete(ctx, refs...); err != nil {
		bs.log.Warn("cannot remove the blobs of a failed upload", "blobs", len(refs), "err", err)
	}
}

// dropUnlessCommitted deletes blobs after a failed commit, unless the commit may have succeeded.
func (bs *dataStore) dropUnlessCommitted(ctx context.Context, err error, refs []blobref.Ref) {
	if outcomeKnown(err) {
		bs.dropBlobs(ctx, refs)
	}
}
