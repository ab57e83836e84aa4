package object_test

import (
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/integration/testutil"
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

func TestAnnotationsFreeWhatTheyWereCharged(t *testing.T) {
	w := newWorld(t)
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
	want("two annotations", 2+2*object.AnnotationOverhead)
	w.annotate("bkt", "k", "", "replaced", "x")
	want("replacing one", 2+2*object.AnnotationOverhead)
	in := &object.CopyInput{SrcBucket: "bkt", SrcKey: "k", Bucket: "bkt", Key: "copy"}
	testutil.MustGet(w.Copy(ctx, alice, in))(t)
	want("a copy", 4+4*object.AnnotationOverhead)
	for _, key := range []string{"k", "copy"} {
		testutil.MustGet(w.Delete(ctx, alice, &object.DeleteInput{Bucket: "bkt", Key: key}))(t)
	}
	want("deleting the objects", 0)
}
