package object_test

import (
	"bytes"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// TestGetPart reads parts of uploads in progress, of completed uploads, and of uploads whose parts are replaced or that
// are aborted meanwhile.
func TestGetPart(t *testing.T) {
	w := newWorld(t, smallBlobs)
	w.bucket("bkt")
	read := func(in object.GetPartInput) (string, *object.GetPartResult, error) {
		in.Bucket, in.Key = "bkt", "k"
		res, err := w.Uploads.GetPart(ctx, alice, &in)
		if err != nil {
			return "", nil, err
		}
		return text(res.Body), res, nil
	}
	for method, enc := range methods {
		t.Run(method, func(t *testing.T) {
			id := w.begin("k", func(in *object.CreateUploadInput) { in.Encryption = enc })
			one, two := body(1, 5*blobSize+3), body(2, 10)
			var parts []object.CompletePart
			for n, data := range [][]byte{one, two} {
				res, err := w.Uploads.UploadPart(ctx, alice, &object.PartInput{
					Bucket: "bkt", Key: "k", UploadID: id, PartNumber: n + 1, Body: bytes.NewReader(data),
					Size: int64(len(data)), Customer: enc.Customer,
				})
				testutil.Must(t, err)
				parts = append(parts, object.CompletePart{Number: n + 1, ETag: res.ETag})
			}
			if enc.Customer != nil {
				_, _, err := read(object.GetPartInput{UploadID: id, PartNumber: 1})
				wantErr(t, err, errs.Invalid, object.InvalidRequest)
				return
			}
			for _, completed := range []bool{false, true} {
				if completed {
					_, err := w.Uploads.CompleteUpload(ctx, alice,
						&object.CompleteInput{Bucket: "bkt", Key: "k", UploadID: id, Parts: parts})
					testutil.Must(t, err)
				}
				got, res, err := read(object.GetPartInput{UploadID: id, PartNumber: 1})
				testutil.Must(t, err)
				if got != string(one) || res.ETag != parts[0].ETag || res.Completed != completed ||
					res.Encryption.Method != enc.Method || res.Size != int64(len(one)) {
					t.Errorf("GetPart (completed: %t) = %d bytes, %+v, want the first part with its ETag, size and "+
						"encryption", completed, len(got), res)
				}
				got, res, err = read(object.GetPartInput{
					UploadID: id, PartNumber: 1, Range: object.Range{
						Kind: object.RangeFromTo, First: blobSize - 1, Last: 3 * blobSize,
					},
				})
				testutil.Must(t, err)
				if got != string(one[blobSize-1:3*blobSize+1]) || !res.Partial || res.Checksums != nil {
					t.Errorf("GetPart of a range (completed: %t) = %d bytes, %+v, want the range without checksums",
						completed, len(got), res)
				}
				_, _, err = read(object.GetPartInput{UploadID: id, PartNumber: 3})
				wantErr(t, err, errs.NotFound, object.NoSuchPart)
			}
		})
	}

	id := w.begin("k", func(*object.CreateUploadInput) {})
	_, err := w.part("k", id, 1, body(3, 2*blobSize))
	testutil.Must(t, err)
	res, err := w.Uploads.GetPart(ctx, alice,
		&object.GetPartInput{Bucket: "bkt", Key: "k", UploadID: id, PartNumber: 1})
	testutil.Must(t, err)
	_, err = w.part("k", id, 1, []byte("in its place"))
	testutil.Must(t, err)
	time.Sleep(2 * w.cfg.Grace)
	w.collect(0)
	if got := text(res.Body); got != string(body(3, 2*blobSize)) {
		t.Errorf("%d bytes of a part that was replaced", len(got))
	}
	w.rules.set("s3:GetIncompleteUpload")
	_, _, err = read(object.GetPartInput{UploadID: id, PartNumber: 1})
	wantErr(t, err, errs.Denied, "AccessDenied")
	w.rules.set()
	testutil.Must(t, w.Uploads.AbortUpload(ctx, alice, "bkt", "k", id))
	_, _, err = read(object.GetPartInput{UploadID: id, PartNumber: 1})
	wantErr(t, err, errs.NotFound, object.NoSuchUpload)
}
