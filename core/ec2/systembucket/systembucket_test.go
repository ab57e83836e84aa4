package systembucket_test

import (
	"context"
	"errors"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/systembucket"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// objects is an object service that records the sizes of parts and the uploads that were aborted.
type objects struct {
	unfinished []object.Upload
	failPart   int // the number of a part that fails

	parts     []int64
	aborted   []string
	completed bool
}

func (*objects) CreateBucket(context.Context, iam.Principal, object.CreateBucketInput) (object.Bucket, error) {
	return object.Bucket{}, errs.New(errs.Exists, object.BucketOwned, "")
}

func (*objects) Authorize(context.Context, iam.Principal, string, string, string) (object.Bucket, error) {
	return object.Bucket{}, nil
}

func (o *objects) ListUploads(
	context.Context, iam.Principal, *object.ListUploadsInput,
) (*object.ListUploadsPage, error) {
	return &object.ListUploadsPage{Uploads: o.unfinished}, nil
}

func (o *objects) AbortUpload(_ context.Context, _ iam.Principal, _, key, _ string) error {
	o.aborted = append(o.aborted, key)
	return nil
}

func (*objects) CreateUpload(context.Context, iam.Principal, *object.CreateUploadInput) (*object.Upload, error) {
	return new(object.Upload), nil
}

func (o *objects) UploadPart(_ context.Context, _ iam.Principal, in *object.PartInput) (*object.PutResult, error) {
	if in.PartNumber == o.failPart {
		return nil, io.ErrUnexpectedEOF
	}
	o.parts = append(o.parts, in.Size)
	return new(object.PutResult), nil
}

func (o *objects) CompleteUpload(context.Context, iam.Principal, *object.CompleteInput) (*object.PutResult, error) {
	o.completed = true
	return new(object.PutResult), nil
}

func TestOpenAbortsOnlyUploadsThatNoOtherNodeMayBeWriting(t *testing.T) {
	for alone, want := range map[bool][]string{true: {"old", "new"}, false: {"old"}} {
		o := &objects{unfinished: []object.Upload{
			{Key: "old", Initiated: time.Now().Add(-48 * time.Hour)}, {Key: "new", Initiated: time.Now()},
		}}
		testutil.MustGet(systembucket.Open(t.Context(), systembucket.Config{Buckets: o, Uploads: o,
			Now: kv.TrustedTime(time.Now()), Standalone: alone}))(t)
		if !slices.Equal(o.aborted, want) {
			t.Errorf("Open with alone = %t aborted %q, want %q", alone, o.aborted, want)
		}
	}
}

func TestLargeImagesStayWithinTheLimitOfParts(t *testing.T) {
	for _, size := range []int64{65 << 20, 1<<40 + 1} {
		o := new(objects)
		b := testutil.MustGet(systembucket.Open(t.Context(), systembucket.Config{
			Buckets: o, Uploads: o,
			Now: kv.TrustedTime(time.Now()), Standalone: true,
		}))(t)
		testutil.Must(t, b.Put(t.Context(), "image", nil, size))
		var sum int64
		for _, n := range o.parts {
			sum += n
		}
		if sum != size || len(o.parts) > 10_000 || !o.completed {
			t.Errorf("Put of %d bytes sent %d in %d parts, completed: %t", size, sum, len(o.parts), o.completed)
		}
	}
}

func TestFailedUploadIsAborted(t *testing.T) {
	o := &objects{failPart: 2}
	b := testutil.MustGet(systembucket.Open(t.Context(), systembucket.Config{Buckets: o, Uploads: o,
		Now: kv.TrustedTime(time.Now()), Standalone: true}))(t)
	err := b.Put(t.Context(), "image", nil, 1<<30)
	if !errors.Is(err, io.ErrUnexpectedEOF) || o.completed || !slices.Equal(o.aborted, []string{"image"}) {
		t.Errorf("Put returned %v, completed: %t, aborted %q; want the part's error and an abort", err, o.completed,
			o.aborted)
	}
}
