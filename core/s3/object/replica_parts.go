package object

import (
	"bytes"
	"context"
	"crypto/md5"
	"io"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/checksum"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/blobref"
)

// storeParts is like store, for the replica of an object that was uploaded in parts. The replica has the same parts,
// and so the same ETag and checksum. Clients that compare the two need that.
func (wr *writer) storeParts(
	ctx context.Context, b *bucket, key string, rec *record, body io.Reader, original found, m *rows.Manifest,
	env *envelope,
) error {
	w := partsWriter{
		bodies: wr.bodies, b: b, key: key, env: env, upload: rows.NewVersionID(time.Now(), rows.VersionID{}),
	}
	defer w.end()
	var failed error
	if err := m.Each(0, func(_ int, _ int64, p *rows.Part) bool {
		failed = w.writePart(ctx, body, p)
		return failed == nil
	}); err != nil {
		failed = err
	}
	if failed != nil {
		wr.bodies.dropBlobs(ctx, w.pieces)
		return failed
	}
	rec.Flags = rows.FlagMultipart | rows.FlagManifest
	if env.method != EncryptNone {
		rec.Flags |= rows.FlagEncrypted
		env.keep(&rec.Detail)
	}
	rec.Size, rec.Parts, rec.Upload, rec.Sums = original.Size, len(w.parts), w.upload, slices.Clone(original.Sums)
	total := md5.New()
	for i := range w.parts {
		total.Write(w.parts[i].MD5[:])
	}
	total.Sum(rec.MD5[:0])
	chunks := rows.EncodeManifest(w.parts)
	err := wr.change(ctx, b, key, func(tx *keyTx) error {
		if err := env.checkUnchanged(b.Encryption, tx.b.Encryption); err != nil {
			return err
		}
		tx.assignVersionID(rec, original.ID)
		tx.putBody(rec, nil, chunks)
		return tx.write(rec)
	})
	if err != nil {
		wr.bodies.dropUnlessCommitted(ctx, err, w.pieces)
	}
	return err
}

// partsWriter stores a body part by part, as if it were uploaded in parts.
type partsWriter struct {
	bodies  *bodyStore
	b       *bucket
	key     string
	env     *envelope
	upload  rows.VersionID
	parts   []rows.Part
	started []rows.VersionID
	pieces  []blobref.Ref
	lastMD5 [16]byte // of the latest part, not masked
}

// writePart stores the next part, which has the size and checksums of p. A checksum without a value is only
// computed.
func (w *partsWriter) writePart(ctx context.Context, body io.Reader, p *rows.Part) error {
	id := rows.NewVersionID(time.Now(), w.upload)
	backRef := rows.BackRef{Bucket: w.b.ID, Key: w.key, WriteID: id, Upload: w.upload, Number: p.Number}
	src := bodySource{body: io.LimitReader(body, p.Size), size: p.Size, inline: -1, cipher: w.env.newCipher(id)}
	for _, want := range p.Sums {
		src.compute = append(src.compute, want.Algorithm)
	}
	w.bodies.leases.AcquireWrite(id)
	w.started = append(w.started, id)
	in, err := w.bodies.ingest(ctx, &src, &blobPlacer{bucket: w.b.ID, key: w.key, id: id, owner: backRef.Encode()})
	if err != nil {
		return err
	}
	w.pieces, w.lastMD5 = append(w.pieces, in.pieces...), in.md5
	for _, want := range p.Sums {
		if want.Sum != nil && !slices.ContainsFunc(in.sums, func(have checksum.Value) bool {
			return have.Algorithm == want.Algorithm && bytes.Equal(have.Sum, want.Sum)
		}) {
			return errs.New(errs.Corrupt, "", "part %d of the original is not what its checksum says",
				p.Number).On(w.key)
		}
	}
	part := rows.Part{Number: p.Number, Size: in.size, MD5: in.md5, Sums: in.sums, Pieces: in.pieces}
	if src.cipher != nil {
		part.Layers, part.Salt = layersOf(w.env.method), id
		maskETag(w.env.method, &w.env.key, &part.MD5)
	}
	w.parts = append(w.parts, part)
	return nil
}

// end releases the leases of the writes, once their rows are committed or never will be.
func (w *partsWriter) end() {
	for _, id := range w.started {
		w.bodies.leases.ReleaseWrite(id)
	}
}
