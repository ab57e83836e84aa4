package collector

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"

	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Item identifies a version, an annotation of a version, or an incomplete upload.
type Item struct {
	BucketID   rows.BucketID
	Key        string
	ID         rows.VersionID // ID of the version or the upload
	Annotation string         // the name, for an annotation
}

// Reference is a reference from a record to a blob.
type Reference struct {
	Item
	Bucket  string
	Version string // the version ID as clients see it; empty for a part of an upload
	Upload  string // the upload ID, for a part

	Ref   blobref.Ref    // zero if the row with the item's inline data or blob list is lost
	Owner rows.BackRef   // a back reference by which garbage collection finds the record
	Cold  rows.VersionID // ID of the copy in a remote tier; zero if the blob is local

	// DataKey is set instead of Ref for the reference from a version to its KMS key. References omits those.
	DataKey *DataKey
}

// DataKey is a version's data key, as a KMS key has sealed it. The fields are those of rows.Detail.
type DataKey struct {
	Method  uint8
	KMSKey  string // ARN
	Context string
	Sealed  []byte
}

// same reports whether two references of an item refer to the same thing.
func (r *Reference) same(other Reference) bool {
	if r.DataKey == nil || other.DataKey == nil {
		return r.DataKey == other.DataKey && r.Ref == other.Ref && r.Cold == other.Cold
	}
	return bytes.Equal(r.DataKey.Sealed, other.DataKey.Sealed)
}

// References calls fn for every blob that versions, their annotations and parts of uploads refer to in a snapshot of an
// index shard. All of these blobs must exist. A backup compares them with the blobs that it contains.
func References(ctx context.Context, view kv.View, fn func(Reference) error) error {
	return (&references{ctx: ctx, view: view, fn: fn}).all()
}

// TieredReferences is like References, for the blobs that are in remote tiers.
func TieredReferences(ctx context.Context, view kv.View, fn func(Reference) error) error {
	return (&references{ctx: ctx, view: view, tiered: true, fn: func(r Reference) error {
		if r.Cold.IsZero() {
			return nil
		}
		return fn(r)
	}}).all()
}

func (w *references) all() error {
	for _, f := range w.families() {
		if err := w.each([]byte{f.family}, []byte{f.family + 1}, f.row); err != nil {
			return err
		}
	}
	return nil
}

// references walks a snapshot of an index shard and calls fn for each blob reference.
type references struct {
	ctx   context.Context
	view  kv.View
	fn    func(Reference) error
	names map[rows.BucketID]string

	tiered bool // visit tiered objects even if lost is nil

	// lost is called for a record that lacks the row with its data or with the list of its blobs. If lost is nil,
	// inline objects, tiered objects and data keys are skipped, and a missing list is an error.
	lost func(Reference) error
}

// familyWalk is a family of rows, and the function that visits a row of the family.
type familyWalk struct {
	family byte
	row    func(key, value []byte) error
}

// families starts a walk over a shard, and returns its steps.
func (w *references) families() []familyWalk {
	w.names = make(map[rows.BucketID]string)
	return []familyWalk{
		{rows.FamBucketState, w.bucketState}, // first, since it has the names of the buckets
		{rows.FamObject, w.object},
		{rows.FamVersion, w.version},
		{rows.FamPart, w.part},
	}
}

func (w *references) each(lower, upper []byte, row func(key, value []byte) error) error {
	it := w.view.Scan(kv.ScanOptions{Lower: lower, Upper: upper})
	var err error
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		if err = w.ctx.Err(); err == nil {
			err = row(it.Key(), it.Value())
		}
	}
	return errors.Join(err, it.Close())
}

func (w *references) bucketState(key, value []byte) error {
	d := keys.Decode(key)
	_ = d.Byte()
	id := rows.BucketID(d.Uint64())
	if err := d.Err(); err != nil {
		return fmt.Errorf("collector: row of a bucket: %w", err)
	}
	var p rows.BucketState
	if err := rows.Decode(value, &p); err != nil {
		return err
	}
	w.names[id] = p.Name
	return nil
}

func (w *references) object(key, value []byte) error {
	// The key is a family byte, an 8-byte bucket ID and the object key.
	if len(key) < 9 {
		return fmt.Errorf("%w: row of an object with a key of %d bytes", rows.ErrMalformed, len(key))
	}
	return w.record(rows.BucketID(binary.BigEndian.Uint64(key[1:])), string(key[9:]), value)
}

func (w *references) version(row, value []byte) error {
	bucket, key, _, _, err := rows.DecodeKeyed(row)
	if err != nil {
		return err
	}
	return w.record(bucket, key, value)
}

