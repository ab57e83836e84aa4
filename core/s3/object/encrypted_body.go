package object

import (
	"context"
	"io"
	"sync"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/s3/object/bloblease"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/blobref"
)

// blocksPerRead is the number of blocks that are read at once.
const blocksPerRead = 4

var encryptedBlockBuffers = sync.Pool{New: func() any { return new([blocksPerRead * rows.EncryptedBlock]byte) }}

// encryptedBody decrypts encrypted object data in blobs, or a range of it. It reads only the blocks that it needs from
// each part, which is a separately encrypted stream. It must not be used by several goroutines at once.
type encryptedBody struct {
	bodies *dataStore
	ctx    context.Context
	reader bloblease.Read
	cold   rows.VersionID // ID of the copy in a remote tier; zero if the data is local
	key    kms.DataKey
	layers int
	closed bool

	parts func() (*rows.Part, error) // returns the next stream
	skip  int64                      // plaintext bytes to skip before the next one that is returned
	left  int64                      // plaintext bytes that remain to be returned

	manifest *rows.Manifest // nil if the body is a single stream
	ordinal  int            // of the next stream in the manifest

	cur          *blobBody // ciphertext of the current stream, beginning at block; it is reused for the next stream
	curRemaining int64     // ciphertext bytes that were not read yet
	c            *bodyCipher
	block        uint64
	last         uint64 // number of the stream's last block
	plain        []byte // decrypted, but not yet returned
	sealed       []byte // read, but not yet decrypted
	buffer       *[blocksPerRead * rows.EncryptedBlock]byte
}

// openEncrypted opens length bytes of an encrypted body, beginning at offset. A blob lease protects the blobs until the
// body is closed. The body remains readable after ctx is done.
func (bs *dataStore) openEncrypted(
	ctx context.Context, reader bloblease.Read, r *record, m *rows.Manifest, key *kms.DataKey, offset, length int64,
) (Body, error) {
	b := &encryptedBody{
		bodies: bs, ctx: context.WithoutCancel(ctx), reader: reader, key: *key, layers: encryptionLayers(&r.Detail),
		skip: offset, left: length, cold: r.Cold,
	}
	b.buffer = encryptedBlockBuffers.Get().(*[blocksPerRead * rows.EncryptedBlock]byte)
	bs.leases.AcquireRead(reader)
	err := b.begin(r, m, offset)
	if err == nil {
		err = b.fill() // report missing blobs before the response begins
	}
	if err != nil {
		b.Close()
		return nil, err
	}
	return b, nil
}

// openEncryptedInline opens a range of encrypted inline object data.
func openEncryptedInline(r *record, data []byte, key *kms.DataKey, offset, length int64) (Body, error) {
	c := newBodyCipher(key, r.salt, encryptionLayers(&r.Detail))
	plain, err := c.decryptBlock(nil, data, 0, true)
	if err != nil {
		return nil, &errs.E{Kind: errs.Corrupt, Msg: "The object cannot be decrypted.", Err: err}
	}
	if int64(len(plain)) != r.Size {
		return nil, rows.ErrMalformed
	}
	return &memoryBody{rest: plain[offset : offset+length]}, nil
}

// begin moves to the stream that contains offset.
func (b *encryptedBody) begin(r *record, m *rows.Manifest, offset int64) error {
	// A manifest lists the object's parts. An object without one is a single stream.
	if r.Is(rows.FlagManifest) {
		b.manifest, b.ordinal = m, m.OrdinalAt(offset)
		var at int64
		err := m.Each(b.ordinal, func(o int, off int64, p *rows.Part) bool {
			b.ordinal, at = o, off
			return off+p.Size <= offset
		})
		b.skip = offset - at
		b.parts = func() (p *rows.Part, err error) {
			err = m.Each(b.ordinal, func(_ int, _ int64, q *rows.Part) bool {
				p = q
				return false
			})
			b.ordinal++
			return p, err
		}
		return err
	}
	pieces, err := rows.DecodeRefs(r.Detail.Blobs)
	whole := &rows.Part{Size: r.Size, Layers: b.layers, Salt: r.salt, Pieces: pieces}
	b.parts = func() (*rows.Part, error) {
		p := whole
		whole = nil
		return p, nil
	}
	return err
}

