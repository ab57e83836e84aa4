package collector

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/aureole-cloud/aureole/core/object/rows"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Reference is a reference from a record to a blob.
type Reference struct {
	Ref    blobref.Ref
	Bucket string
	Key    string
}

// References calls fn for every blob that versions and parts of uploads refer to in a snapshot of an index shard. All
// of these blobs must exist. A backup compares them with the blobs that it contains.
func References(ctx context.Context, view kv.View, fn func(Reference) error) error {
	w := references{ctx: ctx, view: view, fn: fn, names: make(map[rows.BucketID]string)}
	for _, walk := range []struct {
		family byte
		row    func(key, value []byte) error
	}{
		{rows.FamBucketState, w.bucketState}, // first, since it has the names of the buckets
		{rows.FamObject, w.object},
		{rows.FamVersion, w.version},
		{rows.FamPart, w.part},
	} {
		if err := w.each(walk.family, walk.row); err != nil {
			return err
		}
	}
	return nil
}

type references struct {
	ctx   context.Context
	view  kv.View
	fn    func(Reference) error
	names map[rows.BucketID]string
}

func (w *references) each(family byte, row func(key, value []byte) error) error {
	it := w.view.Scan(kv.ScanOptions{Lower: []byte{family}, Upper: []byte{family + 1}})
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
	bucket, key, _, _, err := rows.DecodeKeyed(row)
	if err != nil {
		return err
	}
	var p rows.UploadedPart
	if err := p.Decode(value); err != nil {
		return err
	}
	return w.visit(bucket, key, p.Pieces)
}

// record reports the blobs of a version.
func (w *references) record(bucket rows.BucketID, key string, value []byte) error {
	var r rows.Version
	if err := r.Decode(value); err != nil {
		return err
	}
	if !r.Is(rows.FlagManifest) {
		refs, err := rows.DecodeRefs(r.Detail.Blobs)
		if err != nil {
			return err
		}
		return w.visit(bucket, key, refs)
	}
	m, err := rows.OpenManifest(func(chunk uint32) ([]byte, error) {
		v, err := w.view.Get(rows.ChunkKey(bucket, key, r.ID, chunk))
		return v.Data, err
	})
	if err != nil {
		return fmt.Errorf("collector: manifest of %s/%s: %w", w.names[bucket], key, err)
	}
	var visitErr error
	err = m.Each(0, func(_ int, _ int64, p *rows.Part) bool {
		visitErr = w.visit(bucket, key, p.Pieces)
		return visitErr == nil
	})
	return errors.Join(err, visitErr)
}

func (w *references) visit(bucket rows.BucketID, key string, refs []blobref.Ref) error {
	for _, ref := range refs {
		if err := w.fn(Reference{Ref: ref, Bucket: w.names[bucket], Key: key}); err != nil {
			return err
		}
	}
	return nil
}
