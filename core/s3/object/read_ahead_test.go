package object_test

import (
	"bytes"
	"context"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobref"
)

// distantDevice takes a second to open a blob, and counts its readers.
type distantDevice struct {
	blobpool.Local
	opened, open atomic.Int64
}

type countedReader struct {
	blobpool.DeviceReader
	open *atomic.Int64
}

func (d *distantDevice) Open(ctx context.Context, ref blobref.Ref) (blobpool.DeviceReader, error) {
	time.Sleep(time.Second)
	r, err := d.Local.Open(ctx, ref)
	if err != nil {
		return nil, err
	}
	d.opened.Add(1)
	d.open.Add(1)
	return countedReader{r, &d.open}, nil
}

func (r countedReader) Close() error {
	r.open.Add(-1)
	return r.DeviceReader.Close()
}

const aheadParts, aheadPartSize = 6, 1000

// withDistantParts runs test for a plain and for an encrypted object "k" of several parts, which is on a distantDevice.
func withDistantParts(t *testing.T, test func(t *testing.T, w *world, device *distantDevice, data []byte)) {
	for _, method := range []object.EncryptionMethod{object.EncryptNone, object.EncryptS3} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, smallBlobs, func(c *object.Config) { c.DefaultEncryption = method })
			w.bucket("bkt")
			data, in := body(1, aheadParts*aheadPartSize), object.CompleteInput{Bucket: "bkt", Key: "k"}
			in.UploadID = w.begin("k", nil)
			for i := range aheadParts {
				part := testutil.MustGet(w.part("k", in.UploadID, i+1, data[i*aheadPartSize:][:aheadPartSize]))(t)
				in.Parts = append(in.Parts, object.CompletePart{Number: i + 1, ETag: part.ETag})
			}
			testutil.MustGet(w.Uploads.CompleteUpload(ctx, alice, &in))(t)

			device, distant := &distantDevice{Local: blobpool.Local{Device: w.dev}}, *w
			distant.cfg.Blobs = testutil.MustGet(blobpool.New(blobpool.DefaultConfig(), w.pool.Ring(),
				map[blobref.DeviceID]blobpool.Device{1: device}))(t)
			defer distant.cfg.Blobs.Close()
			distant.Service = testutil.MustGet(object.Open(ctx, distant.cfg))(t)
			defer distant.Close()
			test(t, &distant, device, data)
			if n := device.open.Load(); n != 0 {
				t.Errorf("with encryption method %d, %d blobs are still open", method, n)
			}
		})
	}
}

// slowClient takes a second for each part.
type slowClient struct{ got bytes.Buffer }

func (c *slowClient) Write(p []byte) (int, error) {
	time.Sleep(time.Duration(len(p)) * time.Second / aheadPartSize)
	return c.got.Write(p)
}

func TestDownloadWaitsOnlyForItsFirstPart(t *testing.T) {
	withDistantParts(t, func(t *testing.T, w *world, _ *distantDevice, data []byte) {
		started := time.Now()
		res := testutil.MustGet(w.Get(ctx, alice, &object.GetInput{Bucket: "bkt", Key: "k"}))(t)
		defer res.Body.Close()
		var client slowClient
		testutil.MustGet(res.Body.WriteTo(&client))(t)
		if waited := time.Since(started) - aheadParts*time.Second; waited != time.Second {
			t.Errorf("the download has waited %v for its blobs, want 1s", waited)
		}
		if !bytes.Equal(client.got.Bytes(), data) {
			t.Error("the download has other bytes than were written")
		}
	})
}

func TestReadAheadEndsWithTheRange(t *testing.T) {
	withDistantParts(t, func(t *testing.T, w *world, device *distantDevice, data []byte) {
		r := object.Range{Kind: object.RangeFromTo, First: 1500, Last: 2999}
		got, _, err := w.getIn(&object.GetInput{Bucket: "bkt", Key: "k", Range: r})
		if opened := device.opened.Load(); err != nil || !bytes.Equal(got, data[1500:3000]) || opened != 2 {
			t.Errorf("a range in two parts gave %d bytes and the error %v, and has opened %d blobs", len(got), err, opened)
		}
	})
}

func TestStalledDownloadsHoldFewBlobsAhead(t *testing.T) {
	withDistantParts(t, func(t *testing.T, w *world, device *distantDevice, _ []byte) {
		const downloads = 20
		for range 2 { // closing the bodies makes room again
			var bodies []io.Closer
			for range downloads {
				res := testutil.MustGet(w.Get(ctx, alice, &object.GetInput{Bucket: "bkt", Key: "k"}))(t)
				bodies = append(bodies, res.Body)
			}
			if ahead := device.open.Load() - downloads; ahead != 8 {
				t.Errorf("%d downloads hold %d blobs ahead, want 8", downloads, ahead)
			}
			for _, b := range bodies {
				testutil.Must(t, b.Close())
			}
		}
	})
}
