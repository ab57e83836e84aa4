package object_test

import (
	"bytes"
	"fmt"
	"io"
	"sync"
	"testing"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object"
)

// blockingReader is a body that reports when half of it was read, and then blocks.
type blockingReader struct {
	io.Reader
	reached *sync.WaitGroup
	goOn    chan struct{}
	once    sync.Once
}

func (h *blockingReader) Read(p []byte) (int, error) {
	h.once.Do(func() { h.reached.Done(); <-h.goOn })
	return h.Reader.Read(p)
}

// TestSlowUploadsRunConcurrentlyUpToALimit checks that many slow uploads can run at the same time, with and without a
// known size, and that each is stored correctly. If there are too many uploads, the next one gets the error SlowDown.
// It succeeds after others have ended.
func TestSlowUploadsRunConcurrentlyUpToALimit(t *testing.T) {
	const most, size = 150, 300_000
	w := newWorld(t, func(c *object.Config) { c.MaxUploads = most })
	w.bucket("bkt")
	var reached, work sync.WaitGroup
	reached.Add(most)
	goOn := make(chan struct{})
	for k := range most {
		work.Go(func() {
			data := body(k, size)
			in := &object.PutInput{Bucket: "bkt", Key: fmt.Sprint(k), Size: size,
				Body: io.MultiReader(bytes.NewReader(data[:size/2]), &blockingReader{
					Reader: bytes.NewReader(data[size/2:]), reached: &reached, goOn: goOn,
				})}
			if k%2 == 0 {
				in.Size = -1
			}
			if _, err := w.Put(ctx, alice, in); err != nil {
				t.Errorf("Put of body %d: %v", k, err)
			}
		})
	}
	reached.Wait()
	_, err := w.tryPut("bkt", "more", body(1, size), object.WriteConditions{})
	wantErr(t, err, errs.Unavailable, "SlowDown")
	w.put("bkt", "small", body(1, 100))
	close(goOn)
	work.Wait()
	for k := range most {
		w.wantBody("bkt", fmt.Sprint(k), "", body(k, size))
	}
	w.put("bkt", "more", body(1, size))
}

// Concurrent uploads hash each other's buffers. Neither this sharing nor an aborted upload may change the ETag of
// another upload.
func TestETagsOfConcurrentUploads(t *testing.T) {
	w := newWorld(t, func(c *object.Config) { c.BlobSize = 1200_001 })
	w.bucket("bucket")
	var wg sync.WaitGroup
	for i := range 24 {
		wg.Go(func() {
			data := body(i, []int{20_000, 100_000, 300_000, 1300_000}[i%4]+i)
			short := &object.PutInput{
				Bucket: "bucket", Key: "short", Body: bytes.NewReader(data), Size: int64(len(data)) + 1,
			}
			if _, err := w.Put(ctx, alice, short); errs.ReasonOf(err) != object.IncompleteBody {
				t.Errorf("a short body: %v, want IncompleteBody", err)
			}
			if res, err := w.tryPut("bucket", fmt.Sprint(i), data, object.WriteConditions{}); err != nil ||
				res.ETag != etagOf(data) {
				t.Errorf("%d bytes: %+v, %v; want the ETag %s", len(data), res, err, etagOf(data))
			}
		})
	}
	wg.Wait()
}
