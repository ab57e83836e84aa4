package object_test

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/core/base/checksum"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/collector"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/repair"
)

func copyOf(from, to string) *object.CopyInput {
	return &object.CopyInput{
		SrcBucket: "bkt", SrcKey: from, Bucket: "bkt", Key: to,
		ReplaceMetadata: true, Metadata: []object.Meta{{Name: "mtime", Value: "1"}},
	}
}

func (w *world) countBlobs() (n int) {
	eachBlob(w.t.(*testing.T), w, func(blobref.Ref) { n++ })
	return n
}

func (w *world) deleteKey(key, version string) {
	testutil.MustGet(w.Delete(ctx, alice, &object.DeleteInput{Bucket: "bkt", Key: key, VersionID: version}))(w.t)
}

// collectEntries runs the collector without a grace period, and without the search for orphans.
func (w *world) collectEntries() {
	r, err := repair.New(repair.DefaultConfig(), w.pool, w.Collector, nil)
	if err == nil {
		_, err = r.CollectOnce(ctx, time.Now().Add(time.Hour))
	}
	if err != nil {
		w.t.Error(err)
	}
}

func (w *world) collectUntil(stop chan struct{}) {
	for {
		select {
		case <-stop:
			return
		case <-time.After(time.Millisecond):
			w.collectEntries()
		}
	}
}

// wantNothingLeft deletes the bucket "bkt" with all versions. Collector entries must then remove all blobs and rows.
func (w *world) wantNothingLeft() {
	w.t.Helper()
	page := testutil.MustGet(w.ListVersions(ctx, alice, &object.ListVersionsInput{Bucket: "bkt", MaxKeys: 1000}))(w.t)
	for _, e := range page.Entries {
		w.deleteKey(e.Key, e.VersionID)
	}
	testutil.Must(w.t, w.Buckets.DeleteBucket(ctx, alice, "bkt"))
	w.collectEntries()
	if w.countBlobs() != 0 {
		w.t.Errorf("%d blobs are left without an object", w.countBlobs())
	}
	for _, shard := range kv.IndexShards(w.store) {
		testutil.Must(w.t, kv.Read(ctx, w.store, shard, func(v kv.View) error {
			it := v.Scan(kv.ScanOptions{Lower: []byte{rows.FamAnnotation}, Upper: []byte{'a'}}) // without the meters
			if it.First() {
				w.t.Errorf("the row %q is left without a bucket", it.Key())
			}
			return it.Close()
		}))
	}
}

func (w *world) putInParts(key string, data []byte) {
	in := &object.CompleteInput{Bucket: "bkt", Key: key, UploadID: w.begin(key, nil)}
	for i, part := range [][]byte{data[:len(data)-10], data[len(data)-10:]} {
		res := testutil.MustGet(w.part(key, in.UploadID, i+1, part))(w.t)
		in.Parts = append(in.Parts, object.CompletePart{Number: i + 1, ETag: res.ETag})
	}
	testutil.MustGet(w.Uploads.CompleteUpload(ctx, alice, in))(w.t)
}

func TestCopySharesItsBodyAndOutlivesItsSource(t *testing.T) {
	for i := range 6 {
		w := newWorld(t, smallBlobs, func(c *object.Config) {
			c.DefaultEncryption, c.LifecycleDay = object.EncryptionMethod(i%2), testDay
		})
		w.bucket("bkt")
		data := body(i, []int{blobSize, 7 * blobSize, 7 * blobSize}[i%3])
		if i%3 == 2 {
			w.putInParts("first", data)
		} else {
			w.put("bkt", "first", data)
		}
		blobs, source := w.countBlobs(), w.wantBody("bkt", "first", "", data)
		testutil.Must(t, w.Rename(ctx, alice, &object.RenameInput{Bucket: "bkt", Source: "first", Key: "source"}))
		testutil.MustGet(w.Copy(ctx, alice, copyOf("source", "source")))(t)
		testutil.MustGet(w.Copy(ctx, alice, copyOf("source", "copy")))(t)
		if u := testutil.MustGet(w.Quotas.UsageOf(ctx, alice, "bkt"))(t); w.countBlobs() != blobs ||
			u.Bytes != 2*int64(len(data)) {
			t.Errorf("body %d: %d blobs and %+v, want %d blobs and the bytes twice", i, w.countBlobs(), u, blobs)
		}
		testutil.Must(t, w.Rename(ctx, alice, &object.RenameInput{Bucket: "bkt", Source: "copy", Key: "last"}))
		w.deleteKey("source", "")
		w.collect(0)
		if got := w.wantBody("bkt", "last", "", data); got.ETag != source.ETag || len(got.Metadata) != 1 ||
			fmt.Sprint(got.Checksums, got.Encryption) != fmt.Sprint(source.Checksums, source.Encryption) {
			t.Errorf("body %d: the copy is %+v, want new metadata and otherwise %+v", i, got.Info, source.Info)
		}

		// A reader outlasts the expiry of all holders in one commit.
		testutil.MustGet(w.Copy(ctx, alice, copyOf("last", "other")))(t)
		reading := testutil.MustGet(w.Get(ctx, alice, &object.GetInput{Bucket: "bkt", Key: "last"}))(t)
		w.putRules("bkt", bucketconfig.LifecycleRule{Expiration: &bucketconfig.Expiration{Days: ptr(1)}})
		if expired := w.pass().Expired; expired != 2 || w.collect(0) != blobs || text(reading.Body) != string(data) {
			t.Errorf("body %d: %d objects have expired; want 2, and the whole body for a reader", i, expired)
		}
		w.wantNothingLeft()
	}
}

