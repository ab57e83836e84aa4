package object

import (
	"bytes"
	"context"
	"io"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/checksum"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/blobref"
)

// partsWriter stores object data part by part, as if it were uploaded in parts.
type partsWriter struct {
	bodies  *dataStore
	b       *bucket
	key     string
	env     *envelope
	upload  rows.VersionID
	parts   []rows.Part
	started []rows.VersionID
	pieces  []blobref.Ref
	lastMD5 [16]byte // MD5 of the latest part, not masked
}

// writePart stores the next part, which has the size and checksums of p. A checksum without a value is only
// computed.
func (w *partsWriter) writePart(ctx context.Context, body io.Reader, p *rows.Part) error {
	id := rows.NewVersionID(time.Now(), w.upload)
	backRef := rows.BackRef{Bucket: w.b.ID, Key: w.key, WriteID: id, Upload: w.upload, Number: p.Number}
	backRef.Content = w.env.content(p.Size)
	// -1 disables inline storage: parts are always stored in blobs.
	src := bodySource{body: io.LimitReader(body, p.Size), size: p.Size, inline: -1, cipher: w.env.newCipher(id)}
	for _, want := range p.Sums {
		src.compute = append(src.compute, want.Algorithm)
	}
	// The lease protects the new blobs from garbage collection until end is called.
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
			return errs.New(errs.Corrupt, "", "part %d of the original does not match its checksum",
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