func (w *references) part(row, value []byte) error {
	bucket, key, upload, _, err := rows.DecodeKeyed(row)
	if err != nil {
		return err
	}
	var p rows.UploadedPart
	if err := p.Decode(value); err != nil {
		return err
	}
	return w.visit(Reference{
		Item: Item{BucketID: bucket, Key: key, ID: upload}, Bucket: w.names[bucket], Upload: upload.String(),
		Owner: rows.BackRef{Bucket: bucket, Key: key, WriteID: p.WriteID, Upload: upload, Number: p.Number},
	}, p.Pieces)
}

// record reports the blobs of a version and of its annotations.
func (w *references) record(bucket rows.BucketID, key string, value []byte) error {
	var r rows.Version
	if err := r.Decode(value); err != nil {
		return err
	}
	at := Reference{
		Item: Item{BucketID: bucket, Key: key, ID: r.ID}, Bucket: w.names[bucket], Version: rows.NullVersion,
	}
	if !r.Is(rows.FlagNull) {
		at.Version = r.PublicID()
	}
	if err := w.orLost(at, w.body(at, &r)); err != nil {
		return err
	}
	if err := w.dataKey(at, &r.Detail); err != nil || r.Detail.Annotations == nil {
		return err
	}
	prefix := r.AnnotationRow(bucket, key, "")
	return w.each(prefix, keys.PrefixEnd(prefix), func(row, value []byte) error {
		at.Annotation = string(row[len(prefix):])
		return w.orLost(at, w.annotation(at, &r, value))
	})
}

// dataKey reports the KMS key of a version. It comes after the blobs, so that a lost key cannot hide lost data.
func (w *references) dataKey(at Reference, d *rows.Detail) error {
	if w.lost == nil || d.EncID == "" {
		return nil
	}
	// The reference outlives the row that d was decoded from.
	at.DataKey = &DataKey{d.Enc, strings.Clone(d.EncID), strings.Clone(d.EncContext), bytes.Clone(d.EncKey)}
	return w.fn(at)
}

// orLost passes a missing row to w.lost, and returns any other error.
func (w *references) orLost(at Reference, err error) error {
	if w.lost != nil && errors.Is(err, kv.ErrNotFound) {
		return w.lost(at)
	}
	return err
}

func (w *references) body(at Reference, r *rows.Version) error {
	// Data in a remote tier has no local blobs.
	if !r.Cold.IsZero() && w.lost == nil && !w.tiered {
		return nil
	}
	at.Cold = r.Cold
	at.Owner = rows.BackRef{Bucket: at.BucketID, Key: r.OriginalKey(at.Key), WriteID: r.ID, Upload: r.Upload}
	if r.Shared != "" { // the blobs may outlive this version
		_, key, id, _, err := rows.DecodeKeyed([]byte(r.Shared))
		if err != nil {
			return err
		}
		at.Owner = rows.BackRef{Bucket: at.BucketID, Key: key, WriteID: id}
	}
	if r.Is(rows.FlagInline) && w.lost != nil {
		_, err := w.view.Get(rows.BodyKey(at.BucketID, at.Key, r.ID))
		return err
	}
	if !r.Is(rows.FlagManifest) {
		refs, err := rows.DecodeRefs(r.Detail.Blobs)
		if err != nil {
			return err
		}
		return w.visit(at, refs)
	}
	m, err := rows.OpenManifest(func(chunk uint32) ([]byte, error) {
		v, err := w.view.Get(rows.ChunkKey(at.BucketID, at.Key, r.ID, chunk))
		return v.Data, err
	})
	if err != nil {
		return fmt.Errorf("collector: manifest of %s/%s: %w", at.Bucket, at.Key, err)
	}
	var visitErr error
	err = m.Each(0, func(_ int, _ int64, p *rows.Part) bool {
		at.Owner.Number = p.Number
		visitErr = w.visit(at, p.Pieces)
		return visitErr == nil
	})
	return errors.Join(err, visitErr)
}

// annotation reports the blobs of an annotation of r. value is the record of the annotation.
func (w *references) annotation(at Reference, r *rows.Version, value []byte) error {
	var a rows.Version
	if err := a.Decode(value); err != nil || a.Is(rows.FlagInRecord) || a.Size == 0 {
		return err
	}
	payload, err := w.view.Get(r.PayloadRow(at.BucketID, at.Key, a.ID))
	if err != nil {
		return fmt.Errorf("collector: annotation of %s/%s: %w", at.Bucket, at.Key, err)
	}
	if a.Is(rows.FlagInline) {
		return nil
	}
	set := r.AnnotationSet()
	at.Owner = rows.BackRef{
		Annotation: true, Bucket: at.BucketID, Key: cmp.Or(set.Key, at.Key), WriteID: a.ID, Upload: set.VersionID(),
	}
	refs, err := rows.DecodeRefs(payload.Data)
	if err != nil {
		return err
	}
	return w.visit(at, refs)
}

func (w *references) visit(at Reference, refs []blobref.Ref) error {
	for _, at.Ref = range refs {
		if err := w.fn(at); err != nil {
			return err
		}
	}
	return nil
}
