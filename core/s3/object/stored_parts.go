package object

import (
	"context"
	"io"

	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/blobref"
)

// storedParts lists the blobs of object data, for work that copies them as they are stored, without decrypting them.
type storedParts []rows.Part

// storedParts returns the parts of a version. An object without a manifest is one part with the number 0.
func (ix *index) storedParts(ctx context.Context, b *bucket, key string, r *record) (parts storedParts, _ error) {
	if !r.Is(rows.FlagManifest) {
		refs, err := rows.DecodeRefs(r.Detail.Blobs)
		return storedParts{{Pieces: refs}}, err
	}
	m, err := ix.manifestOf(ctx, b, key, r.ID)
	if err != nil {
		return nil, err
	}
	err = m.Each(0, func(_ int, _ int64, p *rows.Part) bool {
		parts = append(parts, *p)
		return true
	})
	return parts, err
}

func (s storedParts) refs() (all []blobref.Ref) {
	for i := range s {
		all = append(all, s[i].Pieces...)
	}
	return all
}

// putParts sets r's blobs to parts. The caller writes the row of r.
func (tx *keyTx) putParts(r *record, parts storedParts) {
	if r.Is(rows.FlagManifest) {
		tx.putBody(r, nil, rows.EncodeManifest(parts))
	} else if len(parts[0].Pieces) > 0 {
		r.Detail.Blobs = rows.EncodeRefs(parts[0].Pieces)
	}
}

// blobCopier writes new blobs with the content of blobs that are elsewhere.
type blobCopier struct {
	bodies  *dataStore
	read    func(context.Context, blobref.Ref, io.Writer) error
	written []blobref.Ref
	// samePartitions puts each copy in its original's partition. The encoded references then keep their length, so the
	// chunk boundaries of a manifest do not move under concurrent readers.
	samePartitions bool
}

// copyParts copies the blobs of parts, and replaces their references. The caller holds the lease of owner.WriteID.
func (c *blobCopier) copyParts(ctx context.Context, parts storedParts, owner rows.BackRef) error {
	pl := blobPlacer{bucket: owner.Bucket, key: owner.Key, id: owner.WriteID}
	for _, p := range parts {
		owner.Number = p.Number
		for i, ref := range p.Pieces {
			partition := ref.Partition
			if !c.samePartitions {
				partition = c.bodies.partition(&pl, ref.Size)
			}
			w, err := c.bodies.blobs.Create(ctx, partition, ref.Size, owner.Encode())
			if err != nil {
				return err
			}
			if err := c.read(ctx, ref, w); err != nil {
				w.Abort()
				return err
			}
			if err := w.Commit(ctx); err != nil {
				return err
			}
			p.Pieces[i], c.written = w.Ref(), append(c.written, w.Ref())
		}
	}
	return nil
}
