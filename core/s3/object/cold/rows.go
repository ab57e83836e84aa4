package cold

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Row tags, each the second byte of a key in rows.FamCold. All rows of a tiered copy (a version's data in a remote
// tier) are in the shard of its version.
const (
	tagWork    = 'w' // name -> nothing: the tiered copy of the version may be in the wrong tier, or lack its lock
	tagMove    = 'm' // name -> ID of the tiered copy that is being uploaded
	tagBody    = 'b' // copy ID -> record of the copy
	tagPiece   = 'p' // copy ID, blob ID -> piece
	tagGarbage = 'g' // due time, copy ID -> garbage
	tagRenewal = 'r' // due, key of tagWork -> nothing: the tiered copy's lock ends before the version's; see renewal.go
	tagBodies  = 'n' // target -> number of tiered copies
	tagBytes   = 's' // target -> total bytes
)

// body is the record of a version's tiered data, from before its first upload until after its last deletion.
type body struct {
	Target  string
	Bytes   int64
	Born    int64 // backup epoch in which the copy was created; see pins.go
	Lock    Lock  `json:",omitzero"`
	Locking bool  `json:",omitempty"` // some objects may have an earlier lock
}

// piece is the record of a blob that was uploaded and read back. It never changes.
type piece struct {
	Target  string
	Version string `json:",omitempty"`
}

// garbage is a tiered copy that no version refers to.
type garbage struct {
	Version []byte // version whose readers may still use the tiered copy
	// Garbage collection sets these when it first visits the row.
	Body *body `json:",omitempty"`
	Died int64 `json:",omitempty"`
}

func rowKey(tag byte, parts ...[]byte) []byte {
	return append([]byte{rows.FamCold, tag}, slices.Concat(parts...)...)
}

// key returns a key that rows.DecodeKeyed can read after its first byte.
func (n Name) key(tag byte) []byte {
	return append([]byte{rows.FamCold}, rows.KeyWithID(tag, n.Bucket, n.Key, n.ID)...)
}

func garbageKey(due time.Time, id []byte) []byte {
	return rowKey(tagGarbage, keys.AppendUint64(nil, uint64(max(due.UnixMilli(), 0))), id)
}

func span(prefix []byte) kv.ScanOptions {
	return kv.ScanOptions{Lower: prefix, Upper: keys.PrefixEnd(prefix)}
}

// count adjusts the remote tier's object and byte counters for a copy that is added (n is 1) or deleted (n is -1).
func (b *body) count(batch *kv.Batch, n int64) {
	batch.Add(rowKey(tagBodies, []byte(b.Target)), n)
	batch.Add(rowKey(tagBytes, []byte(b.Target)), n*b.Bytes)
}

func encode(record any) []byte {
	text, _ := json.Marshal(record) // the records have only numbers and strings
	return append([]byte{rows.Schema}, text...)
}

func decode(data []byte, record any) error {
	text, err := rows.Open(data)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, record)
}

func (s *Service) get(ctx context.Context, shard kv.Shard, key []byte, record any) (kv.Index, error) {
	v, err := s.cfg.Store.Get(ctx, shard, key)
	if err != nil {
		return 0, err
	}
	return v.Revision, decode(v.Data, record)
}

func (s *Service) commit(ctx context.Context, shard kv.Shard, b *kv.Batch) error {
	_, err := s.cfg.Store.Commit(ctx, shard, b)
	return err
}

// Enqueue adds a work queue entry to a batch for each version of a key that the batch writes, if the version is tiered
// or its storage class is mapped to a tier. So the individual write paths need not know about tiering.
func (s *Service) Enqueue(ctx context.Context, b *kv.Batch, bucket rows.BucketID, key string) error {
	for _, op := range b.Ops {
		if op.Kind == kv.OpPut && (op.Key[0] == rows.FamObject || op.Key[0] == rows.FamVersion) {
			if err := s.enqueueRecord(ctx, b, bucket, key, op.Value); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *Service) enqueueRecord(
	ctx context.Context, b *kv.Batch, bucket rows.BucketID, key string, record []byte,
) error {
	p, err := rows.PlacementOf(record)
	// Local data needs no work if it is STANDARD (class 0) or is stored inline.
	if err != nil || !p.Cold && (p.Class == 0 || !p.InBlobs) {
		return err
	}
	if !p.Cold {
		if all, err := s.settings(ctx); err != nil || all.ofClass(p.Class) == nil {
			return err
		}
	}
	b.Put(Name{bucket, key, p.ID}.key(tagWork), []byte{rows.Schema})
	return nil
}

// Release queues tiered data for deletion, in the batch that removes a version's reference to it.
func (s *Service) Release(b *kv.Batch, id, version rows.VersionID) {
	b.Put(garbageKey(kv.TimeOf(s.cfg.Store).Steady.Add(s.cfg.Grace), id[:]), encode(garbage{Version: version[:]}))
}

// Any reports whether an index shard has tiered data.
func Any(view kv.View) (bool, error) {
	it := view.Scan(span(rowKey(tagBody)))
	found := it.First()
	return found, it.Close()
}
