package object_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/core/object"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
)

func TestNamesOfAnnotationsCannotExceedTheQuota(t *testing.T) {
	const limit = 16 << 10
	w, key := newWorld(t), strings.Repeat("k", 1024)
	w.bucket("bkt")
	testutil.MustGet(w.Put(ctx, alice, &object.PutInput{Bucket: "bkt", Key: key, Body: strings.NewReader("")}))(t)
	testutil.Must(t, w.Quotas.SetBucketQuota(ctx, "bkt", object.Quota{Bytes: limit}))
	for stored, letter := 0, 'a'; stored <= limit; letter++ {
		name := strings.Repeat(string(letter), object.MaxAnnotationName)
		_, err := w.tryAnnotate(object.AnnotationInput{Bucket: "bkt", Key: key, Name: name}, "x")
		if errs.KindOf(err) == errs.Limit && stored > 0 {
			return
		}
		testutil.Must(t, err)
		stored += len(key) + len(name)
	}
	t.Errorf("the keys of the annotations' rows take more than the quota of %d bytes, want a refusal", limit)
}

// upgradedStore is the store of a cluster that has nodes of version 2 until upgraded is set.
type upgradedStore struct {
	kv.Store
	upgraded atomic.Bool
}

func (s *upgradedStore) Version() kv.Version {
	if s.upgraded.Load() {
		return kv.ThirdVersion
	}
	return kv.SecondVersion
}

func (*upgradedStore) Alone() bool                                               { return true }
func (*upgradedStore) Coordinate(ctx context.Context, run func(context.Context)) { run(ctx) }
func (*upgradedStore) Coordinates(context.Context) bool                          { return true }
func (*upgradedStore) Track(*kv.Subscription, bool)                              {}

func TestAnnotationsOfOlderVersionsFreeWhatTheyWereCharged(t *testing.T) {
	store := new(upgradedStore)
	w := newWorld(t, func(c *object.Config) { store.Store, c.Store = c.Store, store })
	want := func(after string, bytes int64) {
		t.Helper()
		if got := testutil.MustGet(w.Quotas.UsageOf(ctx, alice, "bkt"))(t).Bytes; got != bytes {
			t.Errorf("after %s the usage is %d bytes, want %d", after, got, bytes)
		}
	}
	w.bucket("bkt")
	testutil.MustGet(w.Put(ctx, alice, &object.PutInput{Bucket: "bkt", Key: "k", Body: strings.NewReader("")}))(t)
	w.annotate("bkt", "k", "", "replaced", "x")
	w.annotate("bkt", "k", "", "kept", "x")
	want("two annotations of version 2", 2)
	store.upgraded.Store(true)
	w.annotate("bkt", "k", "", "replaced", "x")
	want("replacing one", 2+object.AnnotationOverhead)
	in := &object.CopyInput{SrcBucket: "bkt", SrcKey: "k", Bucket: "bkt", Key: "copy"}
	testutil.MustGet(w.Copy(ctx, alice, in))(t)
	want("a copy", 4+3*object.AnnotationOverhead)
	for _, key := range []string{"k", "copy"} {
		testutil.MustGet(w.Delete(ctx, alice, &object.DeleteInput{Bucket: "bkt", Key: key}))(t)
	}
	want("deleting the objects", 0)
}
