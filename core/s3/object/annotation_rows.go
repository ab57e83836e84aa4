package object

import (
	"bytes"
	"context"
	"errors"
	"time"

	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// The annotations of a version are rows keyed by the object key and an annotation set ID. Each annotation has a row
// with its name and the fields that listings return. A payload that is not tiny has a second row, which holds it or
// lists its blobs. The row of the version has the number of its annotations and is rewritten with every change to them.
// So a transaction that changes or deletes the version sees all of its annotations, or fails because the version's row
// has changed.

// annotation is the record of an annotation. It has the form of a version's record; its version ID is the salt of the
// encrypted payload.
type annotation struct {
	record
	inline []byte        // payload that gets a row of its own
	pieces []blobref.Ref // blobs of an ingested payload
}

func newAnnotation() *annotation {
	v := rows.Version{ID: rows.NewVersionID(time.Now(), rows.VersionID{}), Flags: rows.FlagOverhead}
	return &annotation{record: record{Version: v}}
}

// usage returns the bytes that the annotation is charged for. Annotations that an older release wrote were charged
// without AnnotationOverhead, and stay that way.
func (a *annotation) usage() int64 {
	if a.Is(rows.FlagOverhead) {
		return a.Size + AnnotationOverhead
	}
	return a.Size
}

func (a *annotation) toAnnotation(name string) Annotation {
	return Annotation{Name: name, Size: a.Size, ETag: a.ETag(), LastModified: a.ModifiedTime(),
		Checksums:   toChecksums(a.Sums, 0),
		Replication: ReplicationStatus(a.Detail.Replication)}
}

// ingestAnnotation reads and checks a payload, encrypts it with the data key of its object, and sets the derived fields
// of a.
func (bs *dataStore) ingestAnnotation(
	ctx context.Context, b *bucket, key string, set rows.VersionID, a *annotation, src *bodySource,
	method EncryptionMethod, data *kms.DataKey,
) error {
	// A negative limit means that the caller forbids inline storage.
	if src.inline >= 0 {
		src.inline = bs.inlineLimit
	}
	if data != nil {
		src.cipher = newBodyCipher(data, a.ID, layersOf(method))
		// An encrypted inline payload must fit in one encrypted block.
		src.inline = min(src.inline, src.cipher.payload())
		a.Flags |= rows.FlagEncrypted
		a.Detail.Enc = uint8(method)
	}
	backRef := rows.BackRef{Annotation: true, Bucket: b.ID, Key: key, WriteID: a.ID, Upload: set}
	in, err := bs.ingest(ctx, src, &blobPlacer{bucket: b.ID, key: key, id: a.ID, owner: backRef.Encode()})
	if err != nil {
		return err
	}
	if data != nil {
		maskETag(method, data, &in.md5)
	}
	a.Size, a.MD5, a.Sums, a.pieces = in.size, in.md5, in.sums, in.pieces
	switch {
	case len(in.inline) > 0 && len(in.inline) <= inRecordLimit:
		a.Flags |= rows.FlagInRecord
		a.Detail.Body = in.inline
	case len(in.inline) > 0:
		a.Flags |= rows.FlagInline
		a.inline = in.inline
	}
	return nil
}

// annotation returns an annotation of a version of the transaction's key; nil if there is none with that name.
func (tx *keyTx) annotation(r *record, name string) (*annotation, error) {
	return tx.writer.index.readAnnotation(tx.ctx, tx.b, tx.key, r, name)
}

// putAnnotation adds an annotation to the batch. The caller writes the row of r.
func (tx *keyTx) putAnnotation(r *record, name string, a *annotation) {
	set := r.AnnotationSet()
	set.ID = bytes.Clone(set.ID)
	set.Count++
	set.Bytes += a.usage()
	tx.addBytes(r, a.usage())
	r.Detail.Annotations = &set
	tx.putAnnotationRows(r, name, a)
}

func (tx *keyTx) putAnnotationRows(r *record, name string, a *annotation) {
	tx.batch.Put(r.AnnotationRow(tx.b.ID, tx.key, name), a.Encode())
	switch {
	case a.Is(rows.FlagInline):
		tx.batch.Put(r.PayloadRow(tx.b.ID, tx.key, a.ID), a.inline)
	case len(a.pieces) > 0:
		tx.batch.Put(r.PayloadRow(tx.b.ID, tx.key, a.ID), rows.EncodeRefs(a.pieces))
	}
}

// releaseAnnotation removes the payload of an annotation of r. The caller deletes or replaces its record, and writes
// the row of r.
func (tx *keyTx) releaseAnnotation(r *record, a *annotation) error {
	set := *r.Detail.Annotations
	set.Count--
	set.Bytes -= a.usage()
	tx.addBytes(r, -a.usage())
	r.Detail.Annotations = &set
	if a.Is(rows.FlagInRecord) {
		return nil
	}
	row := r.PayloadRow(tx.b.ID, tx.key, a.ID)
	tx.batch.Delete(row)
	if a.Is(rows.FlagInline) {
		return nil
	}
	v, err := tx.writer.kv.Get(tx.ctx, tx.shard(), row)
	if errors.Is(err, kv.ErrNotFound) {
		// A concurrent write has removed the payload; retry the transaction.
		return errAgain
	} else if err != nil {
		return err
	}
	return tx.enqueuePayloadGC(a.ID, v.Data)
}

// enqueuePayloadGC enqueues the blobs of a payload for garbage collection.
func (tx *keyTx) enqueuePayloadGC(id rows.VersionID, packed []byte) error {
	refs, err := rows.DecodeRefs(packed)
	if err == nil {
		tx.enqueueGC(id, rows.Garbage{Kind: rows.GarbageRefs, Refs: refs})
	}
	return err
}

// discardAnnotations removes all annotations of a version that is deleted. The counters are corrected by means of the
// version's record.
func (tx *keyTx) discardAnnotations(r *record) error {
	if r.Detail.Annotations.Count == 0 {
		return nil
	}
	tx.batch.DeleteRange(r.AnnotationSpan(tx.b.ID, tx.key))
	return kv.Read(tx.ctx, tx.writer.kv, tx.shard(), func(view kv.View) error {
		all, err := annotationsIn(view, tx.b, tx.key, r, "")
		if err != nil {
			return err
		}
		for _, a := range all {
			// With either flag, the payload has no blobs to collect.
			if a.Is(rows.FlagInRecord | rows.FlagInline) {
				continue
			}
			v, err := view.Get(r.PayloadRow(tx.b.ID, tx.key, a.ID))
			if err == nil {
				err = tx.enqueuePayloadGC(a.ID, v.Data)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}
