package object_test

import (
	"context"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// insisting denies s3:PutObject to requests that lack the condition key s3:x-amz-acl.
type insisting struct{ *rules }

func (i insisting) Authorize(ctx context.Context, r iam.Request) error {
	if f := r.Principal.ContextKeys; r.Action == "s3:PutObject" && (f == nil || f.Conditions()["s3:x-amz-acl"] == nil) {
		return errs.New(errs.Denied, iam.AccessDenied, "Access Denied")
	}
	return i.rules.Authorize(ctx, r)
}

func TestUploadKeepsTheConditionKeysOfItsCreation(t *testing.T) {
	w := newWorld(t, func(c *object.Config) { c.IAM = insisting{c.IAM.(*rules)} })
	w.bucket("bkt")
	creator := alice
	creator.ContextKeys = iam.RequestKeys{"s3:x-amz-acl": {"bucket-owner-full-control"}}
	id := testutil.MustGet(w.Uploads.CreateUpload(ctx, creator, &object.CreateUploadInput{Bucket: "bkt", Key: "k"}))(t).
		UploadID
	testutil.Must(t, w.Uploads.MayUploadPart(ctx, alice, "bkt", "k", id))
	part := testutil.MustGet(w.part("k", id, 1, []byte("x")))(t)
	if _, err := w.part("other", id, 1, []byte("x")); errs.KindOf(err) != errs.Denied {
		t.Errorf("a part for another key: got %v, want a denial", err)
	}
	for _, which := range []string{"first", "repeated"} {
		if _, err := w.Uploads.CompleteUpload(ctx, alice, &object.CompleteInput{
			Bucket: "bkt", Key: "k", UploadID: id, Parts: []object.CompletePart{{Number: 1, ETag: part.ETag}},
		}); err != nil {
			t.Errorf("%s completion: got %v, want success", which, err)
		}
	}
}

func TestWriteThatComparesAnETagNeedsTheRightToRead(t *testing.T) {
	w := newWorld(t)
	w.bucket("bkt")
	put := func(c object.WriteConditions) error {
		_, err := w.Put(ctx, alice, &object.PutInput{
			Bucket: "bkt", Key: "k", Body: strings.NewReader("x"), Size: 1, Conditions: c,
		})
		return err
	}
	w.rules.set("s3:GetObject")
	testutil.Must(t, put(object.WriteConditions{IfNoneMatch: "*"}))
	if err := put(object.WriteConditions{IfMatch: etagOf([]byte("x"))}); errs.KindOf(err) != errs.Denied {
		t.Errorf("Put with If-Match and without s3:GetObject: got %v, want a denial", err)
	}
}