func TestCopyThatChangesKeysOrChecksumsHasItsOwnBody(t *testing.T) {
	w := newWorld(t)
	w.bucket("bkt")
	data := body(1, 100_000)
	s3, withKMS := object.Encryption{Method: object.EncryptS3}, object.Encryption{Method: object.EncryptKMS}
	customer := func(key byte) object.Encryption {
		return object.Encryption{Method: object.EncryptCustomer, Customer: &object.CustomerKey{key}}
	}
	rotate := func(*object.CopyInput) { testutil.MustGet(w.keys.RotateKey(ctx, alice.AccountID, kms.ManagedKey))(t) }
	for name, c := range map[string]struct {
		from, to object.Encryption
		change   func(*object.CopyInput)
		written  int
	}{
		"the same KMS key":      {withKMS, withKMS, nil, 0},
		"the same customer key": {customer(1), customer(1), nil, 0},
		"another customer key":  {customer(1), customer(2), nil, 1},
		"another method":        {s3, withKMS, nil, 1},
		"no encryption":         {s3, object.Encryption{}, nil, 1},
		"another checksum":      {s3, s3, func(in *object.CopyInput) { in.ChecksumAlgorithm = checksum.SHA1 }, 1},
		"only encryption":       {s3, s3, func(in *object.CopyInput) { in.ReplaceMetadata = false }, 1},
		"a rotated key":         {s3, s3, rotate, 1},
	} {
		testutil.MustGet(w.Put(ctx, alice, &object.PutInput{
			Bucket: "bkt", Key: name, Body: bytes.NewReader(data), Size: int64(len(data)), Encryption: c.from,
		}))(t)
		in, before := copyOf(name, name), w.countBlobs()
		in.SrcCustomer, in.Encryption = c.from.Customer, c.to
		if c.change != nil {
			c.change(in)
		}
		testutil.MustGet(w.Copy(ctx, alice, in))(t)
		got, _, err := w.getIn(&object.GetInput{Bucket: "bkt", Key: name, Customer: c.to.Customer})
		if written := w.countBlobs() - before; written != c.written || !bytes.Equal(got, data) {
			t.Errorf("a copy with %s has written %d blobs, want %d and the same body: %v", name, written, c.written, err)
		}
	}
}

func TestConcurrentCopiesAndDeletesNeitherLoseNorLeakABody(t *testing.T) {
	w := newWorld(t, smallBlobs, jitter)
	w.bucket("bkt")
	stop := make(chan struct{})
	var collectors, clients sync.WaitGroup
	for range 2 { // as while a shard changes its worker
		collectors.Go(func() { w.collectUntil(stop) })
	}
	key := func() string { return fmt.Sprint(rand.N(4)) }
	for range 6 {
		clients.Go(func() {
			for range testutil.Size(150, 3000) {
				var err error
				switch rand.N(8) {
				case 0:
					_, err = w.tryPut("bkt", key(), body(1, blobSize*(1+rand.N(7))), object.WriteConditions{})
				case 1:
					_, err = w.Delete(ctx, alice, &object.DeleteInput{Bucket: "bkt", Key: key()})
				case 2:
					err = w.Rename(ctx, alice, &object.RenameInput{Bucket: "bkt", Source: key(), Key: "renamed"})
				case 3:
					probe := func(r collector.Reference) error { return w.hasBlob(ctx, r.Ref) }
					err = w.Collector.FindMissing(ctx, nil, probe, func(r collector.Reference, why error) error {
						return fmt.Errorf("the object %s has lost its body: %v", r.Key, why)
					})
				default:
					_, err = w.Copy(ctx, alice, copyOf(key(), key()))
				}
				// Without a grace period, a body can be collected before its reader has a lease.
				if k := errs.KindOf(err); err != nil && k != errs.NotFound && k != errs.Conflict && k != errs.Corrupt {
					t.Error(err)
				}
			}
		})
	}
	clients.Wait()
	close(stop)
	collectors.Wait()
	w.wantNothingLeft()
}

func (w *world) hasBlob(ctx context.Context, ref blobref.Ref) error {
	_, err := w.dev.Stat(ctx, ref)
	return err
}