// open opens the next stream that has data to return.
func (b *encryptedBody) open() error {
	for {
		p, err := b.parts()
		if err != nil {
			return err
		}
		if p == nil || p.Layers != b.layers {
			return rows.ErrMalformed // the parts are shorter than the recorded size, or encrypted differently
		}
		if b.skip >= p.Size {
			b.skip -= p.Size
			continue
		}
		b.c = newBodyCipher(&b.key, p.Salt, b.layers)
		// Map the plaintext range to whole ciphertext blocks, each of which holds payload bytes of plaintext.
		payload := int64(b.c.payload())
		b.block, b.last = uint64(b.skip/payload), uint64((p.Size-1)/payload)
		from := int64(b.block) * rows.EncryptedBlock
		upTo := rows.EncryptedSize(p.Size, b.layers)
		if end := b.skip + b.left; end < p.Size {
			upTo = min(upTo, (end+payload-1)/payload*rows.EncryptedBlock)
		}
		further := rows.EncryptedSize(max(b.skip+b.left-p.Size, 0), b.layers)
		b.skip -= int64(b.block) * payload
		return b.openPieces(p.Pieces, from, upTo-from, further)
	}
}

// openPieces opens a range of the ciphertext of a stream. About further bytes of the following streams will be read.
func (b *encryptedBody) openPieces(pieces []blobref.Ref, from, length, further int64) error {
	if b.cur == nil {
		b.bodies.leases.AcquireRead(b.reader) // once more, because closing the blobBody also releases the lease
		b.cur = &blobBody{bodies: b.bodies, ctx: b.ctx, reader: b.reader, cold: b.cold, manifest: b.manifest}
	}
	b.cur.pieces, b.cur.skip, b.cur.left = pieces, from, length
	b.cur.ordinal, b.cur.further = b.ordinal, further
	b.curRemaining = length
	return b.cur.advance()
}

// fill decrypts the next block if there is no plaintext left.
func (b *encryptedBody) fill() error {
	for len(b.plain) == 0 {
		if len(b.sealed) == 0 {
			if err := b.read(); err != nil {
				return err
			}
		}
		n := min(len(b.sealed), rows.EncryptedBlock)
		plain, err := b.c.decryptBlock(b.sealed[:0], b.sealed[:n], b.block, b.block == b.last)
		if err != nil {
			return &errs.E{Kind: errs.Corrupt, Msg: "A part of the object cannot be decrypted.", Err: err}
		}
		b.sealed = b.sealed[n:]
		b.block++
		drop := min(b.skip, int64(len(plain)))
		b.skip -= drop
		plain = plain[drop:]
		b.plain = plain[:min(int64(len(plain)), b.left)]
	}
	return nil
}

// read reads the next blocks.
func (b *encryptedBody) read() error {
	if b.curRemaining == 0 {
		if err := b.open(); err != nil {
			return err
		}
	}
	n := min(int64(len(b.buffer)), b.curRemaining)
	if _, err := io.ReadFull(b.cur, b.buffer[:n]); err != nil {
		return err
	}
	b.sealed = b.buffer[:n]
	b.curRemaining -= n
	return nil
}

func (b *encryptedBody) consume(n int) {
	b.plain = b.plain[n:]
	b.left -= int64(n)
}

// Read reads decrypted bytes.
func (b *encryptedBody) Read(p []byte) (int, error) {
	switch {
	case b.closed:
		return 0, io.ErrClosedPipe
	case len(p) == 0:
		return 0, nil
	case b.left == 0:
		return 0, io.EOF
	}
	if err := b.fill(); err != nil {
		return 0, failed("object.Get", b.reader.Key, err)
	}
	n := copy(p, b.plain)
	b.consume(n)
	return n, nil
}

// WriteTo writes the rest of the body to w without an additional copy.
func (b *encryptedBody) WriteTo(w io.Writer) (int64, error) {
	if b.closed {
		return 0, io.ErrClosedPipe
	}
	var done int64
	for b.left > 0 {
		if err := b.fill(); err != nil {
			return done, failed("object.Get", b.reader.Key, err)
		}
		n, err := w.Write(b.plain)
		done += int64(n)
		b.consume(n)
		if err != nil {
			return done, err
		}
	}
	return done, nil
}

func (b *encryptedBody) closeCurrent() error {
	if b.cur == nil {
		return nil
	}
	err := b.cur.Close()
	b.cur = nil
	return err
}

// Close closes the body and releases its blobs.
func (b *encryptedBody) Close() error {
	if b.closed {
		return nil
	}
	b.closed = true
	err := b.closeCurrent()
	// Blocks are decrypted in place, so wipe the plaintext before pooling the buffer.
	clear(b.buffer[:])
	encryptedBlockBuffers.Put(b.buffer)
	b.buffer, b.plain, b.sealed = nil, nil, nil
	b.bodies.leases.ReleaseRead(b.reader)
	return err
}
