package object_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/kvtest"
)

// storeMarkersAmongObjects moves the current delete markers of a bucket to where older builds stored them.
func (w *world) storeMarkersAmongObjects(bucket string) {
	w.t.Helper()
	id := testutil.MustGet(w.Buckets.HeadBucket(ctx, alice, bucket))(w.t).ID
	shard := rows.NewShardMap(w.store.Shards()).Bucket(id).Home()
	var batch kv.Batch
	testutil.Must(w.t, kv.Read(ctx, w.store, shard, func(view kv.View) error {
		it := view.Scan(rows.Span(rows.FamMarker, id, nil))
		for ok := it.First(); ok; ok = it.Next() {
			batch.Delete(bytes.Clone(it.Key()))
			batch.Put(append([]byte{'O'}, it.Key()[1:]...), bytes.Clone(it.Value()))
		}
		return it.Close()
	}))
	testutil.MustGet(w.store.Commit(ctx, shard, &batch))(w.t)
}

// numbered returns entries that delete n keys with a prefix.
func numbered(prefix string, n int) []object.DeleteInput {
	entries := make([]object.DeleteInput, n)
	for i := range entries {
		entries[i].Key = fmt.Sprintf("%s%06d", prefix, i)
	}
	return entries
}

func TestListingReadsNoDeleteMarkers(t *testing.T) {
	var store kvtest.Counting
	w := newWorld(t, func(c *object.Config) { store.Store, c.Store = c.Store, &store })
	w.versioned("bkt")
	w.put("bkt", "a000007", nil)
	w.deleteAll(numbered("a", 1000))
	w.put("bkt", "a000500", nil)
	w.put("bkt", "z", nil)
	store.Rows.Store(0)
	page := w.list(object.ListInput{Bucket: "bkt", MaxKeys: 1000})
	if read := store.Rows.Load(); len(page.Entries) != 2 || read > 10 {
		t.Errorf("the listing has %d entries and has read %d rows, want 2 and at most 10", len(page.Entries), read)
	}
}

func TestBucketWithOnlyADeleteMarkerIsNotEmpty(t *testing.T) {
	w := newWorld(t)
	w.versioned("bkt")
	w.deleteKey("k", "")
	wantErr(t, w.Buckets.DeleteBucket(ctx, alice, "bkt"), errs.Conflict, object.BucketNotEmpty)
}

// missStore calls afterMiss once, when a read of an index shard has found nothing.
type missStore struct {
	kv.Store
	afterMiss func()
}

func (s *missStore) Get(ctx context.Context, shard kv.Shard, key []byte) (kv.Value, error) {
	v, err := s.Store.Get(ctx, shard, key)
	if shard != kv.Control && errors.Is(err, kv.ErrNotFound) && s.afterMiss != nil {
		act := s.afterMiss
		s.afterMiss = nil
		act()
	}
	return v, err
}

// The key has a version all the time, although a reader finds first one of its two rows empty, and then the other.
func TestKeyIsNotMissedWhileAnObjectReplacesItsDeleteMarker(t *testing.T) {
	var store missStore
	w := newWorld(t, func(c *object.Config) { store.Store, c.Store = c.Store, &store })
	w.versioned("bkt")
	replace := func() { w.put("bkt", "k", []byte("new")) }
	w.deleteKey("k", "")
	store.afterMiss = replace
	w.wantBody("bkt", "k", "", []byte("new"))

	w.deleteKey("k", "")
	store.afterMiss = replace
	w.put("bkt", "k", nil)
	wantList(t, w.versionsOf("bkt"), "k latest", "k", "k marker", "k", "k marker")

	// Only the delete marker, or the object that replaces it, can fail this condition.
	w.deleteKey("k", "")
	store.afterMiss = replace
	size := int64(99)
	entry := object.DeleteInput{Key: "k", Conditions: object.WriteConditions{IfMatchSize: &size}}
	for _, d := range w.DeleteMany(ctx, alice, "bkt", []object.DeleteInput{entry, entry}) {
		wantErr(t, d.Err, errs.Precondition, object.PreconditionFailed)
	}

	// A refusal has no commit that would notice the mistake.
	w.deleteKey("k", "")
	store.afterMiss = replace
	entry.Conditions = object.WriteConditions{IfMatch: etagOf(nil)}
	for _, d := range w.DeleteMany(ctx, alice, "bkt", []object.DeleteInput{entry, entry}) {
		wantErr(t, d.Err, errs.Precondition, object.PreconditionFailed)
	}
}

func TestNodeThatMissedTheStartOfVersioningFindsDeleteMarkers(t *testing.T) {
	var store missStore
	w := newWorld(t, func(c *object.Config) { store.Store, c.Store = c.Store, &store })
	w.bucket("bkt")
	store.afterMiss = func() {
		testutil.Must(t, w.Configs.SetVersioning(ctx, alice, "bkt", object.VersioningEnabled, object.MFADeleteUnset))
		w.deleteKey("k", "")
	}
	_, _, err := w.get("bkt", "k", "")
	wantErr(t, err, errs.NotFound, object.MarkerNotFound)
}
